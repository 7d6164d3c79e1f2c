/** Locking a block device that another process has claimed. */
import assert from "node:assert/strict";
import { lockDisk, releaseDisk } from "../../src/disk/disk.ts";
import { deviceTest } from "../resource/loop_device.ts";

const CLAIM = `import os, sys, time
os.open(sys.argv[1], os.O_RDWR | os.O_EXCL)
os.write(1, b"claimed")
time.sleep(0.2)`;

// Breaks when a command and an agent that retries its disk report each other's claim as a mount.
await deviceTest(
  "ext4",
  "a lock waits for a brief claim of a device, and refuses a lasting one",
  async ({ device }) => {
    const args = ["-c", CLAIM, device];
    await using holder = new Deno.Command("python3", { args, stdout: "piped" }).spawn();
    for await (const _claimed of holder.stdout) break;
    using held = new DisposableStack();
    held.adopt(lockDisk(device, { direct: false }).fd, releaseDisk);
    assert.throws(() => lockDisk(device, { direct: false }), { fault: "disk-in-use" });
    assert.ok((await holder.status).success);
  },
  ["python3"],
);
