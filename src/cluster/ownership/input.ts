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
import type { Rating } from "../../config/ties/check_results.ts";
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

/** What is known about one configured node, this one included. */
export interface NodeFacts {
  readonly node: string;
  readonly incarnation: number;
  readonly alive: boolean;
  /** null: alive but its first heartbeat is still to come, or never heard. */
  readonly phase: AgentPhase | null;
  /** Milliseconds since it came alive; Infinity for this node. */
  readonly aliveFor: number;
  readonly standby: boolean;
  /** Milliseconds since when it has been alive, unfailed, on all its links and connected no worse. */
  readonly calmFor: number;
  /** Why the group may not run there for now. */
  readonly failed: GroupFailure | null;
  /** Why no group may run there; absent: they may. */
  readonly unfit?: string | undefined;
  /** How many of the group's ping targets it reaches; null: not measured yet. */
  readonly reaches: number | null;
  /** Undefined if no client network has had a fault that affects the placement. */
  readonly network?: NetworkFacts | undefined;
  /** What the group's checks show about it. */
  readonly rating: Rating;
  /** Milliseconds since when it has had a higher score than this node. */
  readonly betterFor: number;
  /** One of `POWER_RISK` in `protocol/power.ts`; absent: none. */
  readonly powerRisk?: number;
  /** It reports that it lacks something that the group needs. */
  readonly unready?: boolean;
  /** It runs the same configuration as this node, or has not said which. */
  readonly sameConfig: boolean;
  /** It missed a push that changed the group's addresses or volumes. */
  readonly oldFile: boolean;
  /** Why it would run a resource that another node has in another group. */
  readonly conflict?: string;
  /** A peer that is heard, but has no quorum or receives nothing from this node. */
  readonly cutOff?: boolean;
  /** A peer that is not among the voters: it learns late of a release, or not at all. */
  readonly joining?: boolean;
  /** Which other group keeps this one off the node, as the end of a sentence about it. */
  readonly tie?: string;
  /** By volume. */
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
}

/** Everything the decision rests on. */
export interface OwnershipInput extends Standing {
  /** All configured nodes in file order. */
  readonly nodes: readonly NodeFacts[];
  /** Where the records of other groups name its volumes. */
  readonly usesElsewhere?: readonly VolumeUse[];
}

/** How a group stands, whatever the nodes are like. */
export interface Standing {
  readonly group: GroupConfig;
  readonly volumes: readonly VolumeConfig[];
  readonly self: NodeIncarnation;
  /** Known chosen; null: the register is empty. */
  readonly record: GroupRecord | null;
  readonly quorum: boolean;
  /** Milliseconds for which a quorum has been heard without a break. */
  readonly quorumFor: number;
  readonly maintenance: boolean;
  /** The recorded owner is this run and it has not begun to stop. */
  readonly serving: boolean;
  /** The recorded owner is an earlier run of this node, which has left the group running. */
  readonly adopts?: boolean;
  /** The volumes that it took the group for; null: all. See `resync_first.ts`. */
  readonly part: readonly string[] | null;
  /** It serves all volumes and nothing else, see `stopped.ts`; that counts as no part. */
  readonly bare?: boolean;
  /** Only replicas here are up to date, durably so: nobody else can take the group. */
  readonly sole: boolean;
  /** Milliseconds for which the group has had no owner that may still hold a lease; null: it has. */
  readonly freeFor: number | null;
  /** Milliseconds since this node began to wait for the candidate that is first now. */
  readonly waitedFor: number;
  /** Not all nodes were heard yet and initdead has not passed. */
  readonly booting: boolean;
  readonly initdeadPassed: boolean;
  /** Extra delay per place in the order, milliseconds. */
  readonly delayPerRank: number;
  /** It was taken too short a while ago to be given away for a better place. */
  readonly rests?: boolean;
  /** How long a node must have been alive before the group goes back to it, milliseconds. */
  readonly settleTime: number;
  /** How long it must have reached more ping targets before the group goes there, milliseconds. */
  readonly pingSettle: number;
}
