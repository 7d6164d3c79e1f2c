import assert from "node:assert/strict";
import type { MountResource } from "../../src/config/types.ts";
import { isClaimed } from "../../src/os/disk/claimed.ts";
import { findingsOf } from "./checks.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { foreignMounts, mountTable, parseMountTable } from "../../src/os/disk/mount_table.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { must } from "../e2e/network.ts";
import { eventually, lives, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";

function configOf(
  { device, path }: LoopDevice,
  change: Partial<MountResource> = {},
): MountResource {
  return { kind: "mount", id: "mount:/srv", ...TIMES, path, device, ...change };
}

/** Starts a process that holds a file on the mount open. With `deaf`, it ignores SIGTERM. */
async function user(path: string, deaf = false): Promise<Deno.ChildProcess> {
  const script = `${
    deaf ? "trap '' TERM; " : ""
  }exec 3>"$1/held"; touch "$1/ready"; sleep 300 & wait; wait`;
  const child = new Deno.Command("setsid", {
    args: ["sh", "-c", script, "sh", path],
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  await eventually("the file is held open", () => exists(`${path}/ready`));
  return child;
}

function exists(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

async function end(child: Deno.ChildProcess): Promise<void> {
  try {
    Deno.kill(-child.pid, "SIGKILL");
  } catch {
    // The whole process group has already exited.
  }
  await child.status;
}

Deno.test("the kernel's mount table is parsed, including escaped names", () => {
  const text = `22 27 0:21 / /proc rw,nosuid shared:12 master:3 - proc proc rw
36 35 98:0 /mnt1 /a\\040b\\134c\\011 ro,noatime - ext4 /dev/my\\040disk rw,errors=continue
`;
  assert.deepEqual(parseMountTable(text), [
    {
      id: "22",
      parentId: "27",
      device: "0:21",
      root: "/",
      path: "/proc",
      type: "proc",
      source: "proc",
      options: ["rw", "nosuid", "rw"],
    },
    {
      id: "36",
      parentId: "35",
      device: "98:0",
      root: "/mnt1",
      path: "/a b\\c\t",
      type: "ext4",
      source: "/dev/my disk",
      options: ["ro", "noatime", "rw", "errors=continue"],
    },
  ]);
});

Deno.test("check reports a missing mount point, unless an earlier mount may provide it", async () => {
  const path = "/absent/srv";
  const outer = configOf({ device: "/dev/nbd0", path, directory: "" });
  const inner = configOf({ device: "/dev/nbd1", path: `${path}/www`, directory: "" });
  assert.deepEqual(await findingsOf(outer), [
    'directory /absent/srv does not exist. Create it with "mkdir -p /absent/srv"',
  ]);
  assert.equal((await findingsOf(inner)).length, 1);
  assert.deepEqual(await findingsOf(inner, [outer]), []);
});

for (const type of ["ext4", "xfs"] as const) {
  await deviceTest(
    type,
    `${type} is mounted, monitored and unmounted, and repeating an action is harmless`,
    async (loop) => {
      const kind = new MountKind(configOf(loop, { type, options: "noatime,nodev" }), testContext());
      assert.equal((await kind.monitor(never())).state, "stopped");
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
      await kind.start(never());
      await kind.start(never());
      const mounts = (await mountTable()).filter(({ path }) => path === loop.path);
      assert.equal(mounts.length, 1);
      assert.ok(mounts[0]!.options.includes("noatime"), mounts[0]!.options.join());
      assert.deepEqual(await kind.monitor(never()), { state: "running" });
      await Deno.writeTextFile(`${loop.path}/kept`, "as written");
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
      assert.equal((await kind.monitor(never())).state, "stopped");
      await kind.start(never());
      assert.equal(await Deno.readTextFile(`${loop.path}/kept`), "as written");
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.equal((await kind.monitor(never())).state, "stopped");
    },
  );
}

await deviceTest(
  "ext4",
  "the stop of a busy mount lists the processes that use it, and a forced stop kills them",
  async (loop) => {
    const context = testContext();
    const kind = new MountKind(configOf(loop), context);
    await kind.start(never());
    const polite = await user(loop.path);
    try {
      await assert.rejects(
        kind.stop(never(), false),
        new RegExp(`target is busy.*; it is in use by .*pid ${polite.pid} \\(sh\\)`),
      );
      assert.ok(lives(polite.pid));
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      await eventually("its user is gone", () => !lives(polite.pid));
      assert.match(
        context.lines.join("\n"),
        /warning mount:\/srv is busy: sending SIGTERM to .*\(sh\)/,
      );
      assert.doesNotMatch(context.lines.join("\n"), /SIGKILL/);
      await kind.start(never());
      const deaf = await user(loop.path, true);
      try {
        assert.deepEqual(await kind.stop(never(), true), { clean: true });
        assert.match(context.lines.join("\n"), /SIGKILL to .*\(sh\)/);
      } finally {
        await end(deaf);
      }
    } finally {
      await end(polite);
    }
  },
);

await deviceTest(
  "ext4",
  "a mount whose user cannot be killed is unmounted lazily, and the stop is unclean",
  async (loop) => {
    const context = testContext();
    const kind = new MountKind(configOf(loop), context);
    await kind.start(never());
    // Hold the file in the test process, which a stop never signals.
    const held = await Deno.create(`${loop.path}/held`);
    try {
      await assert.rejects(kind.stop(never(), false), /busy.*; no process has files open on it/);
      assert.deepEqual(await kind.stop(never(), true), { clean: false });
      assert.equal((await kind.monitor(never())).state, "stopped");
      assert.equal(await isClaimed(loop.device), true);
      assert.match(context.lines.join("\n"), /Its last writes may be lost/);
    } finally {
      held.close();
    }
    await eventually("the device is free", async () => !await isClaimed(loop.device));
  },
);

await deviceTest(
  "ext4",
  "a forced stop first unmounts submounts and bind mounts of the file system",
  async (loop) => {
    const kind = new MountKind(configOf(loop), testContext());
    await kind.start(never());
    const below = `${loop.path}/below`;
    const beside = `${loop.directory}/beside`;
    await Deno.mkdir(below);
    await Deno.mkdir(beside);
    await must(["mount", "-t", "tmpfs", "none", below]);
    await must(["mount", "--bind", loop.path, beside]);
    await assert.rejects(
      kind.stop(never(), false),
      (error: Error) => error.message.includes(`exist on ${below}, ${beside}. Unmount them first`),
    );
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    const left = (await mountTable()).filter(({ path }) => path.startsWith(`${loop.directory}/`));
    assert.deepEqual(left, []);
  },
);

await deviceTest("ext4", "a file system that became read-only has failed", async (loop) => {
  const kind = new MountKind(configOf(loop), testContext());
  await kind.start(never());
  await must(["mount", "-o", "remount,ro", loop.path]);
  const health = await kind.monitor(never());
  assert.equal(health.state, "failed");
  assert.match(health.reason ?? "", /has become read-only/);
  const wanted = new MountKind(configOf(loop, { options: "noatime,ro" }), testContext());
  assert.deepEqual(await wanted.monitor(never()), { state: "running" });
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
});

await deviceTest("xfs", "a file system that has shut itself down has failed", async (loop) => {
  const kind = new MountKind(configOf(loop), testContext());
  await kind.start(never());
  await must(["xfs_io", "-x", "-c", "shutdown", loop.path]);
  const health = await kind.monitor(never());
  assert.equal(health.state, "failed");
  assert.match(health.reason ?? "", /returns I\/O errors/);
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  await kind.start(never());
  assert.deepEqual(await kind.monitor(never()), { state: "running" });
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
});

await deviceTest(
  "btrfs",
  "a mounted device is recognized when it is configured through a symbolic link",
  async (loop) => {
    const device = `${loop.directory}/by-name`;
    await Deno.symlink(loop.device, device);
    const kind = new MountKind(configOf({ ...loop, device }), testContext());
    await kind.start(never());
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.equal((await kind.monitor(never())).state, "stopped");
  },
);

await deviceTest(
  "ext4",
  "a start refuses invalid paths, an occupied mount point and a device that is already mounted",
  async (loop) => {
    const start = (change: Partial<MountResource>) =>
      new MountKind(configOf(loop, change), testContext()).start(never());
    const absent = `${loop.directory}/absent`;
    await assert.rejects(start({ path: absent }), /does not exist\. Create it with "mkdir -p/);
    await assert.rejects(start({ path: `${loop.directory}/image` }), /is not a directory/);
    await assert.rejects(start({ device: absent }), /device .* does not exist on a\. .*lsblk/);
    await assert.rejects(start({ device: `${loop.directory}/image` }), /is not a block device/);
    await Deno.symlink(loop.path, `${loop.directory}/link`);
    await assert.rejects(start({ path: `${loop.directory}/link` }), /resolves to .*mnt\. Use /);
    await must(["mount", "-t", "tmpfs", "stranger", loop.path]);
    await assert.rejects(start({}), /^Error: stranger is mounted on .*mnt\. Unmount it/);
    const kind = new MountKind(configOf(loop), testContext());
    assert.match((await kind.monitor(never())).reason ?? "", /^stranger is mounted on/);
    // A stop leaves the unrelated mount alone.
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.ok((await mountTable()).some(({ path }) => path === loop.path));
    await must(["umount", loop.path]);
    await kind.start(never());
    const other = `${loop.directory}/other`;
    await Deno.mkdir(other);
    await assert.rejects(start({ path: other }), /is already mounted on .*mnt\. Run "umount/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },
);

await deviceTest(
  "ext4",
  "a wrong or missing file system is reported with the fix",
  async (loop) => {
    const start = (change: Partial<MountResource>) =>
      new MountKind(configOf(loop, change), testContext()).start(never());
    await assert.rejects(
      start({ type: "xfs" }),
      /blkid finds ext4 on .*\. Correct the type setting$/,
    );
    await assert.rejects(
      start({ options: "nonsense=1" }),
      /blkid finds ext4 on .*\. For details, run "dmesg"/,
    );
    await assert.rejects(
      start({ options: "nonsense=1" }),
      /^Error: mount: .*mnt: wrong fs type, bad option/,
    );
    await must(["wipefs", "--quiet", "--all", loop.device]);
    await assert.rejects(
      start({}),
      /blkid finds no file system on .*mkfs\.ext4 \/dev\/loop\d+" on a/,
    );
  },
);

await deviceTest(
  "xfs",
  "a damaged file system is reported with its repair command",
  async (loop) => {
    const superblock = ["if=/dev/zero", `of=${loop.device}`, "bs=512", "seek=1", "count=3"];
    await must(["dd", ...superblock, "status=none"]);
    await assert.rejects(
      new MountKind(configOf(loop), testContext()).start(never()),
      /^Error: mount: .*blkid finds xfs .* If the file system is damaged, run "xfs_repair \/dev\/loop\d+" on a$/,
    );
  },
);

await deviceTest(
  "ext4",
  "the cleanup unmounts the file system of a killed agent, and kills the processes that use it",
  async (loop) => {
    const config = configOf(loop);
    const context = testContext();
    const strays = [{ config, kind: new MountKind(config, context) }];
    assert.deepEqual(await stopStrays(strays, ""), { removed: [], failed: [] });
    await new MountKind(config, testContext()).start(never());
    const child = await user(loop.path);
    try {
      const { removed, failed } = await stopStrays(strays, "");
      assert.deepEqual(failed, []);
      assert.match(removed.join("\n"), /^stopped mount:\/srv, which was already running/);
      assert.match(context.lines.join("\n"), /SIGTERM to .*\(sh\)/);
      assert.ok(!(await mountTable()).some(({ path }) => path === loop.path));
    } finally {
      await end(child);
    }
  },
);

await deviceTest(
  "ext4",
  "a late exit of an earlier umount is not mistaken for the unmount of a new mount",
  async (loop) => {
    const kind = new MountKind(configOf(loop), testContext());
    await kind.start(never());
    const path = Deno.env.get("PATH")!;
    const slow = `${loop.directory}/bin`;
    await Deno.mkdir(slow);
    // This umount does its work, but does not exit until the test releases it.
    const script = `#!/bin/sh\nPATH='${path}'\numount "$@"; touch '${slow}/unmounted'
      while [ -e '${slow}/unmounted' ]; do sleep 0.05; done\n`;
    await Deno.writeTextFile(`${slow}/umount`, script, { mode: 0o755 });
    try {
      Deno.env.set("PATH", `${slow}:${path}`);
      const timeout = new AbortController();
      const stopped = kind.stop(timeout.signal, true);
      await eventually("umount has done its work", () => exists(`${slow}/unmounted`));
      timeout.abort();
      assert.deepEqual(await stopped, { clean: false });
    } finally {
      Deno.env.set("PATH", path);
    }
    await kind.start(never());
    await Deno.remove(`${slow}/unmounted`);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.ok(!(await mountTable()).some((mount) => mount.path === loop.path));
  },
);

await deviceTest(
  "ext4",
  "a stop is clean only after the file system is unmounted in all containers too",
  async (loop) => {
    const config = configOf(loop);
    const kind = new MountKind(config, testContext());
    const left = async () => (await foreignMounts(({ source }) => source === loop.device)).length;
    const below = `mkdir '${loop.path}/below'; mount -t tmpfs none '${loop.path}/below'; `;
    // The container either has a submount or holds a file open.
    for (const script of [below, `exec 3>'${loop.path}/held'; `]) {
      await kind.start(never());
      const container = new Deno.Command("unshare", {
        args: ["--mount", "--propagation", "private", "sh", "-c", `${script}exec sleep 300`],
        stdin: "null",
      }).spawn();
      try {
        const held = script !== below;
        const count = held ? 1 : 2;
        // Processes of other tests may have copies of the mount, too.
        await eventually("the container has its mounts", async () => {
          const mounts = (await mountTable(container.pid)).map(({ path }) => path);
          return mounts.filter((path) => path.startsWith(loop.path)).length === count;
        });
        if (held) {
          await eventually("the file is held open", () => exists(`${loop.path}/held`));
          await assert.rejects(kind.stop(never(), false), /busy.*in use by pid \d+ \(sleep\)/);
          assert.equal((await kind.leftover()).state, "running");
        }
        assert.deepEqual(await kind.stop(never(), held), { clean: true });
        assert.equal(await left(), 0);
      } finally {
        if (lives(container.pid)) container.kill("SIGKILL");
        await container.status;
      }
    }
  },
);

await deviceTest(
  "ext4",
  "a forced stop kills the processes that use a mount even without a lease",
  async (loop) => {
    const context = { ...testContext(), leaseHolds: () => false };
    const kind = new MountKind(configOf(loop), context);
    await kind.start(never());
    const deaf = await user(loop.path, true);
    try {
      await kind.stop(never(), true);
      await eventually("its user is gone", () => !lives(deaf.pid));
    } finally {
      await end(deaf);
    }
  },
);
