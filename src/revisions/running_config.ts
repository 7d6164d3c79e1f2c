/**
 * Keeps an edit of the configuration file from taking effect through a crash, and an invalid file from
 * causing an outage. A running agent stores its configuration, and marks it as released when it is told
 * to stop or restart. An agent that finds it without the mark therefore follows a crash or a power loss.
 */
import { resolve } from "node:path";
import { statePath } from "../base/state_entries.ts";
import { readState } from "../os/disk/read_state.ts";
import { directoryDespiteErrors } from "../config/file.ts";
import { loadConfig, loadText } from "../config/load.ts";
import type { ConfigSelection } from "../config/selection.ts";
import type { Config } from "../config/types.ts";
import { DEFAULT_PATHS } from "../config/values/default_paths.ts";
import { replaceFileInBackground, syncDirectoryInBackground } from "../os/disk/durable_file.ts";
import { statIfExists } from "../os/disk/file_errors.ts";
import { object, optional, text } from "../wire/shape.ts";

const NAME = "running-config.json";
/** No file has this hash, so versions up to 0.5.0 ignore the stored configuration and use the file. */
const NO_PUSH = "none";
const string = text(1, Infinity);
const shape = object({
  file: string,
  text: string,
  /**
   * Marks an orderly stop. It is the hash of a pushed file that the agent was still waiting to apply,
   * or {@linkcode NO_PUSH}.
   */
  awaits: optional(string),
}, "drop");

/** The format of the stored file. */
export type RunningConfig = ReturnType<typeof shape>;

/** The configuration with which an agent starts. */
export interface StartConfig {
  readonly config: Config;
  readonly text: string;
  /** Why this is not the configuration in the file. */
  readonly keptAfter?: "crash" | "waiting-push" | "invalid-file";
}

/** The state directory that a command refers to, even if the configuration file is invalid. */
export function stateDirectory({ config: file, paths }: ConfigSelection): string {
  return paths.state ?? loadConfig(file).config?.paths.state ??
    directoryDespiteErrors(file, "state") ?? DEFAULT_PATHS.state;
}

/**
 * The configuration of the previous agent, if it takes precedence over the file.
 *
 * @param inFile the configuration in the file, unless that is invalid
 * @param lastRun returns the hash that a state directory has run last. It reveals a stored
 * configuration that an older version or a failed write has left behind.
 */
export function keptConfig(
  options: ConfigSelection,
  inFile: Config | undefined,
  lastRun: (state: string) => string | undefined,
): StartConfig | undefined {
  const state = inFile?.paths.state ?? stateDirectory(options);
  const stored = readRunningConfig(state);
  if (stored?.file !== resolve(options.config) || !isTrusted(state)) return undefined;
  if (inFile && stored.awaits !== undefined && stored.awaits !== inFile.hash) return undefined;
  const { config } = loadText(stored.text, options.config, inFile?.paths ?? options.paths);
  if (!config || config.hash === inFile?.hash || config.hash !== lastRun(state)) return undefined;
  const keptAfter = !inFile ? "invalid-file" : stored.awaits ? "waiting-push" : "crash";
  return { config, text: stored.text, keptAfter };
}

/** A configuration contains commands, so root must not run one that a confined witness has stored. */
function isTrusted(state: string): boolean {
  return [0, Deno.uid()].includes(statIfExists(statePath(state, NAME))?.uid ?? -1);
}

/** Durably stores the configuration for the next agent. */
export async function storeRunningConfig(state: string, stored: RunningConfig): Promise<void> {
  const content = JSON.stringify({ ...stored, file: resolve(stored.file) });
  (await replaceFileInBackground(state, NAME, new TextEncoder().encode(content))).close();
}

/**
 * Lets the next agent use the file, unless that is invalid or is the one that `awaits` names. The stored
 * configuration is removed first, so that neither a full disk nor SIGKILL turns the stop into a crash.
 */
export async function releaseRunningConfig(
  state: string,
  stored: RunningConfig,
  awaits: string | undefined,
  isDurable: boolean,
): Promise<void> {
  // `bascule apply` has removed it already if the restart is meant to end the wait.
  const existed = await forgetRunningConfig(state, false);
  const marked = { ...stored, awaits: existed && awaits || NO_PUSH };
  // A restart in place has just tested the file, and its clients would wait for the disk.
  if (!isDurable && marked.awaits === NO_PUSH) return;
  await storeRunningConfig(state, marked).catch(async (error) => {
    await syncDirectoryInBackground(state);
    throw error;
  });
}

/** Makes the next agent depend on the file alone. This needs no free space. */
export async function forgetRunningConfig(state: string, isDurable = true): Promise<boolean> {
  try {
    await Deno.remove(statePath(state, NAME));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
  if (isDurable) await syncDirectoryInBackground(state);
  return true;
}

/** The configuration that an agent has applied last, or null if the file is missing or damaged. */
export function readRunningConfig(state: string): RunningConfig | null {
  return readState(statePath(state, NAME), shape);
}
