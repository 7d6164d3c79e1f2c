/**
 * Sends the requests of commands to the agent on the local node.
 *
 * @module
 */
import { directoryDespiteMistakes } from "../../config/file.ts";
import { loadConfig } from "../../config/load.ts";
import { hasSocket } from "./agent_socket.ts";
import { CommandError } from "./exit.ts";
import { type GlobalOptions, openConfig } from "./options.ts";

export { askAgent, hasSocket } from "./agent_socket.ts";

/** Where the agent's socket is: `--runtime-dir`, else what the configuration says. */
export function runtimeDirectory(options: GlobalOptions): string {
  if (options.paths.runtime !== undefined) return options.paths.runtime;
  try {
    return openConfig(options).paths.runtime;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // The agent runs on with what it read before, and is needed most while the file is broken.
    const directory = directoryDespiteMistakes(options.config, "runtime");
    if (directory === undefined || !hasSocket(directory)) throw error;
    return directory;
  }
}

/** Whether the file has a mistake, and an agent is there to be asked in its place. */
export function isBrokenUnderAgent(options: GlobalOptions): boolean {
  return loadConfig(options.config, options.paths).config === undefined &&
    hasSocket(runtimeDirectory(options));
}
