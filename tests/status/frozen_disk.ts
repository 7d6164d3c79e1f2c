/** Writes all kinds of log to the file system in `Deno.args[0]` while it is frozen, and then thaws it. */
import assert from "node:assert/strict";
import { openSync } from "node:fs";
import { VoterStore } from "../../src/agent/state/voter_store.ts";
import { LogOutput } from "../../src/os/process/log_output.ts";
import { pause } from "../../src/os/process/timers.ts";
import { Journal } from "../../src/status/journal.ts";
import { readJournal } from "../../src/status/journal_entries.ts";
import { LogReader } from "../../src/status/log_reader.ts";
import { ResourceLogs } from "../../src/status/resource_logs.ts";
import { eventually } from "../resource/fixtures.ts";
import { sh } from "../shell.ts";
import { note } from "./fixtures.ts";

if (import.meta.main) {
  const dir = Deno.args[0]!;
  const journal = Journal.open(dir, { node: "a", maxBytes: 5000 });
  const output = new LogOutput(openSync(`${dir}/stderr`, "w"));
  const logs = new ResourceLogs(dir, () => {});
  const texts = Array.from({ length: 50 }, (_, index) => `line ${index}`);
  // The first store rewrites its log before it appends.
  const stores = [1, 5000].map((rewriteAbove) =>
    VoterStore.open(`${dir}/${rewriteAbove}`, { rewriteAbove }).store
  );
  await sh(dir, "fsfreeze -f .");
  const votes = stores.map((store) => store.append({ kind: "identity", voterId: "5eed" }));
  for (const text of texts) {
    journal.append(note(text));
    output.write(`${text}\n`);
    logs.handle({ ...note(text), known: { resource: "one" } });
    await pause(5);
  }
  assert.equal(JSON.parse(await journal.page(0)).length, texts.length);
  // This fails if a write blocked, so that the test's timeout had to thaw the file system.
  await sh(dir, "fsfreeze -u .");
  await Promise.all([journal.close(), logs.flush(60_000), ...votes]);
  for (const store of stores) store.close();
  for (const name of [1, 5000]) assert.equal(VoterStore.open(`${dir}/${name}`).voterId, "5eed");
  await eventually(
    "the log",
    () => Deno.readTextFileSync(`${dir}/stderr`) === `${texts.join("\n")}\n`,
  );
  assert.deepEqual(readJournal(dir).map(({ text }) => text), texts);
  assert.deepEqual(new LogReader(dir, "web", "one").read().map(({ text }) => text), texts);
}
