/** Finds this machine and its disk among the answers given to `init`. */
import { parseIp } from "../../config/values/address.ts";
import { formatSize } from "../../config/syntax/units.ts";
import { metadataSize } from "../../volume/disk/layout.ts";
import { type InspectedDisk, inspectLocalDisk, largestVolumeOn } from "../add/local_disk.ts";
import { hasOneOf } from "../../admin/own_addresses.ts";
import { type Answers, machineOf } from "./answers.ts";
import { DEFAULT_PATHS } from "../../config/values/default_paths.ts";
import { fileSystemSize } from "../../disk/adoption.ts";

/** The position of this machine among the first two servers, or -1. */
export function ownPosition({ servers }: Answers): number {
  return servers.slice(0, 2).findIndex((text) =>
    hasOneOf(machineOf(text).hosts.flatMap((host) => parseIp(host)?.text ?? []))
  );
}

/** The device or file that the answers specify for this machine, if it exists. */
export function ownDisk(answers: Answers): InspectedDisk | undefined {
  const [own, { disks }] = [ownPosition(answers), answers];
  return own < 0 ? undefined : inspectLocalDisk(disks[own] ?? disks[0] ?? "");
}

function localDevice(answers: Answers): InspectedDisk | undefined {
  const disk = ownDisk(answers);
  return disk?.block ? disk : undefined;
}

/** A file for the metadata, if the file system on the local device leaves no room for it. */
export function neededMetaDisk(answers: Answers): string | undefined {
  const disk = localDevice(answers);
  const used = disk && fileSystemSize(disk);
  if (!used || used + metadataSize(used, "auto") <= disk.size) return undefined;
  return `${answers.paths.state ?? DEFAULT_PATHS.state}/data.meta`;
}

/**
 * Returns the size of the file system on the local device, or the largest volume that fits if it is
 * empty. Other content has no result, because it may extend to the end of the device.
 */
export function sizeThatFits(answers: Answers): string | undefined {
  const disk = localDevice(answers);
  const used = disk && fileSystemSize(disk);
  return used ? formatSize(used) : largestVolumeOn(disk);
}
