/** Applies the record of a group to the local replicas of its volumes. */
import { lineageOf, type ReadonlyState } from "../../cluster/queries.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { promotionObstacle } from "./rollback_guard.ts";
import type { Volumes } from "./volumes.ts";

/** Passes each volume its part of a record that is known to be chosen. */
export function passRecord({ self }: ReadonlyState, volumes: Volumes, record: GroupRecord): void {
  const { epoch, version } = record;
  const mine = sameIncarnation(record.owner, self);
  for (const [volume, entry] of Object.entries(record.volumes)) {
    volumes.order(volume, { type: "record", epoch, version, mine, record: entry });
  }
}

/** Makes the local replica Primary under this record, or rejects with the reason why it must not be. */
export function promote(
  state: ReadonlyState,
  volumes: Volumes,
  volume: string,
  record: GroupRecord,
): Promise<void> {
  const entry = record.volumes[volume];
  const refusal = entry === undefined
    ? `volume ${volume} is missing from the group's cluster state`
    : promotionObstacle(volumes, volume, record);
  if (refusal !== null) return Promise.reject(new Error(refusal));
  return volumes.promote(volume, record, lineageOf(state, record), entry!);
}
