/**
 * The interface between `admission.ts` and the data plane, and the validation of a relay's ticket.
 */
import type { Roster, Ticket } from "../protocol/shared.ts";
import type { BufferHandle, VolumeIo } from "../volume/types.ts";
import type { ControlMessage } from "../wire/link_frames.ts";
import type { DataHeader } from "../wire/replication.ts";
import type { RelayRequest } from "./backlog.ts";
import type { AttachmentStatus } from "./types.ts";

/** Requests of attachments have numbers from this one on, above those of the volume's own export. */
export const FIRST_ATTACHED_REQUEST = 1 << 24;
/** The number of the agent's own FLUSH, between those of the export and those of attachments. */
export const OWN_FLUSH = FIRST_ATTACHED_REQUEST - 1;

/** The data plane of a replica. `Link` identifies the connection of a relay. */
export interface AdmissionIo<Link> extends Pick<VolumeIo, "acquire" | "release" | "note"> {
  /** Sends a frame. The buffer of a DATA frame may be released afterwards. */
  sendData(link: Link, header: DataHeader, buffer: BufferHandle): void;
  /** Sends a message, in order with the frames. */
  sendControl(link: Link, message: ControlMessage): void;
  /** Closes a connection. Nothing of it is delivered afterwards. */
  hangUp(link: Link): void;
  /** Passes a request to the volume. `answer` follows, possibly before this returns. */
  submit(request: RelayRequest): void;
  /** The attachments may have changed. */
  report(attachments: readonly AttachmentStatus[]): void;
}

/** Judges the ticket of a node. It is `unknown` while the node knows a newer record than the roster. */
export function judge(
  { users }: Roster,
  node: string,
  ticket: Ticket | null,
): "valid" | "ended" | "unknown" {
  if (ticket === null) {
    return users.some(({ candidates }) => candidates.includes(node)) ? "valid" : "unknown";
  }
  const { version = -1, epoch, owner } = users.find(({ group }) => group === ticket.group) ?? {};
  const isOwner = owner?.node === node && owner.incarnation === ticket.incarnation;
  if (isOwner && epoch === ticket.epoch) return "valid";
  return version < ticket.version ? "unknown" : "ended";
}
