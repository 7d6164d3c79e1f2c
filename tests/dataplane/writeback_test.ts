/** Tests reads after the kernel has failed to write acknowledged data back, and has dropped it. */
import assert from "node:assert/strict";
import type { RelayRequest } from "../../src/attachment/backlog.ts";
import { LocalReader } from "../../src/dataplane/attachments/local_reader.ts";
import { LocalReadCell, localReadMemory } from "../../src/dataplane/control/local_read_cell.ts";
import { type DiskFiles, DiskIo } from "../../src/dataplane/disk_io.ts";
import { BufferPool } from "../../src/dataplane/memory/buffers.ts";
import { IoStats } from "../../src/dataplane/memory/io_stats.ts";
import { Operations } from "../../src/dataplane/memory/operations.ts";
import { StoreFile } from "../../src/dataplane/snapshots/store_io.ts";
import { readAt } from "../../src/disk/disk_content.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { closeDisk, openDisk } from "../../src/os/disk/files.ts";
import { openWritebackWatch } from "../../src/os/disk/writeback.ts";
import { ERRNO } from "../../src/os/errno.ts";
import { createEpollEngine } from "../../src/os/io/epoll_engine.ts";
import { libc } from "../../src/os/libc.ts";
import { allowDetach, FailingDisk, SIZE } from "./failing_disk.ts";
import {
  ENGINES,
  formatReplica,
  MIB,
  must,
  type Replica,
  type Rig,
  toolTest,
  VOLUME_WORKER,
  withRig,
} from "./fixtures.ts";
import { Pair, type PairOptions } from "./pair.ts";

const TOOLS = ["nbdkit", "nbdfuse", "fusermount3", "losetup", "mount", "umount", "mkfs.ext4"];
const AT = 8 * MIB;
const DATA = new Uint8Array(128 * 1024).fill(2);

/** The disk of one replica. */
class Scene {
  readonly cleanup = new AsyncDisposableStack();

  constructor(readonly rig: Rig, readonly disk: FailingDisk, public path = disk.path) {}

  /** Moves the replica into a sparse file. A journal would not survive the failure. */
  async useFile(): Promise<void> {
    const mount = `${this.rig.directory}/mount`;
    Deno.mkdirSync(mount);
    await must("mkfs.ext4", ["-qF", "-b4096", "-O^has_journal", "-Enodiscard", this.path]);
    // Without dioread_lock, some kernels fail the reads of a lost new extent themselves.
    await must("mount", ["-o", "dioread_lock,errors=continue,noinit_itable", this.path, mount]);
    this.cleanup.defer(async () => void await must("umount", ["--lazy", mount]));
    formatReplica(this.path = `${mount}/data.img`, SIZE);
  }

  /** Starts both replicas, and returns a client of replica a. */
  async start(options: PairOptions): Promise<[Pair, NbdConnection]> {
    const pair = await Pair.start(this.rig, { timeout: 20_000, ...options });
    for (const node of ["a", "b"] as const) this.cleanup.defer(() => pair[node].worker.close());
    allowDetach(pair);
    await pair.promote(pair.a);
    await pair.connected();
    return [pair, await this.connect(pair.a)];
  }

  async connect({ socket }: Replica): Promise<NbdConnection> {
    return this.cleanup.adopt(await NbdConnection.open(socket, "data"), (it) => it.close());
  }

  loseData(): void {
    this.disk.loseWrite(AT, DATA.length, this.path);
  }
}

function test(name: string, run: (scene: Scene) => Promise<void>): void {
  toolTest(TOOLS, name, () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pwrite", async (disk) => {
        // The cache of the backing file would keep the data of a failed write.
        await must("losetup", ["--direct-io=on", disk.path]);
        const scene = new Scene(rig, disk);
        await using _cleanup = scene.cleanup;
        await run(scene);
      }, true)
    ));
}

function untilFailed(replica: Replica): Promise<void> {
  return replica.until("the loss is reported", () => replica.report.cacheLost === true);
}

for (const engine of ENGINES) {
  for (const kind of ["device", "file"]) {
    // Breaks when only a flush notices the error.
    test(`${engine}: a write that a ${kind} has lost is read from the peer`, async (scene) => {
      if (kind === "file") await scene.useFile();
      const [pair, client] = await scene.start({ engine, diskA: scene.path });
      await client.write(AT, DATA);
      scene.loseData();
      const reads = Array.from({ length: 4 }, () => client.read(AT, DATA.length));
      for (const data of await Promise.all(reads)) assert.deepEqual(data, DATA);
      assert.deepEqual(pair.upToDate, [pair.b.report.replicaId]);
    });
  }
}

// Breaks when nothing checks a disk that is neither read nor flushed.
test("an idle Secondary that has lost a write is reported as failed", async (scene) => {
  const [pair, client] = await scene.start({ diskB: scene.path });
  await client.write(AT, DATA);
  scene.loseData();
  await untilFailed(pair.b);
  await client.flush();
  assert.deepEqual(pair.upToDate, [pair.a.report.replicaId]);
  // The old error must not fail the disk again.
  await pair.b.worker.close();
  pair.startB(true);
  await pair.a.until("b has rejoined", () => pair.upToDate.length === 2);
  assert.deepEqual(readAt(scene.path, AT, DATA.length), DATA);
});

// Breaks when a read that no peer can serve falls back on the old content.
test("a client gets an error if the only replica has lost its write", async (scene) => {
  const replica = scene.rig.start({ disk: scene.path, keepDisk: true, moduleUrl: VOLUME_WORKER });
  scene.cleanup.defer(() => replica.worker.close());
  await replica.until("the first report", () => replica.reports.length > 0);
  const { generation, replicaId } = replica.report;
  await scene.rig.promote(replica, { generation, upToDate: [replicaId] });
  const client = await scene.connect(replica);
  // The first write also updates the superblock, which would notice the error too.
  await client.write(0, DATA);
  await client.flush();
  await client.write(AT, DATA);
  scene.loseData();
  const refused = assert.rejects(client.read(AT, DATA.length));
  await untilFailed(replica);
  await Promise.all([refused, replica.worker.close()]);
});

/** The parts of a data plane that access the disk, without the periodic check, and unflushed data. */
async function openParts(scene: Scene) {
  await scene.useFile();
  const { cleanup } = scene;
  const fd = cleanup.adopt(openDisk(scene.path), closeDisk);
  const watch = () => cleanup.adopt(openWritebackWatch(fd), closeDisk);
  const pool = cleanup.adopt(new BufferPool(MIB, MIB), (it) => it.free());
  const operations = new Operations();
  const engine = cleanup.adopt(createEpollEngine(), (it) => void it.destroy(0, () => {}));
  const files = { dataFd: fd, watchFd: watch(), buffered: true, alignment: 1 } as DiskFiles;
  const errors: number[] = [];
  const done = (errno: number) => void errors.push(errno);
  const disk = new DiskIo(engine, operations, pool, files, new IoStats(), (_, it) => done(it));
  cleanup.defer(() => disk.free());
  const results = () => {
    while (engine.pending > 0) engine.wait(1000, operations.done);
    return errors.splice(0);
  };
  const buffer = pool.acquire(DATA.length);
  pool.slab.bytes.set(DATA, pool.offset(buffer));
  disk.write(0, AT, DATA.length, buffer, 0, false);
  assert.deepEqual(results(), [0]);
  return { fd, watch, plane: { engine, operations, pool }, disk, buffer, done, results };
}

// Breaks when the check shares the descriptor of the data, or forgets the error.
test("reads and syncs keep failing after another flush has received the error", async (scene) => {
  const { fd, disk, buffer, results } = await openParts(scene);
  scene.loseData();
  assert.equal(libc.fdatasync(fd), -1);
  disk.write(0, 0, 4096, buffer, 0, true);
  disk.read(0, AT, DATA.length, buffer, 0);
  disk.flush(0);
  assert.deepEqual(results(), [ERRNO.EIO, ERRNO.EIO, ERRNO.EIO]);
});

// Breaks when a reply comes from the file without a read that is checked afterwards.
test("a write that can be lost is not sent by sendfile, and no holes are mapped after a loss", async (scene) => {
  const { disk } = await openParts(scene);
  assert.equal(disk.sendfileSource(AT, DATA.length), -1);
  scene.loseData();
  const extents = new Uint32Array(2);
  // Whether a lost write leaves a hole depends on the file system, so map a range that is one.
  disk.allocation(true, 0, 4096, extents, 1);
  assert.deepEqual([...extents], [4096, 0]);
});

// Breaks when copy-before-write and the exports of snapshots, which backups read, skip the check.
test("the snapshot layer cannot read from a disk that has lost a write", async (scene) => {
  const { fd, plane, disk: { writeback }, done, results } = await openParts(scene);
  const data = { dataFd: fd, block: false, writeback };
  const store = new StoreFile({} as never, plane, {} as never, data);
  scene.cleanup.defer(() => store.close());
  store.readData(AT, 4096, 0, done);
  assert.deepEqual(results(), [0]);
  assert.ok(store.holeEnd(0) > 0);
  scene.loseData();
  assert.equal(store.holeEnd(0), 0);
  store.readData(AT, 4096, 0, done);
  assert.deepEqual(results(), [ERRNO.EIO]);
});

// Breaks when a relay relies on the thread of the Primary to notice the error.
test("a relay stops reading locally after a lost write, even if it is restarted", async (scene) => {
  const { fd, watch, plane, buffer, disk } = await openParts(scene);
  const memory = localReadMemory();
  new LocalReadCell(memory).claim(fd, 0, watch());
  const copies = () =>
    scene.cleanup.adopt(new LocalReader(memory, plane.pool), (it) => it.free())
      .copy({ offset: AT, length: 4096, buffer } as RelayRequest);
  assert.ok(copies());
  scene.loseData();
  assert.deepEqual([copies(), copies(), disk.writeback.hasFailed()], [false, false, true]);
});
