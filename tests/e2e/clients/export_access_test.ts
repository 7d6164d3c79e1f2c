/** Tests the permissions that give unprivileged local clients access to an export. */
import assert from "node:assert/strict";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";

e2eTest("an export has its owner, group and mode when the group runs", [], () =>
  withCluster({
    deadtime: LONG_DEADTIME,
    second: "logs",
    export: ({ directory }) =>
      `{ address = "unix:${directory}/nbd.sock", owner = "4711", group = "4712" }`,
  }, async (cluster) => {
    await cluster.start();
    const { uid, gid, mode } = Deno.statSync(`${cluster.network.directory}/nbd.sock`);
    assert.deepEqual([uid, gid, mode! & 0o777], [4711, 4712, 0o660]);
  }));
