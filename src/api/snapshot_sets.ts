/** Applies a command to all volumes of a group. */
import type { Interactive } from "../base/terminal.ts";
import { groupVolumes, servicesOf } from "../config/constraints/volume_sets.ts";
import { writtenName } from "../config/constraints/instances.ts";
import { attachedVolumes } from "../config/constraints/shared.ts";
import { pause } from "../os/process/timers.ts";
import type { CopyKind } from "../snapshot/names.ts";
import { storeOf, type Subject, tell } from "./snapshots.ts";

/** How often to poll for a new snapshot, and the milliseconds between two attempts. */
const [CHECKS, INTERVAL] = [30, 100];

/** The group that an administrator stops and starts in order to overwrite this volume. */
export function serviceName({ config, volume }: Subject): string {
  return writtenName(servicesOf(config, volume.name)[0]!.name);
}

/** The names of these volumes. */
export function namesOf(members: readonly Subject[]): string[] {
  return members.map(({ volume }) => volume.name);
}

/** "volume data" or "volumes data, wal". */
export function volumesText(names: readonly string[]): string {
  return `volume${names.length > 1 ? "s" : ""} ${names.join(", ")}`;
}

/** Returns the volumes of the subject's group for which `table` is configured, sorted by name. */
export function groupOf(subject: Subject, table: "snapshots" | CopyKind): Subject[] {
  return groupVolumes(subject.config, subject.volume.name).filter((volume) => volume[table])
    .map((volume) => ({ ...subject, volume }));
}

/**
 * Returns the volumes on which a command acts, and warns if the service also uses other volumes.
 */
export function selectMembers(
  subject: Subject,
  table: "snapshots" | "backup",
  { group: wholeGroup, terminal }: Interactive & { readonly group: boolean },
): Subject[] {
  const { config, volume: { name } } = subject;
  const possible = groupOf(subject, table);
  const members = wholeGroup ? possible : [subject];
  const used = servicesOf(config, name).flatMap((group) => [
    ...group.resources.flatMap((each) => each.kind === "volume" ? [each.volume] : []),
    ...attachedVolumes(group),
  ]);
  const omitted = [...new Set(used).difference(new Set(namesOf(members)))];
  if (omitted.length === 0) return members;
  terminal.printError(
    `warning: this leaves out ${volumesText(omitted)} of group ${serviceName(subject)}, so data ` +
      "that spans the volumes may not match. " +
      (possible.length > members.length ? "To avoid that, add --group" : 'See "bascule check"'),
  );
  return members;
}

/** Takes a snapshot of all members at one moment. */
export async function takeTogether(
  members: readonly Subject[],
  what: "create" | CopyKind,
  name: string,
): Promise<void> {
  const first = members[0]!;
  if (members.length === 1) return void await tell(first, what, name);
  await tell(first, what, name, { together: namesOf(members) });
  // Wait until every volume lists the snapshot. On a passive node, the reply can arrive before
  // that.
  for (let check = 0; check < CHECKS; check++, await pause(INTERVAL)) {
    const stores = await Promise.all(members.map(storeOf));
    if (stores.every(({ snapshots }) => snapshots.some((each) => each.name === name))) break;
  }
}
