/**
 * Reads the values that a resource takes from files, so that passwords stay out of the configuration.
 *
 * A file is read for each run of a program, so a new password needs no restart of the agent. A running
 * service must not fail because of its file, so the last value is used while the file cannot be read.
 * A restarted agent has no last value, and does not check the service until the file returns.
 */
import { errorMessage } from "../base/errors.ts";
import type { ResourceConfig } from "../config/types.ts";
import { isWithin } from "../os/disk/mount_table.ts";
import { readLineFile } from "../os/disk/secret_file.ts";
import { unlessAborted, waitAtMost } from "../os/process/timers.ts";
import type { Caveat } from "./caveat.ts";
import { leadsTo } from "./preflight.ts";

/** The paths of the files, by the names of their variables or parameters. */
export type ValueFiles = Readonly<Record<string, string>>;

/** The settings that name such files. */
export interface WithValueFiles {
  readonly environmentFiles?: ValueFiles;
  readonly parameterFiles?: ValueFiles;
}

/** How long a read may take before the last value is used, in milliseconds. A volume may be frozen. */
const PATIENCE_MS = 1_000;
/** A service that was started with an earlier value may still print it. */
const KEPT_VALUES = 8;

/** The values that each file has had, the newest first. */
const seen = new Map<string, readonly string[]>();

/** The files of a resource of any kind. */
export function valueFilesOf(resource: Pick<ResourceConfig, "id"> & WithValueFiles): ValueFiles {
  return { ...resource.environmentFiles, ...resource.parameterFiles };
}

/** The recent values of these files, which must be masked in the output of the resource. */
export function valuesSeenIn(files: ValueFiles): string[] {
  return Object.values(files).flatMap((path) => seen.get(path) ?? []);
}

/** The values for a start. Rejects if one of them has never been read. */
export async function requiredValues(
  files: ValueFiles = {},
  signal: AbortSignal,
): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const [name, path] of Object.entries(files)) {
    values[name] = await valueOf(name, path, signal);
  }
  return values;
}

/** Why one of these files has never had a value, or null. Never rejects. */
export async function whyMissing(files: ValueFiles = {}): Promise<string | null> {
  const unread = Object.entries(files).filter(([, path]) => !seen.has(path));
  const reasons = await Promise.all(unread.map(async ([name, path]) => {
    const why = await waitAtMost(PATIENCE_MS, read(name, path).then(() => "", errorMessage));
    return why ?? `${describe(name, path)} does not respond`;
  }));
  return reasons.find((why) => why !== "") ?? null;
}

/** The result of a health check that must not run because it would lack a value, or null. */
export async function skippedCheck(
  files: ValueFiles | undefined,
  node: string,
): Promise<{ readonly state: "running"; readonly caveat: Caveat } | null> {
  const why = await whyMissing(files);
  if (why === null) return null;
  const doubt = `its health checks are suspended, because ${why}. Restore the file on ${node}`;
  return { state: "running", caveat: { doubt } };
}

/** The values for a stop or a search for copies, which must run even if a value is missing. */
export async function availableValues(
  files: ValueFiles = {},
  signal: AbortSignal,
): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const [name, path] of Object.entries(files)) {
    const value = await waitAtMost(2 * PATIENCE_MS, valueOf(name, path, signal).catch(() => null));
    if (typeof value === "string") values[name] = value;
  }
  return values;
}

/** Rejects unless each file can be read now, or is on one of the group's `mounts`. */
export async function checkValueFiles(
  files: ValueFiles = {},
  mounts: readonly string[] = [],
): Promise<void> {
  const isOnMount = (path: string) => mounts.some((mount) => isWithin(path, mount));
  for (const [name, path] of Object.entries(files)) {
    if (!await leadsTo(path, isOnMount)) await read(name, path);
  }
}

async function valueOf(name: string, path: string, signal: AbortSignal): Promise<string> {
  const [reading, last] = [read(name, path), seen.get(path)?.[0]];
  if (last === undefined) return await unlessAborted(reading, signal);
  return await waitAtMost(PATIENCE_MS, reading.catch(() => last)) ?? last;
}

async function read(name: string, path: string): Promise<string> {
  const what = describe(name, path);
  const value = await readLineFile(path, what).catch((error) => refuse(errorMessage(error)));
  // An editor or a redirection empties the file before it writes the new value.
  if (value === "") refuse(`${what} is empty`);
  if (value.includes("\0")) refuse(`${what} is not a text file`);
  seen.set(path, [...new Set([value, ...seen.get(path) ?? []])].slice(0, KEPT_VALUES));
  return value;
}

function describe(name: string, path: string): string {
  return `the file ${path}, which holds the value of ${name},`;
}

/** The cause tells the resource that no program has run, and that a corrected file cures the failure. */
function refuse(why: string): never {
  throw new Error(why, { cause: new Deno.errors.NotFound("there is no value") });
}
