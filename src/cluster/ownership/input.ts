/** The input of a decision about a group. */
import type { VolumeUse } from "../../protocol/group_hints.ts";
import type {
  AgentPhase,
  GroupFailure,
  GroupRecord,
  NodeIncarnation,
  ReplicaHealth,
} from "../../protocol/messages.ts";
import type { GroupConfig, VolumeConfig } from "../../config/types.ts";
import type { Rating } from "../../config/constraints/check_results.ts";
import type { InterfaceFault } from "../../protocol/client_network.ts";

/** How well clients would reach a group on one node. */
export interface NetworkFacts {
  /** The interfaces of the group's addresses that are disconnected. */
  readonly lost: readonly InterfaceFault[];
  /** No interface has only just recovered or is in doubt, so the group may fail back to it. */
  readonly isSteady: boolean;
  /** The deciding node's outage is neither a flap nor the end of an outage of both nodes. */
  readonly outlasts: boolean;
}

/** The facts about one configured node, which may be the local node. */
export interface NodeFacts {
  readonly node: string;
  readonly incarnation: number;
  readonly alive: boolean;
  /** The phase of the node's agent, or null before its first heartbeat has arrived. */
  readonly phase: AgentPhase | null;
  /** How long the node has been alive, in milliseconds. It is Infinity for the local node. */
  readonly aliveFor: number;
  readonly standby: boolean;
  /**
   * How long the node has been healthy, in milliseconds: alive, without a failure of the group,
   * reachable on all links, and no worse connected than the local node.
   */
  readonly calmFor: number;
  /** The failure for which the node is currently banned from running the group. */
  readonly failed: GroupFailure | null;
  /** The reason why the node cannot run any group, if there is one. */
  readonly unfit?: string | undefined;
  /**
   * How many of the group's ping targets the node reaches, or null before the first measurement.
   */
  readonly reaches: number | null;
  /** Undefined if no client network has had a fault that affects the placement. */
  readonly network?: NetworkFacts | undefined;
  /** The node's results in the group's checks. */
  readonly rating: Rating;
  /** How long the node has had a higher score than the local node, in milliseconds. */
  readonly betterFor: number;
  /** One of `POWER_RISK` in `protocol/power.ts`; absent: none. */
  readonly powerRisk?: number;
  /** The node reports that a prerequisite of the group is missing. */
  readonly unready?: boolean;
  /**
   * The node runs the same configuration as the local node, or has not reported its configuration.
   */
  readonly sameConfig: boolean;
  /**
   * A new group does not wait for this node's configuration. The node is a witness, or it has missed a
   * push and may refuse the group that the new one replaces.
   */
  readonly bystander?: boolean;
  /** The node missed a configuration push that changed the group's addresses or volumes. */
  readonly oldFile: boolean;
  /**
   * Describes a resource of the group that another node's configuration has in a different group.
   */
  readonly conflict?: string;
  /** A peer that is heard, but has no quorum or receives nothing from this node. */
  readonly cutOff?: boolean;
  /** A peer that runs a configuration without the group. It may be about to apply one that has it. */
  readonly lacksGroup?: boolean;
  /** A peer that is not in contact with this node, although another peer hears it. */
  readonly isHeardElsewhere?: boolean;
  /** The node is a peer that is not a voter yet, so it learns of a release late or not at all. */
  readonly joining?: boolean;
  /**
   * Describes the constraint that keeps the group off the node. The text follows the node's name.
   */
  readonly tie?: string;
  /** The state of the node's replicas, by volume name. */
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
}

/** The complete input of the decision about one group. */
export interface OwnershipInput extends GroupFacts {
  /** All configured nodes, in the order of the configuration file. */
  readonly nodes: readonly NodeFacts[];
  /** The records of other groups that also name this group's volumes. */
  readonly usesElsewhere?: readonly VolumeUse[];
}

/** The part of the input that does not depend on the facts about individual nodes. */
export interface GroupFacts {
  readonly group: GroupConfig;
  readonly volumes: readonly VolumeConfig[];
  readonly self: NodeIncarnation;
  /** The record that is known to be chosen, or null if the register is empty. */
  readonly record: GroupRecord | null;
  readonly quorum: boolean;
  /** How long this node has had a quorum without interruption, in milliseconds. */
  readonly quorumFor: number;
  readonly maintenance: boolean;
  /** The quorum mode is `survivor`, so an unreachable owner may still be serving. */
  readonly decidesApart?: boolean;
  /** This agent process is the recorded owner and has not begun to stop the group. */
  readonly serving: boolean;
  /** The recorded owner is a previous agent process on this node, which left the group running. */
  readonly adopts?: boolean;
  /**
   * The volumes to resynchronize if the group was taken only for that purpose, and otherwise null.
   * See `resync_first.ts`.
   */
  readonly part: readonly string[] | null;
  /**
   * The group is stopped, and this node serves only its volumes (see `stopped.ts`). `part` is then
   * null.
   */
  readonly bare?: boolean;
  /** The retry for which this node has ended its turn (see `groups/turns.ts`). */
  readonly turnEndedFor?: { readonly group: string; readonly node: string } | undefined;
  /**
   * The local replicas are durably marked as the only up-to-date ones, so no other node can take
   * the group.
   */
  readonly sole: boolean;
  /** The epoch and the last known run of an owner that an administrator has confirmed to be off. */
  readonly confirmedOff?: { readonly epoch: number; readonly incarnation: number } | null;
  /**
   * Milliseconds since the owner's lease certainly ended, or null if an owner may still hold a
   * lease.
   */
  readonly freeFor: number | null;
  /** How long this node has waited for the candidate that now ranks first, in milliseconds. */
  readonly waitedFor: number;
  /** Some nodes have not been reachable since the agent started, and `initdead` has not passed. */
  readonly booting: boolean;
  readonly initdeadPassed: boolean;
  /** How many milliseconds longer a candidate waits than the one ranked before it. */
  readonly delayPerRank: number;
  /** The group was taken too recently to be moved to a better node. */
  readonly rests?: boolean;
  /** How long a node must have been alive before the group fails back to it, in milliseconds. */
  readonly settleTime: number;
  /**
   * How long a node must have reached more ping targets before the group moves to it, in
   * milliseconds.
   */
  readonly pingSettle: number;
}
