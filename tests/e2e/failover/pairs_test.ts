/**
 * Tests two-node clusters, in which a node either fences a silent peer or assumes that it is dead.
 */
import assert from "node:assert/strict";
import { SerialCable } from "../../os/serial_cable.ts";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";

/** Runs `work` with a connection to a node's export. */
async function at<T>(node: Node, work: (nbd: NbdConnection) => Promise<T>): Promise<T> {
  const nbd = await node.nbd();
  try {
    return await work(nbd);
  } finally {
    await nbd.close();
  }
}

/** Fills the block at `offset` with one byte value. */
function fill(node: Node, offset: number, byte: number): Promise<void> {
  return at(node, (nbd) => nbd.write(offset, new Uint8Array(4096).fill(byte)));
}

async function holdsAddress(cluster: Cluster, node: Node): Promise<boolean> {
  return (await cluster.network.addresses(node.name)).includes(VIRTUAL_ADDRESS);
}

function joint(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until(`${node.name} is joint`, async () => {
    const quorum = (await node.status())?.quorum;
    return quorum?.joint === true && quorum.solo === undefined;
  });
}

/**
 * Waits until the node's own statistics show heartbeats from its peer for this many more
 * milliseconds.
 */
async function heartbeatsFor(cluster: Cluster, node: Node, milliseconds: number): Promise<void> {
  const heard = async () => {
    const { counts, stepMs } = (await node.status())!.nodes.find(({ silence }) => silence)!
      .silence!;
    return counts.reduce((sum, count, steps) => sum + count * steps * stepMs, 0);
  };
  const end = await heard() + milliseconds;
  await cluster.until("the heartbeats go on", async () => await heard() >= end);
}

e2eTest(
  "fencing: an unreachable node is fenced before its peer continues, and no write is lost",
  [],
  () =>
    withCluster({ pair: "fencing" }, async (cluster) => {
      // Breaks when the survivor takes over without a confirmed fence, or the fenced node cannot
      // rejoin.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      await joint(cluster, beta);
      const ledger = new Ledger();
      await at(alpha, (nbd) => ledger.writeAll(nbd, blocks(0, 64)));

      // Cut only the connection between the nodes. The active node stays up and reachable for
      // clients.
      Deno.writeTextFileSync(cluster.fenceFault, "");
      await network.cut("alpha", ["beta"]);
      await cluster.until(
        "both could not fence",
        async () =>
          (await alpha.status())?.quorum.fence?.state === "failed" &&
          (await beta.status())?.quorum.fence?.state === "failed",
      );
      assert.ok(!await holdsAddress(cluster, alpha), "alpha froze");
      assert.ok(!await holdsAddress(cluster, beta), "beta took nothing");
      // Poll, because the message appears only between two fence attempts.
      await cluster.until("the status says so", async () =>
        /could not be fenced/.test((await beta.bascule("status")).stdout));

      // Alpha normally fences first because it is the active node, and then continues to run the
      // group.
      const epoch = await cluster.epoch(alpha);
      const before = cluster.fences.length;
      Deno.removeSync(cluster.fenceFault);
      await cluster.until("one of them is switched off", async () =>
        !(await alpha.alive()) || !(await beta.alive()));
      const winner = await alpha.alive() ? alpha : beta;
      const loser = cluster.other(winner);
      await cluster.waitForOwner(winner);
      assert.ok(cluster.fences.length > before);
      assert.ok(!await loser.alive(), "the fenced node must be down");
      assert.equal((await winner.status())?.quorum.solo, winner.name);
      assert.ok(await cluster.epoch(winner) >= epoch);
      await at(winner, async (nbd) => {
        await ledger.verify(nbd);
        await ledger.writeAll(nbd, blocks(64, 32));
      });

      // The fenced node boots while the partition lasts. It must wait without fencing its peer.
      await loser.kill();
      const asked = cluster.fences.length;
      loser.start();
      // `fencing_test.ts` shows in simulated time that this wait never times out.
      await cluster.until("it says so", async () =>
        /is waiting for its peer/.test((await loser.bascule("status")).stdout));
      assert.equal(cluster.fences.length, asked);
      assert.equal((await loser.status())?.quorum.have, false);
      assert.equal((await winner.group())?.state, "running");

      await network.heal("alpha", ["beta"]);
      await joint(cluster, loser);
      await joint(cluster, winner);
      await cluster.waitInSync(winner);
      await cluster.waitForSameData();

      // A planned stop must not trigger fencing.
      assert.equal(await winner.stop(), 0);
      await cluster.waitForOwner(loser);
      assert.equal(cluster.fences.length, asked);
      await at(loser, (nbd) =>
        ledger.verify(nbd));
    }),
);

e2eTest(
  "fencing: confirm-off allows a failover when the fence fails",
  [],
  () =>
    withCluster({ pair: "fencing" }, async (cluster) => {
      const { alpha, beta } = cluster;
      await cluster.start();
      await joint(cluster, beta);
      Deno.writeTextFileSync(cluster.fenceFault, "");
      const early = await beta.bascule("confirm-off", "alpha", "--yes");
      assert.equal(early.code, 1);
      assert.match(early.stderr, /alpha is still sending heartbeats/);
      await alpha.kill();
      await cluster.until(
        "beta could not fence",
        async () => (await beta.status())?.quorum.fence?.state === "failed",
      );
      const unasked = await beta.bascule("confirm-off", "alpha");
      assert.equal(unasked.code, 2);
      assert.match(unasked.stderr, /no terminal/);
      const done = await beta.bascule("confirm-off", "alpha", "--yes");
      assert.equal(done.code, 0, done.stderr);
      await cluster.waitForOwner(beta);
    }),
);

e2eTest(
  "survivor: both sides of a partition serve, one stops when it heals, and neither loses its data",
  [],
  () =>
    withCluster({ pair: "survivor" }, async (cluster) => {
      // Breaks when both keep serving after the partition, the split brain is not reported, or one
      // side is overwritten.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      await joint(cluster, beta);
      assert.match(alpha.log, /a network partition causes split brain/);
      // Pull the cables. Otherwise beta would detect that the address is in use.
      await network.plug("alpha", false);
      await cluster.waitForOwner(beta);
      await cluster.until("both serve", async () =>
        (await alpha.group())?.state === "running" && await holdsAddress(cluster, alpha) &&
        await holdsAddress(cluster, beta));
      await fill(alpha, 0, 0xaa);
      await fill(beta, 0, 0xbb);

      await network.plug("alpha", true);
      await cluster.until("one serves", async () =>
        (await alpha.group())?.owner === (await beta.group())?.owner &&
        await holdsAddress(cluster, alpha) !== await holdsAddress(cluster, beta));
      const winner = await holdsAddress(cluster, alpha) ? alpha : beta;
      const loser = cluster.other(winner);
      await cluster.until(
        "the split brain is shown",
        async () =>
          (await winner.volume())?.connection === "StandAlone",
      );
      await cluster.until("a journal names it", () =>
        [...alpha.journal(), ...beta.journal()].some(({ rule }) =>
          rule === "split-brain"
        ));
      // Each side still has its own data, and nothing was merged.
      const own = winner === alpha ? 0xaa : 0xbb;
      assert.equal(
        (await at(winner, (nbd) =>
          nbd.read(0, 4096)))[0],
        own,
      );
      assert.equal(Deno.readFileSync(loser.disk)[0], own === 0xaa ? 0xbb : 0xaa);

      // An administrator discards the data of one side.
      const given = await loser.bascule("volume", "discard", "data", "--yes");
      assert.equal(given.code, 0, given.stderr);
      await cluster.waitInSync(winner);
      await cluster.waitForSameData();
    }),
);

e2eTest(
  "the last node serves after a forced promotion, and the old Primary rejoins after a discard",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      await beta.powerCut();
      await cluster.until("beta is out", async () => (await alpha.volume())?.upToDate.length === 1);
      await fill(alpha, 0, 0xaa);
      await alpha.powerCut();
      await witness.powerCut();
      await beta.powerOn();
      await cluster.until(
        "beta has opened its replica",
        async () => /^(UpToDate|Consistent|Outdated)$/.test((await beta.volume())?.disk ?? ""),
      );

      const refused = await beta.bascule("volume", "promote", "data");
      assert.equal(refused.code, 2);
      assert.match(refused.stderr, /nothing was changed/);
      const done = await beta.bascule("volume", "promote", "data", "--force", "--yes");
      assert.equal(done.code, 0, done.stderr);
      await cluster.waitForOwner(beta);
      await fill(beta, 4096, 0xbb);

      await witness.powerOn();
      await alpha.powerOn();
      await cluster.until("all vote again", async () => (await beta.status())?.quorum.votes === 3);
      await cluster.until(
        "the split brain is detected",
        async () => (await beta.volume())?.connection === "StandAlone",
      );
      await cluster.until("alpha knows", async () => (await alpha.group())?.owner === "beta");
      assert.equal(Deno.readFileSync(alpha.disk)[0], 0xaa, "alpha's data are kept");
      // Retry, because alpha has just been running alone and detects the split brain only once the
      // replicas reconnect.
      await cluster.until(
        "alpha's data is discarded",
        async () => (await alpha.bascule("volume", "discard", "data", "--yes")).code === 0,
      );
      await cluster.waitInSync(beta);
      await cluster.waitForSameData();
    }),
);

e2eTest(
  "survivor: with only a serial link left, the group moves to the connected node without a split",
  ["python3"],
  () =>
    withCluster({ pair: "survivor" }, async (cluster) => {
      // Breaks when the serial link is ignored, or is too slow to renew a lease.
      const { alpha, beta, network } = cluster;
      const cable = await SerialCable.lay();
      try {
        const last = ({ name }: Node) => `"udp://${network.address(name, 1)}:6940"]`;
        cluster.reconfigure(...[alpha, beta].map((node, end) =>
          [last(node), `${last(node).slice(0, -1)}, "serial:${cable.ends[end]}"]`] as const
        ));
        await cluster.start();
        const ledger = new Ledger();
        const before = await alpha.nbd();
        await ledger.writeAll(before, blocks(0, 8));
        const load = ledger.load(before, blocks(0, 8));
        await network.plug("alpha", false);
        await cluster.until("beta runs the group", async () => {
          const group = await beta.group();
          return group?.owner === "beta" && group.state === "running";
        });
        before.close();
        await load;
        const [epoch, after] = [await cluster.epoch(beta), await beta.nbd()];
        await ledger.verify(after).finally(() =>
          after.close()
        );
        const seen = (await beta.status())!.nodes.find(({ name }) => name === "alpha")!;
        assert.equal(seen.links.map(({ up }) => up).join(), "false,false,true");
        // Without the serial link, alpha would take the group in this time.
        await heartbeatsFor(cluster, beta, 3 * DEADTIME);
        assert.equal((await beta.group())?.state, "running");
        assert.equal((await alpha.group())?.owner, "beta");
        assert.equal(await cluster.epoch(alpha), epoch);
        await network.plug("alpha", true);
        await cluster.waitInSync(beta);
        assert.ok(await cluster.sameData());
      } finally {
        await cable.remove();
      }
    }),
);

e2eTest(
  "fencing: an owner that has lost its carrier is fenced, although its own fence would work",
  [],
  () =>
    withCluster({ pair: "fencing" }, async (cluster) => {
      // Breaks when the node that no client can reach switches the healthy one off.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      await joint(cluster, beta);
      await network.plug("alpha", false);
      await cluster.waitForOwner(beta);
      assert.ok(!await alpha.alive());
    }),
);
