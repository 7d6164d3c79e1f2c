/** The interfaces through which a resource places the processes that it starts under the guard. */

import type { KeptAddress } from "./service_address.ts";

/** The settings that start a child process under its group's guard. */
export interface Enclosure {
  /**
   * Takes the account, the directory, the file and the child's own command. It becomes the child,
   * or the child's reaper if `reaped` is set.
   */
  readonly command: (reaped: boolean) => readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly started: (pid: number) => void;
}

/** The properties of a unit that say where its processes are. */
export type UnitPlace = Readonly<Record<"Id" | "LoadState" | "Slice" | "ControlGroup", string>>;

/** The interface through which resources use the guard of their group. */
export interface ResourceGuard {
  /** Waits until the group's lease is valid. Rejects if the signal is aborted. */
  admit(signal: AbortSignal): Promise<void>;
  /** Whether the lease is missing now, or was after this time of CLOCK_BOOTTIME. */
  lapsedSince(time: number): boolean;
  /**
   * Returns the settings for a child process that starts a service, or undefined if there is no
   * guard.
   */
  enclosure(): Enclosure | undefined;
  /** Puts a resource's systemd unit, which is running or about to start, under the guard. */
  addUnit(resource: string, unit: UnitPlace): void;
  /** A container is about to run in the cgroup of this name. Returns false if the plan is full. */
  addCgroup(resource: string, name: string): boolean;
  /** This file lists the containers that an engine may still start; see `pending_starts.ts`. */
  addPendingStarts(path: string): void;
  /** Withdraws the units and cgroups of a resource, or only those whose names contain `part`. */
  release(resource: string, part?: string): void;
  /** Puts a resource's virtual IP address under the guard. */
  addAddress(resource: string, kept: KeptAddress): void;
  /** The guard sends this rtnetlink message when the lease expires. */
  addWithdrawal(resource: string, message: Uint8Array): void;
  /** A script is about to add this address for the resource. */
  addScriptAddress(resource: string, address: string): void;
  /** The script has removed its address. */
  dropScriptAddress(address: string): void;
}
