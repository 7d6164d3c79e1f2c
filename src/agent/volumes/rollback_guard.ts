/** Keeps a rollback and the users of a volume apart. */
import { errorMessage } from "../../base/errors.ts";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { isAlive, knownGroup, type ReadonlyState } from "../../cluster/queries.ts";
import { whenUnused } from "../../resource/mount/device_users.ts";
import type { Volumes } from "./volumes.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { usersOf } from "../../config/constraints/shared.ts";

/** Why a volume cannot be rolled back now, or null. */
export async function rollbackObstacle(
  state: ReadonlyState,
  volumes: Volumes,
  volume: string,
): Promise<string | null> {
  const group = [...state.groups.values()].find(({ config }) =>
    ownVolumes(config).includes(volume)
  );
  if (group === undefined) return `volume ${volume} is not part of any group`;
  const name = writtenName((usersOf(state.config.groups, volume)[0] ?? group.config).name);
  const isStopped = () => knownGroup(state, group)?.stopped && knownGroup(state, group)?.bare;
  const device = volumes.device(volume)?.path;
  try {
    if (device && isStopped()) await whenUnused(device, () => {});
  } catch (error) {
    return errorMessage(error);
  }
  if (!isStopped()) return `group ${name} is not stopped. Run "bascule stop ${name}" first`;
  const hasClients = (volumes.stats(volume)?.clients ?? 0) > (device ? 1 : 0);
  return hasClients ? `volume ${volume} has NBD clients. Disconnect them first` : null;
}

/** Why a group must not be started, or null. Other nodes know of a rollback from the heartbeats. */
export function startObstacle(state: ReadonlyState, volumes: Volumes, name: string): string | null {
  const findings = [...state.membership.peers.values()].filter(isAlive)
    .flatMap(({ heartbeat }) => heartbeat?.findings ?? []);
  const group = state.config.groups.find((each) => each.name === name);
  const unfinished = group && ownVolumes(group).find((volume) => {
    const { role, store } = volumes.report(volume) ?? {};
    if (store?.rollback !== undefined || store?.rollingBack !== undefined) return true;
    return role !== "Primary" && store?.peer === undefined &&
      findings.some(({ code, name }) => code === "rollback-unfinished" && name === volume);
  });
  if (unfinished === undefined) return null;
  return `group ${name} was not started, because the rollback or restore of volume ` +
    `${unfinished} has not finished. "bascule health" shows how to finish it`;
}

/**
 * Why a volume must not be promoted under this record, or null. A node that has not yet heard of a
 * rollback accepts `start`, so the replica itself has to keep the services off its data.
 */
export function promotionObstacle(
  volumes: Volumes,
  volume: string,
  { stopped, bare }: GroupRecord,
): string | null {
  if (stopped || bare || volumes.report(volume)?.store?.rollback === undefined) return null;
  return `the rollback or restore of volume ${volume} has not finished. Run "bascule stop" and ` +
    '"bascule cleanup" for the group, and then repeat the rollback or restore';
}
