/**
 * The checkers' view of a world, which includes the state of all machines.
 *
 * A checker throws a `Violation` when a guarantee is broken. Some checkers observe the machines and
 * are notified of events. Others are called at moments that the simulation chooses.
 *
 * @module
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import type { Environment } from "../ground/environment.ts";
import type { Network } from "../hardware/network.ts";
import type { Machine } from "../machine/machine.ts";
import type { History } from "./history.ts";
import type { RegisterWatch } from "./register_watch.ts";

/**
 * The state that checkers can inspect: the machines, the chosen records and the clients' histories.
 */
export interface Observed extends Environment {
  readonly machines: readonly Machine[];
  /** The file that the operator wrote last. It differs from `config` only in a world with a layout. */
  readonly file: Config;
  /** The names of the groups in all variants. */
  readonly groupNames: ReadonlySet<string>;
  readonly network: Network;
  readonly registers: RegisterWatch;
  machine(name: string): Machine;
  /** Returns the reads and writes that the clients of a volume have observed. */
  history(volume: string): History;
}

/**
 * Returns the newest chosen record of the volume's group, if there is one. If the volume has been
 * in several groups, the one that was taken last has the highest epoch.
 */
export function recordOf(world: Observed, volume: string): GroupRecord | undefined {
  let newest: GroupRecord | undefined;
  for (const name of world.groupNames) {
    const record = world.registers.newest(`group:${name}`) as GroupRecord | undefined;
    if (record?.volumes[volume] === undefined) continue;
    if (newest === undefined || record.epoch > newest.epoch) newest = record;
  }
  return newest;
}

/** Ids of the replicas in the in-sync set of a volume. */
export function membersOf(world: Observed, volume: string): readonly string[] {
  return recordOf(world, volume)?.volumes[volume]?.upToDate ?? [];
}
