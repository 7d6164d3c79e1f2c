/** Dates the moment at which clients lost a group that continued to run. */
import { reachOf, type ReadonlyGroup, type ReadonlyState } from "../../cluster/queries.ts";
import { PING_MISSES } from "../../protocol/client_network.ts";

/** The strongest sign that clients cannot reach the active node, and when its cause began. */
export interface Unreachable {
  readonly sign: "carrier" | "heartbeats" | "pings";
  readonly since: number;
}

/**
 * Updates the observation that a group's active node is unreachable. Returns null if nothing
 * indicates that it is.
 */
export function followReachability(
  state: ReadonlyState,
  group: ReadonlyGroup,
  node: string,
  before: Unreachable | null,
): Unreachable | null {
  const sign = signOf(state, group, node);
  if (sign === null) return null;
  if (sign === before?.sign) return before;
  const { deadtime, pingInterval } = state.config.cluster;
  const detection = { carrier: 0, heartbeats: deadtime, pings: PING_MISSES * pingInterval }[sign];
  return { sign, since: state.now - detection };
}

function signOf(
  state: ReadonlyState,
  { config }: ReadonlyGroup,
  node: string,
): Unreachable["sign"] | null {
  const faults = state.network.faults.get(node)?.filter((it) => it.groups.includes(config.name));
  if (faults?.some(({ fault }) => fault === "no-carrier")) return "carrier";
  const reaches = (each: string) =>
    reachOf(
      config.ping,
      each === state.self.node
        ? state.reach
        : state.membership.peers.get(each)?.heartbeat?.reach ?? {},
    );
  if (config.ping.length > 0 && reaches(node) === 0 && config.candidates.some(reaches)) {
    return "pings";
  }
  return faults?.length ? "heartbeats" : null;
}
