/** Finds the agent for `health` and `status`, which monitoring runs every few seconds. */
import { hasSocket } from "../../api/client.ts";
import { evidentRuntime, readText } from "../../config/file.ts";
import { nodesWithOldAgents } from "../../status/health/old_agents.ts";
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

/** Like `healthWithOldAgents`, but loads the model of health only if there is such an agent. */
export async function findHealth(document: StatusDocument): Promise<ClusterHealth> {
  if (document.health && nodesWithOldAgents(document).length === 0) return document.health;
  return (await import("../../status/health/health.ts")).healthWithOldAgents(document);
}

/** A pipe can be read only once, so it is left to the parser. */
function isRegularFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}
