/** Backups with real agents. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Manifest } from "../../../src/backup/manifest.ts";
import { sumOf } from "../../../src/backup/patch.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import {
  addStores,
  digest,
  fill,
  listed,
  refused,
  SNAPSHOT_TOOLS,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";
import { NO_KEY, prepareSsh } from "../vault.ts";

const backup = (node: Node, what: string, ...args: string[]) =>
  must(node.command("backup", what, "data", ...args));

/** A block decays on beta and enters a backup. After the repair, alpha makes the next one. */
async function repairDamage(cluster: Cluster): Promise<void> {
  const { alpha, beta, network: { directory } } = cluster;
  await cluster.waitInSync(alpha);
  await must([
    "dd",
    "if=/dev/urandom",
    `of=${beta.disk}`,
    "seek=999",
    "count=1",
    "conv=notrunc,fsync",
  ]);
  const [, id] = /created backup (\d+)/.exec(await backup(beta, "run", "--full"))!;
  await must(alpha.command("volume", "verify", "data"));
  await waitForProblem(cluster, "replicas-differ:data");
  await cluster.until("the verification ends", async () => !!(await alpha.volume())?.verified);
  await must(alpha.command("volume", "verify", "data", "--repair"));
  await cluster.until("the replica is repaired", async () => !(await alpha.volume())?.differs);
  assert.deepEqual((await alpha.volume())!.copyProblems, ["backup-suspect"]);
  assert.match(await backup(beta, "list"), new RegExp(`may contain damage.* ${id}$`, "m"));
  await backup(alpha, "run");
  assert.equal((await alpha.volume())!.copyProblems, undefined);
  const restore = (id: number) =>
    alpha.bascule(
      "backup",
      "restore",
      "data",
      `${id}`,
      "--from",
      `${directory}/vault`,
      "--to",
      `${directory}/image${id}`,
    );
  const next = Number(id) + 1;
  assert.match((await restore(Number(id))).stderr, /may contain damage/);
  assert.doesNotMatch((await restore(next)).stderr, /may contain damage/);
  assert.equal(sumOf(await Deno.readFile(`${directory}/image${next}`)), await digest(alpha));
}

e2eTest(
  "backups over ssh are incremental from either node, survive faults, and can be restored",
  [...SNAPSHOT_TOOLS, "ssh", "sshd", "/dev/fuse"],
  () =>
    withCluster({ sizeMiB: 16 }, async (cluster) => {
      const { alpha, beta, network: { directory: dir } } = cluster;
      const check = 'test.command = ["/bin/sh", "-c", "sha256sum $BASCULE_IMAGE"]';
      addStores(cluster, 'size = "32MiB"', ...await prepareSsh(cluster, "backup"), check);
      await cluster.start();
      await waitForStores(cluster, alpha);
      // Breaks when data leaves the cluster unencrypted, although the file does not permit that.
      assert.match(
        (await beta.bascule("backup", "run", "data")).stderr,
        /no repository is created/,
      );
      assert.deepEqual([...Deno.readDirSync(`${dir}/vault`)], []);
      cluster.reconfigure([check, `${NO_KEY}\n${check}`]);
      await must(alpha.command("config", "push"));
      await fill(alpha, 1, "0 9M");
      const first = await digest(alpha);
      assert.match(await backup(beta, "run"), /created backup 1 on beta; read 12 MiB/);
      assert.match((await beta.bascule("backup", "test", "data")).stderr, new RegExp(first));
      const client = await alpha.nbd();
      await client.write(11 << 20, randomBytes(2 << 20)).finally(() => client.disconnect());
      await Deno.writeTextFile(
        `${dir}/fault`,
        `cd ${dir}/vault; mount -t tmpfs -o size=256k full ${dir}/vault; cp -a data ${dir}/vault`,
      );
      await refused(beta, "backup run data", /No space left on device.*backup prune/);
      await Deno.writeTextFile(`${dir}/fault`, "");
      await backup(beta, "run");
      await fill(alpha, 2, "2047k 2k");
      assert.match(await backup(alpha, "run"), /created backup 3 on alpha; read 8(\.0)? KiB/);
      assert.match((await listed(alpha)).join(), /^backup-\w+ alpha beta$/);
      assert.match(await backup(beta, "verify"), /3 backups[^]*intact/);
      assert.match(await backup(beta, "list"), /^3 .* 16 MiB +crash-consistent/m);

      const elsewhere = [
        "--config",
        `${dir}/none`,
        "--from",
        `${dir}/vault`,
        "--to",
        `${dir}/image`,
      ];
      await must([alpha.executable, "backup", "restore", "data", "3", ...elsewhere]);
      assert.equal(sumOf(await Deno.readFile(`${dir}/image`)), await digest(alpha));
      await refused(alpha, "backup restore data 1 --yes", /Run "bascule stop web" first/);
      await must(alpha.command("stop", "web"));
      await cluster.waitInSync(alpha);
      const { sum } = Manifest.decode(await Deno.readFile(`${dir}/vault/data/backups/1`))!.get(
        0,
      )[0]!;
      const object = `${dir}/vault/data/objects/${sum.slice(0, 2)}/${sum}`;
      const intact = await Deno.readFile(object);
      await Deno.truncate(object, 10);
      await refused(
        alpha,
        "backup restore data 1 --yes",
        /damaged, so volume data was not changed/,
      );
      assert.equal((await alpha.volume())!.store!.rollback, undefined);
      await Deno.writeFile(object, intact);
      await backup(alpha, "restore", "1", "--yes");
      await must(alpha.command("start", "web"));
      assert.equal(await digest(alpha), first);
      assert.ok(await cluster.sameData());
      await repairDamage(cluster);
      await cluster.until(
        "beta shows its restore test",
        async () => (await beta.volume())?.restoreTest?.backup === 1,
      );
    }),
);

e2eTest(
  "the passive node runs the scheduled backups, and the active node does without it",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      const settings = [
        `to = "${directory}/vault"`,
        'every = "1s"',
        "keep = 1",
        'verify = "daily"',
      ];
      addStores(cluster, "[volumes.data.backup]", ...settings);
      await cluster.start();
      await waitForProblem(cluster, "backup-failed:data:beta");
      await waitForProblem(cluster, "backup-overdue:data:beta");
      await Deno.mkdir(`${directory}/vault`);
      for (const node of [beta, alpha]) {
        await cluster.until(
          `${node.name} has made a backup`,
          () => node.journal().some(({ text }) => text.includes("created backup")),
        );
        await node.stop();
      }
      assert.notEqual(JSON.parse(await backup(alpha, "list", "--json"))[0].id, 1);
    }),
);
