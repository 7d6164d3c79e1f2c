/**
 * An update empties each node first, so a package whose scripts migrate its data finds none, and the new
 * version then fails on the old data. Only the administrator can tell whether that was the cause.
 */
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { Config } from "../../config/types.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import type { Progress } from "./progress_file.ts";

/** An update that has stopped. */
export interface StoppedUpdate {
  readonly config: Config;
  readonly status: StatusDocument;
  readonly progress: Progress;
  /** The value of `--run`. */
  readonly command: string;
  /** The instruction for continuing the update. */
  readonly again: string;
}

/** The steps for each group with a volume that has failed on an updated node, and runs on an old one. */
export function migrationAdvice(update: StoppedUpdate): string[] {
  const { config, status, progress } = update;
  return status.groups.flatMap((group) => {
    const failedOn = Object.keys(group.failed ?? {});
    const updated = failedOn.find((node) => progress.done.includes(node));
    const active = group.owner ?? returningTo(update);
    const settings = config.groups.find(({ name }) => name === group.name);
    if (updated === undefined || active === undefined || settings === undefined) return [];
    const volumes = ownVolumes(settings);
    if (volumes.length === 0 || [...progress.done, ...failedOn].includes(active)) return [];
    return [
      `If a package of group ${group.name} migrates its data during an upgrade, it found no data on ` +
      `${updated}, because only the active node mounts the volumes. In that case, follow these ` +
      `steps while ${group.name} is running on ${active}:`,
      ...stepsFor(update, group, active, volumes).map((step, index) => `  ${index + 1}. ${step}`),
    ];
  });
}

/** The node that has left standby mode to take the group back, and whose packages are unchanged. */
function returningTo({ status, progress: { current } }: StoppedUpdate): string | undefined {
  const isUnchanged = current?.step === "standby" || current?.step === "run";
  return status.nodes
    .find(({ name, state }) => isUnchanged && name === current.node && state === "online")?.name;
}

function stepsFor(
  { config, status, command, again }: StoppedUpdate,
  { name }: GroupStatus,
  active: string,
  volumes: readonly string[],
): string[] {
  const hasSnapshots = config.volumes.every((it) => !volumes.includes(it.name) || it.snapshots);
  // Maintenance mode opens all start gates, so another package could start a second copy.
  const hasAllGroups = status.groups.every((it) => it.name === name || it.owner === active);
  const upgrade = hasAllGroups
    ? `migrate the data, which interrupts the service: ${command}`
    : `upgrade only the packages of ${name}, which migrates the data and interrupts the service.`;
  return [
    hasSnapshots
      ? `On ${active}, save the data: bascule snapshot create --group ${volumes[0]}`
      : `On ${active}, back up the data of ${name} yourself, because it has no snapshot store.`,
    `On ${active}, suspend failovers: bascule maintenance on`,
    `On ${active}, ${upgrade}`,
    `On ${active}, when the service works, allow failovers: bascule maintenance off`,
    `On ${active}, clear the failure: bascule cleanup ${name}`,
    `Then ${again}.`,
  ];
}
