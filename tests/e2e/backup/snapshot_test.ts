/** Snapshots with real agents, read by standard NBD clients. */
import assert from "node:assert/strict";
import { metricsText } from "../../../src/status/metrics/text.ts";
import { longIf } from "../../long.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { mountMissing } from "../mounts.ts";
import { e2eTest, must, run } from "../network.ts";
import {
  addStores,
  digest,
  fill,
  listed,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
  snapshotUri,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";

async function snapshotUnderLoad({ alpha, beta }: Cluster, name: string): Promise<string> {
  const client = await alpha.nbd();
  let isRunning = true;
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let i = 0; isRunning; i++) {
      await client.write(
        (i * 8 + writer) % 97 * 20_480,
        crypto.getRandomValues(new Uint8Array(4096)),
      );
    }
  });
  try {
    await snapshot(alpha, "create", name);
    const sum = await digest(alpha, name);
    assert.equal(await digest(beta, name), sum);
    return sum;
  } finally {
    isRunning = false;
    await Promise.all(writers);
    await client.disconnect();
  }
}

/** Frees every second slot, so that one write needs more operations than the kernel has threads. */
async function fragmentStores({ alpha }: Cluster): Promise<void> {
  const client = await alpha.nbd();
  for (let i = 0; i < 32; i++) await client.write(i * 128 * 1024, new Uint8Array(4096));
  await client.disconnect();
  await snapshot(alpha, "create", "two");
  await fill(alpha, 9, "0 4M");
  await snapshot(alpha, "delete", "two");
}

e2eTest(
  "snapshots are equal on both replicas, survive a power cut, and give way to writes",
  [...SNAPSHOT_TOOLS, "python3"],
  () =>
    withCluster({ sizeMiB: 16 }, async (cluster) => {
      const { alpha, beta, witness, network: { directory } } = cluster;
      const hook = (when: string) =>
        `${when} = { command = ["/bin/sh", "-c", "echo ${when} $BASCULE_NODE $BASCULE_SNAPSHOT ` +
        `>>${directory}/hooks; test $BASCULE_SNAPSHOT != bad"] }`;
      addStores(cluster, 'size = "8MiB"', hook("before"), hook("after"));
      // Each engine serves both roles, and their snapshots are compared.
      beta.forbidIoUring();
      await cluster.start();
      await waitForStores(cluster, alpha);
      await fill(alpha, 1, "0 16M");
      const first = await digest(alpha);
      assert.match(
        await snapshot(beta, "create", "one"),
        /one \(crash-consistent\) on alpha and beta/,
      );
      await refused(
        beta,
        "snapshot create data bad",
        /"before" command on alpha exited with code 1/,
      );
      await refused(alpha, "snapshot create data one", /already exists/);
      await refused(alpha, "snapshot create data a/b", /not a valid snapshot name/);
      await refused(alpha, "snapshot delete data other", /there is no snapshot other/);
      await refused(witness, "snapshot list data", /Run this command on alpha or beta/);
      assert.equal(
        await Deno.readTextFile(`${directory}/hooks`),
        "before alpha one\nafter alpha one\nbefore alpha bad\nafter alpha bad\n",
      );
      const second = await snapshotUnderLoad(cluster, "two");
      const qemu = ["qemu-io", "-f", "raw", snapshotUri(beta, "one"), "-c"];
      await must([...qemu, "read -P 1 65001 200001", "-r"]);
      assert.notEqual((await run([...qemu, "write 0 4k"])).code, 0);

      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await fill(beta, 2, "1M 2M");
      await alpha.powerOn();
      await cluster.waitInSync(beta);
      await alpha.stop();
      alpha.start();
      await cluster.waitInSync(beta);
      await waitForStores(cluster, alpha);
      for (const node of [alpha, beta]) {
        assert.deepEqual([await digest(node, "one"), await digest(node, "two")], [first, second]);
      }
      await snapshot(alpha, "delete", "two");
      assert.deepEqual(await listed(beta), ["one alpha beta"]);

      await fill(beta, 3, "0 7M");
      await waitForProblem(cluster, "snapshot-store-filling:data:alpha");
      await fill(beta, 4, "0 16M");
      await waitForProblem(cluster, "snapshot-lost:data:beta");
      assert.deepEqual(await listed(beta), []);
      assert.match(
        metricsText((await beta.status())!),
        /snapshots_dropped_total\{volume="data"\} 1/,
      );
      assert.ok(await cluster.sameData());
    }),
);

for (const engine of ["io_uring", "epoll"]) {
  longIf(engine === "epoll", e2eTest)(
    `a hung store costs neither a write nor redundancy, and does not hold up a switchover (${engine})`,
    [...SNAPSHOT_TOOLS, "fsfreeze", "python3", ...await mountMissing("ext4")],
    () =>
      withCluster({ sizeMiB: 16 }, async (cluster) => {
        const { alpha, beta } = cluster;
        if (engine === "epoll") beta.forbidIoUring();
        const mount = `${beta.directory}/stores`;
        addStores(cluster, 'size = "12MiB"');
        cluster.reconfigure([`${beta.disk}.store`, `${mount}/store`]);
        const script = 'mkdir "$0" && mkfs.ext4 -q "$0.img" 32M && mount -o loop "$0.img" "$0"';
        await must(["sh", "-c", script, mount]);
        try {
          await cluster.start();
          await waitForStores(cluster, alpha);
          await snapshot(alpha, "create", "one");
          await fragmentStores(cluster);
          await must(["fsfreeze", "-f", mount]);
          await fill(alpha, 1, "8M 2M");
          await waitForProblem(cluster, "snapshot-store-failed:data:beta");
          assert.deepEqual(await listed(alpha), ["one alpha"]);
          assert.deepEqual(alpha.journal().filter(({ rule }) => rule === "session-lost"), []);
          await must(alpha.command("move", "web", "beta"));
          await cluster.waitForOwner(beta);
          await fill(beta, 2, "0 2M");
          await refused(beta, "restart --disconnect", /store of volume data is not responding/);
          // The process cannot exit before the store responds, but it must release its group.
          await cluster.waitInSync(beta);
          Deno.kill(beta.pid, "SIGTERM");
          await cluster.waitForOwner(alpha);
          await cluster.until("the agent has stopped", () => beta.log.includes("exit-blocked"));
          assert.ok(await cluster.sameData());
        } finally {
          await run(["fsfreeze", "-u", mount]);
          await run(["umount", "--lazy", mount]);
        }
      }),
  );
}
