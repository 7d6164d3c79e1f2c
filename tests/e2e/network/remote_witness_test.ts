/** A witness on the other side of a router with NAT. */
import assert from "node:assert/strict";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { Internet, ROUTER_ADDRESS, WITNESS_ADDRESS } from "../internet.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

const NEEDS = ["nft", "python3"];
const NAMED = '"udp://vote.example.org:6940"';

function waitForHealth(cluster: Cluster, node: Node, expected: RegExp): Promise<void> {
  return cluster.until(
    `the health matches ${expected}`,
    async () => expected.test(JSON.stringify((await node.status())?.health ?? "")),
  );
}

function waitForSource(cluster: Cluster, node: Node, peer: Node, host: string): Promise<void> {
  return cluster.until(`${node.name} reaches ${peer.name} at ${host}`, async () => {
    const link = (await node.status())?.nodes.find(({ name }) => name === peer.name)?.links[0];
    return link?.roundTripMs !== undefined && link.source?.startsWith(`${host}:`) === true;
  });
}

e2eTest(
  "a pair behind NAT keeps its lease through a new public address, and fails over without DNS",
  NEEDS,
  () =>
    withCluster({ spare: true }, async (cluster) => {
      const [{ alpha, beta, witness }, internet] = [cluster, new Internet(cluster)];
      await internet.build("servers", NAMED);
      cluster.reconfigure([`"${DEADTIME}ms"`, '"3s"']);
      // The lease of a group without a volume always needs a second voter.
      cluster.reconfigure([
        "[groups.web]",
        '[groups.front]\nprefer = ["alpha"]\nresources = ["ip:10.88.0.11/24"]\n[groups.web]',
      ]);
      internet.setNames(`${WITNESS_ADDRESS} vote.example.org`);
      await cluster.start();
      await waitForHealth(cluster, alpha, /"verdict":"OK"/);

      await beta.stop();
      assert.ok((await cluster.network.addresses("alpha")).includes("10.88.0.11"));
      const logged = alpha.journal().length;
      internet.setNames("");
      await internet.renumber("spare", "near", "203.0.113.2");
      await waitForSource(cluster, witness, alpha, "203.0.113.2");
      const rules = alpha.journal().slice(logged).map(({ rule }) => rule);
      assert.deepEqual(rules.filter((rule) => /lease-lost|frozen|quorum/.test(rule)), []);

      beta.start();
      await cluster.waitInSync(alpha);
      await waitForHealth(cluster, beta, /"verdict":"OK"/);
      const [ledger, client] = [new Ledger(), await alpha.nbd()];
      await ledger.writeAll(client, blocks(0, 64));
      await client.close();
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      const survivor = await beta.nbd();
      await ledger.verify(survivor);
      await survivor.close();

      await internet.renumber("witness", "far", "203.0.113.10");
      await waitForHealth(cluster, beta, /vote.example.org cannot be resolved/);
      internet.setNames("203.0.113.10 vote.example.org");
      await waitForSource(cluster, beta, witness, "203.0.113.10");
      assert.ok(internet.captured.includes("BSCL"));
      assert.ok(!/HEARTBEAT|PREPARE|"web"/.test(internet.captured), "a frame is readable");
    }),
);

e2eTest(
  "a roaming witness joins although long packets are lost, and follows a push and a new mapping",
  NEEDS,
  () =>
    withCluster({ spare: true }, async (cluster) => {
      const [{ alpha, beta, witness }, internet] = [cluster, new Internet(cluster)];
      await internet.build("witness", "{ roaming = true }");
      const groups = Array.from({ length: 12 }, (_, n) =>
        `[groups.${"g".repeat(60)}${n}]\nresources = ["ip:10.88.0.${20 + n}/24"]\n`);
      cluster.reconfigure(["[groups.web]", `${groups.join("")}[groups.web]`]);
      internet.setWire(40, 1280);
      await cluster.start();
      await waitForSource(cluster, alpha, witness, ROUTER_ADDRESS);
      await waitForHealth(cluster, alpha, /link-mtu/);

      witness.pause();
      await waitForHealth(cluster, alpha, /witness is unreachable/i);
      await internet.renumber("spare", "eth0", "10.88.0.7");
      witness.resume();
      await waitForSource(cluster, beta, witness, "10.88.0.7");
      cluster.reconfigure([groups.join(""), ""]);
      await say(alpha, "config", "push");
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
    }),
);

e2eTest(
  "a witness that is too slow, or is reached through the active node, is reported",
  NEEDS,
  () =>
    withCluster({ spare: true }, async (cluster) => {
      const [{ alpha }, internet] = [cluster, new Internet(cluster)];
      await internet.build(
        "servers",
        `{ url = "udp://${WITNESS_ADDRESS}:6940", bind = "0.0.0.0" }`,
      );
      await cluster.start();
      internet.setWire(400);
      await waitForHealth(cluster, alpha, /link-slow:0:beta:witness.*deadtime = .*"ready":false/);
      internet.setWire(40);
      await waitForHealth(cluster, alpha, /"verdict":"OK"/);

      await internet.sh(
        "alpha",
        "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects",
      );
      await internet.sh("beta", `ip route replace default via ${VIRTUAL_ADDRESS}`);
      await waitForHealth(cluster, alpha, /link-dependent:0:beta:witness.*"ready":false/);
      await internet.sh("beta", "ip route replace default via 10.88.0.1");
      await waitForHealth(cluster, alpha, /10.88.0.1, an address of alpha.*"ready":false/);
    }),
);
