/** Tests the I/O counters of the devices under real file systems. */
import assert from "node:assert/strict";
import { ioCounters } from "../../src/disk/block_device.ts";
import { MIB, must, randomBytes, toolTest, withRig } from "./fixtures.ts";

for (const type of ["ext4", "btrfs"]) {
  toolTest(
    [`mkfs.${type}`, "mount", "umount"],
    `the I/O counter for a file on ${type} increases when the file is flushed`,
    () =>
      withRig(async (rig) => {
        const [image, mounted] = [`${rig.directory}/image`, `${rig.directory}/mounted`];
        Deno.mkdirSync(mounted);
        Deno.writeFileSync(image, new Uint8Array());
        Deno.truncateSync(image, 256 * MIB);
        await must(`mkfs.${type}`, ["-q", image]);
        await must("mount", ["-o", "loop", image, mounted]);
        try {
          const path = `${mounted}/volume`;
          using file = Deno.openSync(path, { create: true, write: true });
          const counters = ioCounters(path);
          const before = counters();
          file.writeSync(randomBytes(MIB));
          file.syncSync();
          assert.ok(counters() > before, `${before} operations before a flush and after it`);
        } finally {
          await must("umount", [mounted]);
        }
      }),
  );
}
