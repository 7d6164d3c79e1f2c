/** Reads `[volumes.NAME.snapshots]`. */
import type { Place, Problems } from "../syntax/problem.ts";
import {
  boolean,
  duration,
  fail,
  type Field,
  integer,
  type Reader,
  readTable,
  size,
  table,
  type TableReader,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { GroupConfig, ReplicaConfig, SnapshotSettings, VolumeConfig } from "../types.ts";
import { boundedCommand } from "../values/bounded_command.ts";
import { momentWarnings } from "../constraints/volume_sets.ts";
import { readBackup, readOffsite } from "./backup.ts";

/** The smallest store, in bytes. */
export const MIN_STORE = 2 ** 20;
const MAX_STORE = 2 ** 40;
/**
 * The maximum number of scheduled snapshots to keep. It leaves room in the store for other kinds.
 */
export const MAX_KEPT = 56;
const HOOK_TIMEOUT = 20_000;

/** The settings of a volume that has stores but no `snapshots` table. */
const DEFAULT_SNAPSHOTS: SnapshotSettings = { freeze: true, beforeResync: true, keep: 24 };

/** The unix socket on which a node exports its snapshots of a volume. */
export function snapshotSocket(runtime: string, volume: string): string {
  return `${runtime}/${volume}@snapshots.sock`;
}

const storeSize: Reader<number> = (value, problems) => {
  const bytes = size(value, problems);
  if (bytes === undefined || bytes >= MIN_STORE && bytes <= MAX_STORE) return bytes;
  return fail(value, "the size of a snapshot store must be between 1MiB and 1TiB", problems);
};

/**
 * Returns a volume's `snapshots`, `backup` and `offsite` tables, which all require snapshot stores.
 */
export function snapshotTables(
  reader: TableReader,
): Record<"section" | "backupTable" | "offsiteTable", Field<TomlTable> | undefined> {
  return {
    section: reader.optional("snapshots", table),
    backupTable: reader.optional("backup", table),
    offsiteTable: reader.optional("offsite", table),
  };
}

/** Returns no key for a volume without stores, so that its configuration hash is unchanged. */
export function readSnapshots(
  { section, backupTable, offsiteTable }: ReturnType<typeof snapshotTables>,
  replicas: readonly ReplicaConfig[],
  at: Place,
  problems: Problems,
): Pick<VolumeConfig, "snapshots" | "backup" | "offsite"> {
  const lacking = replicas.filter(({ store }) => store === undefined).map(({ node }) => node);
  if (!section && !backupTable && !offsiteTable && lacking.length === replicas.length) return {};
  if (lacking.length > 0) {
    const fix = `add store = "/var/lib/bascule/NAME.store" for ${lacking.join(" and ")}`;
    problems.error(at, `snapshots need a store on every replica; ${fix}`);
  }
  const backup = backupTable && readBackup(backupTable.value, problems);
  const offsite = offsiteTable && readOffsite(offsiteTable.value, problems);
  const copies = { ...(backup && { backup }), ...(offsite && { offsite }) };
  if (section === undefined) return { snapshots: DEFAULT_SNAPSHOTS, ...copies };
  return readTable(section.value, problems, (reader) => {
    const hook = boundedCommand(HOOK_TIMEOUT, '["/usr/local/bin/quiesce"]');
    const bytes = reader.optional("size", storeSize);
    const every = reader.optional("every", duration(1000));
    const before = reader.optional("before", hook);
    const after = reader.optional("after", hook);
    const snapshots: SnapshotSettings = {
      ...(bytes && { size: bytes.value }),
      freeze: reader.optional("freeze", boolean)?.value ?? DEFAULT_SNAPSHOTS.freeze,
      beforeResync: reader.optional("before_resync", boolean)?.value ??
        DEFAULT_SNAPSHOTS.beforeResync,
      keep: reader.optional("keep", integer(1, MAX_KEPT))?.value ?? DEFAULT_SNAPSHOTS.keep,
      ...(every && { every: every.value }),
      ...(before && { before: before.value }),
      ...(after && { after: after.value }),
    };
    return { snapshots, ...copies };
  });
}

/**
 * Refuses a store that is on a file system of a group, where writes would wait for themselves. Warns
 * about a group whose volumes cannot be copied at one moment.
 */
export function checkStores(
  groups: readonly GroupConfig[],
  volumes: readonly VolumeConfig[],
  groupsAt: Place | undefined,
  problems: Problems,
): void {
  for (const text of momentWarnings({ groups, volumes })) problems.warning(groupsAt!, text);
  const stores = new Set(
    volumes.flatMap(({ replicas }) => replicas.flatMap((it) => it.store ?? [])),
  );
  const mounts = groups.flatMap(({ resources }) => resources.filter((it) => it.kind === "mount"));
  for (const { id, path } of mounts) {
    for (const store of [...stores].filter((store) => store.startsWith(`${path}/`))) {
      const fix = "move it to a local file system or device";
      problems.error(groupsAt!, `the snapshot store ${store} is on ${id}; ${fix}`);
    }
  }
}
