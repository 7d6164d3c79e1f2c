/** The search for stray copies during a rehearsal, whose daemons a status script may see. */
import assert from "node:assert/strict";
import type { Member } from "../../../src/resource/kind.ts";
import { registerRehearsal, rehearsalGone } from "../../../src/resource/process/rehearsed.ts";
import { StraySearch } from "../../../src/resource/strays/stray_search.ts";

Deno.test("a rehearsal neither causes nor hides the report of a stray copy", async () => {
  const member = {
    config: { kind: "lsb", id: "lsb:web", monitorInterval: 1000, monitorTimeout: 600_000 },
    kind: { stray: () => Promise.resolve({ state: "running" }) },
  } as unknown as Member;
  const strays = new StraySearch(
    () => [member],
    () => ({ runsElsewhere: () => true, log() {}, node: "a" }),
  );
  const search = () => strays.search().then(() => strays.found);
  const duringRehearsal = async () => {
    const gone = Promise.withResolvers<void>();
    registerRehearsal(new AbortController(), gone.promise);
    const found = await search().finally(gone.resolve);
    await rehearsalGone();
    return found;
  };
  assert.deepEqual(await duringRehearsal(), []);
  assert.deepEqual(await search(), ["lsb:web is running"]);
  assert.deepEqual(await duringRehearsal(), ["lsb:web is running"]);
  strays.cancel();
  assert.deepEqual(await duringRehearsal(), []);
});
