/** The control messages between a relay and the Primary of a shared volume. */
import type { Ticket } from "../protocol/shared.ts";
import { count, name, object, oneOf, orNull, text } from "./shape.ts";

/** An attachment uses PING and PONG as well. */
export type AttachmentMessage =
  /** The first message of a relay. Without a ticket, the attachment is read-only. */
  | { readonly type: "ATTACH"; readonly ticket: Ticket | null }
  /** Requests may follow. The message is repeated when the volume has grown. */
  | { readonly type: "ATTACHED"; readonly size: number; readonly continuity: string }
  /** The epoch of the ticket has ended. */
  | { readonly type: "EVICTED" }
  | { readonly type: "FAILED"; readonly seq: number; readonly errno: number };

/** In the handshake, a relay puts this before the name of its node. No node name contains it. */
export const RELAY_PREFIX = "@";

/** The `session` of frames that follow ATTACHED. An earlier PING has 0. */
export const ATTACHED_SESSION = 1;

/** The shape of each message. */
export const ATTACHMENT_SHAPES = {
  ATTACH: object({
    type: oneOf("ATTACH"),
    ticket: orNull(
      object({ group: name, epoch: count, incarnation: count, version: count }, "drop"),
    ),
  }, "drop"),
  ATTACHED: object({ type: oneOf("ATTACHED"), size: count, continuity: text(1, 128) }, "drop"),
  EVICTED: object({ type: oneOf("EVICTED") }, "drop"),
  FAILED: object({ type: oneOf("FAILED"), seq: count, errno: count }, "drop"),
} as const;
