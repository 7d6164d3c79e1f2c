/** Finds and signals the processes that keep a mounted file system busy, in any mount namespace. */

import { dirname } from "node:path";
import { killProcess, type SIGNAL } from "../../os/process/process.ts";
import { type FileUser, nameUsers, usersOf } from "./file_users.ts";
import {
  type ForeignMount,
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

/** Signals the users of a mount. It reports those that are not in `named` yet, and adds them. */
export function signalUsers(
  users: readonly FileUser[],
  how: keyof typeof SIGNAL,
  named: Set<number>,
  report: (text: string) => void,
): void {
  const further = users.filter(({ pid }) => !named.has(pid));
  if (further.length > 0) report(`is busy: sending ${how} to ${nameUsers(further)}`);
  for (const user of users) {
    named.add(user.pid);
    // Spare pid 1, which may hold the socket of a socket-activated service.
    if (user.pid !== 1) killProcess(user, how);
  }
}

/** Explains a failed unmount. `copy` is a mount in another namespace, if none is left in this one. */
export function whyBusy(
  users: readonly FileUser[],
  problems: readonly string[],
  copy: ForeignMount | undefined,
): string {
  if (users.length > 0) return `it is in use by ${nameUsers(users)}`;
  if (problems[0] !== undefined) return problems[0];
  return copy === undefined
    ? "no process has files open on it. Check for loop devices, swap and NFS exports"
    : `pid ${copy.pid} has it mounted on ${copy.path} in another mount namespace`;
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
