/** The agent alone is killed: its machine lives on. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "./cluster.ts";
import { SCRIPT, services, withScript } from "./daemon.ts";
import { blocks, Ledger } from "./ledger.ts";
import { e2eTest, must, run } from "./network.ts";
import type { Node } from "./node.ts";

const SERVICE = ["sleep", "7654321"];
const RESOURCE = `{ kind = "process", name = "app", command = ${JSON.stringify(SERVICE)} }`;

/** Waits until the guard, or a new agent, has ended what the old one left. */
function swept(cluster: Cluster, node: Node, command?: readonly string[]): Promise<void> {
  return cluster.until(
    `nothing of the old agent runs on ${node.name}`,
    async () => await services(cluster, node, command) === 0,
  );
}

e2eTest(
  "kill -9 of the active agent alone: the group moves, and a new agent sweeps what is left",
  [],
  () =>
    withCluster({ resources: [RESOURCE] }, async (cluster) => {
      // Breaks when an address outlives its agent, or a new agent lets an orphaned service run.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 64));
      assert.equal(await services(cluster, alpha, SERVICE), 1);

      await alpha.kill();
      await client.close();
      await cluster.waitForOwner(beta);
      await cluster.until(
        "the address dies with its agent",
        async () => !(await network.addresses("alpha")).includes(VIRTUAL_ADDRESS),
      );
      assert.equal(await services(cluster, beta, SERVICE), 1);

      alpha.start();
      await cluster.waitInSync(beta);
      await swept(cluster, alpha, SERVICE);
      assert.equal((await alpha.volume())?.role, "Secondary");
      const survivor = await beta.nbd();
      await ledger.verify(survivor);
      await survivor.disconnect();
    }),
);

e2eTest(
  "an active agent is killed and started again at once: the group runs once, nothing is lost",
  [],
  () =>
    withCluster({ resources: [RESOURCE] }, async (cluster) => {
      // Breaks when a new run believes that it owns what the old one had, or others wait for ever.
      const { alpha } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 64));

      await alpha.kill();
      await client.close();
      alpha.start();
      const owner = await cluster.waitForAnyOwner(epoch);
      await cluster.waitInSync(owner);
      assert.equal(await services(cluster, owner, SERVICE), 1);
      await swept(cluster, cluster.other(owner), SERVICE);
      const next = await owner.nbd();
      await ledger.verify(next);
      await next.disconnect();
      await cluster.waitForSameData();
    }),
);

e2eTest(
  "kill -9 of an agent whose group has a service of the system: it ends with the lease",
  [],
  async () => {
    const script = await Deno.makeTempFile({ prefix: "bascule-lsb-" });
    try {
      await Deno.writeTextFile(script, SCRIPT);
      await Deno.chmod(script, 0o755);
      const resource = `{ kind = "lsb", script = "${script}" }`;
      await withCluster({ resources: [resource] }, async (cluster) => {
        // Breaks when a service that outlives its agent runs on two nodes for good.
        const { alpha, beta } = cluster;
        await cluster.start();
        assert.equal(await services(cluster, alpha), 1);
        await alpha.kill();
        await cluster.waitForOwner(beta);
        assert.equal(await services(cluster, beta), 1);
        await swept(cluster, alpha);
        alpha.start();
        await cluster.waitInSync(beta);
        await swept(cluster, alpha);
        assert.equal(await services(cluster, beta), 1);

        assert.equal((await beta.bascule("move", "web", "alpha")).code, 0);
        await cluster.waitForOwner(alpha);
        assert.equal(await services(cluster, alpha), 1);
        assert.equal(await services(cluster, beta), 0);
      });
    } finally {
      await Deno.remove(script);
    }
  },
);

e2eTest(
  "an agent is killed and started again while its service stops slowly: the group waits for that",
  [],
  () => {
    const slow = SCRIPT.replace("! runs || kill", "! runs || sleep 4; ! runs || kill");
    return withScript(slow, async (cluster) => {
      // Breaks when the sweep stops what the group has started anew.
      const { alpha, beta } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      await beta.stop();
      // Else the guard may end the service before the sweep comes to it.
      await cluster.until(
        "alpha is sole",
        async () => (await alpha.volume())?.upToDate.length === 1,
      );
      await alpha.kill();
      // Without the list of what runs nothing is adopted.
      Deno.removeSync(`${alpha.directory}/run/resources.web`);
      alpha.start();
      await cluster.waitForAnyOwner(epoch);
      assert.ok(alpha.journal().some(({ rule }) => rule === "leftover-swept"));
      assert.equal(await services(cluster, alpha), 1);
    });
  },
);

e2eTest(
  "an agent starts in maintenance: what runs is left alone until that ends",
  [],
  () =>
    withScript(SCRIPT, async (cluster) => {
      // Breaks when an operator who keeps a service up by hand loses it to a new agent.
      const { alpha, beta } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      assert.equal((await alpha.bascule("maintenance", "on")).code, 0);
      await alpha.kill();
      Deno.removeSync(`${alpha.directory}/run/resources.web`);
      alpha.start();
      await cluster.until(
        "alpha has heard the others",
        async () =>
          (await alpha.status())?.nodes.filter(({ state }) => state === "online").length === 3,
      );
      await sleep(1_000);
      assert.equal(await services(cluster, alpha), 1);

      assert.equal((await beta.bascule("maintenance", "off")).code, 0);
      const owner = await cluster.waitForAnyOwner(epoch);
      await swept(cluster, cluster.other(owner));
      assert.equal(await services(cluster, owner), 1);
    }),
);

e2eTest(
  "the disk under an agent's state fails: its service ends before the agent does",
  ["mkfs.ext4", "xfs_io", "losetup"],
  () =>
    withScript(SCRIPT, async (cluster) => {
      // Breaks when what a script started runs on beside its successor: no new agent can start and end it.
      const { alpha, beta } = cluster;
      const image = `${alpha.directory}/state.img`;
      await must(["truncate", "--size=16M", image]);
      await must(["mkfs.ext4", "-q", image]);
      await Deno.mkdir(alpha.state);
      await must(["mount", "-o", "loop", image, alpha.state]);
      try {
        await cluster.start();
        assert.equal(await services(cluster, alpha), 1);
        await must(["xfs_io", "-x", "-c", "shutdown", alpha.state]);
        // Any decision is written down by all voters.
        await beta.bascule("maintenance", "on");
        await beta.bascule("maintenance", "off", "--force");
        await cluster.waitForOwner(beta);
        await cluster.until("the agent ends", async () => !await alpha.alive());
        assert.equal(await services(cluster, alpha), 0);
        assert.equal(await services(cluster, beta), 1);
        assert.match(alpha.log, /agent-failed +.*cannot write the voter's log/);
      } finally {
        await alpha.discard();
        await run(["umount", "--lazy", alpha.state]);
      }
    }),
);
