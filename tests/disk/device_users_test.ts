/** Tests the search for the users of a block device, with loop devices in place of NBD devices. */
import assert from "node:assert/strict";
import { pause } from "../../src/os/process/timers.ts";
import { must } from "../e2e/network.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { whenUnused } from "../../src/resource/mount/device_users.ts";

function neverComplain(text: string): void {
  assert.fail(text);
}

await deviceTest(
  "ext4",
  "whenUnused waits for a process that opens the device briefly",
  async (loop) => {
    const reader = new Deno.Command("sh", {
      args: ["-c", 'exec 3<"$1"; echo open; read -r _', "sh", loop.device],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const output = reader.stdout.getReader();
    await output.read();
    const close = async () => {
      // Keep the device open long enough for `whenUnused` to see it.
      await pause(500);
      await reader.stdin.close();
    };
    await Promise.all([whenUnused(loop.device, neverComplain), close()]);
    await output.cancel();
    await reader.status;
  },
);

await deviceTest(
  "ext4",
  "whenUnused fails and names the mount point if the device stays mounted",
  async (loop) => {
    await must(["mount", loop.device, loop.path]);
    await assert.rejects(
      whenUnused(loop.device, neverComplain),
      // Mount namespaces that other tests create in the meantime inherit the mount.
      new RegExp(
        `^Error: ${loop.device} is still open: it is mounted on ${loop.path}(, process \\d+.*)?$`,
      ),
    );
  },
);

// Breaks when "volume format" fails right after the first start, while udev probes the new device.
await deviceTest("ext4", "a slow probe by udev is waited for", async ({ device }) => {
  const script =
    'printf "(udev-worker)" >/proc/$$/comm; exec 3<"$1"; echo open; (exec sleep 3 3<&-); :';
  const worker = new Deno.Command("sh", { args: ["-c", script, "sh", device], stdout: "piped" })
    .spawn();
  const output = worker.stdout.getReader();
  try {
    await output.read();
    await assert.doesNotReject(whenUnused(device, neverComplain));
  } finally {
    await output.cancel();
    await worker.status;
  }
});
