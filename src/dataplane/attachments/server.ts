/** Connects the admission of a shared volume to the links of the relays and to the replica. */
import type { ExportHost } from "../clients/export_server.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { MAX_NODES } from "../../config/types.ts";
import { type AttachmentSettings, type AttachmentStatus, WINDOW } from "../../attachment/types.ts";
import { Admission } from "../../attachment/admission.ts";
import type { ReplicaLink } from "../peers/replica_link.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { WorkerInit, WorkerMessage } from "../control/messages.ts";
import { LocalReadCell } from "../control/local_read_cell.ts";
import { readaheadOf } from "../../disk/block_device.ts";
import type { LockedReplica } from "../../disk/replica_disk.ts";
import { prepareCachedReads } from "../../os/io/cached_read.ts";
import { NO_HEAD } from "../../wire/replication.ts";
import { RELAY_PREFIX } from "../../wire/attachment_frames.ts";

/** What the server needs from the replica's data plane. */
export interface AttachmentHost extends Pick<ExportHost, "pool" | "request"> {
  /** Logs an event. */
  note(note: LogEvent): void;
}

/**
 * The payload memory for the windows of all nodes, in bytes. Buffers are rounded up to powers of
 * two.
 */
export const ATTACHMENT_BYTES = 2 * MAX_NODES * WINDOW.bytes;

/** The attachments of one replica. */
export class AttachmentServer {
  readonly admission: Admission<ReplicaLink>;
  readonly #pool: BufferPool;
  readonly #links = new Set<ReplicaLink>();
  readonly #post: (message: WorkerMessage) => void;
  #reported: readonly AttachmentStatus[] = [];
  #localReads: LocalReadCell | null = null;

  constructor(
    host: AttachmentHost,
    settings: AttachmentSettings,
    post: (message: WorkerMessage) => void,
  ) {
    this.#post = post;
    const pool = this.#pool = host.pool;
    this.admission = new Admission({
      acquire: (length) => pool.acquire(length),
      release: (buffer) => pool.release(buffer),
      note: (note) => host.note(note),
      sendData: (link, header, buffer) => link.sendData(header, buffer, 0, NO_HEAD),
      sendControl: (link, message) => link.sendControl(message),
      hangUp: (link) => {
        this.#links.delete(link);
        link.close();
      },
      submit: ({ id, kind, offset, length, buffer, fua }) =>
        host.request(id, kind, offset, length, buffer, fua),
      report: (attachments) => this.#report(attachments),
    }, settings);
  }

  /** Lets the relay of this node read from the replica's descriptor, if the disk is suitable. */
  start({ localReads, disk }: WorkerInit, replica: LockedReplica): void {
    const { disk: { fd }, watchFds: [, watchFd] } = replica;
    if (localReads === undefined || watchFd === undefined) return;
    const cell = new LocalReadCell(localReads);
    const readahead = prepareCachedReads(fd, readaheadOf(disk));
    if (readahead === null || !cell.claim(fd, readahead, watchFd)) return;
    this.#localReads = cell;
    this.admission.permit = cell.permit;
  }

  /** Ends local reads, so that the descriptor can be closed. */
  stop(): void {
    this.#localReads?.release();
    this.#localReads = this.admission.permit = null;
  }

  /** Takes over the authenticated link of a relay. */
  readonly accept = (link: ReplicaLink): void => {
    const { admission } = this;
    this.#links.add(link);
    link.listener = {
      frame: (_peer, header, buffer) => admission.frame(link, header, buffer),
      control: (_peer, message) => admission.control(link, message),
      failed: () => admission.disconnected(link),
    };
    admission.accepted(link, link.name.slice(RELAY_PREFIX.length));
    // The new link may be protected differently, although the admission sees no change.
    if (this.#reported.length > 0) this.#report(this.#reported);
  };

  #report(reported: readonly AttachmentStatus[]): void {
    this.#reported = reported;
    const attachments = reported.map((each) => {
      const { protection } = [...this.#links].findLast(({ name }) =>
        name === RELAY_PREFIX + each.node
      ) ?? {};
      return { ...each, ...(protection && { protection }) };
    });
    this.#post({ type: "attachments", attachments });
  }

  /** See `VolumeIo.answer`. */
  answer(request: number, errno: number): void {
    this.admission.answer(request, errno);
  }

  /** See `VolumeIo.replaceBuffer`. */
  replaceBuffer(request: number): number {
    return this.admission.replaceBuffer(request, (buffer) => {
      this.#pool.writeOff(buffer);
      return this.#pool.acquire(this.#pool.size(buffer));
    });
  }

  /** Submits the requests and sends the answers of this turn of the loop. */
  turn(): void {
    this.admission.turn();
    for (const link of this.#links) link.flush();
  }
}
