/**
 * Tests the search for processes that use a file system through bind mounts, containers and
 * chroots.
 */
import assert from "node:assert/strict";
import { usersOf } from "../../src/resource/mount/file_users.ts";
import { mountTable } from "../../src/os/disk/mount_table.ts";
import type { MountResource } from "../../src/config/types.ts";
import { isClaimed } from "../../src/os/disk/claimed.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { must, run } from "../e2e/network.ts";
import { eventually, lives, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";
import { beside, sitting } from "./mount_neighbours.ts";

function kindOf({ device, path }: LoopDevice, context = testContext()): MountKind {
  const config: MountResource = { kind: "mount", id: "mount:/srv", ...TIMES, path, device };
  return new MountKind({ ...config, fsck: "never" }, context);
}

/** A command that listens on this socket, and then sets its process name to "listening". */
function listening(path: string): string[] {
  const script = "use Socket; socket S, PF_UNIX, SOCK_STREAM, 0; " +
    "bind S, pack_sockaddr_un shift or die; listen S, 1; $0 = 'listening'; sleep 300";
  return ["perl", "-e", script, path];
}

/** Makes a directory of the mount the root of a container with this machine's programs. */
const CONTAINER = `set -e
  mkdir "$1/root"
  mount --bind "$1/root" "$1/root"
  cd "$1/root"
  mkdir old proc
  for one in usr bin lib lib64; do
    if [ -L /$one ]; then cp -P /$one .; else mkdir $one; mount --bind /$one $one; fi
  done
  pivot_root . old
  mount -t proc proc proc
  umount --lazy old
  exec sleep 300`;

await deviceTest(
  "ext4",
  "a container with its root on a mount is reported as its user, and other processes are not",
  async (loop) => {
    const kind = kindOf(loop);
    await kind.start(never());
    // Keep the mount busy in this namespace too. The test process itself is never reported.
    using _held = await Deno.create(`${loop.path}/held`);
    const alone = ["unshare", "--mount", "--propagation", "private"];
    const container = [...alone, "sh", "-c", CONTAINER, "sh", loop.path];
    await beside(
      listening(`${loop.directory}/socket`),
      "listening",
      () =>
        beside(container, "sleep", async (pid) => {
          await assert.rejects(
            kind.stop(never(), false),
            new RegExp(`; it is in use by pid ${pid} \\(sleep\\)$`),
          );
        }),
    );
  },
);

await deviceTest(
  "ext4",
  "a process that is chrooted into a mount is reported as its user",
  async (loop) => {
    const kind = kindOf(loop);
    await kind.start(never());
    const script = "chroot shift or die; $0 = 'jailed'; sleep 300";
    const root = `${loop.path}/root`;
    await Deno.mkdir(root);
    await beside(["perl", "-e", script, root], "jailed", async (pid) => {
      await assert.rejects(
        kind.stop(never(), false),
        new RegExp(`; it is in use by pid ${pid} \\(jailed\\)$`),
      );
    });
  },
);

await deviceTest(
  "ext4",
  "a process that listens on a socket on a mount is reported as its user",
  async (loop) => {
    const kind = kindOf(loop);
    await kind.start(never());
    await beside(listening(`${loop.path}/socket`), "listening", async (pid) => {
      await assert.rejects(
        kind.stop(never(), false),
        new RegExp(`; it is in use by pid ${pid} \\(listening\\)$`),
      );
    });
  },
);

await deviceTest(
  "ext4",
  "a forced stop kills a process that uses the file system through a bind mount",
  async (loop) => {
    const kind = kindOf(loop);
    await kind.start(never());
    const other = `${loop.directory}/other`;
    await Deno.mkdir(other);
    await must(["mount", "--bind", loop.path, other]);
    const script = `trap '' TERM; exec 3>"$1/held"; exec sleep 300`;
    await beside(["sh", "-c", script, "sh", other], "sleep", async (pid) => {
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.equal(await isClaimed(loop.device), false);
      assert.ok(!lives(pid));
    });
  },
);

await deviceTest(
  "ext4",
  "a forced stop kills a container whose overlay layers are on the file system",
  async (loop) => {
    const kind = kindOf(loop);
    await kind.start(never());
    const script = `set -e
    cd "$1"
    mkdir lower upper work root
    mount -t overlay overlay -o "lowerdir=$1/lower,upperdir=$1/upper,workdir=$1/work" "$2"
    cd "$2"
    umount "$1" 2>/dev/null || :
    exec sleep 300`;
    const command = ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh"];
    const root = `${loop.directory}/root`;
    await Deno.mkdir(root);
    await beside([...command, loop.path, root], "sleep", async (pid) => {
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.equal(await isClaimed(loop.device), false);
      assert.ok(!lives(pid));
    });
    // An overlay in the directory underneath the unmounted mount point is not a leftover.
    await beside([...command, loop.path, root], "sleep", async () => {
      assert.equal((await kind.leftover()).state, "stopped");
    });
  },
);

await deviceTest(
  "ext4",
  "a forced stop spares processes that use only the files that the mount covers",
  async (loop) => {
    const [old, other] = [`${loop.path}/old`, `${loop.directory}/other`];
    for (const path of [old, other]) {
      await Deno.mkdir(path);
      await must(["mount", "-t", "tmpfs", "tmpfs", path]);
    }
    await Deno.mkdir(`${other}/www`);
    const kind = kindOf(loop);
    const endsItsUserAlone = async (...innocent: number[]) => {
      await kind.start(never());
      await must(["mount", "--bind", loop.path, `${other}/www`]);
      await beside(sitting(loop.path), "sleep", async (user) => {
        assert.deepEqual(await kind.stop(never(), true), { clean: true });
        assert.deepEqual([user, ...innocent].map(lives), [false, true, true, true]);
      });
    };
    try {
      await beside(
        listening(`${loop.path}/socket`),
        "listening",
        (listener) =>
          beside(
            sitting(old),
            "sleep",
            (below) =>
              beside(
                sitting(`${other}/www`),
                "sleep",
                (aside) => endsItsUserAlone(listener, below, aside),
              ),
          ),
      );
    } finally {
      for (const path of [old, other]) await run(["umount", "--lazy", path]);
    }
  },
);

await deviceTest("ext4", "a search that blocks spares the users of covered files", async (loop) => {
  await beside(sitting(loop.path), "sleep", async (innocent) => {
    // A file system that really hangs would also block the searches of other tests.
    const stat = `#!/bin/sh\ncase "$*" in */proc/${innocent}/*) exec sleep 300;; esac\n` +
      'exec /usr/bin/stat "$@"\n';
    await Deno.writeTextFile(`${loop.directory}/stat`, stat, { mode: 0o755 });
    await kindOf(loop).start(never());
    await beside(sitting(loop.path), "sleep", async (user) => {
      const module = import.meta.resolve("../../src/resource/mount/file_users.ts");
      const search = `import { usersOf } from ${JSON.stringify(module)};
        const users = await usersOf([{ path: Deno.args[0] }], console.log, new Set(["0:0"]));
        console.log(users.map(({ pid }) => pid).join());`;
      const path = `PATH=${loop.directory}:${Deno.env.get("PATH")}`;
      const said = await must(["env", path, Deno.execPath(), "eval", search, loop.path]);
      assert.match(
        said,
        new RegExp(`^cannot determine .* find was blocked for 5 s.*\\n${user}\\n$`),
      );
    });
  });
});

for (const type of ["ext4", "btrfs"] as const) {
  await deviceTest(
    type,
    `a forced stop finds the process that holds a lazily unmounted ${type}`,
    async (loop) => {
      const kind = kindOf(loop);
      await kind.start(never());
      await beside(sitting(loop.path), "sleep", async (pid) => {
        await must(["umount", "--lazy", loop.path]);
        assert.deepEqual(await kind.stop(never(), true), { clean: true });
        assert.ok(!lives(pid));
      });
    },
  );
}

await deviceTest(
  "ext4",
  "a bind mount of the machine's own file system is neither adopted nor unmounted",
  async (loop) => {
    // Breaks when a wrong device setting makes a stop kill the machine's processes and unmount its
    // file systems.
    const home = `${loop.directory}/home`;
    await Deno.mkdir(home);
    await must(["mount", loop.device, home]);
    await must(["mount", "--bind", `${home}/lost+found`, loop.path]);
    const kind = kindOf(loop);
    await beside(sitting(home), "sleep", async (pid) => {
      assert.equal((await kind.leftover()).state, "stopped");
      await assert.rejects(
        kind.start(never()),
        /is already mounted on .*home outside the cluster/,
      );
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.ok(lives(pid));
    });
    for (const path of [loop.path, home]) await must(["umount", path]);
  },
);

/** Waits until this program, with this argument, is in uninterruptible sleep. */
async function untilItHangs(program: string, argument: string): Promise<void> {
  const hangs = ({ name }: Deno.DirEntry) => {
    try {
      const words = Deno.readTextFileSync(`/proc/${name}/cmdline`).split("\0");
      const stat = Deno.readTextFileSync(`/proc/${name}/stat`);
      return words[0] === program && words.includes(argument) && stat.includes(") D ");
    } catch {
      return false;
    }
  };
  // Require several consecutive samples, because ordinary reads also block briefly.
  let looks = 0;
  await eventually(`${program} hangs`, () => {
    looks = [...Deno.readDirSync("/proc")].some(hangs) ? looks + 1 : 0;
    return looks === 20;
  });
}

/** Runs `body` with a file system on a device that can be frozen, which blocks all writes. */
async function onFreezable(
  outer: LoopDevice,
  body: (
    loop: LoopDevice,
    freeze: (how: "freeze" | "unfreeze") => Promise<unknown>,
  ) => Promise<void>,
): Promise<void> {
  await must(["mount", outer.device, outer.path]);
  const image = `${outer.path}/image`;
  const path = `${outer.directory}/inner`;
  await Deno.mkdir(path);
  await must(["truncate", "--size=20M", image]);
  await must(["mkfs.ext4", "-q", image]);
  const device = (await must(["losetup", "--find", "--show", image])).trim();
  try {
    await body({ ...outer, device, path }, (how) => must(["fsfreeze", `--${how}`, outer.path]));
  } finally {
    await run(["fsfreeze", "--unfreeze", outer.path]);
    await run(["umount", path]);
    await must(["losetup", "--detach", device]);
    await must(["umount", outer.path]);
  }
}

await deviceTest(
  "ext4",
  "a mount that completes after its start was aborted is unmounted by the stop",
  (outer) =>
    onFreezable(outer, async (loop, freeze) => {
      const kind = kindOf(loop);
      await freeze("freeze");
      const limit = new AbortController();
      const start = assert.rejects(kind.start(limit.signal), /did not exit within .* of SIGKILL/);
      await untilItHangs("mount", loop.device);
      limit.abort();
      await start;
      const stopped = kind.stop(never(), false);
      await freeze("unfreeze");
      assert.deepEqual(await stopped, { clean: true });
      assert.equal(await isClaimed(loop.device), false);
    }),
);

await deviceTest(
  "ext4",
  "an unmount that times out recommends increasing stop_timeout",
  (outer) =>
    onFreezable(outer, async (loop, freeze) => {
      const kind = kindOf(loop);
      await kind.start(never());
      await Deno.writeTextFile(`${loop.path}/written`, "late");
      await freeze("freeze");
      await assert.rejects(
        kind.stop(AbortSignal.timeout(500), false),
        /^Error: its data is still being written to the disk; increase stop_timeout/,
      );
      await freeze("unfreeze");
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
    }),
);

await deviceTest("ext4", "a user is confirmed by the mount that holds its file", async (loop) => {
  // Breaks when a process is signalled for a path that the search has seen, without a second look.
  const { path } = loop;
  const opens = ["sh", "-c", 'exec sleep 300 >"$1/file"', "sh", path];
  const both = (body: (pids: number[]) => Promise<void>) =>
    beside(sitting(path), "sleep", (one) => beside(opens, "sleep", (two) => body([one, two])));
  const kind = kindOf(loop);
  await both(async () => {
    await kind.start(never());
    const { id } = (await mountTable()).findLast((each) => each.path === path)!;
    await both(async (pids) => {
      const users = await usersOf([{ path }], assert.fail, new Set(), new Set([id]));
      assert.deepEqual(new Set(users.map(({ pid }) => pid)), new Set(pids));
    });
    await kind.stop(never(), false);
  });
});

await deviceTest("ext4", "a forced stop kills a user that appears after a search", async (loop) => {
  // Breaks when a job that is restarted during the stop causes a lazy unmount, and thus a ban.
  let late: Deno.ChildProcess | undefined;
  const log = (_level: string, text: string) => {
    if (!text.includes("SIGKILL")) return;
    late ??= new Deno.Command("sleep", { args: ["300"], cwd: loop.path }).spawn();
  };
  const kind = kindOf(loop, { ...testContext(), log });
  await kind.start(never());
  const deaf = ["sh", "-c", 'trap "" TERM; exec "$@"', "sh", ...sitting(loop.path)];
  try {
    await beside(deaf, "sleep", async () => {
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.ok(late !== undefined);
    });
  } finally {
    await late?.[Symbol.asyncDispose]();
  }
});
