/** Tests the file system checks and locks that precede a mount, and mounts of a volume's device. */
import assert from "node:assert/strict";
import type { MountResource } from "../../src/config/types.ts";
import { checkProgress, maxSuccessCodeOf } from "../../src/resource/mount/file_systems.ts";
import type { VolumeControl, VolumeDevice } from "../../src/resource/kind.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { MountHealth } from "../../src/resource/mount/mount_health.ts";
import { holdMount } from "../../src/resource/mount/mount_hold.ts";
import { mountTable } from "../../src/os/disk/mount_table.ts";
import { must } from "../e2e/network.ts";
import { eventually, lives, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";

function configOf({ device, path }: LoopDevice, more: Partial<MountResource> = {}): MountResource {
  return { kind: "mount", id: "mount:/srv", ...TIMES, path, device, ...more };
}

const volumeWith = (device: Omit<VolumeDevice, "attach">) => () =>
  ({ device: () => ({ ...device, attach: () => Promise.resolve() }) }) as VolumeControl;
const damage = ({ device }: LoopDevice, how: string) => must(["debugfs", "-w", "-R", how, device]);
const mountOn = async ({ path }: LoopDevice) =>
  (await mountTable()).find((mount) => mount.path === path);

/** Mounts and unmounts the file system, and returns the log output. */
async function cycle(loop: LoopDevice, more: Partial<MountResource> = {}): Promise<string> {
  const context = testContext();
  const kind = new MountKind(configOf(loop, more), context);
  await kind.start(never());
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  return context.lines.join("\n");
}

Deno.test("the progress lines of e2fsck are distinguished from its other output", () => {
  assert.equal(checkProgress("2 30 120 /dev/nbd0"), "pass 2 of 5, 25 %");
  assert.equal(checkProgress("/dev/nbd0: clean, 11/8192 files"), null);
});

await deviceTest("ext4", "a file system is checked according to its fsck setting", async (loop) => {
  const miscount = () => damage(loop, "set_inode_field lost+found links_count 7");
  await miscount();
  assert.doesNotMatch(await cycle(loop), /FIXED/);
  assert.match(await cycle(loop, { fsck: "always" }), /ref count is 7.*FIXED/);
  await miscount();
  await damage(loop, "set_super_value state 3");
  assert.doesNotMatch(await cycle(loop, { fsck: "never" }), /FIXED/);
  const log = await cycle(loop);
  assert.match(log, /with errors, check forced[^]*FIXED/);
  assert.doesNotMatch(log, /: \d \d+ \d+ /);

  await damage(loop, "clri <2>");
  await assert.rejects(cycle(loop, { fsck: "always" }), /is damaged .* run "e2fsck -f \/dev\/loop/);
  assert.equal(await mountOn(loop), undefined);
});

await deviceTest(
  "xfs",
  "the XFS journal is replayed before the check, which cannot replay it",
  async (loop) => {
    await must(["mount", loop.device, loop.path]);
    await Deno.writeTextFile(`${loop.path}/file`, "text");
    await must(["xfs_io", "-x", "-c", "shutdown -f", loop.path]);
    await must(["umount", loop.path]);
    assert.match(await cycle(loop, { fsck: "always" }), /Phase 7/);
  },
);

await deviceTest(
  "ext4",
  "an aborted journal is detected although the mount table shows rw",
  async (loop) => {
    await must(["mount", "-o", "errors=continue", loop.device, loop.path]);
    const [health, before] = [new MountHealth(configOf(loop)), (await mountOn(loop))!];
    const sysfs = loop.device.replace("/dev/", "/sys/fs/ext4/");
    const count = (errors: number) =>
      eventually(
        "it is counted",
        () => Number(Deno.readTextFileSync(`${sysfs}/errors_count`)) >= errors,
      );
    await Deno.writeTextFile(`${sysfs}/trigger_fs_error`, "test");
    await count(1);
    assert.equal(await health.fault(before), null);
    await must(["mount", "-o", "remount,abort", loop.path]);
    await eventually(
      "the aborted journal is detected",
      async () => /aborted/.test(await health.fault(before) ?? ""),
    );
  },
);

await deviceTest(
  "ext4",
  "a forced stop spares a process that uses only the directory underneath the mount",
  async (loop) => {
    const sleeper = () => new Deno.Command("sleep", { args: ["300"], cwd: loop.path }).spawn();
    const kind = new MountKind(configOf(loop), testContext());
    await using below = sleeper();
    await kind.start(never());
    await using within = sleeper();
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.equal((await within.status).signal, "SIGTERM");
    assert.ok(lives(below.pid));
  },
);

await deviceTest(
  "ext4",
  "a start waits while a format or fsck command has locked the volume",
  async (loop) => {
    const volumes = volumeWith({ path: loop.device, fail: () => Promise.resolve() });
    const context = testContext({ volumes, runtimeDir: loop.directory });
    const kind = new MountKind(configOf(loop, { volume: "data" }), context);
    await must(["wipefs", "--quiet", "--all", loop.device]);
    await assert.rejects(
      kind.start(never()),
      /If it is new.*"bascule volume format data"\. Otherwise/,
    );
    let started;
    {
      using hold = holdMount(loop.directory, "data")!;
      assert.equal(holdMount(loop.directory, "data"), null);
      assert.equal(hold.isStartWaiting(), false);
      started = kind.start(never());
      await eventually("the start waits", hold.isStartWaiting);
      await must(["mkfs.ext4", "-q", loop.device]);
      assert.equal(await mountOn(loop), undefined);
    }
    await started;
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },
);

await deviceTest(
  "ext4",
  "a device that now belongs to another volume is not unmounted",
  async (loop) => {
    await must(["mount", loop.device, loop.path]);
    const volumes = volumeWith({ path: null, fail: () => Promise.resolve() });
    const kind = new MountKind(configOf(loop, { volume: "data" }), testContext({ volumes }));
    assert.equal((await kind.leftover()).state, "stopped");
    await kind.stop(never(), true);
    assert.ok(await mountOn(loop));
  },
);

await deviceTest(
  "ext4",
  "a forced stop disconnects the device first if the volume is frozen",
  async (loop) => {
    for (const holds of [true, false]) {
      let fails = 0;
      const volumes = volumeWith({ path: loop.device, fail: () => Promise.resolve(void fails++) });
      const context = testContext({ volumes, leaseHolds: () => holds });
      const kind = new MountKind(configOf(loop, { volume: "data", fsck: "never" }), context);
      await kind.start(never());
      assert.deepEqual(await kind.stop(never(), true), { clean: holds });
      assert.equal(fails, holds ? 0 : 1);
      const steps = context.lines.flatMap((line) => /: (.*) took [\d.]+ s/.exec(line)?.[1] ?? []);
      assert.equal(steps[0], holds ? "umount" : "disconnecting its device");
    }
  },
);

await deviceTest(
  "ext4",
  "a device that the machine has mounted on another path is not unmounted",
  async (loop) => {
    // Breaks when /dev/sdb1 is the system's disk on the standby, and its agent unmounts it.
    await must(["mount", loop.device, loop.path]);
    const kind = new MountKind(configOf(loop, { path: "/mnt" }), testContext());
    assert.equal((await kind.leftover()).state, "stopped");
    await assert.rejects(kind.start(never()), /is already mounted on/);
    await kind.stop(never(), true);
    assert.ok(await mountOn(loop));
  },
);

await deviceTest(
  "ext4",
  "a lazily unmounted file system is not mounted again, and a forced stop kills its users",
  async (loop) => {
    // Breaks when the kernel's stale cache of the file system is served.
    const kind = new MountKind(configOf(loop), testContext());
    await kind.start(never());
    await using user = new Deno.Command("sleep", { args: ["300"], cwd: loop.path }).spawn();
    await must(["umount", "--lazy", loop.path]);
    await assert.rejects(cycle(loop), /is still in use on a, .* that was unmounted lazily/);
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.equal((await user.status).signal, "SIGTERM");
  },
);

await deviceTest("ext4", "a shared disk that is still in use is never released", async (loop) => {
  // The previous agent process has unmounted it lazily.
  await must(["mount", loop.device, loop.path]);
  const held = await Deno.create(`${loop.path}/held`);
  await must(["umount", "--lazy", loop.path]);
  const kindWith = (fence: boolean) =>
    new MountKind(configOf(loop), testContext({ requiresFence: () => fence }));
  try {
    for (const fence of [false, true]) {
      const kind = kindWith(fence);
      assert.equal((await kind.leftover()).state, "stopped");
      await assert.rejects(kind.start(never()), /is still in use/);
      assert.deepEqual(await kind.stop(never(), false), { clean: !fence });
    }
  } finally {
    held.close();
  }
  const kind = kindWith(true);
  await kind.start(never());
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
});

await deviceTest(
  "ext4",
  "a file system that cannot be unmounted is synced before its lazy unmount",
  async (loop) => {
    const kind = new MountKind(configOf(loop), testContext());
    await kind.start(never());
    using held = await Deno.create(`${loop.path}/held`);
    const word = crypto.randomUUID();
    await held.write(new TextEncoder().encode(word));
    assert.deepEqual(await kind.stop(never(), true), { clean: false });
    await must(["grep", "-q", "-z", "-F", word, `${loop.directory}/image`]);
  },
);

await deviceTest("ext4", "a leftover mount of a volume is unmounted on any path", async (loop) => {
  await must(["mount", loop.device, loop.path]);
  const context = testContext({
    volumes: volumeWith({ path: loop.device, fail: () => Promise.resolve() }),
  });
  const kind = new MountKind(configOf(loop, { path: "/mnt", volume: "data" }), context);
  assert.equal((await kind.leftover()).state, "running");
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  assert.equal(await mountOn(loop), undefined);
});

await deviceTest(
  "ext4",
  "a file system check is not skipped silently when blkid fails",
  async (loop) => {
    await Deno.writeTextFile(`${loop.directory}/blkid`, "#!/bin/sh\necho ambivalent; exit 8\n", {
      mode: 0o755,
    });
    const path = Deno.env.get("PATH")!;
    Deno.env.set("PATH", `${loop.directory}:${path}`);
    try {
      await assert.rejects(
        cycle(loop, { fsck: "always" }),
        /cannot determine the file system type: .*ambivalent/,
      );
      assert.match(await cycle(loop), /without a file system check: cannot determine the .* type/);
    } finally {
      Deno.env.set("PATH", path);
    }
  },
);

Deno.test("errors that e2fsck has corrected are not a failure under any of its names", () => {
  const programs = ["e2fsck", "/sbin/fsck.ext4", "fsck", "xfs_repair", "fsck.f2fs"];
  assert.deepEqual(programs.map(maxSuccessCodeOf), [3, 3, 3, 0, 0]);
});
