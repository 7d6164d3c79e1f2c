/** The local steps of `init`: write the files of the node, and check its prerequisites. */
import { dirname } from "node:path";
import { checkSize, DiskError } from "../../disk/disk.ts";
import { createKeyFile } from "../../config/secrets/key_file.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { createFolderOf, writeNewFile } from "../../os/disk/durable_file.ts";
import { checkHost, type Planned } from "../../admin/host_checks/check_host.ts";
import { textsOf } from "../../resource/host/host_check.ts";
import { CommandError } from "../../base/exit.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { printError, printLine } from "../base/output.ts";
import { checkKey } from "../../admin/remote/named_files.ts";
import { inspectLocalDisk } from "../add/local_disk.ts";

/**
 * Throws a {@link CommandError} if the configuration file exists or cannot be created. Callers
 * check this before they ask any question.
 */
export function checkCanCreate(file: string): void {
  if (statIfExists(file) !== undefined) {
    throw new CommandError(
      `${file}: already exists and was not changed. Edit it, move it away, or specify a different file with --config`,
    );
  }
  let dir = dirname(file);
  while (statIfExists(dir) === undefined) dir = dirname(dir);
  try {
    Deno.removeSync(Deno.makeTempFileSync({ dir }));
  } catch (error) {
    throw notWritten(file, error);
  }
}

/**
 * Writes the configuration file and the key file, either both or neither. An existing key file is
 * kept. Otherwise `key` is written, or a random key if it is undefined.
 */
export function writeFiles(
  { file, cluster: { keyFile } }: Config,
  text: string,
  key?: string,
): void {
  const hasKey = statIfExists(keyFile) !== undefined;
  if (hasKey) checkKey(keyFile);
  const encoder = new TextEncoder();
  let isKeyNew = false;
  try {
    for (const path of [file, keyFile]) createFolderOf(path);
    if (!hasKey) {
      if (key === undefined) createKeyFile(keyFile);
      else writeNewFile(keyFile, encoder.encode(key), 0o600);
      isKeyNew = true;
    }
    writeNewFile(file, encoder.encode(text), 0o600);
  } catch (error) {
    if (isKeyNew) Deno.removeSync(keyFile);
    throw notWritten(hasKey || isKeyNew ? file : keyFile, error);
  }
  printLine(`${file}: written`);
  printLine(
    `${keyFile}: ${hasKey ? "already exists and will be used" : "written. Keep it secret"}`,
  );
}

/**
 * Warns about the prerequisites that this machine is missing: addresses, free ports, disks and
 * programs.
 */
export async function reportMissingPrerequisites(
  config: Config,
  here: NodeConfig | undefined,
): Promise<void> {
  const results = await checkHost(config, here, { planned: plannedFor(config) });
  const lacks = [...textsOf(results, "fault", "unknown"), ...unusableDisks(config, here)];
  for (const text of lacks) printError(`warning: ${text}`);
  if (lacks.length === 0) printLine(`This machine meets all prerequisites for ${here?.name}`);
}

/** For a group with an origin, `apply` creates the mount points and takes the units over. */
function plannedFor({ groups }: Config): Planned {
  const moving = groups.filter(({ origin }) => origin !== undefined);
  const mounts = moving.flatMap(({ resources }) => resources).filter((it) => it.kind === "mount");
  const prepares = moving.map(({ name }) => name);
  return { paths: [], disables: [], takes: mounts.map(({ id }) => id), prepares };
}

function unusableDisks({ volumes }: Config, here: NodeConfig | undefined): string[] {
  return volumes.flatMap(({ name, size, alExtents, replicas }) => {
    const own = replicas.find(({ node }) => node === here?.name);
    if (own === undefined || statIfExists(own.disk) === undefined) return [];
    const disk = inspectLocalDisk(own.disk);
    if (disk === undefined) {
      return [
        `${own.disk} is not a device or file that this user can read. Correct the path, or run this command as root`,
      ];
    }
    try {
      if (disk.block) checkSize(disk, { ...own, volume: name, size, alExtents });
      return [];
    } catch (error) {
      if (error instanceof DiskError) return [error.message];
      throw error;
    }
  });
}

function notWritten(path: string, error: unknown): CommandError {
  return new CommandError(
    `${path}: cannot be written: ${reasonOf(error)}. ` +
      "Run this command as root, or specify a different file with --config",
  );
}
