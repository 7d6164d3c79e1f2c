/**
 * Tracks the remnants of all nodes. A remnant is a resource that may still be running on a node,
 * although that node's configuration no longer has it in that group on that node.
 *
 * A grant reserves only the resources in the owner's file, so each node reserves its remnants itself
 * until they have stopped. The other nodes store and repeat these reservations (`reservations.ts`).
 */
import type { Config } from "../../config/types.ts";
import type { Remnants, Reservation } from "../../protocol/config_hints.ts";
import { layoutOf, serviceDigests } from "../../protocol/layout.ts";
import type { Heartbeat } from "../../protocol/messages.ts";
import {
  type ClusterState,
  type ReadonlyState,
  rememberFiles,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";

/**
 * Reserves the resources that running groups have just lost, until the agent has reported on them.
 * Otherwise a heartbeat could show the new configuration without these reservations.
 */
export function presumeRemnants(state: ClusterState, previous: Config): void {
  const [before, after] = [layoutOf(previous), layoutOf(state.config)];
  const presumed: Remnants[] = [];
  for (const { name: group, resources: all } of previous.groups) {
    const resources = serviceDigests(all).filter((each) => !isConfigured(state, group, each));
    const others = Object.keys(after).filter((it) => it !== group && Object.hasOwn(before, it));
    for (const each of resources) {
      const isShared = others.some((it) => before[it]!.includes(each) && after[it]!.includes(each));
      if (isShared) state.sharedNames.add(`${group} ${each}`);
      else state.sharedNames.delete(`${group} ${each}`);
    }
    const { phase = "idle", leftoverEpoch = null } = state.groups.get(group) ?? {};
    if (phase === "idle" && leftoverEpoch === null) continue;
    presumed.push({ group, resources, remnant: "stopping" });
  }
  const known = remnantsOn(state, state.self.node) as Remnants[];
  handleRemnants(state, state.config.hash, [...known, ...presumed]);
}

/** Stores the agent's report, unless the agent has yet to apply the running configuration. */
export function handleRemnants(state: ClusterState, hash: string, all: readonly Remnants[]): void {
  if (hash !== state.config.hash) return;
  const { node } = state.self;
  const reserved = all.flatMap(({ group, remnant, resources: reported }) => {
    const resources = reported.filter((each) =>
      !isConfigured(state, group, each) && !state.sharedNames.has(`${group} ${each}`)
    );
    return resources.length === 0 ? [] : [{ group, node, config: "", resources, remnant }];
  });
  replaceRemnants(state, node, reserved);
}

function isConfigured(state: ReadonlyState, group: string, resource: string): boolean {
  return state.groups.get(group)?.config.candidates.includes(state.self.node) === true &&
    layoutOf(state.config)[group]!.includes(resource);
}

/** Stores only the peer's own remnants, because two nodes could repeat a third one's for ever. */
export function hearRemnants(state: ClusterState, node: string, heartbeat: Heartbeat): void {
  const { reservations = [] } = heartbeat;
  if (reservations.length + state.remnants.length === 0) return;
  replaceRemnants(state, node, reservations.filter((each) => each.remnant && each.node === node));
}

export function replaceRemnants(
  state: ClusterState,
  node: string,
  next: readonly Reservation[],
): void {
  if (JSON.stringify(remnantsOn(state, node)) === JSON.stringify(next)) return;
  state.remnants = [...state.remnants.filter((each) => each.node !== node), ...next];
  requestHeartbeat(state);
  if (node !== state.self.node) rememberFiles(state);
}

/** The remnants that a node has reported last. */
export function remnantsOn({ remnants }: ReadonlyState, node: string): Reservation[] {
  return remnants.filter((each) => each.node === node);
}

/** Whether the remnants are on this node or on one that still reports them. */
export function isReported({ self, membership }: ReadonlyState, { node }: Reservation): boolean {
  const peer = membership.peers.get(node);
  return node === self.node || peer !== undefined && isAlive(peer);
}

/** The remnants that a reachable node is stopping now. Maintenance mode postpones their stop. */
export function stoppingRemnants(state: ReadonlyState): Reservation[] {
  return state.remnants.filter((each) =>
    !state.maintenance && each.remnant === "stopping" && isReported(state, each)
  );
}

/** Completes the phrase "waiting for". */
export function awaitedStop(state: ReadonlyState, remnants: Reservation): string {
  const { node, group, remnant } = remnants;
  const stop = `${node} to stop its former resources of group ${group}`;
  if (!isReported(state, remnants)) return `${stop}. ${node} is unreachable. Start its agent`;
  if (remnant === "stuck") {
    return `${stop}. The stop has failed. Find the resources with "bascule events" on ${node}, ` +
      'stop them manually, and run "bascule cleanup" for any group';
  }
  return state.maintenance ? `${stop}. Run "bascule maintenance off"` : stop;
}
