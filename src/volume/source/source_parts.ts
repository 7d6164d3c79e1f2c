/** What the Primary's end of the replication link needs from the rest of the volume. */
import type { Walks } from "../copying/walks.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { FlushPath } from "../requests/flush.ts";
import type { ReadPath } from "../requests/read.ts";
import type { WritePath } from "../requests/write.ts";

/** The parts that the link drives; set once all exist. */
export interface SourceParts {
  readonly log: ActivityLog;
  readonly writes: WritePath;
  readonly reads: ReadPath;
  readonly flushes: FlushPath;
  readonly walks: Walks;
  /** A dial closes any connection that the peer has opened, and no event reports that. */
  dialing(): void;
  /** The peer takes all blocks as dirty about this replica. */
  detached(): void;
  /** The peer, a member, is met again: says DETACH if it holds all that was answered. */
  resumeDetached(storageKept: boolean): boolean;
}
