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
import type { KeptConfig } from "./kept_config.ts";
import type { PlaneHost, PlaneWorld } from "./plane_host.ts";
import type { Sensors } from "./sensors.ts";

/**
 * Passes an agent's registers to the checkers after a step. `carriedOut` means that no effect is
 * waiting for a vote to be persisted.
 */
export type ShowRegisters = (registers: ClusterState["registers"], carriedOut: boolean) => void;

/** Receives notifications of what proposers and voters do. */
export interface ConsensusObserver {
  /** Called when an agent starts on this node. */
  follow(node: string): ShowRegisters;
  /** Called for every message that is sent. */
  sent(body: Message): void;
  /** Called when a voter has persisted a record. */
  persisted(voterId: string, record: VoterLogRecord): void;
}

/** An agent that requests fencing and receives the result. */
export interface Fencer extends Core {
  readonly machine: Host;
}

/** The devices that power machines off. */
export interface FenceDevices {
  /** Tries to power off a node, and reports the result to the requesting agent. */
  fence(agent: Fencer, node: string, attempt: number): void;
}

/** The parts of the simulated world that an agent uses. */
export interface AgentWorld extends GroupWorld, PlaneWorld {
  readonly consensus: ConsensusObserver;
  readonly fences: FenceDevices;
  /** Called for every PREPARE that a machine sends. */
  readonly onPrepare: (who: string) => void;
}

/**
 * The part of a machine that an agent uses, which is its persistent state and the ways to end the
 * process.
 */
export interface AgentHost extends GroupHost, PlaneHost {
  readonly world: AgentWorld;
  readonly disks: ReadonlyMap<string, Disk>;
  readonly sensors: Sensors;
  readonly voterId: string;
  readonly voterLog: VoterLogRecord[];
  readonly voteDisk: {
    readonly latency: readonly [number, number] | null;
    readonly random: SeededRandom;
  };
  seenVotes: Readonly<Record<string, SeenVotes>>;
  /** The record of known configuration files, which survives restarts of the agent. */
  knownFiles: FileMemory;
  readonly keptConfig: KeptConfig;
  keptHold: number;
  /** The number of effects until the agent is killed, or -1 if no crash is scheduled. */
  readonly fuse: number;
  /** Kills the agent. With `power`, the machine also loses power. */
  kill(power: boolean): void;
  /** Makes the agent exit with an error. */
  fail(why: string): never;
  /**
   * Ends the agent and discards its voter state, after the other voters have shown that state to be
   * outdated.
   */
  forget(): never;
  /** Called when the agent has exited cleanly. */
  ended(): void;
}
