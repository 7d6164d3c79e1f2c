/**
 * Keeps an edit of the configuration file from taking effect through a crash. A running agent stores
 * its configuration, and removes it when it is told to stop or restart. An agent that finds a stored
 * configuration therefore follows a crash or a power loss.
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
import { object, optional, text } from "../wire/shape.ts";

const NAME = "running-config.json";
const string = text(1, Infinity);
const shape = object({
  file: string,
  text: string,
  /** After an orderly stop, the hash of a pushed file that the agent was still waiting to apply. */
  awaits: optional(string),
}, "drop");

/** The format of the stored file. */
export type RunningConfig = ReturnType<typeof shape>;

/** The configuration with which an agent starts. */
export interface StartConfig {
  readonly config: Config;
  readonly text: string;
  /** Why this is not the configuration in the file. */
  readonly keptAfter?: "crash" | "waiting-push";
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
  if (stored?.file !== resolve(options.config)) return undefined;
  if (stored.awaits !== undefined && stored.awaits !== inFile?.hash) return undefined;
  const { config } = loadText(stored.text, options.config, inFile?.paths ?? options.paths);
  if (!config || config.hash === inFile?.hash || config.hash !== lastRun(state)) return undefined;
  return { config, text: stored.text, keptAfter: stored.awaits ? "waiting-push" : "crash" };
}

/** Durably stores the configuration for the next agent. */
export async function storeRunningConfig(state: string, stored: RunningConfig): Promise<void> {
  const content = JSON.stringify({ ...stored, file: resolve(stored.file) });
  (await replaceFileInBackground(state, NAME, new TextEncoder().encode(content))).close();
}

/** Lets the next agent use the file. This needs no free space. */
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

/** Returns null if the previous agent has stopped in order, or if the file is damaged. */
/** The configuration of the running agent, or of one that has crashed. */
export function readRunningConfig(state: string): RunningConfig | null {
  return readState(statePath(state, NAME), shape);
}
