/** Block devices by the kernel's identity, MAJOR:MINOR, which no rule of udev can change. */
import { namesIn } from "../best_effort.ts";
import { readKernelFile } from "../process/kernel_file.ts";
import { pause } from "../process/timers.ts";
import { blockDeviceNumber } from "./mount_table.ts";

const POLL_MS = 20;

const attribute = (device: string, name: string) =>
  readKernelFile(`/sys/dev/block/${device}/${name}`)?.trim();

/**
 * Returns a path that leads to the device now, or null.
 *
 * @param known paths that have led to it. A container may lack the kernel's name for it.
 */
export async function pathOfDevice(device: string, ...known: string[]): Promise<string | null> {
  for (const path of known) if (await blockDeviceNumber(path) === device) return path;
  const name = /^DEVNAME=(.*)$/m.exec(attribute(device, "uevent") ?? "")?.[1];
  const path = `/dev/${name ?? `block/${device}`}`;
  return await blockDeviceNumber(path) === device ? path : null;
}

/**
 * Returns a text that changes when the number is given to another disk, or null if no device has
 * the number. Before Linux 5.15, it is always empty.
 */
export function generationOf(device: string): string | null {
  if (attribute(device, "dev") === undefined) return null;
  // A partition has the sequence number of its disk.
  return attribute(device, "diskseq") ?? attribute(device, "../diskseq") ?? "";
}

/**
 * Waits until every disk has completed as many writes as it has in progress now. Returns the names
 * of the disks that have not done so when the signal is aborted.
 */
export async function awaitWritesInProgress(signal: AbortSignal): Promise<string[]> {
  let disks = namesIn("/sys/block").map((name) => {
    const { pending, completed } = writesOf(name);
    return { name, goal: completed + pending };
  });
  for (;; await pause(POLL_MS, signal)) {
    disks = disks.filter(({ name, goal }) => {
      const { pending, completed } = writesOf(name);
      return pending > 0 && completed < goal;
    });
    if (disks.length === 0 || signal.aborted) return disks.map(({ name }) => name);
  }
}

/** The fields are described in the kernel's Documentation/ABI/stable/sysfs-block. */
function writesOf(disk: string): { pending: number; completed: number } {
  const field = (file: string, index: number) =>
    Number(readKernelFile(`/sys/block/${disk}/${file}`)?.trim().split(/\s+/)[index] ?? 0);
  return { pending: field("inflight", 1), completed: field("stat", 4) };
}
