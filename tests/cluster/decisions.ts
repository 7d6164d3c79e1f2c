/** Default inputs for ownership decisions, which describe a healthy cluster. */
import type { NodeFacts, OwnershipInput } from "../../src/cluster/ownership/input.ts";
import type { ReplicaHealth } from "../../src/protocol/messages.ts";

export const GENERATION = "0123456789abcdef";

/** Returns the state of an up-to-date replica, with optional overrides. */
export function healthOf(replicaId: string, change: Partial<ReplicaHealth> = {}): ReplicaHealth {
  return {
    replicaId,
    disk: "UpToDate",
    generation: GENERATION,
    epoch: 3,
    unclean: false,
    blank: "no",
    ...change,
  };
}

/** Returns the facts about a healthy node, with overrides. */
export function factsAbout(node: string, change: Partial<NodeFacts>): NodeFacts {
  return {
    node,
    incarnation: 1,
    alive: true,
    phase: "running",
    aliveFor: 60_000,
    standby: false,
    calmFor: 60_000,
    failed: null,
    reaches: 0,
    rating: { penalty: 0 },
    betterFor: 0,
    sameConfig: true,
    oldFile: false,
    replicas: {},
    ...change,
  };
}

/** The input for a stable cluster in which no owner holds a lease for the group. */
export const STABLE: Omit<OwnershipInput, "group" | "volumes" | "self" | "nodes" | "record"> = {
  quorum: true,
  quorumFor: 60_000,
  sole: false,
  maintenance: false,
  serving: false,
  part: null,
  freeFor: 0,
  waitedFor: 0,
  booting: false,
  initdeadPassed: true,
  delayPerRank: 400,
  settleTime: 1000,
  pingSettle: 5000,
};
