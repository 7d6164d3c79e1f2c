/** The runtime drop-in that a unit has from its start by the cluster until its stop. */

import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import { ifExists, ignoreMissing } from "../../os/best_effort.ts";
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
  /** What the stop must undo; see `started_units.ts`. */
  readonly record?: object;
}

/** A mount point, and the file system that must be visible there if that is known. */
export interface NeededMount {
  readonly path: string;
  readonly device?: string;
  readonly source?: string;
  readonly type?: string;
}

/** These lines are comments, so they can change without a reload of systemd. */
const NOTES = { mount: "# Mount:", record: "# Started: " } as const;

/**
 * Skips a start if another file system covers a mount. The start continues if findmnt fails, or if
 * the drop-in has been removed.
 */
const FILE_SYSTEM_CONDITION = `ExecCondition=+/bin/sh -c '! grep -s "^${NOTES.mount}" "$$0" | ` +
  'while read -r hash note column value path; do findmnt -nrvN 1 -o $$column -M "$$path" | ' +
  `tail -n 1 | grep -vxF $$value; done | grep -q .' ${dropInPath("%n")}`;

/** Keeps systemd from expanding specifiers in a path. */
export function literal(path: string): string {
  return path.replaceAll("%", "%%");
}

/** A path as the whole value of a condition, which systemd neither unquotes nor unescapes. */
export function conditionPath(path: string): string {
  return literal(atEndOfLine(path));
}

/**
 * systemd strips a final space, and joins a line that ends with a backslash to the next one. A
 * further slash prevents both, and systemd and findmnt ignore it.
 */
function atEndOfLine(path: string): string {
  return /[\\ ]$/.test(path) ? `${path}/` : path;
}

/** A text as one word of a list. */
export function quotedWord(text: string): string {
  return `"${literal(text).replace(/["\\]/g, "\\$&")}"`;
}

/** A text as one argument of a command, in which systemd would also expand variables. */
export function commandWord(text: string): string {
  return /^[\w.-]+$/.test(text) ? text : quotedWord(text.replaceAll("$", () => "$$"));
}

/** The guard creates this file while the group has no lease. */
export function startBlockPath(unit: string): string {
  return `${RUNTIME_UNITS}/${unit}.d/bascule-lease-expired`;
}

/** The setting in [Unit] that makes a unit obey its start block. */
export const LEASE_ASSERTION = `AssertPathExists=!${startBlockPath("%n")}`;
/** An automatic restart skips the assertion in newer versions of systemd, but not this command. */
export const LEASE_CONDITION = `ExecCondition=+/usr/bin/test ! -e ${startBlockPath("%n")}`;
/** Without a login session, logind does not move a daemon that "su -" starts out of the unit. */
export const NO_SESSION = "Environment=XDG_SESSION_CLASS=none";

/** The content of a drop-in. */
export function dropInText(dropIn: DropIn): string {
  const { unit, isMonitored, before, mounts = [], hasShell, startSeconds, record } = dropIn;
  const service = [
    "[Service]",
    NO_SESSION,
    ...isMonitored ? ["Restart=no", "RestartForceExitStatus="] : [LEASE_CONDITION],
    ...startSeconds === undefined ? [] : [`TimeoutStartSec=${startSeconds}`],
    ...hasShell && mounts.length > 0 ? [FILE_SYSTEM_CONDITION, ...mounts.flatMap(mountNote)] : [],
  ];
  return [
    "# Written by bascule when it started this unit, and removed when it stops the unit.",
    ...record === undefined ? [] : [NOTES.record + JSON.stringify(record)],
    "[Unit]",
    LEASE_ASSERTION,
    ...mounts.map(({ path }) => `ConditionPathIsMountPoint=${conditionPath(path)}`),
    ...before === null ? [] : [`Before=${before}`],
    ...unit.endsWith(".service") ? service : [],
    "",
  ].join("\n");
}

/** The column of findmnt and the value that it must show for a mount point. */
function mountNote({ path, device, source = "", type }: NeededMount): string[] {
  if (device === undefined) return [];
  // A mapped or virtual device may get another number if an administrator sets it up again.
  const expected = /^\/dev\/mapper\/[\w.+-]+$/.test(source)
    ? `SOURCE ${source}`
    : device.startsWith("0:")
    ? `FSTYPE ${type}`
    : `MAJ:MIN ${device}`;
  return [`${NOTES.mount} ${expected} ${atEndOfLine(path)}`];
}

/** The part of a drop-in that systemd loads. */
export function settingsIn(text: string): string {
  return text.replace(/^#.*\n/gm, "");
}

/** Whether the drop-in in systemd's memory requires a mount point that the wanted one does not. */
export function mayRefuseStart(loaded: string, wanted: string): boolean {
  const needs = (text: string) => new Set(text.match(/^ConditionPathIsMountPoint=.*/gm));
  return !needs(loaded).isSubsetOf(needs(wanted));
}

/** The content of a unit's drop-in, or null if it has none. Throws. */
function readDropIn(unit: string): string | null {
  return ifExists(() => Deno.readTextFileSync(dropInPath(unit))) ?? null;
}

/** The `record` of a unit's drop-in, if it has one. Throws. */
export function recordOf(unit: string): unknown {
  const line = readDropIn(unit)?.split("\n").find((each) => each.startsWith(NOTES.record));
  return line && JSON.parse(line.slice(NOTES.record.length));
}

/** Replaces the `record` of a unit's drop-in, if it has one. Throws. */
export function updateRecord(unit: string, record: object): void {
  const line = new RegExp(`^${NOTES.record}.*`, "m");
  const text = readDropIn(unit)?.replace(line, () => NOTES.record + JSON.stringify(record));
  if (text !== undefined) writeUnitFile(dropInPath(unit), text);
}

/** Writes a file that systemd may read at any moment, and returns its previous content. Throws. */
export function writeUnitFile(path: string, text: string): string | null {
  const previous = ifExists(() => Deno.readTextFileSync(path)) ?? null;
  Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true, mode: 0o755 });
  if (previous === text) return previous;
  Deno.writeTextFileSync(`${path}~`, text, { mode: 0o644 });
  // With an old date, systemd does not ask for a reload when the same file is written again.
  Deno.utimeSync(`${path}~`, 1, 1);
  Deno.renameSync(`${path}~`, path);
  return previous;
}

/** Allows the unit to start again. Throws. */
export function removeStartBlock(unit: string): void {
  removeEntry(startBlockPath(unit));
}

/** Removes the drop-in and the start block, and returns whether it has removed one. Never throws. */
export function removeDropIn(unit: string, warn?: (text: string) => void): boolean {
  try {
    const existed = removeEntry(dropInPath(unit));
    removeStartBlock(unit);
    if (existed) removeEntry(`${RUNTIME_UNITS}/${unit}.d`);
    return existed;
  } catch (error) {
    warn?.(`cannot remove the drop-in of ${unit}, so its gate may be open: ${errorMessage(error)}`);
    return false;
  }
}

/** Removes a file or an empty directory, and returns whether there was one. Throws. */
export function removeEntry(path: string): boolean {
  try {
    // A missing file is no error even for a user who could not remove it.
    Deno.lstatSync(path);
    Deno.removeSync(path);
    return true;
  } catch (error) {
    if (!hasErrorCode(error, "ENOTEMPTY")) ignoreMissing(error);
    return false;
  }
}
