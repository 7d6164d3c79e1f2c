/** Tests the first start of a cluster, and its status output. */
import assert from "node:assert/strict";
import type { LinkStatus } from "../../../src/status/types.ts";
import { VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

e2eTest(
  "a new cluster starts, and its status is correct as JSON and as text",
  ["nbdinfo"],
  () =>
    withCluster({
      stateOnDisk: true,
      resources: [`{ kind = "process", name = "app", command = ["sleep", "infinity"] }`],
    }, async (cluster) => {
      // Breaks when the components do not work together, or a key of the status document is
      // renamed.
      await cluster.start();
      const { alpha, beta, witness, network } = cluster;

      const { code, stdout, stderr } = await alpha.bascule("status", "--json");
      assert.deepEqual([code, stderr], [0, ""]);
      const status = JSON.parse(stdout);
      assert.deepEqual([status.cluster, status.node], ["e2e", "alpha"]);
      const { have, mode, votes, expected } = status.quorum;
      assert.deepEqual([have, mode, votes, expected], [true, "majority", 3, 3]);
      assert.deepEqual(
        status.nodes.map(({ name, state, role }: Record<string, string>) => [name, state, role]),
        [["alpha", "online", "data"], ["beta", "online", "data"], ["witness", "online", "witness"]],
      );
      assert.deepEqual(
        status.nodes[1].links.map(({ address, up }: LinkStatus) => ({ address, up })),
        [
          { address: "udp://10.88.0.2:6940", up: true },
          { address: "udp://10.88.1.2:6940", up: true },
        ],
      );
      const [group] = status.groups;
      assert.deepEqual([group.name, group.owner, group.state], ["web", "alpha", "running"]);
      assert.deepEqual(group.resources, [
        { id: "volume:data", kind: "volume", state: "running" },
        { id: `ip:${VIRTUAL_ADDRESS}/24`, kind: "ip", state: "running" },
        { id: "process:app", kind: "process", state: "running" },
      ]);
      const [volume] = status.volumes;
      assert.deepEqual(
        [volume.name, volume.role, volume.disk, volume.connection, volume.upToDate],
        ["data", "Primary", "UpToDate", "Connected", ["alpha", "beta"]],
      );
      assert.match(volume.generation, /^[0-9a-f]+$/);
      assert.equal(volume.peers.length, 1);
      const [peer] = volume.peers;
      assert.deepEqual([peer.node, peer.disk, peer.outOfSyncBytes], ["beta", "UpToDate", 0]);

      // The other nodes learn of the owner from a later heartbeat.
      for (const node of [beta, witness]) {
        const knows = async () => (await node.group())?.owner === "alpha";
        await cluster.until(`${node.name} knows the owner`, knows);
      }
      const seen = await beta.bascule("status", "--json");
      const [view] = JSON.parse(seen.stdout).volumes;
      assert.deepEqual([view.role, view.disk], ["Secondary", "UpToDate"]);
      assert.equal(JSON.parse(seen.stdout).groups[0].owner, "alpha");

      const table = (await alpha.bascule("status")).stdout;
      assert.match(table, /^cluster e2e, seen from alpha: quorum, 3 of 3 votes \(majority\)$/m);
      assert.match(table, /^beta +online +data +2 of 2 up$/m);
      assert.match(table, /^web +alpha +running /m);
      assert.match(
        table,
        /^web: resources on alpha: volume:data, ip:10\.88\.0\.10\/24, process:app/m,
      );
      assert.match(table, /^data +Primary +UpToDate +Connected +beta +UpToDate +0 B$/m);

      const uri = `nbd+unix:///data?socket=${alpha.socket}`;
      assert.equal(Number(await must(["nbdinfo", "--size", uri])), cluster.size);
      assert.match(await must(["nbdinfo", uri]), /can_fua: true/);

      assert.ok((await network.addresses("alpha")).includes(VIRTUAL_ADDRESS));
      assert.ok(!(await network.addresses("beta")).includes(VIRTUAL_ADDRESS));
      assert.ok(!(await network.addresses("witness")).includes(VIRTUAL_ADDRESS));
      assert.deepEqual((await witness.volume())?.role, "Unknown");
      assert.deepEqual([...Deno.readDirSync(witness.directory)].map(({ name }) => name).sort(), [
        "agent.log",
        "run",
        "state",
      ]);
      assert.ok(
        ![...Deno.readDirSync(`${witness.directory}/run`)].some(({ name }) => name === "data.sock"),
      );
    }),
);

e2eTest(
  "an agent keeps running if it cannot notify systemd, and hides systemd's variables from services",
  [],
  async () => {
    const names = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "LISTEN_FDS"];
    const app =
      `{ kind = "process", name = "app", command = ["sh", "-c", "env; echo all; exec sleep 7654321"] }`;
    await withCluster({ resources: [app] }, async (cluster) => {
      // The agents inherit these variables as they would from systemd, but nothing listens on the
      // socket.
      Deno.env.set("NOTIFY_SOCKET", `${cluster.network.directory}/notify`);
      Deno.env.set("WATCHDOG_USEC", "30000000");
      Deno.env.set("LISTEN_FDS", "1");
      try {
        await cluster.start();
      } finally {
        for (const name of names) Deno.env.delete(name);
      }
      const { alpha } = cluster;
      await cluster.until("the log has all of it", () => /process:app: all$/m.test(alpha.log));
      assert.match(alpha.log, /warning .* Cannot send READY=1 to systemd: .*notify.*ENOENT/);
      assert.match(alpha.log, /process:app: BASCULE_GROUP=web/);
      assert.doesNotMatch(alpha.log, /process:app: (NOTIFY|WATCHDOG|LISTEN)_/);
      assert.equal(await alpha.stop(), 0);
      assert.match(alpha.log, /Cannot send STOPPING=1 to systemd/);
      await cluster.waitForOwner(cluster.beta);
    });
  },
);

e2eTest(
  "a server serves after booting with its replication cable unplugged and its peer down",
  [],
  () =>
    withCluster({ cluster: [`initdead = "4s"`] }, async (cluster) => {
      // Breaks when an up-to-date replica is not used because its replication address is missing
      // without a carrier.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      await Promise.all([alpha.powerCut(), beta.powerCut()]);
      const own = `${network.address("beta", 1)}/24`;
      await must(["ip", "-n", network.namespace("beta"), "address", "del", own, "dev", "eth1"]);
      await beta.powerOn();
      await cluster.waitForOwner(beta);
      assert.equal((await beta.volume())?.role, "Primary");
    }),
);
