/** The messages between the main thread and the Worker of a relay. */
import type { WorkerCommand, WorkerInit, WorkerMessage } from "../control/messages.ts";
import type { AttachmentSettings, AttachmentStatus } from "../../attachment/types.ts";
import type { RelayCommand, RelayNews, RelayStatus } from "../../attachment/relay_types.ts";

/** Everything that the Worker needs. */
export interface RelayInit extends
  Pick<
    WorkerInit,
    | "cluster"
    | "encrypt"
    | "authenticate"
    | "export"
    | "device"
    | "size"
    | "orders"
    | "lease"
    | "stats"
    | "localReads"
  > {
  readonly type: "relay";
  readonly settings: AttachmentSettings;
}

/**
 * The commands that go through the socket pair. `peer` and `keys` precede the assignment of that
 * Primary.
 */
export type RelayWorkerCommand =
  | RelayCommand
  | { readonly type: "tune" }
    & Pick<RelayInit, "settings" | "export" | "device" | "encrypt" | "authenticate">
  | Extract<WorkerCommand, { type: "wake" | "keys" | "peer" | "client" | "end" }>;

/** The status of a relay, with the protection of its link. */
export type LinkedStatus = RelayStatus & Pick<AttachmentStatus, "protection">;

/** The messages that the Worker posts to the main thread. */
export type RelayMessage =
  | RelayNews
  | { readonly type: "status"; readonly status: LinkedStatus | null }
  | Extract<WorkerMessage, { type: "note" | "serving" | "ended" | "fatal" }>;
