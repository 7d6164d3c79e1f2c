/** The state of the local voter. */
import type { Reservation } from "../../protocol/config_hints.ts";
import type { Ballot, Grant, Proposal, RegisterName } from "../../protocol/messages.ts";

/** State of the voter: the first three are durable, the rest is lost in a restart. */
export interface Acceptor {
  readonly voterId: string;
  readonly promised: Map<RegisterName, Ballot>;
  readonly accepted: Map<RegisterName, { readonly ballot: Ballot; readonly proposal: Proposal }>;
  /** By volume, the registers whose accepted records have ever named it in this run. */
  readonly volumeRegisters: Map<string, Set<RegisterName>>;
  /** Until then it does not know whom it granted what, and takes nothing from anybody. */
  restartedUntil: number;
  /** Whether the next run would know that a hold was given, and until when one may be open. */
  readonly hold: { file: "absent" | "asked" | "durable"; until: number };
  readonly granted: Map<string, Granted>;
  /** By group and node: until when no other node may take the group from that one. */
  readonly windows: Map<string, Map<string, number>>;
  /** The newest last. They are remembered over a restart, without their times. */
  reservations: readonly KeptReservation[];
}

/** A reservation with the end of the last window that it was made for. */
export interface KeptReservation extends Reservation {
  until: number;
}

/** The newest grant for a group and when it was given or first seen, by the own clock. */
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
