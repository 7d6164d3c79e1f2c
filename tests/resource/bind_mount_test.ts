/** Bind mounts of directories and files from a real file system. */
import assert from "node:assert/strict";
import type { MountResource } from "../../src/config/types.ts";
import { isClaimed } from "../../src/os/disk/claimed.ts";
import { findingsOf } from "./checks.ts";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { mountTable } from "../../src/os/disk/mount_table.ts";
import { createResource } from "../../src/resource/runner/resource.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { must, run } from "../e2e/network.ts";
import { lives, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";
import { beside, sitting } from "./mount_neighbours.ts";

const CLEAN = { clean: true };

interface Rig extends LoopDevice {
  /** The started mount of the device on `path`. */
  readonly outer: ResourceKind;
  readonly outerConfig: MountResource;
  /** A directory on the device, and a local directory to bind it to. */
  readonly source: string;
  readonly target: string;
  config(change?: Partial<MountResource>): MountResource;
  /** Each call gives a new object, as after a restart of the agent. */
  bind(change?: Partial<MountResource>): ResourceKind;
}

function bindTest(
  name: string,
  body: (rig: Rig) => Promise<void>,
  type: "ext4" | "btrfs" = "ext4",
) {
  return deviceTest(type, `bind mount: ${name}`, async (loop) => {
    const { device, path, directory } = loop;
    const [source, target] = [`${path}/db`, `${directory}/lib`];
    const outerConfig = { kind: "mount", id: "mount:outer", ...TIMES, path, device } as const;
    const outer = createResource({ ...outerConfig, fsck: "never" }, testContext());
    const config: Rig["config"] = (change) => ({
      ...outerConfig,
      id: "mount:bind",
      path: target,
      device: source,
      options: "bind",
      ...change,
    });
    const bind: Rig["bind"] = (change) =>
      createResource(config(change), testContext({ mounts: [path, config(change).path] }));
    await outer.start(never());
    for (const each of [source, target]) await Deno.mkdir(each);
    await body({ ...loop, outer, outerConfig, source, target, config, bind });
  });
}

async function isMounted(path: string): Promise<boolean> {
  return (await mountTable()).some((mount) => mount.path === path);
}

for (const type of ["ext4", "btrfs"] as const) {
  await bindTest(`a directory on ${type} is bound once, adopted and released`, async (rig) => {
    const kind = rig.bind();
    assert.equal((await kind.leftover!(never())).state, "stopped");
    await kind.start(never());
    await Deno.writeTextFile(`${rig.target}/row`, "1");
    assert.equal(await Deno.readTextFile(`${rig.source}/row`), "1");
    const adopter = rig.bind();
    for (const each of [rig.outer, kind, adopter]) {
      assert.deepEqual(await each.monitor(never()), { state: "running" });
      await each.start(never());
    }
    assert.equal((await mountTable()).filter(({ path }) => path === rig.target).length, 1);
    assert.deepEqual(await adopter.stop(never(), false), CLEAN);
    assert.equal((await adopter.monitor(never())).state, "stopped");
    assert.deepEqual(await rig.outer.stop(never(), false), CLEAN);
    assert.equal(await isClaimed(rig.device), false);
  }, type);
}

await bindTest("a read-only file is bound again after it was replaced", async (rig) => {
  const [device, path] = [`${rig.path}/db.conf`, `${rig.directory}/db.conf`];
  await Deno.writeTextFile(device, "old");
  await Deno.writeTextFile(path, "local");
  const settings = { device, path, options: "bind,ro" };
  const kind = rig.bind(settings);
  await kind.start(never());
  await assert.rejects(Deno.writeTextFile(path, "x"), /Read-only/);
  await Deno.writeTextFile(`${device}~`, "new");
  await Deno.rename(`${device}~`, device);
  for (const each of [kind, rig.bind(settings)]) {
    assert.match((await each.monitor(never())).reason!, /was removed, renamed or replaced/);
  }
  await kind.stop(never(), false);
  assert.equal(await Deno.readTextFile(path), "local");
  await kind.start(never());
  assert.equal(await Deno.readTextFile(path), "new");
});

await bindTest("a start that cannot bind explains why, and stops cleanly", async (rig) => {
  await Deno.symlink(rig.directory, `${rig.path}/link`);
  await Deno.writeTextFile(`${rig.path}/file`, "");
  const cases: [Partial<MountResource>, RegExp][] = [
    [{ device: `${rig.path}/none` }, /the source .*none does not exist/],
    [{ path: `${rig.directory}/none` }, /the mount point .*none does not exist/],
    [{ device: `${rig.path}/link` }, /link resolves to/],
    [{ device: `${rig.path}/file` }, /is a file, but the mount point .* is a directory/],
    [{ options: "noatime" }, /is not a block device\. For a bind mount, write bind = /],
    [{ options: "noatime", device: `${rig.path}/file/x` }, /Not a directory/],
  ];
  for (const [change, why] of cases) {
    const kind = rig.bind(change);
    await assert.rejects(kind.start(never()), why);
    assert.equal((await kind.leftover!(never())).state, "stopped");
    for (const forced of [false, true]) assert.deepEqual(await kind.stop(never(), forced), CLEAN);
  }
});

await bindTest("the local directory underneath a missing mount is never bound", async (rig) => {
  const kind = rig.bind();
  await kind.start(never());
  await must(["umount", rig.path]);
  await Deno.mkdir(rig.source);
  assert.deepEqual(await kind.stop(never(), false), CLEAN);
  await assert.rejects(kind.start(never()), /nothing is mounted on .*, which contains the source/);
  assert.equal(await isMounted(rig.target), false);
});

await bindTest("another file system on the mount point is left alone", async (rig) => {
  await must(["mount", "-t", "tmpfs", "tmpfs", rig.target]);
  const kind = rig.bind();
  await assert.rejects(kind.start(never()), /tmpfs is mounted on .*lib\. Unmount it/);
  assert.deepEqual(await kind.stop(never(), true), CLEAN);
  assert.equal(await isMounted(rig.target), true);
});

await bindTest("a forced stop ends only the users of the bind mount", async (rig) => {
  const kind = rig.bind();
  await beside(sitting(rig.target), "sleep", async (covered) => {
    await kind.start(never());
    await beside(
      sitting(rig.source),
      "sleep",
      (direct) =>
        beside(sitting(rig.target), "sleep", async (user) => {
          const busy = new RegExp(`target is busy; it is in use by pid ${user} \\(sleep\\)$`);
          await assert.rejects(kind.stop(never(), false), busy);
          assert.deepEqual(await kind.stop(never(), true), CLEAN);
          assert.deepEqual([user, direct, covered].map(lives), [false, true, true]);
        }),
    );
  });
  assert.deepEqual([await isMounted(rig.target), await isMounted(rig.path)], [false, true]);
});

await bindTest("stopping an rbind leaves the mounts below its source", async (rig) => {
  const inner = `${rig.source}/wal`;
  await Deno.mkdir(inner);
  await must(["mount", "-t", "tmpfs", "tmpfs", inner]);
  const kind = rig.bind({ options: "rbind" });
  const starts = [() => kind.start(never()), () => must(["mount", "-R", rig.source, rig.target])];
  try {
    for (const start of starts) {
      await start();
      assert.equal(await isMounted(`${rig.target}/wal`), true);
      assert.deepEqual(await kind.stop(never(), false), CLEAN);
      assert.deepEqual([await isMounted(rig.target), await isMounted(inner)], [false, true]);
    }
  } finally {
    await run(["umount", inner]);
  }
});

await bindTest("a restarted agent that cannot adopt removes both mounts", async (rig) => {
  await rig.bind().start(never());
  const { removed, failed } = await stopStrays([
    { config: rig.outerConfig, kind: createResource(rig.outerConfig, testContext()) },
    { config: rig.config(), kind: rig.bind() },
  ], rig.directory);
  assert.deepEqual(failed, []);
  assert.deepEqual(removed.map((text) => text.split(/[ ,]/)[1]), ["mount:bind", "mount:outer"]);
  assert.equal(await isClaimed(rig.device), false);
});

await bindTest("check reports the paths that it can see", async (rig) => {
  const found = async (change: Partial<MountResource>, before = [rig.outerConfig]) =>
    (await findingsOf(rig.config(change), before)).join();
  const [absent, image] = [`${rig.path}/none`, `${rig.directory}/image`];
  assert.equal(await found({ device: absent }), "");
  assert.equal(await found({ path: image }), "");
  assert.match(await found({ device: absent }, []), /^the source .* does not exist/);
  assert.match(await found({ path: `${rig.target}/x` }), /^the mount point .* does not exist/);
  assert.match(await found({ path: image }, []), /is a directory, but the mount point/);
  assert.match(await found({ options: "ro" }), /is not a block device/);
});
