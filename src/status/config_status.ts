/** The state of the configuration in the status document. */
import type { ChangeFacts, Differences, GroupChange } from "../config/changes/change.ts";

/** Compares the reporting node's running configuration with its file and with the pushed one. */
export interface ConfigStatus {
  /** The hash of the running configuration. */
  readonly running: string;
  /** The hash of the last pushed configuration, or null if there has been no push. */
  readonly pushed: string | null;
  /** Set if the node was offline during that push, and still runs an older configuration. */
  readonly missed?: true;
  /** The hash of the file, if it is valid and differs from the running configuration. */
  readonly file: string | null;
  /** The error in the file, if any. */
  readonly problem: string | null;
  /** The differences between the file and the running configuration, grouped by how they are applied. */
  readonly live: readonly string[];
  readonly restart: readonly string[];
  readonly refused: readonly string[];
  /** The facts of those lines. */
  readonly changes: Differences<ChangeFacts>;
  /** How the file would change the resources of groups. Absent if it changes none. */
  readonly groups?: readonly GroupChange[];
  /** The voters that are no longer in the running configuration. */
  readonly leaving: readonly string[];
  /** The condition for which a push is waiting, or null. */
  readonly waitsFor?: string | null;
  /** How the voters differ from the configured nodes until the next push, or null if they match. */
  readonly voters?: string | null;
}
