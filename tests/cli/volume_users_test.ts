/** How `volume format` and `volume fsck` restart the group of a shared volume, with a stand-in agent. */
import assert from "node:assert/strict";
import { withUsersStopped } from "../../src/admin/volume/users.ts";
import { serveApi } from "../../src/api/api.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";
import { Journal } from "../../src/status/journal.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { configOf, edited } from "../config/sample.ts";
import { PROGRAM, withDirectory } from "../status/fixtures.ts";

const CONFIG = configOf(edited(
  ['"20GiB"', '"20GiB"\nshared = true'],
  ['  "volume:data",\n', ""],
  ["[groups.web]", '[groups.files]\neverywhere = true\nresources = ["volume:data"]\n[groups.web]'],
));
const STATUS = {
  nodes: [{ name: "a", state: "online" }, { name: "b", state: "offline" }],
  groups: [
    { name: "files@a", candidates: [{ node: "a" }], resources: [], failed: { a: "cannot mount" } },
    { name: "files@b", candidates: [{ node: "b" }], resources: [] },
  ],
} as unknown as StatusDocument;

withDirectory("the command fails if an instance on an online node does not start", async (dir) => {
  let failing = "files@b";
  const journal = Journal.open(`${dir}/state`, { node: "a", moduleUrl: PROGRAM });
  const api = serveApi(dir, {
    status: () => STATUS,
    config: () => assert.fail(),
    command: (command) =>
      Promise.resolve(command.type === "start" && command.group === failing ? "no start" : null),
    journal,
  });
  const config = { ...CONFIG, paths: { ...CONFIG.paths, runtime: dir } };
  const run = (work = () => Promise.resolve()) => withUsersStopped(config, "data", TERMINAL, work);
  try {
    await run();
    failing = "files@a";
    await assert.rejects(run(), /is complete, but group files has not started again/);
    await assert.rejects(run(() => Promise.reject(new Error("mkfs failed"))), /mkfs failed/);
  } finally {
    await api.close();
    await journal.close();
  }
});
