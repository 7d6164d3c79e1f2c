/**
 * The end of a planned shutdown: the agent exits when its groups are released and no other node needs
 * it, or after a time limit. `groups/stopping/shutdown_plan.ts` begins the shutdown.
 */
import { formatSeconds } from "../base/format.ts";
import type { Heartbeat } from "../protocol/messages.ts";
import { isUnleased } from "./groups/lease/lease_enforcement.ts";
import { batteryEnding } from "./groups/stopping/battery_shutdown.ts";
import {
  awaitsFollowers,
  awaitsTurn,
  finishPlan,
  staysForSurvivor,
} from "./groups/stopping/shutdown_plan.ts";
import { totalStopTime } from "./groups/stopping/stop_time.ts";
import { mayBeSole } from "./ownership/record_volumes.ts";
import { countVotes } from "./register/quorum.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  note,
  type ReadonlyState,
} from "./state/cluster_state.ts";
import type { ReadonlyGroup } from "./state/group_state.ts";
import { isAlive } from "./state/peer_state.ts";
import { needsMajority } from "./state/quorum_policy.ts";
import { handOver } from "./voters/solo.ts";

/** Ends the agent when everything is released, or when waiting for that has no more use. */
export function driveShutdown(state: ClusterState): void {
  const { shutdown, timing, now } = state;
  if (!shutdown || shutdown.done) return;
  // An older program in its place would not know of the hold.
  if (now < state.acceptor.hold.until) return;
  if (awaitsFollowers(state)) return;
  const groups = [...state.groups.values()];
  const busy = groups.filter(({ phase, leftoverEpoch, migration: { arrival } }) =>
    phase !== "idle" || leftoverEpoch !== null || arrival !== null
  );
  // The peer takes the vote that is handed over as proof that no resource runs on this node.
  const hasLeftovers = isUnleased(state);
  if (busy.length === 0 && !hasLeftovers && !takesInFlight(state)) {
    shutdown.idleAt ??= now;
    const isSettled = handOver(state) && !isCounted(state);
    if (!isSettled && now - shutdown.idleAt < 3 * timing.deadtime) return;
    const waits = isNeeded(state) || awaitsTurn(state) || staysForSurvivor(state);
    if (waits && now - shutdown.at < patienceOf(state)) return;
    if (groups.some((group) => now - shutdown.at < staysFor(state, group))) return;
    concludePlan(state);
    // Ended without a last word, the others would learn of the release only after deadtime.
    if (state.heartbeatRequested || state.lastHeartbeat < shutdown.idleAt) return;
    shutdown.done = true;
    emit(state, { type: "shutdownDone" });
    return;
  }
  shutdown.idleAt = null;
  const running = hasLeftovers || busy.some(({ phase }) => phase !== "releasing");
  if (!running) shutdown.stoppedAt ??= now;
  const late = shutdown.stoppedAt !== null && now - shutdown.stoppedAt >= 3 * timing.deadtime;
  if (!late && now - shutdown.at < patienceOf(state)) return;
  shutdown.done = true;
  concludePlan(state);
  const names = busy.map(({ config }) => config.name).join(", ") ||
    (hasLeftovers ? "Unmonitored services" : "A group that was being taken over");
  const text = running
    ? `${names} did not stop in time on ${state.self.node}. The agent exits anyway`
    : `${names} could not be released in time by ${state.self.node}. Another node can take ` +
      `over after ${formatSeconds(timing.deadtime)} (deadtime)`;
  const { votes, needed } = countVotes(state);
  note(state, "warning", "shutdown-unreleased", text, { votes, needed }, {
    node: state.self.node,
  });
  emit(state, { type: "shutdownDone" });
}

/** Tells the other nodes of the plan that this agent is about to exit, and what follows. */
function concludePlan(state: ClusterState): void {
  const { shutdown } = state;
  if (!shutdown?.plan || shutdown.plan.done) return;
  finishPlan(state, shutdown.plan.action === "battery" ? batteryEnding(state) : null);
}

/** The longest that a stop of all groups may take, milliseconds. */
function patienceOf({ groups, timing }: ReadonlyState): number {
  return totalStopTime(groups.values()) + 10 * timing.deadtime;
}

/** Whether an owner that goes on would wait for the replica here: it asks for that to leave the in-sync set. */
function isCounted(state: ReadonlyState): boolean {
  return [...state.groups.values()].some((group) => {
    const isGoingOn = ownerOf(state, group)?.phase === "running";
    const volumes = knownGroup(state, group)?.volumes ?? {};
    return isGoingOn &&
      Object.entries(volumes).some(([name, { upToDate }]) =>
        upToDate.length > 1 && upToDate.includes(state.replicas.get(name)?.replicaId ?? "")
      );
  });
}

/**
 * Whether another node stops as well and still has a group. When all are shut down together it needs the
 * votes to release that, and the replicas to leave them up to date.
 */
function isNeeded(state: ReadonlyState): boolean {
  return [...state.groups.values()].some((group) => {
    const owner = ownerOf(state, group);
    if (owner?.phase !== "stopping") return false;
    if (owner.asks[group.config.name] !== undefined) return true;
    // It asks for no lease while it releases. It is through when it knows a newer record than its own.
    const { version, owner: run } = knownGroup(state, group)!;
    return state.membership.peers.get(run!.node)?.incarnation === run!.incarnation &&
      (owner.known[group.register]?.version ?? 0) <= version;
  });
}

/**
 * How long after its announcement this voter stays for an owner that goes on, in milliseconds. When all are shut
 * down together, the owner's signal may be the last by seconds. A replica of the group does not stay: it would be
 * asked to join again, and the owner could not go on alone.
 */
function staysFor(state: ReadonlyState, group: ReadonlyGroup): number {
  const { timing, self, config, membership } = state;
  const record = knownGroup(state, group);
  const voters = knownCluster(state)?.voters ?? [];
  const owner = ownerOf(state, group);
  const isAsked = owner?.phase === "running" && owner.asks[group.config.name] !== undefined;
  if (!isAsked || record === null || !needsMajority(config)) return 0;
  if (group.volumes.some(({ name }) => state.replicas.has(name))) return 0;
  if (!voters.some(({ node }) => node === self.node)) return 0;
  const remaining = voters.filter(({ node }) => {
    const peer = membership.peers.get(node);
    return peer !== undefined && isAlive(peer) && peer.heartbeat?.phase !== "stopping";
  });
  // Not at once: two that stop together would each rely on the other.
  if (2 * remaining.length > voters.length) return timing.keepalive;
  return (mayBeSole(record) ? 1 : 3) * timing.deadtime;
}

/** What another node that owns the group says of itself; null: it is not heard, or there is none. */
function ownerOf(state: ReadonlyState, group: ReadonlyGroup): Heartbeat | null {
  const peer = state.membership.peers.get(knownGroup(state, group)?.owner?.node ?? "");
  return peer && isAlive(peer) ? peer.heartbeat : null;
}

/** A take of this run may still be chosen: better to see its end and release it. */
function takesInFlight(state: ReadonlyState): boolean {
  for (const { name, attempt, doubt } of state.registers.values()) {
    if (name !== "cluster" && (doubt || attempt?.change?.purpose === "take")) return true;
  }
  return false;
}
