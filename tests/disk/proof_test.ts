/** Tests which disks count as a replica, and what the commands do with the others. */
import assert from "node:assert/strict";
import { inspectReplica } from "../../src/admin/apply/host/disk_facts.ts";
import { prepareDisk } from "../../src/admin/apply/host/disk_work.ts";
import { encodeBinding, readBinding } from "../../src/disk/binding.ts";
import { WrongDisk } from "../../src/disk/disk.ts";
import { relationOf } from "../../src/disk/identity.ts";
import { openReplicaDisk } from "../../src/disk/replica_disk.ts";
import { createReplica } from "../../src/disk/volume_create.ts";
import { acceptDisk, examineReplica } from "../../src/disk/wrong_disk.ts";
import { writeAt } from "../../src/os/disk/durable_file.ts";
import { encodeSuperblock, type Superblock } from "../../src/volume/disk/superblock.ts";
import { configOf } from "../config/sample.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../dataplane/sick_disk.ts";
import { testWith } from "../needs.ts";
import { sh, testWhere } from "../shell.ts";

function nodeIn(dir: string, { meta = `${dir}/meta`, disk = "disk", hasPeer = true } = {}) {
  const config = configOf(`cluster.name = "web"
    paths = { state = "${dir}/state", runtime = "${dir}/run" }
    nodes.a.links = ["udp://192.0.2.1:6940"]
    nodes.b.links = ["udp://192.0.2.2:6940"]
    nodes.c.links = ["udp://192.0.2.3:6940"]
    groups.web.resources = ["volume:data"]
    [volumes.data]
    size = "4MiB"
    replicas.a = { disk = "${dir}/${disk}", meta_disk = "${meta}", address = "192.0.2.1:6941" }
    ${hasPeer ? 'replicas.b = { disk = "/disk", address = "192.0.2.2:6941" }' : ""}`);
  const volume = config.volumes[0]!;
  const examined = () => examineReplica(config, volume, "a")!;
  const lock = () => {
    const { location, stateFile, detector } = examined();
    return openReplicaDisk(location, "buffered", stateFile, detector);
  };
  /** Opens the replica and updates its superblock, as an agent does. */
  const run = (change: Partial<Superblock> = {}) => {
    const replica = lock();
    const { superblock, sequence } = examined();
    const next = { ...superblock, epoch: 1, bound: replica.detection.bound, ...change };
    const page = encodeSuperblock(next, sequence + 1);
    using file = Deno.openSync(meta === "internal" ? `${dir}/${disk}` : meta, { write: true });
    writeAt(file, replica.metaStart, page);
    replica.superblocks.written(replica.metaStart, page);
    replica.opened();
    if (next.clean) replica.closed(volume.size);
    replica.close();
    return replica.detection;
  };
  const adopt = () => createReplica(volume, "a", { keepData: true, force: false });
  return {
    adopt,
    examined,
    lock,
    run,
    create: async () => {
      await sh(dir, `mkdir -p state run; yes ${disk} | head -c 4M >${disk}`);
      adopt();
      run();
    },
    holds: async () =>
      Object.values((await inspectReplica(config, volume, volume.replicas[0]!)).disk).join(),
    replace: () => prepareDisk(config, volume, "a", { action: "create-replica" }),
  };
}

Deno.test("only an attribute that both disks have can prove that they are the same", () => {
  const plain = { path: "/dev/vdb", boot: "1", number: "16", diskseq: "2" };
  for (
    const [before, now, relation] of [
      [{}, { path: "/dev/disk/by-path/x" }, "same"],
      [{}, { boot: "2" }, "unknown"],
      [{}, { diskseq: "3" }, "reattached"],
      [{}, { boot: "2", path: "/dev/vdc" }, "renamed"],
      [{}, { number: "32", path: "/dev/vdc" }, "different"],
      [{ wwid: "x" }, { wwid: "x", boot: "2", path: "/dev/vdc" }, "same"],
      [{ wwid: "x" }, { wwid: "y", boot: "2" }, "different"],
      [{ wwid: "x", start: "2048" }, { wwid: "x", boot: "2" }, "different"],
      [{ "dm/uuid": "x" }, { wwid: "x", boot: "2" }, "different"],
    ] as const
  ) assert.equal(relationOf({ ...plain, ...before }, { ...plain, ...now }), relation);
  assert.equal(relationOf({ inode: "1", born: "1" }, { inode: "1", born: "2" }), "different");
  assert.equal(relationOf({ inode: "1" }, { inode: "1", born: "2" }), "same");
});

testWhere("true", "a copy is refused even without the state, until it is accepted", async (dir) => {
  await nodeIn(dir).create();
  await sh(dir, "cp disk copy; cp meta before; rm state/*");
  const node = nodeIn(dir, { disk: "copy" });
  assert.throws(node.run, WrongDisk);
  assert.match(await node.holds(), /^unusable.*is not the disk that/);
  await sh(dir, "cmp meta before");
  acceptDisk(node.examined());
  assert.match(node.run().changed!, /took the place/);
  assert.equal(node.run().changed, undefined);
});

testWhere("true", "the only up-to-date replica never moves to a blank disk", async (dir) => {
  const node = nodeIn(dir);
  await node.create();
  const single = nodeIn(dir, { disk: "new", hasPeer: false });
  assert.match(await single.holds(), /^unusable.*only up-to-date replica/);
  const next = nodeIn(dir, { disk: "new" });
  await next.replace();
  node.run({ upToDate: [node.examined().superblock.replicaId] });
  assert.throws(next.run, WrongDisk);
  assert.equal(node.run().changed, undefined);
});

testWhere("true", "a disk can be replaced while the agent holds the meta_disk", async (dir) => {
  const [node, next] = [nodeIn(dir), nodeIn(dir, { disk: "new" })];
  await node.create();
  const { replicaId } = node.examined().superblock;
  const open = node.lock();
  assert.equal(await next.holds(), "nothing");
  await next.replace();
  assert.match(await next.holds(), /^replica.*empty/);
  open.close();
  await sh(dir, "echo precious | dd of=new conv=notrunc");
  assert.throws(next.run, WrongDisk);
  await sh(dir, "head -c 4M /dev/zero >new");
  next.run();
  assert.notEqual(next.examined().superblock.replicaId, replicaId);
});

testWhere("true", "the same disk is repaired after a change, but not after reuse", async (dir) => {
  const node = nodeIn(dir);
  await node.create();
  node.run({ clean: false });
  await sh(dir, "rm run/*; echo note | dd of=disk bs=4096 seek=1 conv=notrunc");
  node.lock().close();
  assert.match(node.run().changed!, /not what the agent last wrote/);
  await sh(dir, "yes other | head -c 4M >disk");
  assert.throws(node.run, WrongDisk);
});

testWhere("true", "a thin disk may serve although unwritten blocks have changed", async (dir) => {
  const node = nodeIn(dir);
  await sh(dir, "mkdir state run; yes | head -c 1M >disk; truncate -s 4M disk");
  node.adopt();
  node.run({ clean: false });
  await sh(dir, "rm run/*; echo remains | dd of=disk bs=1M seek=2 conv=notrunc");
  assert.equal(node.run().isPlausible, true);
});

testWhere("true", "the writes of an older version do not disprove a disk", async (dir) => {
  const node = nodeIn(dir);
  await node.create();
  node.run({ clean: false, bound: undefined });
  await sh(dir, "yes other | head -c 4M >disk; cp disk copy");
  assert.throws(nodeIn(dir, { disk: "copy" }).run, WrongDisk);
  const { changed, bound } = node.run();
  assert.deepEqual([changed, bound], [undefined, true]);
});

testWhere("true", "the metadata of another cluster is neither used nor replaced", async (dir) => {
  await sh(dir, "mkdir other");
  for (const each of [dir, `${dir}/other`]) await nodeIn(each).create();
  for (const disk of ["disk", "other/disk", "new"]) {
    const node = nodeIn(dir, { meta: `${dir}/other/meta`, disk });
    assert.throws(node.run);
    assert.match(await node.holds(), /^unusable/);
  }
});

testWhere("true", "a copy with internal metadata is compared before it is trusted", async (dir) => {
  const on = (disk: string, hasPeer = true) => nodeIn(dir, { meta: "internal", disk, hasPeer });
  await on("disk").create();
  await sh(dir, "cp disk closed");
  assert.match(await on("closed").holds(), /^replica.*may be a copy/);
  assert.equal(on("closed").run({ clean: false }).isPlausible, true);
  await sh(dir, "cp closed open");
  assert.match(await on("open").holds(), /^unusable.*while the replica was open/);
  assert.equal(on("open").run().isPlausible, false);
  assert.match(await on("disk").holds(), /^unusable.*old copy/);
  assert.throws(on("disk", false).run, /different disk with an old copy/);
});

/** Defines a test of a replica whose first 4 KiB hold data, and have a bad sector. */
function sickTest(
  name: string,
  options: Parameters<typeof nodeIn>[1],
  body: (node: ReturnType<typeof nodeIn>, dir: string) => unknown,
): void {
  testWith(...SICK_DISK_NEEDS)(name, async () => {
    await using cleanup = new AsyncDisposableStack();
    const dir = cleanup.adopt(Deno.makeTempDirSync(), (it) => Deno.remove(it, { recursive: true }));
    await using disk = await SickDisk.attach(`${dir}/medium`, 8 << 20);
    await sh(dir, `mkdir state run; ln -s ${disk.path} disk; yes | head -c 4K >disk`);
    const node = nodeIn(dir, options);
    node.adopt();
    node.run();
    disk.breakSector(1024);
    disk.dropCache();
    await body(node, dir);
  });
}

for (const [kind, options] of [["internal", { meta: "internal" }], ["external", {}]] as const) {
  // Breaks when a bad sector keeps the replica closed, or disables the detection of changes.
  sickTest(
    `a disk with a bad sector and ${kind} metadata is watched`,
    options,
    async (node, dir) => {
      assert.equal(node.run().changed, undefined);
      await sh(dir, "echo note | dd of=disk bs=4K seek=99 conv=fsync");
      const { changed } = node.run({ watch: "fixed" });
      assert.match(changed!, /was written after/);
      assert.equal(node.run({ clean: false }).changed, undefined);
      await sh(dir, "echo note | dd of=disk bs=1M seek=1 conv=fsync");
      const { detector, ...found } = node.examined();
      assert.ok(detector.disproves(found, false));
    },
  );
}

// Breaks when the remaining samples, which any blank disk matches, count as proof.
sickTest("unreadable samples do not prove a disk without a serial number", {}, (node, dir) => {
  const binding = readBinding(`${dir}/meta`)!;
  using file = Deno.openSync(`${dir}/meta`, { write: true });
  writeAt(file, ...encodeBinding({ ...binding, identity: { ...binding.identity, boot: "old" } }));
  assert.equal(node.run().isPlausible, true);
});

sickTest("unreadable samples do not let a reused disk be overwritten", {}, async (node, dir) => {
  await sh(dir, "yes other | head -c 1M | dd of=disk bs=1M seek=1 conv=fsync");
  assert.throws(node.run, WrongDisk);
});
