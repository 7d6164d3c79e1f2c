/** The look at the state directory while the agent runs. */
import assert from "node:assert/strict";
import { StateWatch } from "../../src/agent/state/state_watch.ts";
import { e2eTest, must } from "../e2e/network.ts";

/** Runs a test with a watch over `directory`; `next` gives the next thing that it notes. */
async function watched(
  directory: string,
  test: (watch: StateWatch, next: () => Promise<string>) => Promise<void>,
): Promise<void> {
  const notes: string[] = [];
  let waiting: (() => void) | null = null;
  const watch = new StateWatch("node1", directory, (level, rule, text) => {
    notes.push(`${level} ${rule} ${text}`);
    waiting?.();
  }, 5);
  const next = async () => {
    while (notes.length === 0) await new Promise<void>((resolve) => waiting = resolve);
    return notes.shift()!;
  };
  try {
    await test(watch, next);
  } finally {
    await watch.close();
  }
}

Deno.test("a state directory that is deleted under its agent is told, and that it is back", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-state-" });
  // To delete it takes a moment, in which the watch writes.
  const away = `${directory}-away`;
  Deno.writeTextFileSync(`${directory}/voter.log`, "");
  try {
    await watched(directory, async (watch, next) => {
      Deno.renameSync(directory, away);
      assert.match(await next(), /^error state-directory The state in .* was DELETED/);
      assert.match(watch.problem!, /While all other nodes are online, restart the agent on node1/);
      Deno.renameSync(away, directory);
      assert.match(await next(), /^info state-directory-good /);
      assert.equal(watch.problem, null);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

e2eTest("a full disk under the state is told", ["mount"], async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-state-" });
  await must(["mount", "-t", "tmpfs", "-o", "size=64k", "none", directory]);
  try {
    Deno.writeTextFileSync(`${directory}/voter.log`, "");
    await watched(directory, async (_, next) => {
      const filler = Deno.openSync(`${directory}/filler`, { write: true, create: true });
      // What the watch itself had at the moment is free again a little later.
      const fill = setInterval(() => {
        try {
          for (;;) filler.writeSync(new Uint8Array(4096));
        } catch {
          // It is full.
        }
      }, 1);
      assert.match(await next(), /^error state-directory The disk of .* IS FULL/);
      clearInterval(fill);
      filler.close();
      Deno.removeSync(`${directory}/filler`);
      assert.match(await next(), /^info state-directory-good /);
    });
  } finally {
    await must(["umount", directory]);
    Deno.removeSync(directory);
  }
});
