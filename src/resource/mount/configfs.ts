/** Access to configfs, through which the lock managers of the kernel are configured. */
import { ignoreMissing } from "../../os/best_effort.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { runCommand } from "../process/child.ts";

/** The mount point of configfs. */
export const CONFIGFS = "/sys/kernel/config";
/** The directories of the system's programs. */
export const PATH = "/usr/sbin:/usr/bin:/sbin:/bin";

/** Mounts a virtual file system of the kernel, unless it is mounted. */
export async function mountOnce(type: string, path: string, signal: AbortSignal): Promise<void> {
  const isMounted = async () =>
    (await mountTable()).some((it) => it.path === path && it.type === type);
  if (await isMounted()) return;
  // systemd mounts configfs as soon as its module is loaded.
  await run(["mount", "-t", type, type, path], signal).catch(async (error) => {
    if (!await isMounted()) throw error;
  });
}

/** Runs a system program, and rejects if it fails. */
export async function run(command: readonly string[], signal: AbortSignal): Promise<void> {
  const { code, text } = await runCommand(
    { command, environment: { PATH }, onLine: () => {} },
    signal,
  );
  if (code !== 0) throw new Error(text);
}

/** Returns the value of an attribute, or "" if it does not exist. */
export function read(path: string): Promise<string> {
  return Deno.readTextFile(path).then((text) => text.trim(), () => "");
}

/** Returns the names of the folders in a folder, which need not exist. */
export async function foldersIn(path: string): Promise<string[]> {
  const entries = await Array.fromAsync(Deno.readDir(path)).catch(ignoreMissing) ?? [];
  return entries.filter(({ isDirectory }) => isDirectory).map(({ name }) => name);
}
