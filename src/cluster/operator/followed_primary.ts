/** Standby mode cannot move a group that follows a primary, because the service chooses that node. */
import { requiresPrimary, resultKey } from "../../config/constraints/check_results.ts";
import { knownGroup, type ReadonlyState } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";

/** Returns the reason why standby mode on a node would stop such a group, or null. */
export function followedPrimaryOn(state: ReadonlyState, node: string): string | null {
  for (const group of state.groups.values()) {
    const { name, checks = [], candidates } = group.config;
    const record = knownGroup(state, group);
    if (record?.owner?.node !== node || record.stopped) continue;
    for (const { name: check } of checks.filter(requiresPrimary)) {
      if (candidates.filter((each) => passesOn(state, each, check)).join() !== node) continue;
      return `group ${name} would stop, because check ${check} passes only on ${node}. First ` +
        `switch the primary over with the service's own tools, or run "bascule stop ${name}"`;
    }
  }
  return null;
}

function passesOn({ membership, reach }: ReadonlyState, node: string, check: string): boolean {
  const peer = membership.peers.get(node);
  const results = peer === undefined ? reach : isAlive(peer) ? peer.heartbeat?.reach : undefined;
  return results?.[resultKey(check)] === true;
}
