/** Full backups of a sparse volume, which skip its holes. Every restored byte is compared. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { sumOf } from "../../../src/backup/patch.ts";
import { BASE_ALLOCATION } from "../../../src/nbd/mod.ts";
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { addStores, snapshot, waitForStores } from "../snapshots.ts";

const MIB = 1 << 20;
/** The last extent is incomplete, and is always read. */
const SIZE_MIB = 66;

/** A volume, and what its clients have written. */
class Sparse {
  readonly image = new Uint8Array(SIZE_MIB * MIB);
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Writes, without a flush, to the extents at 0, 12, 16 and 44 MiB, and to the last one. */
  async start(): Promise<void> {
    const cluster = this.#cluster;
    const { directory } = cluster.network;
    await must(cluster.alpha.command("backup", "key", `${directory}/backup.key`));
    const settings = [`to = "${directory}"`, `key_file = "${directory}/backup.key"`];
    addStores(cluster, 'size = "32MiB"', "[volumes.data.backup]", ...settings);
    await cluster.start();
    await waitForStores(cluster, cluster.alpha);
    // Unwritten extents count as holes only until they have data in the page cache.
    await this.zero(cluster.alpha, 40, 8, true);
    for (const offset of [0, 16 * MIB - 1, 48 * MIB - 2, SIZE_MIB * MIB - 2]) {
      await this.write(cluster.alpha, offset);
    }
  }

  async write(node: Node, offset: number): Promise<void> {
    const data = randomBytes(2).map((byte) => byte | 1);
    this.image.set(data, offset);
    const client = await node.nbd();
    await client.write(offset, data).finally(() => client.disconnect());
  }

  async zero(node: Node, atMiB: number, mib: number, noHole = false): Promise<void> {
    this.image.fill(0, atMiB * MIB, (atMiB + mib) * MIB);
    const client = await node.nbd();
    await client.writeZeroes(atMiB * MIB, mib * MIB, { noHole }).finally(() => client.disconnect());
  }

  /** Makes a full backup, checks its restore, and returns the MiB that it has read. */
  async backUp(node: Node): Promise<number> {
    const report = await must(node.command("backup", "run", "data", "--full"));
    const [, id, read] = /created backup (\d+) .*read ([\d.]+) MiB/.exec(report)!;
    const file = `${node.directory}/image${id}`;
    await must(node.command("backup", "restore", "data", id!, "--to", file));
    assert.equal(sumOf(await Deno.readFile(file)), sumOf(this.image), report);
    return Number(read);
  }
}

/** The offsets in MiB of the runs of a snapshot that are not reported as holes. */
async function dataIn({ socket }: Node, name: string): Promise<number[]> {
  const path = socket.replace(/\.sock$/, "@snapshots.sock");
  const client = await NbdConnection.open(path, `data@${name}`, { contexts: [BASE_ALLOCATION] });
  const extents = await client.blockStatus(0, SIZE_MIB * MIB).finally(() => client.disconnect());
  return extents.filter(({ flags }) => flags === 0).map(({ offset }) => offset / MIB);
}

e2eTest(
  "a full backup skips the holes of a volume, and loses no data",
  [],
  () =>
    withCluster({ sizeMiB: SIZE_MIB }, async (cluster) => {
      const { alpha, beta } = cluster;
      const volume = new Sparse(cluster);
      await volume.start();
      // Whether the allocated zeroes at 40 MiB are a hole depends on the file system.
      assert.ok(await volume.backUp(alpha) <= 22);
      await volume.zero(alpha, 40, 4);
      await snapshot(alpha, "create", "before");
      // Breaks when the snapshot of a running backup gets the holes that its clients make.
      await volume.zero(alpha, 12, 8);
      for (const node of [alpha, beta]) {
        assert.deepEqual(await dataIn(node, "before"), [0, 12, 44, 64]);
      }
      // Breaks when a range that has become empty keeps the data of the previous backup.
      assert.equal(await volume.backUp(beta), 10);
      await snapshot(alpha, "delete", "before");
      await must(alpha.command("volume", "verify", "data", "--wait"));
      // Breaks when a hole in place of sealed data is believed.
      await must(["fallocate", "--punch-hole", "--offset=44MiB", "--length=4MiB", beta.disk]);
      assert.equal(await volume.backUp(beta), 10);
      await volume.write(alpha, 30 * MIB);
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      assert.equal(await volume.backUp(beta), 14);
    }),
);

long(e2eTest)(
  "a command and an agent of which one is the last release make complete backups of a sparse volume",
  ["xz"],
  () =>
    withCluster({ sizeMiB: SIZE_MIB }, async (cluster) => {
      const { alpha, beta } = cluster;
      const present = alpha.executable;
      const released = beta.executable = await releasedExecutable();
      const volume = new Sparse(cluster);
      await volume.start();
      alpha.executable = released;
      beta.executable = present;
      await volume.backUp(beta);
      await volume.zero(alpha, 12, 8);
      await volume.backUp(alpha);
      alpha.executable = present;
      await volume.zero(alpha, 0, 8);
      assert.ok(await volume.backUp(alpha) <= 10);
      beta.executable = released;
      await volume.backUp(beta);
    }),
);
