/** Determines which volumes of a group are copied at one moment. */
import type { Config, GroupConfig, VolumeConfig } from "../types.ts";
import { writtenName } from "./instances.ts";
import { attachedVolumes, usersOf } from "./shared.ts";

type Layout = Pick<Config, "groups" | "volumes">;
type Table = "snapshots" | "backup" | "offsite";

/** The schedule copies those volumes together that agree in these settings. */
const AGREEMENTS = {
  snapshots: {
    what: "snapshots",
    fix: 'stores, and the same "every" for its snapshots',
    of: ({ snapshots }: VolumeConfig) => snapshots && [snapshots.every],
  },
  backup: {
    what: "backups",
    fix: 'a backup table with the same "every" and "at"',
    of: ({ backup }: VolumeConfig) => backup && [backup.every, backup.at],
  },
  offsite: {
    what: "off-site copies",
    fix: 'an offsite table with the same "to" and "ssh_config"',
    of: ({ offsite }: VolumeConfig) => offsite && [offsite.to, offsite.sshConfig],
  },
} as const;

/** The groups whose services use a volume. For a shared volume, these are its users. */
export function servicesOf({ groups }: Layout, volume: string): GroupConfig[] {
  const users = usersOf(groups, volume);
  return users.length > 0 ? users : groups.filter((group) => ownVolumes(group).includes(volume));
}

/** The volume and all others of its group, sorted by name. A shared volume is always alone. */
export function groupVolumes({ groups, volumes }: Layout, volume: string): VolumeConfig[] {
  const names = groups.map(ownVolumes).find((each) => each.includes(volume)) ?? [volume];
  return names.sort().flatMap((name) => volumes.filter((each) => each.name === name));
}

/** The names of the volumes whose copies are meant to match this one's, including itself. */
export function copySet(layout: Layout, volume: string, table: Table): string[] {
  const all = groupVolumes(layout, volume);
  const own = all.find(({ name }) => name === volume);
  if (own?.[table] === undefined) return [volume];
  return all.filter((each) => keyOf(each, table) === keyOf(own, table)).map(({ name }) => name);
}

/** The names of the volumes that the schedule copies together with this one, including itself. */
export function scheduledSet(layout: Layout, volume: string, table: Table): string[] {
  const own = layout.volumes.find(({ name }) => name === volume);
  return own?.[table]?.every === undefined ? [volume] : copySet(layout, volume, table);
}

/**
 * Returns a warning for each group and kind of copy that cannot capture all volumes at the same
 * moment.
 */
export function momentWarnings({ groups, volumes }: Layout): string[] {
  const warnings = groups.flatMap((group) => {
    const names = [...ownVolumes(group), ...attachedVolumes(group)];
    const used = volumes.filter(({ name }) => names.includes(name));
    if (used.length < 2 || !used.some(({ snapshots }) => snapshots)) return [];
    const warning = (what: string, fix: string) =>
      `the ${what} of group ${writtenName(group.name)} do not capture the volumes ` +
      `${names.join(", ")} at one moment, so data that spans them may be unusable; ${fix}`;
    if (used.some(({ shared }) => shared)) {
      return [warning("snapshots", "a shared volume is always copied alone")];
    }
    return (["snapshots", "backup", "offsite"] as const)
      .filter((table) => new Set(used.map((each) => keyOf(each, table))).size > 1)
      .map((table) => warning(AGREEMENTS[table].what, `give each volume ${AGREEMENTS[table].fix}`));
  });
  return [...new Set(warnings)];
}

function keyOf(volume: VolumeConfig, table: Table): string {
  return JSON.stringify(AGREEMENTS[table].of(volume) ?? null);
}

/** The names of the volumes that a group lists as `volume` resources. */
export function ownVolumes({ resources }: GroupConfig): string[] {
  return resources.flatMap((each) => each.kind === "volume" ? [each.volume] : []);
}
