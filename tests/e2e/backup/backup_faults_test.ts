/** A backup meets a full repository, a full store and a lock. These run only in the full suite. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { open } from "../../backup/repositories.ts";
import { exists } from "../../../src/backup/image.ts";
import { sumOf } from "../../../src/backup/patch.ts";
import { long } from "../../long.ts";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import {
  addStores,
  digest,
  fill,
  refused,
  SNAPSHOT_TOOLS,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";
import { NO_KEY, prepareSsh } from "../vault.ts";

async function scribble(node: Node, mib: number): Promise<void> {
  const client = await node.nbd();
  await client.write(mib << 20, randomBytes(1 << 20)).finally(() => client.disconnect());
}

async function restored(node: Node, id: number): Promise<string> {
  const file = `${node.directory}/restored-${id}`;
  await must(node.command("backup", "restore", "data", `${id}`, "--to", file));
  return sumOf(await Deno.readFile(file));
}

e2eTest(
  "a repository or a store that fills up during a backup harms no earlier backup",
  [...SNAPSHOT_TOOLS, "ssh", "sshd"],
  () =>
    withCluster({ sizeMiB: 48 }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      const vault = `${directory}/vault`;
      addStores(cluster, 'size = "8MiB"', ...await prepareSsh(cluster, "backup"), NO_KEY);
      await must(["mount", "-t", "tmpfs", "-o", "size=3m", "vault", vault]);
      await using cleanup = new AsyncDisposableStack();
      cleanup.defer(async () => void await must(["umount", "--lazy", vault]));
      await cluster.start();
      await waitForStores(cluster, beta);
      await scribble(alpha, 0);
      const first = await digest(alpha);
      await must(beta.command("backup", "run", "data"));
      for (const mib of [0, 8, 16, 40]) await scribble(alpha, mib);
      await refused(beta, "backup run data", /No space left on device.*backup prune/);
      await must(beta.command("backup", "prune", "data", "--keep", "1", "--yes"));
      await must(["mount", "-o", "remount,size=16m", vault]);

      // The receiver's input stalls within the first object, until the store has overflowed. The
      // short sessions in which the agents inspect the repository must not count as that stall.
      await Deno.writeTextFile(
        `${directory}/fault`,
        `cd ${directory}
          { dd bs=1 count=8192 status=none | tee input.$$
            [ $(wc -c <input.$$) -lt 8192 ] || { : >stalled; flock gate cat; }; } |
            ${alpha.executable} backup receive vault; exit`,
      );
      using gate = await Deno.create(`${directory}/gate`);
      await gate.lock(true);
      const failure = refused(beta, "backup run data", /probably because its store is full/);
      await cluster.until("the backup has stalled", () => exists(`${directory}/stalled`));
      await fill(alpha, 1, "0 16M");
      await gate.unlock();
      await failure;
      await Deno.writeTextFile(`${directory}/fault`, "");
      assert.equal(await restored(beta, 1), first);
      await must(beta.command("backup", "run", "data"));
      assert.equal(await restored(beta, 2), await digest(alpha));
    }),
);

long(e2eTest)(
  "a scheduled backup waits for another command, and is reported only as overdue",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { beta, network: { directory } } = cluster;
      addStores(cluster, "[volumes.data.backup]", `to = "${directory}"`, 'every = "2s"');
      const other = await open(directory);
      await cluster.start();
      await waitForProblem(cluster, "backup-overdue:data:beta");
      assert.equal((await beta.bascule("backup", "run", "data", "--if-due")).code, 75);
      await other[Symbol.asyncDispose]();
      const logged = (wanted: string) => beta.journal().some(({ rule }) => rule === wanted);
      await cluster.until("the backup is made", () => logged("backup-done"));
      assert.ok(!logged("backup-error"));
    }),
);
