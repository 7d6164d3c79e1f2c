/** Restarts the agents in place, one after another, when a pushed change requires a restart. */
import type { ClusterState } from "../../cluster/cluster.ts";
import { pushedConfig } from "../../cluster/groups/missed_push.ts";
import { knownGroup } from "../../cluster/state/cluster_state.ts";
import { isAlive } from "../../cluster/state/peer_state.ts";
import type { Config } from "../../config/types.ts";
import { pause } from "../../resource/process/process_group.ts";
import { isInstance } from "../../config/ties/instances.ts";

/** Milliseconds between two looks, and between two attempts. */
const LOOK = 1000;
/** So many looks a node is waited for whose turn is before this one's: it may be down, or of an older version. */
const TURN = 15;
const ATTEMPTS = 5;

/**
 * Waits for this node's turn and restarts. Resolves to why it gave up; null: it has begun, or is not needed any more.
 *
 * @param wait between two looks; tests put in their own
 */
export async function restartInTurn(
  state: ClusterState,
  pushed: Config,
  restart: () => Promise<string | null>,
  wait = () => pause(LOOK),
): Promise<string | null> {
  const before = nodesBefore(state);
  const isThrough = (node: string) => {
    const peer = state.membership.peers.get(node);
    return peer !== undefined && isAlive(peer) && peer.heartbeat?.configHash === pushed.hash &&
      peer.heartbeat.phase === "running";
  };
  for (let look = 0; look < TURN * before.length && !before.every(isThrough); look++) await wait();
  for (let attempts = 0;;) {
    await wait();
    if (state.shutdown || pushedConfig(state)?.hash !== pushed.hash) return null;
    if (!isAtRest(state)) continue;
    const refusal = await restart();
    if (refusal === null || ++attempts === ATTEMPTS) return refusal;
  }
}

/** Else a restart is refused, however long that takes: a group here starts, stops, or has only its volumes. */
function isAtRest(state: ClusterState): boolean {
  return [...state.groups.values()].every((group) =>
    group.phase === "idle" || group.phase === "running" && !knownGroup(state, group)?.stopped
  );
}

/** Owners go last: their holds need the others. */
function nodesBefore(state: ClusterState): string[] {
  const owners = [...state.groups.values()].filter(({ config }) => !isInstance(config.name)).map((
    group,
  ) => knownGroup(state, group)?.owner?.node);
  const order = state.config.nodes.map(({ name }) => name)
    .toSorted((one, other) => Number(owners.includes(one)) - Number(owners.includes(other)));
  return order.slice(0, order.indexOf(state.self.node));
}
