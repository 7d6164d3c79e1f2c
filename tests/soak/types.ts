/** The entries of the soak test's tables: features, actions and checkers. */
import type { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import type { Machine } from "./machine.ts";
import type { Site } from "./site.ts";

/** The random choices for one action. */
export interface Turn {
  readonly site: Site;
  readonly random: SeededRandom;
  /** A machine that has replicas. */
  readonly server: Machine;
  /** Any machine, including the witness. */
  readonly machine: Machine;
  /** A group that has a service and a virtual IP address. */
  readonly group: string;
  /** Runs `bascule`, by default on `machine`, and may interrupt it. Returns whether it succeeded. */
  bascule(words: string, on?: Machine): Promise<boolean>;
}

/** Ends a fault, or takes back a command. */
export type Undo = () => unknown;

/** A fault or a command. */
export interface Action {
  /** The action restarts an agent, so `--keep-agents` excludes it. */
  readonly endsAgent?: true;
  /** The action can make a running node appear dead. */
  readonly partitions?: true;
  /** The failover forecast cannot detect this fault, as the manual documents. */
  readonly unforeseeable?: true;
  /** If the action is lasting, the test does not undo it, because a printed remedy must do that. */
  readonly needsRemedy?: true;
  /**
   * Returns the locks that the action needs. It is skipped while another action holds one of them.
   */
  holds?(turn: Turn): string[];
  begin(turn: Turn): Undo | Promise<Undo | boolean | void> | void;
}

/** Actions by their names. */
export type Actions = Readonly<Record<string, Action>>;

/** The part that a feature of the product has in the test. */
export interface Feature {
  /** Creates the feature's files and clients, and returns its tables of the configuration. */
  configure?(site: Site): string | Promise<string>;
  /** Prepares the machines after their first boot, before the agents start. */
  prepare?(site: Site): Promise<void>;
  readonly actions?: Actions;
  /** Asserts what must be true of a repaired cluster. It is repeated for a while if it throws. */
  verify?(site: Site): unknown;
}

/** An observer outside the cluster. */
export interface Checker {
  /** Runs twice a second. */
  watch?(): unknown;
  /** Runs at the end of a round, after the repair. */
  inspect?(): unknown;
  /** Does damage that this checker must find. */
  sabotage(): Promise<Undo | void>;
}

/** What happens to an installed cluster: faults, or routine work. */
export interface Programme {
  /** The checkers by name, in the order of their sabotage. */
  readonly checkers: Readonly<Record<string, CheckerFactory>>;
  /** The number of rounds in the fixed plan. */
  readonly fixedRounds: number;
  /** Runs once before the first round, when the cluster is healthy and the checkers are watching. */
  begin?(): Promise<void>;
  /** Plays the current round, and returns whether the cluster is fit for another one. */
  play(): Promise<boolean>;
}

/** Creates a checker, which reports violations to `find`. */
export type CheckerFactory = (site: Site, find: (text: string) => void) => Checker;
