/** Tests the disk that other tests use for bad sectors. */
import assert from "node:assert/strict";
import { readAt } from "../../src/disk/disk_content.ts";
import { writeAt } from "../../src/os/disk/durable_file.ts";
import { testWith } from "../needs.ts";
import { SICK_DISK_NEEDS, SickDisk } from "./sick_disk.ts";

const MIB = 1 << 20;

// Breaks when a fault has no effect, so that the tests which inject it prove nothing.
testWith(...SICK_DISK_NEEDS)("a sick disk has its faults below the page cache", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await using disk = await SickDisk.attach(`${folder}/medium`, 4 * MIB);
  using device = Deno.openSync(disk.path, { write: true });

  disk.breakSector(MIB + 512, 50);
  disk.rot(0);
  disk.dropCache();
  const began = performance.now();
  assert.throws(() => readAt(disk.path, MIB, 4096));
  assert.ok(performance.now() - began >= 50);
  assert.throws(() => readAt(disk.path, 0, 4 * MIB));
  assert.deepEqual([...readAt(disk.path, 0, 5)], [255, 255, 255, 255, 0]);
  assert.deepEqual(disk.badSectors, [MIB + 512]);

  disk.dropCache();
  writeAt(device, MIB, new Uint8Array(4096).fill(7));
  device.syncDataSync();
  disk.dropCache();
  assert.deepEqual(disk.badSectors, []);
  assert.deepEqual([...readAt(disk.path, MIB + 512, 1)], [7]);

  disk.isOffline = true;
  assert.throws(() => device.syncDataSync());
  disk.isOffline = false;
  device.syncDataSync();
});
