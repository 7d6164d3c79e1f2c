/** Finds a program in the same way as execvp(3). */
import { hasErrorCode } from "../../base/errors.ts";

/** The errors for a path that leads to no file, or through a directory that this user may not search. */
const NO_FILE = ["ENOENT", "ENOTDIR", "ELOOP", "ENAMETOOLONG", "EACCES"];

/** The error for a program or working directory that does not exist. */
export class ProgramNotFound extends Error {
  override readonly name = "ProgramNotFound";
}

/** Whether a search has failed because the program is missing or not executable. */
export function isLookupFailure(error: unknown): boolean {
  return error instanceof ProgramNotFound || error instanceof Deno.errors.NotFound ||
    error instanceof Deno.errors.PermissionDenied;
}

/** Whether a start has failed because the program is missing or not executable. */
export function isAbsence(error: unknown): boolean {
  return error instanceof Error && isLookupFailure(error.cause);
}

/** Whether the status port may name a program. A name with a blank may include its arguments by mistake. */
export function isPublicName(program: string): boolean {
  return !/\s/.test(program);
}

/** A command line and its working directory. */
interface Runnable {
  readonly command: readonly string[];
  readonly directory?: string | undefined;
}

/**
 * Rejects if a program or its working directory is missing. Paths below `mounts` are not checked,
 * because they appear only when the group starts.
 */
export async function checkPresence(
  { command: [program = ""], directory }: Runnable,
  mounts: readonly string[] = [],
): Promise<void> {
  const comes = (path: string) => mounts.some((mount) => `${path}/`.startsWith(`${mount}/`));
  if (directory !== undefined && !comes(directory)) {
    const { isDirectory } = await Deno.stat(directory);
    if (!isDirectory) throw new ProgramNotFound(`${directory} is not a directory`);
  }
  const from = program.startsWith("/") ? program : directory ?? "/";
  if (program.includes("/") && comes(from)) return;
  await locateProgram(program, Deno.env.get("PATH") ?? "/usr/bin:/bin", directory);
}

/**
 * Returns the path of a program. Throws {@linkcode ProgramNotFound} if it is missing, or Deno's
 * PermissionDenied if it is not executable. If a file system fails and no other directory has the
 * program, that error is thrown, because the program may well exist.
 * @param path the colon-separated directories to search for a name without a slash
 * @param directory the base of a relative path that contains a slash, by default the current
 * directory
 */
export function findProgram(program: string, path: string, directory = "."): string {
  const search = searchProgram(program, path, directory);
  let next = search.next();
  while (next.done !== true) next = search.next(statOf(next.value));
  return next.value;
}

/** Like {@linkcode findProgram}, but does not block the thread if a file system hangs. */
export async function locateProgram(
  program: string,
  path: string,
  directory = ".",
): Promise<string> {
  const search = searchProgram(program, path, directory);
  let next = search.next();
  while (next.done !== true) next = search.next(await Deno.stat(next.value).catch((it) => it));
  return next.value;
}

/** Yields each candidate path, and receives the result of its stat from the caller. */
function* searchProgram(
  program: string,
  path: string,
  directory: string,
): Generator<string, string, Deno.FileInfo | Error> {
  const candidates = program.includes("/")
    ? [program.startsWith("/") ? program : `${directory}/${program}`]
    : path.split(":").map((each) => `${each === "" ? "." : each}/${program}`);
  let [refused, fault] = [false, null as Error | null];
  for (const candidate of candidates) {
    const info = yield candidate;
    if (info instanceof Error && !hasErrorCode(info, ...NO_FILE)) fault ??= info;
    if (info instanceof Error || !info.isFile) continue;
    if (((info.mode ?? 0) & 0o111) !== 0) return candidate;
    refused = true;
  }
  if (fault !== null) throw fault;
  if (refused) throw new Deno.errors.PermissionDenied(`${program} is not executable`);
  throw new ProgramNotFound(`${program} was not found`);
}

function statOf(path: string): Deno.FileInfo | Error {
  try {
    return Deno.statSync(path);
  } catch (error) {
    return error as Error;
  }
}
