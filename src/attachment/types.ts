/**
 * Attachments, through which several nodes use a shared volume that has one Primary.
 *
 * - `relay.ts` runs on each attached node. It forwards the requests of local clients, and resends the
 *   unanswered ones (`backlog.ts`) when the Primary moves.
 * - `admission.ts` runs beside the Primary. It serves the attachments that the cluster state names,
 *   and holds all requests while an instance is unresponsive (`presence.ts`).
 * - `read_permit.ts` lets the relay on the Primary's node read cached data without forwarding.
 *
 * The code is pure, and passes payloads as handles. This file has what both ends have in common.
 *
 * @module
 */
import type { LinkProtection } from "../protocol/link_protection.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { ClusterConfig, VolumeConfig } from "../config/types.ts";
import { RequestKind } from "../volume/types.ts";
import { FrameKind } from "../wire/link_frames.ts";

/** The maximum number of requests and of payload bytes that one attachment may have in transit. */
export const WINDOW = { requests: 128, bytes: 8 << 20 } as const;

/** The error of a write through a read-only attachment. */
export const EPERM = 1;

/** One attachment, as the status shows it. */
export interface AttachmentStatus {
  readonly group: string;
  readonly node: string;
  /** The epoch of the group, or 0 for a read-only attachment. */
  readonly epoch: number;
  /** While an attachment is `unresponsive`, the requests of all attachments wait. */
  readonly state: "attached" | "connecting" | "unresponsive" | "failed";
  /** The requests that wait for a connection. Only the attachment's own node reports them. */
  readonly waiting?: number;
  /** How the connection to the Primary is protected. */
  readonly protection?: LinkProtection;
  readonly reason?: string;
}

/** A shared volume, as the status shows it. */
export interface SharedStatus {
  readonly primary: string | null;
  /** The Primary is on this node, and its I/O thread is blocked. */
  readonly blocked?: boolean;
  /** The Primary's node lists all attachments, and every other node lists its own. */
  readonly attachments: readonly AttachmentStatus[];
}

/** The settings of both ends. Times are in milliseconds. */
export interface AttachmentSettings {
  readonly volume: string;
  readonly node: string;
  readonly pingInterval: number;
  /** The silence after which the Primary considers an instance unresponsive. */
  readonly unresponsiveAfter: number;
  /** The silence after which a relay connects again. */
  readonly redialAfter: number;
  readonly attachTimeout: number;
}

/** Derives the settings of a shared volume on a node. */
export function attachmentSettings(
  { keepalive, deadtime }: ClusterConfig,
  { name, timeout, shared }: VolumeConfig,
  node: string,
): AttachmentSettings {
  const { attachTimeout } = shared!;
  return {
    volume: name,
    node,
    pingInterval: Math.min(keepalive, 500),
    // A node that mounts OCFS2 considers another one dead after only 4 s without a disk heartbeat.
    unresponsiveAfter: Math.min(2 * deadtime, 2000),
    redialAfter: Math.min(timeout, attachTimeout / 2),
    attachTimeout,
  };
}

/** The frame that carries each kind of request, indexed by `RequestKind`. */
export const REQUEST_FRAMES: readonly FrameKind[] = [
  FrameKind.Read,
  FrameKind.Write,
  FrameKind.Flush,
  FrameKind.Trim,
  FrameKind.Zero,
  FrameKind.ZeroAllocated,
];

/** The frame that reports the success of a request. */
export function answerFrame(kind: RequestKind): FrameKind {
  if (kind === RequestKind.Read) return FrameKind.Data;
  return kind === RequestKind.Flush ? FrameKind.Flushed : FrameKind.Wrote;
}

/** Whether requests of this kind change data. */
export function changesData(kind: RequestKind): boolean {
  return kind !== RequestKind.Read && kind !== RequestKind.Flush;
}

/** An entry for the event log about a shared volume. */
export function noteAbout(
  { volume, node }: Pick<AttachmentSettings, "volume" | "node">,
  level: LogEvent["level"],
  rule: LogEvent["rule"],
  text: string,
): LogEvent {
  return { level, rule, node, text: `volume ${volume}: ${text}`, known: { volume } };
}
