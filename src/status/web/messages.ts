/** The messages between the main thread and the Worker of the status port. */
import type { MergedLog } from "../timeline/types.ts";
import type { StatusDocument } from "../types.ts";
import type { Note } from "../../protocol/messages.ts";
import type { StatusConfig } from "../../config/types.ts";
import type { Rule } from "../../journal/rules.ts";
import type { NodeReport } from "./node_report.ts";

/** Name of the Worker, by which the program's main module knows what it is to be. */
export const STATUS_PORT = "bascule status";

/** All that is answered from. */
export interface Snapshot {
  readonly document: StatusDocument;
  readonly reports: readonly (readonly [node: string, report: NodeReport])[];
  /** The events of all nodes that have arrived since the previous snapshot. */
  readonly log: MergedLog;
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
  /** Whether there is I/O to record for the graphs. */
  readonly hasVolumes: boolean;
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
