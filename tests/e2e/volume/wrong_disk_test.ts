/** Replicas with a `meta_disk`, on devices without a serial number whose names change at a boot. */
import assert from "node:assert/strict";
import { type Cluster, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

/** Gives a node a new boot id, and lets the path of its disk lead to `device`. */
async function boot(node: Node, device: string): Promise<void> {
  const file = `${node.directory}/boot_id`;
  Deno.writeTextFileSync(file, `${crypto.randomUUID()}\n`);
  await must(["ln", "-sfn", device, node.disk]);
  const script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"';
  const plain = Object.getPrototypeOf(node).command.bind(node);
  node.command = (...words) => ["unshare", "--mount", "sh", "-c", script, file, ...plain(...words)];
}

async function play(cluster: Cluster, devices: string[]): Promise<void> {
  const { alpha, beta, witness } = cluster;
  const [first = "", second = "", copy = "", foreign = "", blank = ""] = devices;
  for (const { disk } of [alpha, beta]) {
    cluster.reconfigure([`"${disk}"`, `"${disk}", meta_disk = "${disk}.meta"`]);
  }
  await must(["mkfs.ext4", "-q", foreign]);
  await boot(alpha, first);
  await boot(beta, second);
  await cluster.start();
  const ledger = new Ledger();
  const write = async (node: Node, from: number) => {
    const client = await node.nbd();
    await ledger.writeAll(client, blocks(from, 64));
    await ledger.verify(client);
    await client.disconnect();
  };
  await write(alpha, 0);
  await must(["dd", `if=${second}`, `of=${copy}`, "bs=1M", "conv=fsync"]);
  await write(alpha, 100);

  for (const device of [copy, foreign, blank]) {
    const before = await must(["cksum", device]);
    await beta.stop();
    await boot(beta, device);
    beta.start();
    await cluster.until("beta refuses the disk", async () => !!(await beta.volume())?.wrongDisk);
    if (device === blank) break;
    assert.equal((await beta.bascule("volume", "create", "data")).code, 1);
    assert.equal(await must(["cksum", device]), before);
  }
  for (const node of [witness, beta]) {
    await cluster.until(`${node.name} shows both remedies`, async () => {
      const { stdout } = await node.bascule("status");
      return /Return to the right disk[^]*resynchronized from alpha/.test(stdout);
    });
  }
  await must(beta.command("volume", "create", "data"));
  await cluster.waitInSync(alpha);
  await write(alpha, 0);

  const epoch = await cluster.epoch(alpha);
  await Promise.all([alpha.powerCut(), beta.powerCut()]);
  await boot(alpha, first);
  await boot(beta, blank);
  await Promise.all([alpha.powerOn(), beta.powerOn()]);
  const owner = await cluster.waitForAnyOwner(epoch);
  await cluster.waitInSync(owner);
  await write(owner, 200);

  const passive = cluster.other(owner);
  await passive.stop();
  await boot(passive, copy);
  passive.start();
  await cluster.until("the copy is refused", async () => !!(await passive.volume())?.wrongDisk);
  await must(passive.command("volume", "accept", "data", "--yes"));
  await cluster.waitInSync(owner);
  assert.ok(await cluster.sameData());
}

e2eTest(
  "a disk without a serial number is recognized after a boot, and no other disk is used",
  ["mkfs.ext4", "mount", "unshare", "losetup"],
  async () => {
    // Breaks when a foreign disk is overwritten, an old copy counts, or a power cut needs a command.
    await using cleanup = new AsyncDisposableStack();
    const devices: string[] = [];
    while (devices.length < 5) {
      const image = cleanup.adopt(Deno.makeTempFileSync(), (path) => Deno.remove(path));
      Deno.truncateSync(image, 8 << 20);
      const device = (await must(["losetup", "--find", "--show", image])).trim();
      cleanup.defer(async () => void await must(["losetup", "--detach", device]));
      devices.push(device);
    }
    await withCluster({ sizeMiB: 8 }, (cluster) => play(cluster, devices));
  },
);
