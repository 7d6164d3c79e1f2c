/** What the cluster core tells the two ends of an attachment to a shared volume. */
import type { GroupRecord } from "./messages.ts";

/**
 * Entitles one agent process to write to a shared volume. It names the epoch in which that process
 * owns a group that uses the volume.
 */
export interface Ticket {
  readonly group: string;
  readonly epoch: number;
  readonly incarnation: number;
  /** The version of a known-chosen record that names this run and this epoch. */
  readonly version: number;
}

/** What a node's relay needs to know. */
export interface Assignment {
  /** The owner of the volume's own group, or null if there is none. */
  readonly primary: { readonly node: string; readonly epoch: number } | null;
  /** Null while the node owns no group that uses the volume. */
  readonly ticket: Ticket | null;
  /** The Primary is running, so `attach_timeout` applies. */
  readonly mustReach: boolean;
  /**
   * Whether the relay must test if the Primary is reachable again, because the group was banned for
   * failing to reach it.
   */
  readonly probes: boolean;
}

/** The known-chosen record of a group that uses a shared volume. */
export interface RosterEntry extends Pick<GroupRecord, "version" | "epoch" | "owner"> {
  readonly group: string;
  readonly candidates: readonly string[];
}

/** The records by which a Primary admits attachments. All were read after its epoch had begun. */
export interface Roster {
  readonly volume: string;
  /** The epoch of the Primary. */
  readonly epoch: number;
  readonly users: readonly RosterEntry[];
}

/** Why an attachment cannot continue in its epoch. */
export type AttachmentFault = "evicted" | "writes-lost" | "unreachable" | "crashed" | "abandoned";

/** What a relay reports to the cluster core. */
export type AttachmentEvent =
  | {
    readonly type: "attachmentFailed";
    readonly volume: string;
    readonly epoch: number;
    readonly fault: AttachmentFault;
  }
  /** The relay has reached the Primary again, after `Assignment.probes` told it to try. */
  | { readonly type: "primaryReached"; readonly volume: string };

/**
 * The effects that concern shared volumes. A `roster` effect belongs to no single group, so it
 * waits until all earlier votes are durable.
 */
export type SharingEffect =
  | { readonly type: "roster"; readonly roster: Roster }
  | {
    readonly type: "assign";
    readonly group: string;
    readonly volume: string;
    readonly assignment: Assignment;
  };

/** Each fault as a clause for messages. */
export const FAULT_TEXTS: Readonly<Record<AttachmentFault, string>> = {
  "evicted": "the node was evicted, because it had lost its lease",
  "writes-lost": "the volume may have lost unflushed writes, or was changed while it was stopped",
  "unreachable": "the Primary did not respond within attach_timeout",
  "crashed": "its I/O thread failed",
  "abandoned": "the file system on it has failed, and other nodes wait for its locks",
};
