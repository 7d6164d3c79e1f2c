/** The events that the replication links report to their owner and to the data plane. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { DataHeader } from "../../wire/replication.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { Engine } from "../../os/io/engine.ts";
import type { Operations } from "../memory/operations.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { LinkKeys, LinkNames } from "../../wire/link_auth.ts";

/**
 * The link events that a volume receives. They are never delivered during a call from the volume.
 */
export interface ReplicationEvents {
  /** The connection that `dial` requested is established. */
  connected(peer: number): void;
  /** The peer has opened a connection to this node. */
  accepted(peer: number): void;
  /** The current connection was lost or could not be established. */
  disconnected(peer: number, why: string): void;
  /**
   * Delivers a data frame. The receiver takes ownership of the buffer, which is -1 without a
   * payload.
   */
  frame(peer: number, header: DataHeader, buffer: number, head: Uint8Array): void;
  /** Delivers a control frame. */
  control(peer: number, message: ControlMessage): void;
  /** Logs an event. */
  note(level: "debug" | "info" | "warning", rule: Rule, text: string, peer: string): void;
}

/** The interface between one link and the manager of all links. */
export interface LinkHost<Link> {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly keys: LinkKeys;
  readonly names: LinkNames;
  /** Both ends of the link have authenticated each other. */
  opened(link: Link): void;
  /** The link has failed. `wasOpen` means that it had completed its authentication. */
  failed(link: Link, why: string, wasOpen: boolean, errno?: number): void;
  /** A closed link has released all its resources. */
  removed(link: Link): void;
  /** The link cannot receive a payload until a buffer is free. */
  starved(link: Link): void;
  frame: ReplicationEvents["frame"];
  control: ReplicationEvents["control"];
  /** Describes a negative result of the engine. */
  errorText(result: number): string;
}
