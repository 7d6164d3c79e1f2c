/**
 * The interface that a simulated agent needs from its machine, beyond what its groups and volumes
 * need.
 */
import type { FileMemory } from "../../protocol/config_hints.ts";
import type { ClusterState } from "../../cluster/cluster.ts";
import type { Message, SeenVotes, VoterLogRecord } from "../../protocol/messages.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import type { Disk } from "../hardware/disk.ts";
import type { GroupHost, GroupWorld } from "./group_shell.ts";
import type { Core, Host } from "./host.ts";
import type { PlaneHost, PlaneWorld } from "./plane_host.ts";
import type { Sensors } from "./sensors.ts";

/** Shows the registers of one run, after a step; `carriedOut`: none of its effects waits for a vote. */
export type ShowRegisters = (registers: ClusterState["registers"], carriedOut: boolean) => void;

/** Who is told what proposers and voters do. */
export interface ConsensusObserver {
  /** A run begins on this node. */
  follow(node: string): ShowRegisters;
  /** A message leaves. */
  sent(body: Message): void;
  /** A voter made this durable. */
  persisted(voterId: string, record: VoterLogRecord): void;
}

/** Who asks for a fence, and gets the answer. */
export interface Fencer extends Core {
  readonly machine: Host;
}

/** What switches machines off. */
export interface FenceDevices {
  /** A machine is to be switched off; the core that asks is told how that went. */
  fence(agent: Fencer, node: string, attempt: number): void;
}

/** What an agent needs of its world. */
export interface AgentWorld extends GroupWorld, PlaneWorld {
  readonly consensus: ConsensusObserver;
  readonly fences: FenceDevices;
  /** Told of every PREPARE that a machine sends. */
  readonly onPrepare: (who: string) => void;
}

/** What an agent needs of its machine: what outlasts a run, and the ways in which one ends. */
export interface AgentHost extends GroupHost, PlaneHost {
  readonly world: AgentWorld;
  readonly disks: ReadonlyMap<string, Disk>;
  readonly sensors: Sensors;
  readonly voterId: string;
  readonly voterLog: VoterLogRecord[];
  readonly voteDisk: {
    readonly latency: readonly [number, number] | null;
    readonly chance: SeededRandom;
  };
  seenVotes: Readonly<Record<string, SeenVotes>>;
  /** What its agents remember of configuration files. */
  knownFiles: FileMemory;
  keptHold: number;
  /** Whether its voter is that of the first release. */
  readonly isReleased: boolean;
  /** Effects until the agent is killed; -1: not planned. */
  readonly fuse: number;
  /** Ends the agent at once; `power`: and the machine with it. */
  kill(power: boolean): void;
  /** The agent ends with an error. */
  fail(why: string): never;
  /** The agent ends, since the others remember what its voter has forgotten. */
  forget(): never;
  /** The agent ended in order. */
  ended(): void;
}
