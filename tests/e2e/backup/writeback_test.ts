/** The kernel of the active node drops an acknowledged write, and a copy of the volume follows. */
import assert from "node:assert/strict";
import { readAt } from "../../../src/disk/disk_content.ts";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { FailingDisk } from "../../dataplane/failing_disk.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { addStores, refused, waitForStores } from "../snapshots.ts";

const TOOLS = ["nbdkit", "nbdfuse", "fusermount3", "losetup", "blkdiscard", "/dev/fuse"];
const AT = 8 << 20;
const DATA = new Uint8Array(64 << 10).fill(2);

/** `lose` writes `DATA` durably at 0, and then at `AT`, where the disk of alpha loses it. */
function test(name: string, body: (it: Cluster, lose: () => Promise<NbdConnection>) => unknown) {
  e2eTest(
    name,
    TOOLS,
    () =>
      withCluster(
        { sizeMiB: 16 },
        (cluster) =>
          FailingDisk.with(cluster.alpha, "pwrite", async (disk) => {
            const { alpha, network: { directory } } = cluster;
            await using cleanup = new AsyncDisposableStack();
            cleanup.defer(() => alpha.discard());
            await must(["losetup", "--direct-io=on", disk.path]);
            await must(["blkdiscard", "--force", "--zeroout", disk.path]);
            Deno.symlinkSync(disk.path, alpha.disk);
            Deno.mkdirSync(`${directory}/vault`);
            addStores(
              cluster,
              'size = "32MiB"',
              "[volumes.data.backup]",
              `to = "${directory}/vault"`,
            );
            await cluster.start();
            await waitForStores(cluster, alpha);
            await body(cluster, async () => {
              const client = cleanup.adopt(await alpha.nbd(), (it) => it.close());
              await client.write(0, DATA);
              await client.flush();
              await client.write(AT, DATA);
              disk.loseWrite(AT, DATA.length);
              return client;
            });
          }, true),
      ),
  );
}

function assertHolds(path: string, at = AT): void {
  assert.ok(readAt(path, at, DATA.length).every((byte) => byte === 2), `${path} lacks the write`);
}

test(
  "a verification does not copy a lost write's old content to the peer",
  async (cluster, lose) => {
    // Breaks when the repair takes the Primary's successful read for the right content.
    const { alpha, beta } = cluster;
    const client = await lose();
    // The command is refused if the agent has noticed the loss first.
    await alpha.bascule("volume", "verify", "data", "--repair");
    await cluster.until("the verification has ended, or the disk has failed", async () => {
      const volume = await alpha.volume();
      return volume?.disk === "Diskless" || Boolean(volume?.verified);
    });
    assertHolds(beta.disk);
    // Breaks when a volume without a disk never answers.
    await refused(alpha, "volume verify data", /alpha no longer uses its disk/);
    await client.flush();
    await client.disconnect();
    await must(alpha.command("move", "web", "beta"));
    await cluster.waitInSync(beta);
    for (const { disk } of [alpha, beta]) assertHolds(disk);
  },
);

test("a backup after a lost write fails, or contains the write", async (cluster, lose) => {
  const { alpha, beta, network: { directory } } = cluster;
  await lose();
  if ((await alpha.bascule("backup", "run", "data")).code !== 0) {
    // Breaks when the backup waits for the Primary to record it on the failed disk.
    await must(beta.command("backup", "run", "data"));
  }
  await must(beta.command("backup", "restore", "data", "1", "--to", `${directory}/image`));
  assertHolds(`${directory}/image`);
});

test(
  "a resync does not hide that the only current replica has lost a write",
  async (cluster, lose) => {
    // Breaks when the peer becomes up to date with the old content, and then confirms the flush.
    const { alpha, beta } = cluster;
    await beta.stop();
    await cluster.until(
      "alpha is alone",
      async () => (await alpha.volume())?.upToDate.length === 1,
    );
    const client = await lose();
    beta.start();
    await cluster.waitInSync(alpha);
    await assert.rejects(client.flush());
    await cluster.waitForSameData();
    assertHolds(beta.disk, 0);
  },
);
