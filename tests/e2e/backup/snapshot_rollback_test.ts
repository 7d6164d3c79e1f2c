/** Scheduled snapshots and rollbacks, with real agents. */
import assert from "node:assert/strict";
import { slotOffset, slotsIn } from "../../../src/snapshot/format.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import {
  addStores,
  digest,
  fill,
  listed,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";

/**
 * Requests a start while no replica is open. It is accepted, because no node knows of the
 * unfinished rollback.
 */
async function startUnawares(cluster: Cluster): Promise<void> {
  const { alpha, beta, witness } = cluster;
  await beta.stop();
  await alpha.stop();
  await Deno.rename(beta.disk, `${beta.disk}.away`);
  beta.start();
  await cluster.until(
    "the start is recorded",
    async () => /allowed to start/.test((await witness.bascule("start", "web")).stderr),
  );
  await Deno.rename(`${beta.disk}.away`, beta.disk);
  alpha.start();
  await cluster.until(
    "the promotion is refused",
    () => alpha.journal().some(({ text }) => text.includes("repeat the rollback or restore")),
  );
  await must(alpha.command("stop", "web"));
  await must(alpha.command("cleanup", "web"));
  await cluster.waitInSync(alpha);
}

e2eTest(
  "scheduled snapshots expire, and a group stays stopped until its rollback has finished",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      const before = 'before = { command = ["/bin/sh", "-c", "test $BASCULE_SNAPSHOT = good"] }';
      addStores(cluster, 'size = "64MiB"', 'every = "1s"', "keep = 2", before);
      await cluster.start();
      await waitForStores(cluster, alpha);
      const good = await digest(alpha);
      await snapshot(alpha, "create", "good");
      await fill(alpha, 1, "0 6M");
      await cluster.until("a scheduled snapshot has expired", async () =>
        beta.journal().some(({ rule }) =>
          rule === "snapshot-deleted"
        ) &&
        (await listed(beta)).filter((line) => /^scheduled-\w+ alpha beta$/.test(line)).length ===
          2);

      const rollback = "snapshot rollback data good --yes";
      await refused(alpha, rollback, /Run "bascule stop web" first/);
      await must(alpha.command("stop", "web"));
      await refused(beta, rollback, /is served by alpha/);
      await cluster.waitInSync(alpha);
      const client = await alpha.nbd();
      await refused(alpha, rollback, /has NBD clients/).finally(() => client.disconnect());

      using store = await Deno.open(`${alpha.disk}.store`, { write: true });
      await store.seek(slotOffset(slotsIn(64 << 20), 80), Deno.SeekMode.Start);
      await store.write(Uint8Array.of(7));
      await refused(alpha, rollback, /is unfinished: the snapshot cannot be read/);
      await waitForProblem(cluster, "rollback-unfinished:data");
      for (const node of [alpha, beta, witness]) {
        await refused(node, "start web", /has not finished/);
      }

      await startUnawares(cluster);
      await must(alpha.command("move", "web", "beta"));
      await cluster.until("beta is Primary", async () => (await beta.volume())?.role === "Primary");
      await cluster.waitInSync(beta);
      await snapshot(beta, "rollback", "good", "--yes");
      await must(beta.command("start", "web"));
      assert.equal(await digest(beta), good);
      assert.ok(await cluster.sameData());
    }),
);
