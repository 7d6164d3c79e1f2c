/** A forced unmount beside programs that the cluster does not manage. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { MountResource } from "../../src/config/types.ts";
import { isClaimed } from "../../src/os/disk/claimed.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { must } from "../e2e/network.ts";
import { eventually, lives, never, testContext, TIMES } from "./fixtures.ts";
import { deviceTest, type LoopDevice } from "./loop_device.ts";
import { beside } from "./mount_neighbours.ts";

async function mounted({ device, path }: LoopDevice): Promise<MountKind> {
  const config: MountResource = { kind: "mount", id: "mount:/srv", ...TIMES, path, device };
  const kind = new MountKind({ ...config, fsck: "never" }, testContext());
  await kind.start(never());
  return kind;
}

await deviceTest(
  "ext4",
  "a forced stop kills a process that has only mapped a library",
  async (loop) => {
    const kind = await mounted(loop);
    const [library] = /\/\S*libc\.so\S*/.exec(await must(["ldd", "/bin/sleep"]))!;
    await must(["cp", "-L", library, loop.path]);
    await beside(["env", `LD_LIBRARY_PATH=${loop.path}`, "sleep", "300"], "sleep", async (pid) => {
      const isMapped = () => Deno.readTextFileSync(`/proc/${pid}/maps`).includes(loop.path);
      await eventually("the library is mapped", isMapped);
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.ok(!lives(pid));
    });
  },
);

/** Keeps starting workers in a directory of the mount, but does not use the mount itself. */
const SUPERVISOR = `for each in $(seq 2000); do
  (cd "$1/lost+found" && touch ../started && exec sleep 60) 2>/dev/null &
  sleep 0.05
done`;

// Breaks when a pool of workers outside the cluster makes the stop unclean, and thus bans the node.
await deviceTest(
  "ext4",
  "a forced stop is clean although its users are respawned",
  async (loop) => {
    const kind = await mounted(loop);
    await beside(["sh", "-c", SUPERVISOR, "sh", loop.path], "sh", async (supervisor) => {
      await eventually("a worker runs", () => existsSync(`${loop.path}/started`));
      assert.deepEqual(await kind.stop(never(), true), { clean: true });
      assert.equal(await isClaimed(loop.device), false);
      assert.ok(lives(supervisor));
    });
  },
);
