/** Determines which files `config push --copy` copies, and reads them. */
import { dirname, resolve } from "node:path";
import { readAt } from "../../disk/disk_content.ts";
import type { Config } from "../../config/types.ts";
import {
  isSystemOrVolumeFile,
  MAX_BYTES,
  type NamedFile,
  referencedFiles,
} from "../../resource/host/named_files.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { shellLine } from "../../base/quote.ts";
import { loadKeys } from "../../config/secrets/key_file.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import type { FileTransfer } from "./messages.ts";
import { permissionProblems } from "../../config/secrets/trust.ts";

/** How long `stat` or the package manager may take. */
const TIMEOUT_MS = 60_000;

/**
 * Lists the files to copy, without duplicates. The configuration comes last, so that an agent that
 * sees it also finds all files that it refers to.
 */
export async function namedFiles(config: Config): Promise<NamedFile[]> {
  const nodes = config.nodes.map(({ name }) => name);
  const own: NamedFile[] = [];
  for (const file of referencedFiles(config)) {
    if (!await belongsToPackage(file.path, config)) own.push(file);
  }
  return [
    ...own,
    { path: resolve(config.cluster.keyFile), kind: "key", nodes },
    { path: resolve(config.file), kind: "configuration", nodes },
  ];
}

/**
 * Reads a file for transfer, or returns the reason why it is skipped. Throws a {@link CommandError}
 * if the file cannot be read.
 */
export async function readForTransfer({ path, kind }: NamedFile): Promise<FileTransfer | string> {
  try {
    const { isFile, size, mode } = Deno.statSync(path);
    if (!isFile) return "it is not a regular file";
    if (readAt(path, 0, 1024).includes(0)) {
      return "it is a binary file, which may be specific to this architecture";
    }
    if (size > MAX_BYTES) return `it is larger than ${MAX_BYTES >> 20} MiB`;
    const owner = kind === "script" ? await outputOf("stat", "-Lc", "%U:%G", path) : undefined;
    return {
      path,
      kind,
      base64: Deno.readFileSync(path).toBase64(),
      mode: mode! & 0o777,
      folderMode: Deno.statSync(dirname(path)).mode! & 0o755,
      ...(owner !== undefined && { owner }),
    };
  } catch (error) {
    if (error instanceof CommandError) throw error;
    if (error instanceof Deno.errors.NotFound) return "it does not exist on this machine";
    throw new CommandError(
      `${path}: cannot be read: ${
        reasonOf(error)
      }. Run this command as root, or skip the file with --except`,
    );
  }
}

/** Throws if any user could have written a file, which would then run as root on every node. */
export function requireTrusted(path: string): void {
  const [doubt] = permissionProblems({ "a file that is to be copied": path });
  if (doubt?.severity === "error") throw new CommandError(doubt.text, EXIT.usage);
}

async function belongsToPackage(named: string, config: Config): Promise<boolean> {
  const path = statIfExists(named) === undefined ? named : Deno.realPathSync(named);
  return isSystemOrVolumeFile(path, config) ||
    (await outputOf("dpkg-query", "-S", path.replace(/[*?[\\]/g, "\\$&")) ??
        await outputOf("rpm", "-qf", path)) !== undefined;
}

/** Returns the output of a program, or undefined if it fails or is not installed. */
async function outputOf(...command: string[]): Promise<string | undefined> {
  const { outcome, stdout } = await runToEnd(command, TIMEOUT_MS);
  // Without the answer, the copy could overwrite the file of a package, or lose an owner.
  if (outcome === "timed-out") {
    throw new CommandError(
      `"${shellLine(...command)}" did not finish within ${TIMEOUT_MS / 1000} s`,
    );
  }
  return outcome === "succeeded" ? stdout.trim() : undefined;
}

/** Throws a {@link CommandError} unless the key file is valid. */
export function checkKey(path: string): void {
  try {
    loadKeys(path);
  } catch (error) {
    throw new CommandError(reasonOf(error), EXIT.usage);
  }
}
