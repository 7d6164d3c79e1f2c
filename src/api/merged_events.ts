/** Fetches the events of all nodes from the local agent. */
import { CommandError } from "../base/exit.ts";
import type { MergedLog } from "../status/timeline/types.ts";
import { askAgent } from "./client.ts";

/** The route of the merged event log. */
export const ROUTE = "/v1/events/all";

/** Returns the events of all nodes, or null if the agent is unreachable. */
export async function heldLog(directory: string): Promise<MergedLog | null> {
  try {
    return await askAgent(directory, "GET", ROUTE) as MergedLog;
  } catch (error) {
    if (error instanceof CommandError) return null;
    throw error;
  }
}
