/** The messages between the main thread and the Worker of the status port. */
import type { JournalEntry } from "../journal_entries.ts";
import type { StatusDocument } from "../types.ts";
import type { Note } from "../../cluster/protocol/messages.ts";
import type { StatusConfig } from "../../config/types.ts";
import type { Rule } from "../../journal/rules.ts";

/** Name of the Worker, by which the program's main module knows what it is to be. */
export const STATUS_PORT = "bascule status";

/** All that is answered from. */
export interface Snapshot {
  readonly document: StatusDocument;
  /** The newest entries of the journal, oldest first. */
  readonly events: readonly JournalEntry[];
}

/** To the Worker. */
export type ToStatusPort =
  /** Listen so from now on; null: close everything, then say `ended`. */
  | { readonly type: "settings"; readonly settings: PortSettings | null }
  /** A {@linkcode Snapshot} as JSON, which costs the main thread least. */
  | { readonly type: "snapshot"; readonly json: string };

/** How the Worker listens. */
export interface PortSettings {
  readonly status: StatusConfig;
  /** Names of the nodes. */
  readonly nodes: readonly string[];
}

/** From the Worker. */
export type FromStatusPort =
  | { readonly type: "loaded" }
  /** A snapshot is wanted. */
  | { readonly type: "ask" }
  | {
    readonly type: "note";
    readonly level: Note["level"];
    readonly rule: Rule;
    readonly text: string;
  }
  | { readonly type: "ended" };
