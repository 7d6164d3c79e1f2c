/** Stores a record that is known to be chosen, and maintains the indexes that depend on it. */
import type { Ballot, ClusterRecord, GroupRecord } from "../../protocol/messages.ts";
import {
  type ClusterState,
  isClusterRecord,
  logEvent,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { Attempt, Known, Register } from "../state/register_state.ts";
import { countAllVoters, recordSuccess } from "./attempts.ts";

/** Ends an attempt that has shown this record to be chosen. */
export function settle(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
  record: GroupRecord | ClusterRecord | null,
  ballot: Ballot | null,
): void {
  recordSuccess(register);
  register.confirmedAt = attempt.startedAt;
  if (attempt.electorate.needed >= 2) {
    register.jointAt = attempt.startedAt;
    state.pair.reported.delete(register.name);
  }
  const before = register.known?.record?.version ?? 0;
  const version = record?.version ?? 0;
  // A partly accepted value remains on its voters until a newer value replaces it.
  if (version > before) countAllVoters(register);
  if (version < before) {
    const text = `The voters returned an outdated cluster state (${register.name}), which is ` +
      "ignored. Check whether a node was restored from a backup or snapshot";
    logEvent(state, "error", "voters-rolled-back", text, { version, known: before });
    return;
  }
  if (register.known === null || version > before) requestHeartbeat(state);
  const at = register.known !== null && version === before ? register.known.at : state.now;
  setKnown(state, register, { record, ballot, at });
  // A peer that announced a higher version is wrong, or is ahead of this read. Its next
  // announcement causes another read.
  register.heardVersion = Math.min(register.heardVersion, version);
}

/** Replaces the known record of a register. Its version must not be lower than the previous one. */
export function setKnown(state: ClusterState, register: Register, known: Known): void {
  register.known = known;
  const { record } = known;
  if (record === null) return;
  const { reported } = state.pair;
  if (record.version >= (reported.get(register.name) ?? 0)) reported.delete(register.name);
  if (isClusterRecord(record)) return;
  for (const volume of Object.keys(record.volumes)) indexVolume(state, volume, register);
}

/** Remembers that a record or a draft in this register names the volume. */
export function indexVolume(state: ClusterState, volume: string, register: Register): void {
  const registers = state.registersOfVolume.get(volume) ?? new Set();
  state.registersOfVolume.set(volume, registers.add(register));
}

/** Stores a version that a peer reports as chosen. Returns whether it calls for a new read. */
export function recordReportedVersion(
  { pair: { reported } }: ClusterState,
  register: Register,
  version: number,
): boolean {
  const { name } = register;
  const known = register.known?.record?.version ?? 0;
  if (version > known && version > (reported.get(name) ?? 0)) reported.set(name, version);
  if (version <= register.heardVersion) return false;
  register.heardVersion = version;
  return version > known;
}

export function forgetReportedVersions({ pair }: ClusterState): void {
  pair.reported.clear();
}
