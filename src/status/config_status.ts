/** The state of the configuration in the status document. */
import type { GroupChange } from "../config/changes/diff.ts";

/** Which configuration the node that answers runs, has on its disk, and the cluster was given. */
export interface ConfigStatus {
  /** Hash of what runs. */
  readonly running: string;
  /** Hash of what was pushed last; null: nothing was yet. */
  readonly pushed: string | null;
  /** That push came while this node was away: what runs here is older. */
  readonly missed?: true;
  /** Hash of what the file holds, where that is another and good one. */
  readonly file: string | null;
  /** What is wrong with the file, if something is. */
  readonly problem: string | null;
  /** The differences between the file and the running configuration, grouped by how they are applied. */
  readonly live: readonly string[];
  readonly restart: readonly string[];
  readonly refused: readonly string[];
  /** What the file does to the resources of groups; absent: nothing. */
  readonly groups?: readonly GroupChange[];
  /** Voters that the running configuration does not name any more. */
  readonly leaving: readonly string[];
  /** What the change of voters still waits for; null: nothing. */
  readonly waitsFor?: string | null;
  /** How the voters differ from the configured nodes until a push; null: they do not. */
  readonly voters?: string | null;
}
