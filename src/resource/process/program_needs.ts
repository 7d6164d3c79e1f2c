/** Checks in advance whether the programs of a resource can be run on this machine. */
import { FaultError, PUBLIC } from "../../base/causes.ts";
import { resolve } from "node:path";
import { hasErrorCode } from "../../base/errors.ts";
import type { CommandResource } from "../../config/types.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { type Earlier, mayAppear, mayBringAnything } from "../preflight.ts";
import { findAccount } from "./account.ts";
import { isLookupFailure, isPublicName, locateProgram, ProgramNotFound } from "./program.ts";

type Commands = readonly (readonly string[] | undefined)[];
type Setting = Pick<CommandResource, "user" | "directory" | "environment">;

/** The PATH of a systemd service. The shell that runs `check` may have a shorter one. */
const SERVICE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Whether the programs in a directory come from packages of the system. */
export function isSystemFolder(folder: string): boolean {
  return SERVICE_PATH.split(":").includes(folder);
}

/** One message for each program that is missing, unless the resources `before` may provide it. */
export async function missingPrograms(
  commands: Commands,
  before: Earlier,
  { directory = "/", environment }: Setting = {},
): Promise<string[]> {
  const search = environment?.["PATH"] ?? `${Deno.env.get("PATH") ?? "/bin"}:${SERVICE_PATH}`;
  const missing: string[] = [];
  for (const program of new Set(commands.flatMap((command) => command?.[0] ?? []))) {
    const folders = program.includes("/") ? [directory] : search.split(":");
    const comes = (folder: string) =>
      // A service may mount the working directory or a part of PATH, even below /opt.
      !program.startsWith("/") && !isSystemFolder(folder) && before.some(mayBringAnything) ||
      mayAppear(resolve(folder, program), before);
    if ((await Promise.all(folders.map(comes))).includes(true)) continue;
    await locateProgram(program, search, directory).catch((error) =>
      missing.push(whyUnusable(error, "executable", program, "Install it or correct its path"))
    );
  }
  return missing;
}

/** Rejects if the user, the working directory or a program is missing. */
export async function checkPrograms(
  commands: Commands,
  before: Earlier,
  setting: Setting = {},
): Promise<void> {
  const { user, directory } = setting;
  if (user !== undefined) await findAccount(user);
  if (
    directory !== undefined && !before.some(mayBringAnything) && !await mayAppear(directory, before)
  ) {
    await Deno.stat(directory).catch((error) => {
      // The user who runs `check` may have no access to the service's directory.
      if (hasErrorCode(error, "EACCES")) return;
      ignoreMissing(error);
      const text = `the directory ${directory} does not exist. Create it or correct its path`;
      throw new FaultError(text, PUBLIC);
    });
  }
  const missing = await missingPrograms(commands, before, setting);
  const isPublic = commands.every((command) => isPublicName(command?.[0] ?? ""));
  if (missing.length > 0) throw new FaultError(missing.join("; "), { isPublic });
}

/** Rejects if a script that a package provides is missing. `noun` names it in the message. */
export async function checkInstalled(noun: string, path: string): Promise<void> {
  const flaw = await whyNotInstalled(noun, path);
  if (flaw !== null) throw new FaultError(flaw, { isPublic: isPublicName(path) });
}

/** Returns the message of {@linkcode checkInstalled}, or null if the script can be run. */
export function whyNotInstalled(noun: string, path: string): Promise<string | null> {
  return locateProgram(path, "").then(
    () => null,
    (error) => whyUnusable(error, noun, path, "Install the package that provides it"),
  );
}

/** Explains the failed search for a program. An error of the file system is rethrown. */
function whyUnusable(error: unknown, noun: string, program: string, remedy: string): string {
  if (!isLookupFailure(error)) throw error;
  return error instanceof ProgramNotFound
    ? `cannot find the ${noun} ${program}. ${remedy}`
    : `${program} is not executable. Give the file execute permission with "chmod +x"`;
}
