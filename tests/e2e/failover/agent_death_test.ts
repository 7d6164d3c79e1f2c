/** Tests in which the agent is killed while its machine keeps running. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { sleep } from "../../../src/os/process/timers.ts";
import { long } from "../../long.ts";
import { untilAdoptable } from "../adoptable.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { SCRIPT, services, withScript } from "../daemon.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

const SERVICE = ["sleep", "7654321"];
const RESOURCE = `{ kind = "process", name = "app", command = ${JSON.stringify(SERVICE)} }`;

/** Waits until the guard or a new agent has killed the old agent's service. */
function swept(cluster: Cluster, node: Node, command?: readonly string[]): Promise<void> {
  return cluster.until(
    `nothing of the old agent runs on ${node.name}`,
    async () => await services(cluster, node, command) === 0,
  );
}

e2eTest(
  "when the active agent is killed, the group fails over and its leftovers are cleaned up",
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
  "when the active agent is killed and restarted at once, the group runs once and loses no data",
  [],
  () =>
    withCluster({ resources: [RESOURCE] }, async (cluster) => {
      // Breaks when a restarted agent assumes that it still owns the group, or the other nodes wait
      // forever.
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
  "an init script's daemon is killed when the lease of its dead agent expires",
  [],
  async () => {
    const script = await Deno.makeTempFile({ prefix: "bascule-lsb-" });
    try {
      await Deno.writeTextFile(script, SCRIPT);
      await Deno.chmod(script, 0o755);
      const resource = `{ kind = "lsb", script = "${script}" }`;
      await withCluster({ resources: [resource] }, async (cluster) => {
        // Breaks when a service that outlives its agent runs on two nodes permanently.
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
  "a restarted agent waits for the slow stop of a leftover service before starting the group",
  [],
  () => {
    const slow = SCRIPT.replace("! runs || kill", "! runs || sleep 4; ! runs || kill");
    return withScript(slow, async (cluster) => {
      // Breaks when the cleanup stops the service that the group has just started again.
      const { alpha, beta } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      await beta.stop();
      // Make alpha sole. Otherwise the guard might kill the service before the cleanup stops it.
      await cluster.until(
        "alpha is sole",
        async () => (await alpha.volume())?.upToDate.length === 1,
      );
      await alpha.kill();
      // Removing the list of running resources prevents the adoption.
      Deno.removeSync(`${alpha.directory}/run/resources.web`);
      alpha.start();
      await cluster.waitForAnyOwner(epoch);
      assert.ok(alpha.journal().some(({ rule }) => rule === "leftover-swept"));
      assert.equal(await services(cluster, alpha), 1);
    });
  },
);

e2eTest(
  "an agent that starts in maintenance mode leaves running services alone until it ends",
  [],
  () =>
    withScript(SCRIPT, async (cluster) => {
      // Breaks when a restarted agent stops a service that an administrator is running manually.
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
  "an agent whose state disk fails stops its service before it exits",
  ["mkfs.ext4", "xfs_io", "losetup"],
  () =>
    withScript(SCRIPT, async (cluster) => {
      // Breaks when the service keeps running after the failover. No new agent could start on that
      // disk to stop it.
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
        // Any decision forces all voters to write to their logs.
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

long(e2eTest)(
  "a group fails over when the agent is killed during each of its starts",
  [],
  () =>
    withCluster({ sizeMiB: 8, resources: [RESOURCE] }, async (cluster) => {
      // Breaks when an agent that returns within deadtime repeats the start that has killed it.
      const { alpha, beta } = cluster;
      const mark = `${alpha.directory}/starting`;
      const health = ["sh", "-c", `[ $BASCULE_NODE = beta ] || ! touch ${mark}`];
      cluster.reconfigure(
        [`"${DEADTIME}ms"`, '"4s"'],
        ['name = "app"', `name = "app", start_timeout = "10m", health = ${JSON.stringify(health)}`],
      );
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      for (const attempt of [1, 2]) {
        await cluster.until(`alpha makes attempt ${attempt}`, () => existsSync(mark));
        await untilAdoptable(cluster, alpha);
        await alpha.kill();
        Deno.removeSync(mark);
        alpha.start();
      }
      await cluster.waitForOwner(beta);
      const reason = "the agent crashed repeatedly";
      await cluster.until("alpha reports its ban", () => alpha.log.includes(reason));
    }),
);
