/** Finds the agent for `health` and `status`, which monitoring runs every few seconds. */
import { hasSocket } from "../../api/client.ts";
import { evidentRuntime, readText } from "../../config/file.ts";
import type { ClusterHealth } from "../../status/health_types.ts";
import type { StatusDocument } from "../../status/types.ts";
import type { GlobalOptions } from "../base/global_options.ts";

/**
 * Has the same result as `runtimeDirectory`, but usually does not load the configuration parser. Errors
 * in the file are reported only if there is no agent, so the file need not be checked if there is one.
 */
export async function findRuntimeDirectory(options: GlobalOptions): Promise<string> {
  if (options.paths.runtime !== undefined) return options.paths.runtime;
  const text = isRegularFile(options.config) ? readText(options.config) : undefined;
  const directory = text === undefined ? undefined : evidentRuntime(text);
  if (directory !== undefined && hasSocket(directory)) return directory;
  return (await import("../../api/runtime_directory.ts")).runtimeDirectory(options);
}

/** Like `reportedHealth`, but loads the model of health only for an agent of version 0.5.0 or older. */
export async function findHealth(document: StatusDocument): Promise<ClusterHealth> {
  const isCurrent = document.nodes.some(({ version }) => version !== undefined);
  if (isCurrent && document.health) return document.health;
  return (await import("./older_agent.ts")).healthOfOlderAgent(document);
}

/** A pipe can be read only once, so it is left to the parser. */
function isRegularFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}
