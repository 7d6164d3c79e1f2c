/** The events that the replication links report to their owner and to the data plane. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { DataHeader } from "../../wire/replication.ts";
import type { Rule } from "../../journal/rules.ts";
import type { Engine } from "../../os/io/engine.ts";
import type { Operations } from "../memory/operations.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { LinkKeys, LinkNames } from "../../wire/link_auth.ts";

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

/** What a link has of the links, and tells them. */
export interface LinkHost<Link> {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly keys: LinkKeys;
  readonly names: LinkNames;
  /** Both ends have proved who they are. */
  opened(link: Link): void;
  /** The link ended by itself; `wasOpen`: frames could have come. */
  failed(link: Link, why: string, wasOpen: boolean): void;
  /** Nothing of the link is left. */
  removed(link: Link): void;
  /** The link waits for a buffer. */
  starved(link: Link): void;
  frame: ReplicationEvents["frame"];
  control: ReplicationEvents["control"];
  /** The words for a negative result. */
  errorText(result: number): string;
}
