/** Finds the processes that keep a mounted file system busy, in any mount namespace. */

import { dirname } from "node:path";
import { type FileUser, usersOf } from "./file_users.ts";
import {
  foreignMounts,
  majorAndMinor,
  type Mount,
  mountTable,
  ownNamespace,
  withBelow,
} from "./mount_table.ts";

/** Users of the mounts that are `meant`: those `here`, the first of them on `path`, and their copies elsewhere. */
export async function usersOfMounts(
  path: string,
  here: readonly Mount[],
  meant: (mount: Mount) => boolean,
  complain: (text: string) => void,
): Promise<FileUser[]> {
  const namespace = await ownNamespace();
  const places = [
    ...here.filter(meant).map(({ path }) => ({ path, namespace })),
    ...(await foreignMounts(meant)).filter(meant),
  ];
  if (places.length === 0) return [];
  return await usersOf(places, complain, await devicesBeside(path, meant));
}

/** MAJOR:MINOR of the file systems that are neither `meant` nor mounted below one that is, on `path`. */
async function devicesBeside(
  path: string,
  meant: (mount: Mount) => boolean,
): Promise<Set<string>> {
  const table = await mountTable();
  const devices = new Set(table.map(({ device }) => device));
  for (const { device } of withBelow(table, meant)) devices.delete(device);
  // Files of a btrfs show other numbers than the table.
  const covered = await Deno.stat(dirname(path)).catch(() => undefined);
  return covered === undefined ? devices : devices.add(majorAndMinor(covered.dev));
}
