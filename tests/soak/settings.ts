/** The settings of one cluster of the soak test, and its result. Times are in milliseconds. */

/** The quorum modes. */
export const MODES = ["majority", "fencing", "survivor"] as const;

/** What the supervising process passes to the process that tests one cluster. */
export interface Settings {
  readonly mode: typeof MODES[number];
  readonly seed: number;
  readonly firstRound: number;
  /** No further round begins after this time. */
  readonly until: number;
  readonly deadtime: number;
  /** How long a client may go without service while the verdict is not DOWN. */
  readonly delay: number;
  /** No agent is ever restarted, so that leaks accumulate. */
  readonly keepAgents: boolean;
  /** If not empty, only these actions are drawn. */
  readonly only: readonly string[];
  /** How many changes are made with `bascule apply` after the repair of each round. */
  readonly changes: number;
  /** How many further changes follow, each in one of the ways of `features/ways.ts`. */
  readonly ways: number;
  /** Plays the fixed plan instead of random rounds, and then proves that each checker can fail. */
  readonly fixed: boolean;
  /** The root folder from which the machines are installed. */
  readonly root: string;
  /** If set, only routine work happens, on machines with this executable. */
  readonly routine?: { readonly executable: string };
  /** The directory that receives the logs. */
  readonly logs: string;
}

/** A violation that a checker has seen. */
export interface Finding {
  readonly round: number;
  readonly checker: string;
  readonly text: string;
}

export interface Result {
  readonly lastRound: number;
  readonly findings: readonly Finding[];
  /** How often each action was carried out and each kind of evidence was examined. */
  readonly counts: Readonly<Record<string, number>>;
}
