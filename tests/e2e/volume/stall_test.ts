/** Tests a Secondary that is paused while its connections stay open. */
import assert from "node:assert/strict";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "a paused Secondary blocks the application's writes only briefly",
  [],
  () =>
    withCluster({ deadtime: LONG_DEADTIME }, async (cluster) => {
      // Breaks when the Primary keeps waiting for an unresponsive peer until that peer is dead.
      const { alpha, beta } = cluster;
      await cluster.start();
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 100));
      beta.pause();
      await ledger.writeAll(client, blocks(50, 200));
      await client.flush();
      const lost = alpha.journal().find(({ rule }) => rule === "session-lost");
      assert.match(lost!.text, /beta has not responded on any link for 3.33 s/);
      assert.deepEqual((await alpha.volume())!.upToDate, ["alpha"]);
      // Breaks when the verdict relies on the heartbeats, by which beta is not even late yet.
      assert.equal((await alpha.status())!.health!.verdict, "DEGRADED");
      beta.resume();
      await cluster.waitInSync(alpha);
      await ledger.verify(client);
      await client.flush();
      await client.disconnect();
      await cluster.waitForSameData();
    }),
);
