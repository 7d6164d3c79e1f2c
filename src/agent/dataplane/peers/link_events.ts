/** The events that the replication links report to the data plane. */
import type { ControlMessage } from "../../../wire/link_frames.ts";
import type { DataHeader } from "../../../wire/replication.ts";
import type { Rule } from "../../../journal/rules.ts";

/** What a volume is told about its links. Never called from within a call of the volume. */
export interface ReplicationEvents {
  /** What `dial` asked for is there; both ends speak this version of the link's protocol. */
  connected(peer: number, version: number): void;
  /** The peer connected by itself. */
  accepted(peer: number): void;
  /** The connection that counted is lost, or could not be made. */
  disconnected(peer: number, why: string): void;
  /** A data frame; the buffer (-1: none) goes over to the receiver. */
  frame(peer: number, header: DataHeader, buffer: number, head: Uint8Array): void;
  /** A control frame. */
  control(peer: number, message: ControlMessage): void;
  /** One line for the log. */
  note(level: "debug" | "info" | "warning", rule: Rule, text: string, peer: string): void;
}
