/**
 * Finds the agents that this version does not work with. The packages apply the same rule in
 * `tools/package/refuse_old_agents.sh`.
 */
import { listed } from "../../base/format.ts";
import type { StatusDocument } from "../types.ts";

/** The oldest version that may run in one cluster with this version. */
export const OLDEST_SUPPORTED = "0.6.0";

/** Returns the reachable nodes whose agents are known to be older than {@link OLDEST_SUPPORTED}. */
export function nodesWithOldAgents({ node, version, nodes }: StatusDocument): string[] {
  // Such an agent does not report the versions of its peers.
  if (version === undefined || /^0\.[1-5]\./.test(version)) return [node];
  if (nodes.every((each) => each.version === undefined)) return [];
  // An offline node may have been upgraded since its last heartbeat.
  const heard = nodes.filter(({ state, config }) => state !== "offline" && Boolean(config));
  return heard.filter((each) => each.version === undefined).map(({ name }) => name);
}

/** Why a command cannot work with the agents that these documents show, or null. */
export function oldAgentsRefusal(statuses: readonly (StatusDocument | null)[]): string | null {
  const nodes = [...new Set(statuses.flatMap((each) => each ? nodesWithOldAgents(each) : []))];
  if (nodes.length === 0) return null;
  return `nothing was changed, because bascule on ${listed(nodes)} is older than ` +
    `${OLDEST_SUPPORTED}. Upgrade every node to ${OLDEST_SUPPORTED} first, and restart its agent`;
}
