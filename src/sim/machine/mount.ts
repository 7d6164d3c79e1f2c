/** Simulates a user of an attached volume, such as a mounted file system. */
import type { ClientRequest } from "./client_request.ts";

/** A mount lasts from the start of its group to the stop, even if a later agent adopts it. */
export interface Mount {
  readonly volume: string;
  readonly group: string;
  readonly node: string;
  readonly continuity: string;
  epoch: number;
  /** The requests without an answer. After an adoption, the kernel sends them again. */
  readonly pending: Set<ClientRequest>;
  /** Passes a request to the relay. It is null while no agent serves the mount. */
  submit: ((request: ClientRequest) => void) | null;
}

/** Keeps the mounts of all machines, and is told what reaches a Primary. */
export interface SharingObserver {
  readonly mounts: Set<Mount>;
  /** The Primary of this epoch is about to carry out the write of a value. */
  submitted(volume: string, epoch: number, value: number): void;
}
