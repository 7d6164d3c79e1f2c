/** The volatile cache of a block device that is identified by MAJOR:MINOR. */
import { readKernelFile } from "../process/kernel_file.ts";
import { pathOfDevice } from "./block_devices.ts";

const SECTOR = 512;

/** The bytes that were written to a device since it appeared, or null if the kernel does not count them. */
export function writtenBytes(device: string): number | null {
  const read = (name: string) => readKernelFile(`/sys/dev/block/${device}/${name}`)?.trim();
  // A partition has the queue of its disk.
  if ((read("queue/iostats") ?? read("../queue/iostats")) === "0") return null;
  const sectors = read("stat")?.split(/\s+/)[6];
  return sectors === undefined ? null : SECTOR * Number(sectors);
}

/**
 * Makes the completed writes of a device durable.
 *
 * @param knownPath a path that has led to the device.
 */
export async function flushDevice(device: string, knownPath: string): Promise<void> {
  const path = await pathOfDevice(device, knownPath);
  if (path === null) throw new Error(`no file in /dev leads to the device ${device}`);
  // Closing a writable device would make udev probe it.
  using file = await Deno.open(path);
  await file.syncData();
}
