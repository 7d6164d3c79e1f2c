/**
 * Finds the records that name a volume. There are several if the volume has belonged to another
 * group or its group was renamed. Only the record with the latest epoch determines which replicas
 * hold the data.
 */
import type { GroupHints, VolumeUse } from "../../../protocol/group_hints.ts";
import { ownEra } from "../../register/era.ts";
import { isClusterRecord, type ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";

/** The uses of a volume in the records that the local voter holds. */
function acceptedUses({ acceptor }: ReadonlyState, volume: string): VolumeUse[] {
  const uses: VolumeUse[] = [];
  for (const register of acceptor.volumeRegisters.get(volume) ?? []) {
    const value = acceptor.accepted.get(register)?.proposal.value;
    if (!value || isClusterRecord(value) || !Object.hasOwn(value.volumes, volume)) continue;
    uses.push({ volume, group: register.slice("group:".length), epoch: value.epoch });
  }
  return uses;
}

/** What a heartbeat states: the latest use of each volume that several records name. */
export function statedVolumeUses(state: ReadonlyState): Pick<GroupHints, "volumeUses"> {
  const volumeUses = [...state.acceptor.volumeRegisters.keys()]
    .map((volume) => acceptedUses(state, volume))
    .filter((uses) => uses.length > 1)
    .map((uses) => uses.reduce((latest, use) => use.epoch > latest.epoch ? use : latest));
  return volumeUses.length === 0 ? {} : { volumeUses };
}

/** Where the records of other groups name volumes of this group, as far as any voter has told. */
export function usesElsewhere(
  state: ReadonlyState,
  { config, volumes }: Pick<ReadonlyGroup, "config"> & { volumes: readonly { name: string }[] },
): VolumeUse[] {
  if (volumes.length === 0) return [];
  const told = [...state.membership.peers.values()].flatMap(({ heartbeat }) =>
    (heartbeat?.era ?? 0) === ownEra(state) ? heartbeat?.volumeUses ?? [] : []
  );
  const isOwn = (volume: string) => volumes.some(({ name }) => name === volume);
  return [...volumes.flatMap(({ name }) => acceptedUses(state, name)), ...told]
    .filter(({ group, volume }) => group !== config.name && isOwn(volume));
}
