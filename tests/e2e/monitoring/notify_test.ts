/** Tests the notifications of a real cluster. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { Inbox } from "../inbox.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "planned work sends nothing, and a failover is reported once by the only node that can send",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      const inbox = new Inbox(cluster, "5s");
      inbox.cut(alpha);
      inbox.cut(beta);
      await cluster.start();
      assert.equal(await alpha.stop(), 0);
      await cluster.waitForOwner(beta);
      alpha.start();
      await cluster.waitInSync(beta);
      assert.equal((await witness.bascule("restart")).code, 0);
      // The new agent records a failover only if it has seen the group running before.
      await cluster.until("every node reports OK", async () => {
        const documents = await Promise.all(cluster.nodes.map((node) => node.status()));
        return documents.every((document) => document?.health?.verdict === "OK");
      });

      await beta.powerCut();
      const outage = ["failover", "problem node-unreachable:beta"];
      await inbox.holds(outage);
      assert.match(
        inbox.mails.find(({ what }) => what === "failover")!.subject,
        /^\[e2e\] Failover.*: Group web moved from beta to alpha because beta stopped responding; down for \d+\.\d s$/,
      );
      await beta.powerOn();
      await cluster.waitInSync(alpha);
      await inbox.holds([...outage, "resolved node-unreachable:beta"]);
      assert.deepEqual(new Set(inbox.mails.map(({ sender }) => sender)), new Set(["witness"]));
      const { failovers } = (await witness.status())!;
      assert.deepEqual(failovers!.recent.map(({ kind }) => kind), ["failover"]);
    }),
);
