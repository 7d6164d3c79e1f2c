/** Tests virtual IP addresses on machines with a missing interface or an existing configuration. */
import assert from "node:assert/strict";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

/** Runs `ip` on a host. */
async function ip(cluster: Cluster, host: string, ...args: string[]): Promise<void> {
  await must(cluster.network.on(host, ["ip", ...args]));
}

e2eTest(
  "a group starts as soon as its missing interface appears",
  [],
  () => {
    const late =
      `{ kind = "ip", address = "10.77.0.10/24", interface = "br0", start_timeout = "1s" }`;
    return withCluster({ resources: [late] }, async (cluster) => {
      // Breaks when a cluster that boots faster than its bridges stays down for failure_timeout.
      const { alpha, beta, witness } = cluster;
      await cluster.createVolumes();
      for (const node of [alpha, beta, witness]) node.start();
      await cluster.until("the group has failed, and says what it waits for", async () => {
        const failed = (await witness.group())?.failed?.["alpha"] ?? "";
        return /interface br0 does not exist .*as soon as this is fixed/.test(failed);
      });
      for (const { name } of [alpha, beta]) {
        await ip(cluster, name, "link", "add", "br0", "type", "bridge");
        await ip(cluster, name, "link", "set", "br0", "up");
      }
      const owner = await cluster.waitForAnyOwner();
      assert.ok((await cluster.network.addresses(owner.name)).includes("10.77.0.10"));
    });
  },
);

e2eTest(
  "a server keeps a statically configured service address until the group starts on it",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when starting an agent disconnects a server from its network, or two machines hold
      // the same address.
      const { alpha, beta, network } = cluster;
      const owns = async (name: string) =>
        (await network.addresses(name)).includes(VIRTUAL_ADDRESS);
      cluster.reconfigure([
        `"ip:${VIRTUAL_ADDRESS}/24"`,
        `{ kind = "ip", address = "${VIRTUAL_ADDRESS}/24", start_timeout = "3s" }`,
      ]);
      const set = ["address", "add", `${VIRTUAL_ADDRESS}/24`, "dev", "eth0"];
      await ip(cluster, "beta", "address", "flush", "dev", "eth0");
      await ip(cluster, "beta", ...set);
      await ip(
        cluster,
        "beta",
        "address",
        "add",
        `${network.address("beta", 0)}/24`,
        "dev",
        "eth0",
      );
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      await cluster.until(
        "alpha waits for the address, and beta says where it comes from",
        () =>
          / is in use by .*waiting/.test(alpha.log) && /put .* does not remove it/.test(beta.log),
      );
      assert.deepEqual([await owns("alpha"), await owns("beta")], [false, true]);

      await cluster.waitForOwner(beta);
      assert.ok(await owns("beta"));
      await cluster.waitInSync(beta);
      await cluster.until(
        "alpha may run the group again",
        async () => (await beta.group())?.failed?.["alpha"] === undefined,
      );
      assert.equal((await beta.bascule("move", "web", "alpha")).code, 0);
      await cluster.waitForOwner(alpha);
      assert.deepEqual([await owns("alpha"), await owns("beta")], [true, false]);
      assert.ok((await network.addresses("beta")).includes(network.address("beta", 0)));

      // Simulate a boot, which adds the address again.
      await beta.stop();
      await ip(cluster, "beta", ...set);
      beta.start();
      await cluster.until("beta gives it up by itself", async () => !await owns("beta"));
      await cluster.waitInSync(alpha);
    }),
);
