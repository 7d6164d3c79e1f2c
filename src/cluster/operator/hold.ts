/** Before a restart in place: the voters keep this node's groups for it, for as long as a new run needs. */
import { isSole, keptByVotes } from "../groups/lease.ts";
import { hasQuorum } from "../register/quorum.ts";
import { type ClusterState, knownCluster, note } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { Group } from "../state/group_state.ts";

/** What has to be left of the hold when the restart begins, in milliseconds. */
const ENOUGH = 2800;
/** Voters have deadtime to give it, and no less than these milliseconds: each writes a file first. */
const PATIENCE = 2000;

/** Asks until every own group is held; then this run begins nothing new. */
export function hold(state: ClusterState, pending: PendingCommand): Progress {
  const first = state.commands.find(({ command }) => command.type === "hold");
  if (state.restart === "parked" || first !== pending) {
    return { done: true, error: "the agent restarts already" };
  }
  const groups = [...state.groups.values()];
  const own = groups.filter(({ phase, left }) => phase !== "idle" || left !== null);
  const refusal = againstRestart(state, own);
  const awaited = refusal ?? awaitedFor(state, own);
  if (awaited === null) {
    state.restart = "parked";
    const names = own.map(({ config }) => config.name).join(", ");
    const text = `The agent restarts in place${names && `; held for it: ${names}`}`;
    note(state, "info", "restart-in-place", text, {}, { node: state.self.node });
    return { done: true };
  }
  const waits = refusal === null &&
    state.now - pending.at < Math.max(PATIENCE, state.timing.deadtime);
  state.restart = waits ? "asking" : null;
  return waits ? "waiting" : { done: true, error: awaited };
}

function againstRestart(state: ClusterState, own: readonly Group[]): string | null {
  const { quorum } = state.config.cluster;
  if (state.shutdown) return "the agent stops";
  if (quorum !== "majority") {
    return `with quorum = "${quorum}" the other node would take this one for dead`;
  }
  for (const { phase, part, bare, frozenSince, config: { name } } of own) {
    if (bare) return `${name} is stopped, and its volumes may be in use here`;
    if (phase !== "running" || part !== null) return `${name} starts, stops or moves just now`;
    if (frozenSince !== null) return `${name} has no lease`;
  }
  return null;
}

function awaitedFor(state: ClusterState, own: readonly Group[]): string | null {
  const needed = state.now + ENOUGH;
  if (!hasQuorum(state) && own.every((group) => isSole(state, group))) return null;
  const unheld = own.find((group) => keptByVotes(state, group) < needed);
  if (unheld !== undefined) {
    const missing = knownCluster(state)?.voters.map(({ node }) => node)
      .filter((node) => (unheld.keeps.get(node) ?? 0) < needed) ?? [];
    return `no majority of the voters holds ${unheld.config.name} for so long (down, slow, or of ` +
      `an older version: ${missing.join(", ")})`;
  }
  const busy = [...state.registers.values()].find(({ doubt, attempt }) => doubt || attempt?.change);
  return busy === undefined ? null : `a change of the record of ${busy.name} is not settled`;
}
