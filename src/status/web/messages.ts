/** The messages between the main thread and the Worker of the status port. */
import type { MergedLog } from "../timeline/types.ts";
import type { StatusDocument } from "../types.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { StatusConfig } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { NodeReport } from "./node_report.ts";

/** The Worker's name, which tells the main module to run the status port. */
export const STATUS_PORT = "bascule status";

/** All data from which the Worker builds its responses. */
export interface Snapshot {
  readonly document: StatusDocument;
  readonly reports: readonly (readonly [node: string, report: NodeReport])[];
  /** The events of all nodes that have arrived since the previous snapshot. */
  readonly log: MergedLog;
}

/** A message from the main thread to the Worker. */
export type ToStatusPort =
  /** Applies new settings. With null, the Worker closes the port and replies with `ended`. */
  | { readonly type: "settings"; readonly settings: PortSettings | null }
  /** A {@linkcode Snapshot} as JSON, which is the cheapest form for the main thread to send. */
  | { readonly type: "snapshot"; readonly json: string };

/** The part of the configuration that the Worker needs. */
export interface PortSettings {
  readonly status: StatusConfig;
  /** Names of the nodes. */
  readonly nodes: readonly string[];
  /** Whether there is I/O to record for the graphs. */
  readonly hasVolumes: boolean;
}

/** A message from the Worker to the main thread. */
export type FromStatusPort =
  | { readonly type: "loaded" }
  /** Requests a new snapshot. */
  | { readonly type: "ask" }
  | {
    readonly type: "note";
    readonly level: LogEvent["level"];
    readonly rule: Rule;
    readonly text: string;
  }
  | { readonly type: "ended" };
