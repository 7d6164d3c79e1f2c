/**
 * Sends the requests of commands to the agent on the local node.
 *
 * @module
 */
import { directoryDespiteMistakes, loadConfig } from "../../config/load.ts";
import { SOCKET } from "../../status/api.ts";
import { AgentRefused, AgentUnreachable, request } from "../../status/client.ts";
import { CommandError, EXIT } from "./exit.ts";
import { type GlobalOptions, openConfig } from "./options.ts";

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

/** Whether an agent has its socket in a runtime directory. */
export function hasSocket(directory: string): boolean {
  try {
    return Deno.statSync(`${directory}/${SOCKET}`).isSocket === true;
  } catch {
    return false;
  }
}

/**
 * Asks the agent and gives the JSON of its answer.
 *
 * @throws {CommandError} when none answers, or it refuses
 */
export async function askAgent(
  runtimeDir: string,
  method: "GET" | "POST",
  path: string,
  body?: unknown,
): Promise<unknown> {
  try {
    return await request(runtimeDir, method, path, body);
  } catch (error) {
    if (error instanceof AgentUnreachable || error instanceof AgentRefused) {
      throw new CommandError(error.message, EXIT.failed, { cause: error });
    }
    throw error;
  }
}
