/** Finds the processes that would keep working on the original directories. */
import { posix } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { listed } from "../../../../base/format.ts";
import { readText } from "../../../../config/file.ts";
import type { GroupConfig } from "../../../../config/types.ts";
import { runToEnd } from "../../../../os/process/run_program.ts";
import { pause } from "../../../../os/process/timers.ts";
import { type FileUser, nameUsers, usersOf } from "../../../../resource/mount/file_users.ts";
import {
  foreignMounts,
  isWithin,
  majorAndMinor,
  type Mount,
  mountTable,
} from "../../../../os/disk/mount_table.ts";
import { hasSystemd } from "../../../../resource/systemd/systemctl.ts";
import { dependentsOf, stateOfUnit } from "../services.ts";
import { whyExported } from "./nfs_exports.ts";

type User = Pick<FileUser, "pid" | "program">;

/** Milliseconds for a brief user, such as a delivery of mail, and for a unit that is stopping. */
const PATIENCE_MS = { brief: 3_000, stopping: 300_000 } as const;

/** The mount that holds a directory, and a test for the mounts of that directory or a part of it. */
export function locate(
  path: string,
  table: readonly Mount[],
): { holder: Mount; shows: (mount: Mount) => boolean } {
  const holder = table.filter((it) => isWithin(path, it.path))
    .reduce((best, it) => it.path.length >= best.path.length ? it : best);
  const root = posix.join(holder.root, posix.relative(holder.path, path));
  return { holder, shows: (it) => it.device === holder.device && isWithin(it.root, root) };
}

/** One process of each mount namespace that would still show the originals after they have moved. */
async function mountersOf(paths: readonly string[]): Promise<User[]> {
  const [table, pids] = [await mountTable(), new Set<number>()];
  const identity = (path: string) =>
    Deno.stat(path).then((it) => `${it.dev} ${it.ino}`, () => null);
  const places = paths.map((path) => ({ path, ...locate(path, table) }));
  const mounts = await foreignMounts((mount) => places.some(({ shows }) => shows(mount)));
  for (const { path, shows } of places) {
    const parent = posix.dirname(path);
    for (const { pid, path: point } of mounts.filter(shows)) {
      // A mount on the directory itself, as ReadWritePaths= makes it, moves with the directory.
      const moves = isWithin(point, path) &&
        await identity(`/proc/${pid}/root${parent}`) === await identity(parent);
      if (!moves) pids.add(pid);
    }
  }
  return [...pids].map((pid) => ({ pid, program: readText(`/proc/${pid}/comm`)?.trim() ?? "" }));
}

/** A reader or a working directory counts too, because either can lead to a write by relative path. */
async function usersIn(paths: readonly string[]): Promise<User[]> {
  if (paths.length === 0) return [];
  const own = paths.map((path) => majorAndMinor(Deno.statSync(path).dev));
  // In a container, the same path is on a different file system. A process whose paths cannot be
  // examined, for whatever reason, counts as a user.
  const devices = async (pid: number) =>
    (await Promise.all(
      paths.map((path) => Deno.stat(`/proc/${pid}/root${path}`).catch(() => null)),
    ))
      .flatMap((info) => info ? majorAndMinor(info.dev) : []);
  const users = await usersOf(paths.map((path) => ({ path })), (text) => {
    throw new CommandError(text);
  });
  const found = await mountersOf(paths);
  for (const user of users.filter(({ pid }) => found.every((it) => it.pid !== pid))) {
    const seen = await devices(user.pid);
    if (seen.length === 0 || seen.some((each) => own.includes(each))) found.push(user);
  }
  return found;
}

/** Names the users that do not stop together with the group's units, or returns null. */
export async function foreignUsers(
  { resources }: GroupConfig,
  paths: readonly string[],
): Promise<string | null> {
  const units: string[] = [];
  for (const each of hasSystemd() ? resources.filter((it) => it.kind === "systemd") : []) {
    const state = await stateOfUnit(each.unit);
    const dependents = await dependentsOf(state);
    units.push(state.Id, ...dependents.map((id) => `${id.replace(/^systemd:/, "")}.service`));
  }
  const isForeign = ({ pid }: User) => {
    const names = readText(`/proc/${pid}/cgroup`)?.split(/[/\n]/);
    return names !== undefined && !names.some((name) => units.includes(name));
  };
  const first = (await usersIn(paths)).filter(isForeign);
  if (first.length === 0) return null;
  await pause(1_000);
  const lasting = (await usersIn(paths)).filter(({ pid }) => first.some((it) => it.pid === pid));
  return lasting.length === 0 ? null : nameUsers(lasting);
}

/** Waits until nothing uses these directories. systemd stops the parts of a unit after the unit. */
export async function awaitUnused(paths: readonly string[]): Promise<void> {
  for (const since = performance.now();; await pause(100)) {
    const isStopping = hasSystemd() &&
      /\sstop\s/.test((await runToEnd(["systemctl", "list-jobs", "--no-legend"], 60_000)).stdout);
    const [users, waited] = [await usersIn(paths), performance.now() - since];
    const exported = whyExported(paths);
    if (users.length === 0 && exported === null) return;
    if (waited < PATIENCE_MS[isStopping ? "stopping" : "brief"]) continue;
    if (exported !== null) throw new CommandError(exported);
    throw new CommandError(
      `${listed(paths)} cannot be moved, because ${nameUsers(users)} would keep using the ` +
        "original files. End these processes, or add their service to the group",
    );
  }
}
