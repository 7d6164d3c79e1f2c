/** The commands that a relay receives, and the interface through which it acts. */
import type { Assignment, AttachmentEvent, AttachmentFault } from "../protocol/shared.ts";
import type { VolumeIo } from "../volume/types.ts";
import type { ControlMessage } from "../wire/link_frames.ts";
import type { BacklogIo, RelayRequest } from "./backlog.ts";
import type { AttachmentStatus } from "./types.ts";

/** Commands from the main thread. `open` and `close` are answered with their `id`. */
export type RelayCommand =
  | { readonly type: "assign"; readonly assignment: Assignment }
  /**
   * Serve clients in this epoch of their group, or read-only if it is 0. `continuity` is the one
   * that adopted clients have seen.
   */
  | {
    readonly type: "open";
    readonly id: number;
    readonly epoch: number;
    readonly continuity: string | null;
  }
  /** Stop serving clients. Unless it is `forced`, their requests are completed first. */
  | { readonly type: "close"; readonly id: number; readonly forced: boolean }
  /** Ask the Primary for the writers until it answers. This replaces an earlier question. */
  | { readonly type: "askWriters"; readonly question: number };

/** The messages from a relay to the main thread. */
export type RelayNews =
  | { readonly type: "opened"; readonly id: number; readonly continuity: string }
  | { readonly type: "refused"; readonly id: number; readonly fault: AttachmentFault }
  | { readonly type: "closed"; readonly id: number }
  | { readonly type: "writers"; readonly question: number; readonly nodes: readonly string[] }
  | AttachmentEvent;

/** What a relay knows about its attachment. */
export type RelayStatus = Omit<AttachmentStatus, "group" | "node">;

/** The data plane of a relay. No method may call the relay. */
export interface RelayIo extends BacklogIo, Pick<VolumeIo, "release" | "note"> {
  /** Connects to a node's replica. `connected` or `disconnected` follows. */
  dial(node: string): void;
  /** Closes the connection. Nothing of it is delivered afterwards. */
  hangUp(): void;
  /** Sends a message, in order with the frames. */
  sendControl(message: ControlMessage): void;
  /** Tries to read from this node's replica, for the clients of an epoch. See `ReadPermit.read`. */
  readLocally(request: RelayRequest, epoch: number): boolean;
  /** Offers clients a volume of this many bytes, or with null, ends the export. */
  offer(size: number | null): void;
  /** Sends a report to the main thread. */
  tell(news: RelayNews): void;
}
