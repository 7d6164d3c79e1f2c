/** Tests the rotation of the cluster key while the cluster is running. */
import assert from "node:assert/strict";
import { requireOwnState } from "../../../src/agent/state/state_owner.ts";
import { loadKeys } from "../../../src/config/secrets/key_file.ts";
import { withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "a key rotation interrupts no heartbeats, and the replicas reconnect with the new key",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a running agent or its data plane keeps using the keys that it read at startup.
      const { alpha, nodes } = cluster;
      // Raise the volume's timeout for busy machines. Each node closes the replication link when it
      // reloads the key file, and both reconnections may have to fit into an eighth of the timeout.
      cluster.reconfigure(["[volumes.data]\n", '[volumes.data]\ntimeout = "30s"\n']);
      await cluster.start();
      await cluster.waitInSync(alpha);
      const said = (rule: string) =>
        nodes.map((node) => node.journal().filter((entry) => entry.rule === rule).length).join();

      const added = await alpha.bascule("config", "key", "--add", cluster.key);
      assert.match(added.stdout, /key 2 added\. Copy the key file to every node/);
      await cluster.until("every node uses the new key", () => said("key-change") === "2,2,2");
      const [ledger, client] = [new Ledger(), await alpha.nbd()];
      const load = ledger.load(client, blocks(0, 64));
      const sessions = () => alpha.journal().filter(({ rule }) => rule === "connected").length;
      const before = sessions();
      const text = await Deno.readTextFile(cluster.key);
      await Deno.writeTextFile(cluster.key, text.replace(/^1 .*\n/m, ""));
      await cluster.until(
        "all have read that the old one is gone",
        () => said("keys-read") === "2,2,2",
      );

      await cluster.until("the replication link is authenticated again", () => sessions() > before);
      const written = ledger.acknowledged;
      await cluster.until("writes continue", () => ledger.acknowledged > written + 100);
      await client.close();
      await load;
      await cluster.waitInSync(alpha);
      // Breaks when a cluster that is renamed after a rotation refuses its own state directories.
      requireOwnState(alpha.state, "renamed", loadKeys(cluster.key));
      // Late heartbeats are not counted, because they occur on a busy machine regardless of the
      // keys.
      for (
        const rule of ["peer-dead", "frames-refused", "key-revoked", "key-still-used", "shrink"]
      ) {
        assert.equal(said(rule), "0,0,0", rule);
      }
    }),
);
