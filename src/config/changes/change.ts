/** The differences between two configurations, as `diffConfigs` returns them. */

/** The part of the configuration that a change affects. */
interface ChangePath {
  /** A table of the file, such as "groups". It is empty for a resource within its group. */
  readonly section: string;
  /** The name of the node, volume, group or other entry. */
  readonly name?: string;
  /** The property of the parsed configuration, such as "failureTimeout". */
  readonly key?: string;
}

/** One difference. Its values are formatted for display, with secrets removed. */
export type Change =
  & ChangePath
  & (
    | { readonly kind: "added" | "removed" }
    | {
      readonly kind: "changed";
      readonly before: string;
      readonly after: string;
      readonly wasUnset?: true;
    }
    /**
     * A difference that needs its own sentence, such as a new order of entries. If `text` quotes
     * configured values, `brief` is the sentence without them.
     */
    | { readonly kind: "other"; readonly text: string; readonly brief?: string }
  )
  & {
    /** Why a running cluster cannot apply the change, and what to do instead. */
    readonly refusal?: string;
  };

/** The properties of a change that determine how an agent restarts for it. */
export type ChangeSubject = Pick<Change, "kind" | "section" | "key">;

/** Changes, grouped by how one node applies them. */
export interface Differences<T = Change> {
  /** The running agent applies these changes. */
  readonly live: readonly T[];
  /** These changes take effect when the agent restarts. */
  readonly restart: readonly T[];
  /** These changes cannot be made in a running cluster. */
  readonly refused: readonly T[];
  /** Absent if no resources differ. A removed group has only `stops`. */
  readonly groups?: readonly GroupChange[];
}

/** A change without its values, which may be secret. */
export interface ChangeFacts extends ChangePath {
  readonly kind: Change["kind"];
  /** The key had no value before. */
  readonly wasUnset?: true;
  /** The text that may leave the node. */
  readonly brief: string;
}

/** Changes as the API returns them: a line for people, and the facts of each line. */
export interface ReportedDifferences extends Differences<string> {
  readonly changes: Differences<ChangeFacts>;
}

/** The effect of a push on a running group. Each list holds resource ids in the configured order. */
export interface GroupChange {
  readonly group: string;
  readonly isNew: boolean;
  /** The nodes that may no longer run the group. If one of them is active, the whole group moves. */
  readonly leaves?: readonly string[];
  readonly keeps: readonly string[];
  readonly stops: readonly string[];
  readonly restarts: readonly string[];
  readonly starts: readonly string[];
}
