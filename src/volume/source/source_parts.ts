/** What the Primary's end of the replication link needs from the rest of the volume. */
import type { Walks } from "../copying/walks.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { FlushPath } from "../requests/flush.ts";
import type { ReadPath } from "../requests/read.ts";
import type { WritePath } from "../requests/write.ts";

/**
 * The components that the link calls. They are supplied after all of them have been constructed.
 */
export interface SourceParts {
  readonly log: ActivityLog;
  readonly writes: WritePath;
  readonly reads: ReadPath;
  readonly flushes: FlushPath;
  readonly walks: Walks;
  /** A dial closes any connection that the peer has opened, and no event reports that. */
  dialing(): void;
  /** Called when the peer answers DETACHED. */
  detached(): void;
  /** Called when a diskless Primary has reconnected. See `Detachment.resume`. */
  resumeDetached(storageKept: boolean): boolean;
}
