/** The steps that write to disks, with real files and the real mkfs. */
import assert from "node:assert/strict";
import { digestOf, inspectReplica } from "../../../src/admin/apply/host/disk_facts.ts";
import { prepareDisk } from "../../../src/admin/apply/host/disk_work.ts";
import { remember } from "../../../src/admin/apply/host/memory.ts";
import type { DiskAction } from "../../../src/admin/apply/steps.ts";
import { configOf } from "../../config/sample.ts";
import { sh, testWhere } from "../../shell.ts";

function nodeIn(
  dir: string,
  { type = "ext4", size = "16MiB", name = "data", meta = "internal" } = {},
) {
  const config = configOf(`cluster.name = "web"
    paths.state = "${dir}/state"
    nodes.a.links = ["udp://192.0.2.1:6940"]
    nodes.b.links = ["udp://192.0.2.2:6940"]
    nodes.c.links = ["udp://192.0.2.3:6940"]
    groups.web.resources = ["volume:${name}", { kind = "mount", path = "/srv", type = "${type}" }]
    [volumes.${name}]
    size = "${size}"
    replicas.a = { disk = "${dir}/disk", meta_disk = "${meta}", address = "192.0.2.1:6941" }`);
  const volume = config.volumes[0]!;
  return {
    mark: (done: boolean) =>
      remember(config, "format-data", {
        disk: `${dir}/disk`,
        digest: done ? digestOf(`${dir}/disk`, volume) : null,
      }),
    holds: async () =>
      Object.values((await inspectReplica(config, volume, volume.replicas[0]!)).disk).join(),
    run: (action: DiskAction) => prepareDisk(config, volume, "a", { action }),
  };
}

const CHECKS = { ext4: "e2fsck -fn", xfs: "xfs_repair -fn", btrfs: "btrfs check" };
for (const [type, check] of Object.entries(CHECKS)) {
  testWhere(`which mkfs.${type}`, `a new volume is formatted as ${type} only once`, async (dir) => {
    const node = nodeIn(dir, { type, size: "304MiB" });
    await node.run("format");
    assert.match(await node.holds(), /^replica.*formatted/);
    await assert.rejects(node.run("format"), /has changed since the plan/);
    await sh(dir, `truncate -s 304M disk; ${check} disk`);
  });
}

testWhere("which mkfs.ext4", "data that appears after the plan is not overwritten", async (dir) => {
  const node = nodeIn(dir);
  await sh(dir, "truncate -s 9M disk; echo precious >>disk; cp disk before");
  for (const action of ["format", "create-replica"] as const) {
    await assert.rejects(node.run(action));
  }
  await sh(dir, "cmp disk before; rm disk");
  await node.run("create-replica");
  assert.match(await nodeIn(dir, { name: "other" }).holds(), /cannot be renamed/);
  assert.match(await nodeIn(dir, { size: "32MiB" }).holds(), /for a different size/);
  await sh(dir, "cp disk before; echo precious | dd of=disk conv=notrunc");
  await assert.rejects(node.run("format"));
  await sh(dir, "mv before disk");
  await node.run("format");
});

testWhere("which mkfs.ext4", "an interrupted format never overwrites later data", async (dir) => {
  const node = nodeIn(dir);
  node.mark(false);
  await sh(dir, "truncate -s 1M disk; echo precious >>disk");
  await assert.rejects(node.run("format"));
  assert.match(await node.holds(), /^unusable.*was interrupted/);
  await sh(dir, "mkfs.ext4 -qF disk 16M; cp disk before");
  assert.match(await node.holds(), /^unusable.*was interrupted/);
  node.mark(true);
  assert.match(await node.holds(), /^formatted/);
  await sh(dir, "echo precious | dd of=disk conv=notrunc");
  assert.match(await node.holds(), /^data/);
  await sh(dir, "cp before disk");
  await node.run("adopt");
  await sh(dir, "cmp -n 16M disk before");
});

testWhere(
  "which mkfs.ext4",
  "a new file system is removed only while it is unused",
  async (dir) => {
    const node = nodeIn(dir);
    for (const action of ["format", "unformat", "format"] as const) await node.run(action);
    await sh(dir, "debugfs -w -R 'mkdir precious' disk; cp disk before");
    await assert.rejects(node.run("unformat"), /has changed since the plan/);
    await sh(dir, "cmp disk before");
  },
);

testWhere("true", "one disk under two names is refused", async (dir) => {
  await sh(dir, "ln -s . link");
  assert.match(await nodeIn(dir, { meta: `${dir}/link/disk` }).holds(), /are the same disk/);
});

testWhere(
  "which root mkfs.ext4 losetup; losetup --find",
  "an unformatted device is blank again",
  async (dir) => {
    await sh(dir, "truncate -s 20M file; ln -s $(losetup -f --show file) disk");
    try {
      const node = nodeIn(dir);
      for (const action of ["format", "unformat"] as const) await node.run(action);
      assert.match(await node.holds(), /untouched/);
      await node.run("format");
      await sh(dir, "e2fsck -fn disk");
    } finally {
      await sh(dir, "losetup -d $(readlink disk)");
    }
  },
);
