/** Real agents notice that a repository or an off-site copy is no longer the one that they wrote. */
import assert from "node:assert/strict";
import { BackupKey } from "../../../src/backup/encryption.ts";
import { exists } from "../../../src/backup/image.ts";
import { sumOf } from "../../../src/backup/patch.ts";
import { type Cluster, withCluster } from "../cluster.ts";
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
import { prepareSsh } from "../vault.ts";

const bascule = (node: Node, words: string) => must(node.command(...words.split(" ")));

/** The schedule may hold the lock of the copy. */
const updateCopy = (cluster: Cluster, node: Node) =>
  cluster.until(
    "the copy is updated",
    async () => (await node.bascule("offsite", "run", "data")).code === 0,
  );

const waitForNoProblem = (cluster: Cluster) =>
  cluster.until(
    "no copy is reported as missing",
    async () =>
      !/"id":"(backup|offsite)-missing/.test(JSON.stringify(await cluster.witness.status())),
  );

e2eTest(
  "vanished copies are reported until they return or are accepted, also after a switchover and a restart",
  [...SNAPSHOT_TOOLS, "ssh", "sshd"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, network: { directory: dir } } = cluster;
      const [repository, far] = [`${dir}/vault/data`, `${dir}/far`];
      await Deno.mkdir(far);
      await Deno.writeTextFile(`${dir}/backup.key`, BackupKey.generate(), { mode: 0o600 });
      const backup = [...await prepareSsh(cluster, "backup"), `key_file = "${dir}/backup.key"`];
      addStores(cluster, ...backup, `[volumes.data.offsite]\nto = "${far}"\nevery = "24h"`);
      await cluster.start();
      await waitForStores(cluster, beta);
      await fill(alpha, 1, "0 64k");
      await updateCopy(cluster, beta);
      await bascule(beta, "backup run data");
      await must(["cp", "-a", repository, `${dir}/older`]);
      await bascule(beta, "backup run data");

      // Breaks when only the node that has made a copy remembers it.
      await Deno.rename(repository, `${dir}/away`);
      await refused(alpha, "backup run data", /are missing/);
      assert.ok(!exists(repository));
      await waitForProblem(cluster, "backup-missing:data");
      await Deno.rename(`${dir}/away`, repository);
      await bascule(alpha, "backup check data");
      await waitForNoProblem(cluster);

      await must(["rm", "-r", repository, `${far}/data.img`, `${far}/data.state`]);
      await Deno.rename(`${dir}/older`, repository);
      await refused(alpha, "backup prune data --keep 1 --yes", /are missing.*newest backup is 1/);
      await refused(alpha, "offsite run data", /the copy is missing/);
      // Breaks when a restarted agent needs the server in order to report the loss.
      await Deno.writeTextFile(`${dir}/fault`, "exit");
      await alpha.stop();
      await cluster.waitForOwner(beta);
      alpha.start();
      await cluster.waitInSync(beta);
      await waitForStores(cluster, alpha);
      assert.deepEqual((await alpha.volume())!.copyProblems, ["backup-missing", "offsite-missing"]);
      await Deno.writeTextFile(`${dir}/fault`, "");
      await refused(beta, "backup run data", /are missing/);
      assert.ok(!exists(`${far}/data.img`));

      await refused(alpha, "backup accept data", /Add --yes/);
      for (const kind of ["backup", "offsite"]) await bascule(alpha, `${kind} accept data --yes`);
      await waitForNoProblem(cluster);
      await updateCopy(cluster, beta);
      await bascule(beta, "backup run data");
      await bascule(alpha, `backup restore data 2 --to ${dir}/image`);
      for (const file of [`${dir}/image`, `${far}/data.img`]) {
        assert.equal(sumOf(await Deno.readFile(file)), await digest(cluster.beta));
      }
    }),
);
