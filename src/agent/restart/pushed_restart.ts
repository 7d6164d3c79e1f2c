/** Restarts the agents in place, one after another, when a pushed change requires a restart. */
import { isAlive, knownGroup, pushedConfig, type ReadonlyState } from "../../cluster/queries.ts";
import type { Config } from "../../config/types.ts";
import { isInstance } from "../../config/constraints/instances.ts";
import { pause } from "../../os/process/timers.ts";

/** Milliseconds between two polls, and between two restart attempts. */
const POLL_MS = 1000;
/**
 * The number of polls to wait for each node that restarts earlier. The wait is limited because that
 * node may be down or run an older version.
 */
const POLLS_PER_NODE = 15;
const ATTEMPTS = 5;

/**
 * Waits for this node's turn, and restarts the agent. Resolves to null if the restart has begun or
 * is no longer needed, and otherwise to the reason for giving up.
 *
 * @param wait sleeps between two polls; tests pass a fake
 */
export async function restartInTurn(
  state: ReadonlyState,
  pushed: Config,
  restart: () => Promise<string | null>,
  wait = () => pause(POLL_MS),
): Promise<string | null> {
  const before = nodesBefore(state);
  const hasRestarted = (node: string) => {
    const peer = state.membership.peers.get(node);
    return peer !== undefined && isAlive(peer) && peer.heartbeat?.configHash === pushed.hash &&
      peer.heartbeat.phase === "running";
  };
  for (let poll = 0; poll < POLLS_PER_NODE * before.length && !before.every(hasRestarted); poll++) {
    await wait();
  }
  for (let attempts = 0;;) {
    await wait();
    if (state.shutdown || pushedConfig(state)?.hash !== pushed.hash) return null;
    if (!isAtRest(state)) continue;
    const refusal = await restart();
    if (refusal === null || ++attempts === ATTEMPTS) return refusal;
  }
}

/**
 * Whether no local group is starting, stopping or running only its volumes. A restart is refused in
 * those states, which can last indefinitely.
 */
function isAtRest(state: ReadonlyState): boolean {
  return [...state.groups.values()].every((group) =>
    group.phase === "idle" || group.phase === "running" && !knownGroup(state, group)?.stopped
  );
}

/**
 * The nodes that restart before this one. Active nodes go last, because they need the others to
 * grant their holds.
 */
function nodesBefore(state: ReadonlyState): string[] {
  const owners = [...state.groups.values()].filter(({ config }) => !isInstance(config.name)).map((
    group,
  ) => knownGroup(state, group)?.owner?.node);
  const order = state.config.nodes.map(({ name }) => name)
    .toSorted((one, other) => Number(owners.includes(one)) - Number(owners.includes(other)));
  return order.slice(0, order.indexOf(state.self.node));
}
