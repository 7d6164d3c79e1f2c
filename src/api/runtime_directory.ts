/** Finds the directory of the local agent's socket. */
import { directoryDespiteErrors } from "../config/file.ts";
import { loadConfig } from "../config/load.ts";
import { CommandError } from "../base/exit.ts";
import { type ConfigSelection, openConfig } from "../config/selection.ts";
import { hasSocket } from "./client.ts";

/** Returns the directory of the agent's socket, from `--runtime-dir` or from the configuration. */
export function runtimeDirectory(options: ConfigSelection): string {
  if (options.paths.runtime !== undefined) return options.paths.runtime;
  try {
    return openConfig(options).paths.runtime;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // The agent keeps running with the configuration that it loaded earlier, so commands must be
    // able to reach it while the file is invalid.
    const directory = directoryDespiteErrors(options.config, "runtime");
    if (directory === undefined || !hasSocket(directory)) throw error;
    return directory;
  }
}

/** Whether the configuration file is invalid, but there is an agent that can be queried instead. */
export function hasAgentButInvalidConfig(options: ConfigSelection): boolean {
  return loadConfig(options.config, options.paths).config === undefined &&
    hasSocket(runtimeDirectory(options));
}
