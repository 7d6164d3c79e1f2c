/**
 * What only a person may decide: that a machine is off, and that the data of one replica are to be
 * the ones that count, whatever others may hold.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { ownReplicas } from "../groups/facts.ts";
import { isSole } from "../groups/lease.ts";
import { endByForce } from "../groups/ending.ts";
import { takeChange } from "../groups/record_changes.ts";
import { sameRun } from "../protocol/ballot.ts";
import type { GroupRecord, Heartbeat } from "../protocol/messages.ts";
import { ownEra } from "../register/era.ts";
import { hasQuorum } from "../register/quorum.ts";
import { hasJustStarted, isEraInDoubt, missingInEra } from "../register/stalled_era.ts";
import { type ClusterState, knownCluster, knownGroup, note } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { type Group, isServing } from "../state/group_state.ts";
import { isAlive, type Peer } from "../state/peer_state.ts";
import { lend } from "../voters/fencing.ts";
import { beginEra } from "./new_era.ts";
import { isCurrent } from "./progress.ts";

/** Deadtimes in which an era that has a quorum admits a node that it hears. */
const ADMITTED_WITHIN = 6;

/** A person states that a node is off: in a pair this is worth as much as a confirmed fence. */
export function confirmOff(state: ClusterState, node: string): Progress {
  const { config: { cluster: { quorum }, volumes }, pair, membership } = state;
  const peer = membership.peers.get(node);
  if (peer === undefined) {
    const names = [...membership.peers.keys()].join(", ");
    return refuse(`${node} is none of the other nodes; the configuration has ${names}`);
  }
  if (quorum === "majority") {
    return refuse(
      `with quorum = "majority" nobody has to be off: a majority goes on by itself, and without one ` +
        `"bascule volume promote" is the way on`,
    );
  }
  if (isAlive(peer)) return refuse(`${node} is heard, so it is not off`);
  const record = knownCluster(state);
  if (!pair.joint && volumes.length > 0) {
    return refuse(
      `this node has not read the records together with ${node} since its own start, and ` +
        `${node} may have gone on alone and written before it went off. Start ${node}; if it is lost ` +
        `for good, "bascule volume promote" goes on with what this node has`,
    );
  }
  const lends = quorum === "fencing" && (record === null || record.solo !== state.self.node);
  if (lends) {
    lend(
      state,
      peer,
      `A person states that ${node} is off: its vote counts here until it votes again`,
      {
        joint: pair.joint,
      },
    );
  } else if (quorum === "survivor") {
    pair.confirmedOff = Math.max(1, peer.incarnation);
    const text = `A person states that ${node} is off: this node goes on alone`;
    note(state, "warning", "confirmed-off", text, { joint: pair.joint }, { node });
  }
  return { done: true };
}

/**
 * A promotion that a person forces. With a quorum the record says so, in the voters' own order of
 * things; without one a new era begins. In both cases the data get a lineage of their own: a
 * replica of another one is not written to until a person discards it.
 */
export function promote(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const { name } = group.config;
  const record = knownGroup(state, group);
  if (pending.lineage !== null && record?.lineage === pending.lineage) {
    const { node, incarnation } = record.owner ?? {};
    if (node === state.self.node && group.phase === "running") return { done: true };
    if (group.failed !== null) {
      return refuse(`${name} was promoted here but failed: ${group.failed.reason}`);
    }
    // The record that the new era began with.
    return incarnation === 0 && node === state.self.node && group.phase === "idle"
      ? { register: group.register, change: takeChange(state, group, record) }
      : "waiting";
  }
  if (isEraInDoubt(state)) return "waiting";
  const unfit = whyUnfit(state, group);
  if (unfit !== null) return refuse(unfit);
  const cluster = knownCluster(state);
  const { node: self } = state.self;
  if (hasQuorum(state) && cluster?.standby.includes(self)) {
    return refuse(
      `${self} is in standby, where ${name} would stop again: say "bascule unstandby ${self}" first`,
    );
  }
  pending.lineage ??= createHash("sha256")
    .update(JSON.stringify([cluster?.lineage ?? "", name, state.self, state.now, pending.id]))
    .digest("hex").slice(0, 16);
  if (group.phase !== "idle") {
    // A frozen life of it, in an epoch that is given up.
    endByForce(state, group);
    return "waiting";
  }
  if (!hasQuorum(state) || missingInEra(state).length > 0) {
    if (hasJustStarted(state)) return "waiting";
    const led = ledPast(state, pending);
    if (led !== null) return led;
    if (!pending.eraBegun) beginEra(state, group, pending.lineage, soleGroups(state, group));
    pending.eraBegun = true;
    return "waiting";
  }
  if (!isCurrent(state, group.register, pending)) return "waiting";
  group.failed = null;
  return {
    register: group.register,
    change: takeChange(state, group, record, { forced: pending.lineage }),
  };
}

/**
 * Where a node of a newer era is heard, somebody has been there before, and this node is admitted in
 * a moment, unless that era has lost its quorum or its leader is not heard. A further one would
 * stop all that runs there. Null: none is in the way.
 */
function ledPast(state: ClusterState, pending: PendingCommand): Progress | null {
  const ahead = [...state.membership.peers.values()].filter((peer) =>
    isAlive(peer) && (peer.heartbeat?.era ?? 0) > ownEra(state)
  );
  const isAwaited = ({ aliveSince }: Peer) =>
    state.now - Math.max(aliveSince, pending.at) < ADMITTED_WITHIN * state.timing.deadtime;
  if (ahead.some(isAwaited)) return "waiting";
  const [served] = ahead.flatMap(({ node, heartbeat }) => [
    ...Object.keys(heartbeat!.asks).map((group) => ({ group, node })),
    ...Object.entries(heartbeat!.grants).map(([group, grant]) => ({ group, node: grant.node })),
  ]);
  if (served === undefined) return null;
  return refuse(
    `${served.node} has ${served.group} since a later forced promotion, and has not admitted ` +
      "this node: bascule status there says why. If nothing is served there any more, stop that " +
      "agent and ask again",
  );
}

/** Groups other than the promoted one that this run serves as the only one that could. */
function soleGroups(state: ClusterState, promoted: Group): Group[] {
  return [...state.groups.values()].filter((group) => {
    const record = knownGroup(state, group);
    return group !== promoted && isServing(group) && isSole(state, group) && !group.underMark &&
      record?.epoch === group.epoch && sameRun(record.owner, state.self);
  });
}

/** Why this node cannot be the one; null: it can. */
function whyUnfit(state: ClusterState, group: Group): string | null {
  const { name } = group.config;
  if (!group.config.candidates.includes(state.self.node)) {
    return `${state.self.node} cannot run ${name}; ask one of ${
      group.config.candidates.join(", ")
    }`;
  }
  // An era that has just begun for another group has voided what this one was started on.
  const record = knownGroup(state, group);
  const isVoid = record === null && !state.acceptor.accepted.has(group.register);
  const runs = isServing(group) && group.frozenSince === null && !isVoid &&
    (group.part === null || group.bare);
  if (runs && missingInEra(state).length === 0) return `${name} runs here already`;
  const own = ownReplicas(state);
  for (const volume of group.volumes) {
    const replica = own[volume.name];
    if (replica === undefined || replica.replicaId === "") {
      return `the replica of ${volume.name} here is not open: bascule status says why, and the mend`;
    }
    if (replica.disk === "Diskless") return `the disk of ${volume.name} here has failed`;
    if (replica.disk === "Inconsistent") {
      return `the replica of ${volume.name} here is a mixture that an unfinished resync left: no ` +
        `promotion makes it whole; promote another replica, or restore a backup into a new one`;
    }
  }
  const owner = record?.owner;
  if (owner && owner.node !== state.self.node) {
    const peer = state.membership.peers.get(owner.node);
    const asking = peer && isAlive(peer) ? peer.heartbeat : null;
    const isDiskless = group.volumes.some(({ name: volume }) =>
      asking?.replicas[volume]?.disk === "Diskless"
    );
    if (asking && asking.asks[name] === record.epoch && !isDiskless) {
      if (holdsAll(own, record)) {
        return `${owner.node} is heard and runs ${name}; move it with "bascule move ${name}"`;
      }
      const what = holdsAll(asking.replicas, record)
        ? `is heard and runs ${name}`
        : `has ${name} to synchronize some of its volumes and keeps its lease`;
      return `${owner.node} ${what}; say "bascule standby ${owner.node}" first`;
    }
  }
  return null;
}

/** Whether a node's replicas are up to date, those of all volumes of the group. */
function holdsAll(replicas: Heartbeat["replicas"], record: GroupRecord): boolean {
  return Object.entries(record.volumes).every(([volume, { upToDate }]) =>
    upToDate.includes(replicas[volume]?.replicaId ?? "")
  );
}

function refuse(error: string): Progress {
  return { done: true, error };
}
