/** The messages between the agent and the process of the status port. Each is one line of JSON. */
import type { MergedLog } from "../timeline/types.ts";
import type { StatusDocument } from "../types.ts";
import type { StatusConfig } from "../../config/types.ts";
import { flag, object, oneOf, text } from "../../wire/shape.ts";
import type { NodeReport } from "./node_report.ts";

/** How long a snapshot is reused for responses. The agent sends none more often. */
export const MAX_SNAPSHOT_AGE_MS = 100;
/** The longest delay before another attempt to bind the port, in milliseconds. */
export const BIND_RETRY_MS = 2000;
/** The interval at which the process shows that it does not hang, in milliseconds. */
export const ALIVE_INTERVAL_MS = 2000;

/** All data from which the responses are built. It contains only what any client may read. */
export interface Snapshot {
  readonly document: StatusDocument;
  readonly reports: readonly (readonly [node: string, report: NodeReport])[];
  /** The events of all nodes that have arrived since the previous snapshot. */
  readonly log: MergedLog;
}

/** A message from the agent. When its input ends, the process closes the port and exits. */
export type ToStatusPort =
  /** All settings that one process receives have the same address. */
  | { readonly type: "settings"; readonly settings: PortSettings }
  | { readonly type: "snapshot"; readonly snapshot: Snapshot };

/** The part of the configuration that the process needs. */
export interface PortSettings {
  readonly status: StatusConfig;
  /** The IP address to bind, which differs from the configured one in the demo. */
  readonly host: string;
  /** Names of the nodes. */
  readonly nodes: readonly string[];
  /** Whether there is I/O to record for the graphs. */
  readonly hasVolumes: boolean;
}

/** A message to the agent. The agent words all events itself, so the process cannot forge one. */
export type FromStatusPort =
  /** The process is ready for its first settings. */
  | { readonly type: "loaded" }
  | { readonly type: "alive" }
  /** Requests a new snapshot. */
  | { readonly type: "ask" }
  /** The port is served with the newest settings. */
  | { readonly type: "listening"; readonly isRoot: boolean }
  | { readonly type: "unbound"; readonly reason: string }
  /** A client outside the allowed networks has connected. */
  | { readonly type: "refused"; readonly from: string };

const typed = object(
  { type: oneOf("loaded", "alive", "ask", "listening", "unbound", "refused") },
  "drop",
);
const listening = object({ isRoot: flag }, "drop");
const unbound = object({ reason: text(0, 200) }, "drop");
const refused = object({ from: text(1, 64) }, "drop");

/** Validates a line from the process, which a client may have taken over. Throws if it is invalid. */
export function parseFromPort(line: string): FromStatusPort {
  const value: unknown = JSON.parse(line);
  const { type } = typed(value, "message");
  switch (type) {
    case "listening":
      return { type, ...listening(value, type) };
    case "unbound":
      return { type, ...unbound(value, type) };
    case "refused": {
      const { from } = refused(value, type);
      if (!/^[\w.:%-]+$/.test(from)) throw new Error("refused.from is not an address");
      return { type, from };
    }
    default:
      return { type };
  }
}
