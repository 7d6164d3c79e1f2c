/** Tests the record of known configuration files that an agent keeps across restarts. */
import assert from "node:assert/strict";
import { KnownFiles } from "../../src/agent/state/known_files.ts";
import { withDirectory } from "../status/fixtures.ts";

withDirectory(
  "a restarted agent reads the most recently stored files and reservations",
  async (state) => {
    const reservations = [{ group: "web", node: "a", config: "two", resources: ["0123abcd"] }];
    const files = new KnownFiles(state);
    assert.deepEqual(files.read(), { ran: [], reservations: [] });
    files.keep({ ran: ["one"], reservations: [] });
    files.keep({ ran: ["one", "two"], reservations });
    await files.close();
    assert.deepEqual(new KnownFiles(state).read(), { ran: ["one", "two"], reservations });
  },
);

withDirectory("the file that an earlier release ran counts as one that has run", async (state) => {
  // Breaks when a push right after an upgrade supersedes nothing.
  await Deno.writeTextFile(`${state}/seen-push`, "ran\npushed\n");
  assert.deepEqual(new KnownFiles(state).read().ran, ["ran"]);
});

withDirectory("a damaged file does not keep the agent from starting", async (state) => {
  for (const text of ["", '{"ran":', '{"ran":[1],"reservations":[]}']) {
    await Deno.writeTextFile(`${state}/known-files.json`, text);
    assert.deepEqual(new KnownFiles(state).read(), { ran: [], reservations: [] });
  }
});
