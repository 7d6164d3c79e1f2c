/** Pauses of all nodes at once, as in a snapshot of the host that runs them. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "a pause of both replicas for longer than the volume's timeout keeps them connected",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, nodes } = cluster;
      await cluster.start();
      await cluster.waitInSync(alpha);
      const client = await alpha.nbd();
      for (const node of nodes) node.pause();
      const written = client.write(0, new Uint8Array(4096).fill(1));
      // The volume's timeout is twice the deadtime.
      await sleep(2.25 * DEADTIME);
      for (const node of nodes) node.resume();
      await written;
      await cluster.waitInSync(alpha);
      await client.disconnect();
      const events = nodes.flatMap((node) => node.journal());
      assert.deepEqual(events.filter(({ rule }) => ["session-lost", "restart"].includes(rule)), []);
    }),
);
