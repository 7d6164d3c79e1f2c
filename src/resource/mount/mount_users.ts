/** Finds the processes that keep a mounted file system busy, in any mount namespace. */

import { dirname } from "node:path";
import { type FileUser, usersOf } from "./file_users.ts";
import {
  foreignMounts,
  majorAndMinor,
  type Mount,
  mountTable,
  ownNamespace,
  withSubmounts,
} from "../../os/disk/mount_table.ts";

/**
 * Finds the processes that use the mounts matching `meant`, in this and all other namespaces.
 * `here` lists the local mounts, the first of which is on `path`.
 */
export async function usersOfMounts(
  path: string,
  here: readonly Mount[],
  meant: (mount: Mount) => boolean,
  complain: (text: string) => void,
): Promise<FileUser[]> {
  const namespace = await ownNamespace();
  const foreign = await foreignMounts(meant);
  const places = [
    ...here.filter(meant).map(({ path }) => ({ path, namespace })),
    ...foreign.filter(meant),
  ];
  if (places.length === 0) return [];
  const mountIds = new Set([...here, ...foreign].map(({ id }) => id));
  return await usersOf(places, complain, await devicesBeside(path, meant), mountIds);
}

/**
 * MAJOR:MINOR of the unrelated file systems: those that neither match `meant` nor are mounted below
 * a match.
 */
async function devicesBeside(
  path: string,
  meant: (mount: Mount) => boolean,
): Promise<Set<string>> {
  const table = await mountTable();
  const devices = new Set(table.map(({ device }) => device));
  for (const { device } of withSubmounts(table, meant)) devices.delete(device);
  // Add the device of the parent directory too, because btrfs files report a different number than
  // the mount table.
  const covered = await Deno.stat(dirname(path)).catch(() => undefined);
  return covered === undefined ? devices : devices.add(majorAndMinor(covered.dev));
}
