/** The runtime drop-in that a unit has from its start by the cluster until its stop. */

import { dropInPath, hasDropIn, RUNTIME_UNITS } from "../process/unit_mark.ts";

export { dropInPath, hasDropIn, RUNTIME_UNITS };

/**
 * The settings of a systemd drop-in. Every drop-in also makes the unit obey the guard's start
 * block.
 */
export interface DropIn {
  /** The unit's own name, not an alias. */
  readonly unit: string;
  /** Whether the cluster restarts the unit after a failure, in place of systemd. */
  readonly isMonitored: boolean;
  /** The target that delays the unit's stop during a shutdown, if any. */
  readonly before: string | null;
  /** The mounts without which not even an administrator may restart the unit. */
  readonly mounts?: readonly NeededMount[];
  /** Whether the unit can run /bin/sh. systemd skips every start if a condition cannot be run. */
  readonly hasShell?: boolean;
  /** Replaces the unit's TimeoutStartSec=, within which a recovery has not ended. */
  readonly startSeconds?: number | undefined;
}

/** A mount point, and the file system that must be visible there if that is known. */
export interface NeededMount {
  readonly path: string;
  readonly device?: string;
  readonly source?: string;
  readonly type?: string;
}

/** Keeps systemd from expanding specifiers in a path. */
export function literal(path: string): string {
  return path.replaceAll("%", "%%");
}

/** The guard creates this file while the group has no lease. */
export function startBlockPath(unit: string): string {
  return `${RUNTIME_UNITS}/${unit}.d/bascule-lease-expired`;
}

/** The content of a drop-in. */
export function dropInText(dropIn: DropIn): string {
  const { unit, isMonitored, before, mounts = [], hasShell, startSeconds } = dropIn;
  const block = startBlockPath("%n");
  const service = [
    "[Service]",
    // Without a login session, logind does not move a daemon that "su -" starts out of the unit.
    "Environment=XDG_SESSION_CLASS=none",
    // An automatic restart skips the assertion in newer versions of systemd, but not this command.
    ...isMonitored
      ? ["Restart=no", "RestartForceExitStatus="]
      : [`ExecCondition=+/usr/bin/test ! -e ${block}`],
    ...startSeconds === undefined ? [] : [`TimeoutStartSec=${startSeconds}`],
    ...hasShell ? mounts.flatMap(fileSystemCondition) : [],
  ];
  return [
    "# Written by bascule when it started this unit, and removed when it stops the unit.",
    "[Unit]",
    `AssertPathExists=!${block}`,
    ...mounts.map(({ path }) => `ConditionPathIsMountPoint=${literal(path)}`),
    ...before === null ? [] : [`Before=${before}`],
    ...unit.endsWith(".service") ? service : [],
    "",
  ].join("\n");
}

/** Skips a start if another file system covers the mount. If findmnt fails, the start continues. */
function fileSystemCondition({ path, device, source = "", type }: NeededMount): string[] {
  if (device === undefined) return [];
  // A mapped or virtual device may get another number if an administrator sets it up again.
  const expected = /^\/dev\/mapper\/[\w.+-]+$/.test(source)
    ? `SOURCE ${source}`
    : device.startsWith("0:")
    ? `FSTYPE ${type}`
    : `MAJ:MIN ${device}`;
  const script = '! findmnt -nrvN 1 -o $$1 -M "$$0" | tail -n 1 | grep -qvxF $$2';
  const word = literal(JSON.stringify(path)).replaceAll("$", () => "$$");
  return [`ExecCondition=+/bin/sh -c '${script}' ${word} ${expected}`];
}

/** Writes a file that systemd may read at any moment, and returns its previous content. Throws. */
export function writeUnitFile(path: string, text: string): string | null {
  let previous: string | null = null;
  try {
    previous = Deno.readTextFileSync(path);
  } catch {
    Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true, mode: 0o755 });
  }
  if (previous === text) return previous;
  Deno.writeTextFileSync(`${path}~`, text, { mode: 0o644 });
  // With an old date, systemd does not ask for a reload when the same file is written again.
  Deno.utimeSync(`${path}~`, 1, 1);
  Deno.renameSync(`${path}~`, path);
  return previous;
}

/** Allows the unit to start again. */
export function removeStartBlock(unit: string): void {
  remove(startBlockPath(unit));
}

/** Removes the drop-in and the start block, and returns whether there was a drop-in. */
export function removeDropIn(unit: string): boolean {
  const existed = remove(dropInPath(unit));
  removeStartBlock(unit);
  if (existed) remove(`${RUNTIME_UNITS}/${unit}.d`);
  return existed;
}

function remove(path: string): boolean {
  try {
    Deno.removeSync(path);
    return true;
  } catch {
    return false; // The file does not exist, or the directory has other drop-ins.
  }
}
