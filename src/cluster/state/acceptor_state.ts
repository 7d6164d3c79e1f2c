/** The state of the local voter. */
import type { Reservation } from "../../protocol/config_hints.ts";
import type { Ballot, Grant, Proposal, RegisterName } from "../../protocol/messages.ts";

/**
 * The state of the local voter. `voterId`, `promised` and `accepted` are restored from the voter
 * log.
 */
export interface Acceptor {
  readonly voterId: string;
  readonly promised: Map<RegisterName, Ballot>;
  readonly accepted: Map<RegisterName, { readonly ballot: Ballot; readonly proposal: Proposal }>;
  /** By volume, the registers whose accepted records have ever named it in this run. */
  readonly volumeRegisters: Map<string, Set<RegisterName>>;
  /**
   * Until this time the voter refuses all takes, because it does not know which earlier grants are
   * still valid.
   */
  restartedUntil: number;
  readonly hold: HoldState;
  readonly granted: Map<string, Granted>;
  /**
   * The end of each refusal window, by group and owner node. No other node may take the group
   * before then.
   */
  readonly windows: Map<string, Map<string, number>>;
  /** The reservations, oldest first. They survive a restart, but their end times do not. */
  reservations: readonly KeptReservation[];
}

/** The file that tells a restarted agent for how long it must refuse takes. */
export interface HoldState {
  /** The durable length in milliseconds. No longer window may be granted. */
  stored: number;
  /** The length that is being written, or null. */
  writing: number | null;
  /** After a failed write, no other begins before this time. */
  retryAt: number;
  /** For each length of a window, the time until which the file must cover it. */
  readonly needed: Map<number, number>;
  /** When the last hold for a restart in place ends. */
  until: number;
}

/** A reservation with the end of the last window that it was made for. */
export interface KeptReservation extends Reservation {
  until: number;
}

/** The newest grant for a group, and the local time at which it was given or first seen. */
export interface Granted {
  readonly grant: Grant;
  readonly at: number;
}

/** Stores an accepted proposal, and indexes the volumes that it names. */
export function setAccepted(
  { accepted, volumeRegisters }: Pick<Acceptor, "accepted" | "volumeRegisters">,
  register: RegisterName,
  vote: { readonly ballot: Ballot; readonly proposal: Proposal },
): void {
  accepted.set(register, vote);
  const { value } = vote.proposal;
  for (const volume of "volumes" in value ? Object.keys(value.volumes) : []) {
    volumeRegisters.set(volume, (volumeRegisters.get(volume) ?? new Set()).add(register));
  }
}

/** Discards the accepted values of all registers except the cluster's. */
export function forgetGroupValues({ accepted }: Acceptor): void {
  for (const name of [...accepted.keys()]) if (name !== "cluster") accepted.delete(name);
}
