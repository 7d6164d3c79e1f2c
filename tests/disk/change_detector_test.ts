/**
 * Tests which uses of a backing disk by other programs are detected, and which events must not be
 * reported.
 */

import assert from "node:assert/strict";
import { type WriteStamp, writeStamp } from "../../src/disk/block_device.ts";
import { ChangeDetector } from "../../src/disk/change_detector.ts";
import { contentStarts } from "../../src/disk/content_starts.ts";
import { lockDisk, releaseDisk } from "../../src/disk/disk.ts";
import { readAt } from "../../src/disk/disk_content.ts";
import { openReplicaDisk, type ReplicaDisk } from "../../src/disk/replica_disk.ts";
import { ReplicaStateFile } from "../../src/disk/replica_state_file.ts";
import { writeAt } from "../../src/os/disk/durable_file.ts";
import { formatMetadata } from "../../src/volume/disk/format.ts";
import { LOG_OFFSET, SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import {
  encodeSuperblock,
  newestSuperblock,
  type Superblock,
} from "../../src/volume/disk/superblock.ts";
import { MIB, must, toolTest } from "../dataplane/fixtures.ts";
import { deviceTest } from "../resource/loop_device.ts";

const NO_COUNTER: WriteStamp = { device: "", writes: 0, sinceBoot: false };

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  using file = Deno.openSync(path, { write: true, create: true });
  writeAt(file, offset, bytes);
  file.syncDataSync();
}

function filled(value: number, length = 4096): Uint8Array {
  return new Uint8Array(length).fill(value);
}

/** The part of an agent that opens and closes a replica, whose metadata is in a separate file. */
class Node {
  bootId = "first boot";
  /** Replaces the kernel's counter, so that the content alone is the evidence. */
  stamp: WriteStamp | null = null;
  readonly #directory: string;
  readonly #places;

  constructor(directory: string, disk: string, size: number) {
    this.#directory = directory;
    this.#places = { volume: "data", size, alExtents: 67, disk, metaDisk: `${directory}/meta` };
    this.create("first");
  }

  create(replicaId: string): void {
    const ids = { replicaId, storage: "s", generation: "g", bootId: this.bootId };
    for (const { offset, bytes } of formatMetadata({ ...this.#places, ...ids, blank: "no" })) {
      overwrite(this.#places.metaDisk, offset, bytes);
    }
  }

  /** Opens the disk, but fails before the volume has written anything. */
  lock(): ReplicaDisk {
    const [directory, places, { bootId }] = [this.#directory, this.#places, this];
    const init = { ...places, state: directory, runtime: directory, bootId };
    const detector = new ChangeDetector(init, (...given) => this.stamp ?? writeStamp(...given));
    return openReplicaDisk(
      places,
      "direct",
      new ReplicaStateFile(directory, places, true),
      detector,
    );
  }

  /** One start of the agent. Returns the change that it found. */
  run(end: "close" | "crash", work: (replica: ReplicaDisk) => void = () => {}): string {
    const replica = this.lock();
    try {
      this.#rewrite({ bootId: this.bootId, watch: replica.detection.watch });
      replica.superblocks.written(0, Deno.readFileSync(this.#places.metaDisk).subarray(0, 4096));
      replica.opened();
      work(replica);
      if (end === "close") replica.closed(this.#places.size);
    } finally {
      replica.close();
    }
    return replica.detection.changed ?? "";
  }

  /**
   * Simulates a run of an older release, which drops the superblock's additions and writes the
   * first blocks.
   */
  runOlderProgram(): void {
    this.#rewrite({ bootId: this.bootId, watch: undefined });
    overwrite(this.#places.disk, 0, filled(99, 128 * 1024));
  }

  /** Simulates a write by the agent. With `lands`, it reaches the disk before the agent ends. */
  write({ sectors }: ReplicaDisk, offset: number, bytes: Uint8Array, lands = true): void {
    sectors.writing(offset, bytes.length, bytes, 0);
    if (lands) overwrite(this.#places.disk, offset, bytes);
  }

  #rewrite(change: Partial<Superblock>): void {
    const { metaDisk } = this.#places;
    const found = newestSuperblock(readAt(metaDisk, 0, LOG_OFFSET));
    assert.ok(found.error === undefined);
    const page = encodeSuperblock({ ...found.superblock, ...change }, found.sequence + 1);
    for (const offset of SUPERBLOCK_OFFSETS) overwrite(metaDisk, offset, page);
  }
}

async function withFile(body: (node: Node, disk: string) => void | Promise<void>): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-detector-" });
  try {
    const disk = `${directory}/disk`;
    overwrite(disk, 64 * MIB - 4096, filled(0));
    await body(new Node(directory, disk, 64 * MIB), disk);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

for (const type of ["ext4", "xfs", "btrfs"] as const) {
  await deviceTest(
    type,
    `a writable mount of ${type} is detected by content alone`,
    async (loop) => {
      // Breaks when a mount that no agent saw leaves the replicas different and both UpToDate.
      const { device, path, directory } = loop;
      const node = new Node(directory, device, 400 * MIB);
      node.stamp = NO_COUNTER;
      const mountAndWrite = async () => {
        await must("mount", [device, path]);
        Deno.writeTextFileSync(`${path}/${crypto.randomUUID()}`, "written beside the cluster");
        await must("umount", [path]);
      };
      assert.equal(node.run("close"), "");
      node.bootId = "second boot";
      await mountAndWrite();
      assert.match(node.run("crash"), /content of .* has changed since the agent closed it/);
      await mountAndWrite();
      assert.match(node.run("close"), /superblock on .* has changed since the agent last ran/);
      assert.equal(node.run("close"), "");
    },
  );

  await deviceTest(
    type,
    `the read-only mount of ${type} that the manual describes is not reported as a change`,
    async (loop) => {
      const { device, path, directory } = loop;
      const node = new Node(directory, device, 400 * MIB);
      node.run("close");
      const option = type === "btrfs" ? "rescue=nologreplay" : "norecovery";
      await must("mount", ["-o", `ro,${option}`, device, path]);
      assert.deepEqual([...Deno.readDirSync(path)].filter(({ isFile }) => isFile), []);
      await must("umount", [path]);
      assert.equal(node.run("close"), "");
    },
  );
}

await deviceTest("ext4", "a mount that the agent saw is remembered across boots", async (loop) => {
  const { device, path, directory } = loop;
  const node = new Node(directory, device, 400 * MIB);
  node.run("crash");
  node.bootId = "after a power loss";
  const refused = async () => {
    await must("mount", [device, path]);
    assert.throws(() => node.lock(), /is in use outside bascule: it is mounted on .*Run "umount /);
    await must("umount", [path]);
  };
  await refused();
  node.bootId = "after the repair of fstab";
  assert.match(node.run("close"), /found \/dev\/loop\d+ in use \(it is mounted on .*mnt\)/);
  assert.equal(node.run("close"), "");
  await refused();
  node.create("second");
  assert.equal(node.run("close"), "", "a new replica does not inherit the finding");
});

await deviceTest("ext4", "the kernel's counter shows a write to any block of a device", (loop) => {
  const node = new Node(loop.directory, loop.device, 400 * MIB);
  node.run("close");
  overwrite(loop.device, 333 * MIB, filled(1));
  node.lock().close();
  assert.match(node.run("close"), /written after the agent had closed it/);
  assert.equal(node.run("close"), "");
  return Promise.resolve();
});

await deviceTest("ext4", "a file with a writable loop device on it is refused", (loop) => {
  const node = new Node(loop.directory, `${loop.directory}/image`, 400 * MIB);
  assert.throws(() => node.lock(), new RegExp(`Run "losetup -d ${loop.device}"`));
  return Promise.resolve();
});

Deno.test("a write to a file is detected by its modification time, but enlarging or locking it is not reported", () =>
  withFile((node, disk) => {
    // The clock of the file system may not tick during this test.
    const close = () => node.run("close", () => Deno.utimeSync(disk, 1000, 1000));
    close();
    releaseDisk(lockDisk(disk, { direct: false }).fd);
    assert.equal(close(), "");
    Deno.truncateSync(disk, 80 * MIB);
    assert.equal(close(), "");
    overwrite(disk, 33 * MIB, filled(1));
    assert.match(close(), /written after the agent had closed it/);
  }));

Deno.test("after a power loss, writes to the device before the agent's start are detected", () =>
  withFile((node) => {
    const boot = (bootId: string, writes: number) => {
      Object.assign(node, { bootId, stamp: { device: bootId, writes, sinceBoot: true } });
    };
    node.run("crash");
    boot("ordinary", 0);
    node.lock().close();
    boot("ordinary", 8);
    assert.equal(node.run("crash"), "", "a start that failed may have written metadata");
    assert.equal(node.run("crash"), "");
    boot("with an older program", 8);
    node.runOlderProgram();
    assert.equal(node.run("crash"), "");
    boot("with a line in fstab", 8);
    assert.match(node.run("crash"), /written between the boot and the start of the agent/);
  }));

Deno.test("the agent's own writes are not reported as a change, wherever it crashes", () =>
  withFile((node, disk) => {
    const works: ((replica: ReplicaDisk) => void)[] = [
      (replica) => node.write(replica, 0, filled(1, 2 * MIB)),
      (replica) => node.write(replica, 0, filled(2), false),
      (replica) => [3, 4, 5].forEach((value) => node.write(replica, 0, filled(value), value < 5)),
      (replica) => node.write(replica, 1100, filled(6, 10)),
      ({ sectors }) => {
        sectors.writing(0, MIB, null, 0);
        overwrite(disk, 0, filled(0, MIB));
      },
      (replica) => {
        node.write(replica, 0, filled(7), false);
        replica.sectors.failed();
        node.write(replica, 0, filled(8), false);
      },
      (replica) => {
        replica.cacheLost();
        overwrite(disk, 0, filled(9));
      },
    ];
    for (const [index, work] of works.entries()) {
      node.run("crash", work);
      assert.equal(node.run("close"), "", `work ${index}`);
    }
    node.run("crash", works[0]);
    overwrite(disk, 0, filled(10));
    node.bootId = "the disk lost its cache with the power";
    assert.equal(node.run("close"), "");
  }));

for (const failure of ["a lost cache", "a failed write"]) {
  Deno.test(`after ${failure}, only content that the agent cannot have left is a change`, () =>
    withFile((node, disk) => {
      // Breaks when fsck on a failed disk goes unnoticed, or when an outage alone blocks a replica.
      const isReported = (found: number, writes = 4) => {
        node.run("crash", (replica) => {
          const write = (value: number) => node.write(replica, 0, filled(value), false);
          [1, 2, 3].forEach(write);
          const flushed = replica.sectors.flushing();
          for (let i = 0; i < writes; i++) write(4 + i);
          flushed();
          if (failure === "a lost cache") replica.cacheLost();
          else replica.sectors.failed();
          replica.sectors.flushing()();
          write(200);
        });
        overwrite(disk, 0, filled(found));
        return node.run("close") !== "";
      };
      // Write 3 may still have been in flight when the flush began.
      assert.deepEqual([1, 2, 3, 4, 5, 6, 7, 8, 200].filter((found) => isReported(found)), [1, 8]);
      assert.ok(!isReported(2, 100), "a history that is too long proves nothing");
    }));
}

Deno.test("neither an upgrade nor a downgrade followed by an upgrade is reported as a change", () =>
  withFile((node, disk) => {
    for (const end of ["close", "crash", "close"] as const) {
      node.runOlderProgram();
      assert.equal(node.run(end, (replica) => node.write(replica, 0, filled(1))), "");
    }
    overwrite(disk, 0, filled(2));
    assert.notEqual(node.run("close"), "");
  }));

toolTest(
  ["lvm", "losetup"],
  "a mount of any logical volume in the volume is detected",
  async () => {
    await withFile(async (node, disk) => {
      const device = (await must("losetup", ["--find", "--show", disk])).trim();
      const lvm = (line: string) =>
        must("env", [
          `LVM_SYSTEM_DIR=${disk}.lvm`,
          "lvm",
          ...`${line} --devices ${device} --driverloaded n`.split(" "),
          "--config=backup { backup = 0 archive = 0 }",
        ]);
      let starts: number[];
      try {
        await lvm(`vgcreate --setautoactivation n bascule-test-${Deno.pid} ${device}`);
        for (const size of ["20M", "12M", "8M"]) {
          await lvm(`lvcreate -an -Zn -L ${size} bascule-test-${Deno.pid}`);
        }
        const report = await lvm("pvs --noheadings --segments -S segtype=linear -o pvseg_start");
        starts = report.trim().split(/\s+/).map((extent) => MIB + Number(extent) * 4 * MIB);
      } finally {
        await must("losetup", ["--detach", device]);
      }
      assert.deepEqual(starts, [MIB, 21 * MIB, 33 * MIB]);
      node.stamp = NO_COUNTER;
      for (const [index, end] of (["close", "crash"] as const).entries()) {
        for (const start of starts) {
          assert.equal(node.run(end), "");
          overwrite(disk, start + 1024, filled(index + 1, 512));
          assert.match(node.run("close"), /has changed/, `${end} ${start}`);
        }
      }
    });
  },
);

Deno.test("with a damaged LVM label, the default offsets are still checked", () =>
  withFile((_, disk) => {
    for (const value of [0, 1, 32, 255]) {
      overwrite(disk, 0, filled(value));
      overwrite(disk, 512, new TextEncoder().encode("LABELONE"));
      overwrite(disk, 532, Uint8Array.of(32, 0, 0, 0));
      assert.deepEqual(contentStarts(disk, 8 * MIB), [0, MIB, 2 * MIB]);
    }
  }));
