import assert from "node:assert/strict";
import type { LogEvent } from "../../src/protocol/messages.ts";
import { LogReader } from "../../src/status/log_reader.ts";
import { logFilesOf, ResourceLogs } from "../../src/status/resource_logs.ts";
import { note, withDirectory } from "./fixtures.ts";

const ID = "process:web";
const TIMEOUT_MS = 60_000;

function printed(text: string, resource = ID): LogEvent {
  return { ...note(`${resource}: ${text}`), rule: "output", known: { resource } };
}

function textsOf(dir: string, id = ID): string[] {
  const reader = new LogReader(dir, "web", id);
  const lines = reader.read();
  reader.close();
  return lines.map(({ text }) => text);
}

withDirectory(
  "a resource log is limited in size, and a follower gets each line once",
  async (dir) => {
    const logs = new ResourceLogs(dir, () => {}, 400);
    const reader = new LogReader(dir, "web", ID);
    const all = Array.from({ length: 70 }, (_, index) => `é ${index}`);
    const seen: string[] = [];
    for (const [index, text] of all.entries()) {
      logs.handle(printed(text));
      await logs.flush(TIMEOUT_MS);
      if (index % 7 === 6) seen.push(...reader.read().map(({ text }) => text));
    }
    reader.close();
    assert.deepEqual(seen, all);
    for (const path of Object.values(logFilesOf(dir, "web", ID))) {
      const { size, mode } = Deno.statSync(path);
      assert.ok(size <= 400 && (mode! & 0o777) === 0o600);
    }
    assert.deepEqual(textsOf(dir), all.slice(49));
  },
);

withDirectory(
  "excess output is dropped and counted without affecting other resources",
  async (dir) => {
    const told: string[] = [];
    const logs = new ResourceLogs(dir, (_, text) => told.push(text), 4000);
    const shown = Array.from({ length: 1000 }).filter(() => logs.handle(printed("GET /")));
    const other = `heartbeat:X::/../${"é".repeat(200)}`;
    assert.ok(logs.handle(printed("quiet", other)));
    assert.ok(logs.handle({ ...printed("stopped"), rule: "resource-stop" }));
    await logs.flush(TIMEOUT_MS);
    assert.equal(shown.length, 100);
    assert.deepEqual(told, [
      `web: ${ID} prints too much for the agent's log. To see its output, run "bascule logs web"`,
    ]);
    assert.match(textsOf(dir).join(), /^(GET \/,){32}\(969 lines were dropped/);
    assert.deepEqual(textsOf(dir, other), ["quiet"]);
  },
);

withDirectory("a resource log reports a write failure once, and recovers later", async (dir) => {
  const told: string[] = [];
  const logs = new ResourceLogs(dir, (_, text) => told.push(text));
  Deno.writeTextFileSync(`${dir}/logs`, "");
  for (const text of ["one", "two", "three"]) {
    if (text === "three") Deno.removeSync(`${dir}/logs`);
    logs.handle(printed(text));
    await logs.flush(TIMEOUT_MS);
  }
  assert.equal(told.length, 1);
  assert.match(textsOf(dir).join(), /^three,\(2 lines were dropped/);
});
