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

withDirectory(
  "the fence methods of a pair are stored, and only their owner can read them",
  async (state) => {
    const agent = {
      agent: "/usr/sbin/fence_ipmilan",
      parameters: { ip: "192.0.2.1", lanplus: "" },
      parameterFiles: { password: "/etc/bascule/ipmi" },
      action: "off",
      timeout: 60_000,
      monitorInterval: 1000,
    } as const;
    const fences = { a: [agent, { devices: [agent] }, { command: ["off"], timeout: 100 }], w: [] };
    const memory = { ran: [], reservations: [], pair: { fenceDelay: 0, bootAlone: false, fences } };
    const files = new KnownFiles(state);
    files.keep(memory);
    await files.close();
    assert.deepEqual(structuredClone(files.read()), memory);
    assert.equal(Deno.statSync(`${state}/known-files.json`).mode! & 0o077, 0);
  },
);
