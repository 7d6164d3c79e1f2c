/** Validates the mounts that are active on several nodes at once, and gives them their settings. */
import { isInstance, writtenName } from "../constraints/instances.ts";
import {
  CLUSTER_FILE_SYSTEMS,
  type ClusterFileSystem,
  isClusterFileSystem,
} from "../lock_types.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { type Field, readTable, table, type TableReader } from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { GroupConfig, MountResource, VolumeConfig } from "../types.ts";
import { type LockContext, proposalFor, readLockNetwork } from "./lock_network.ts";
import { type Failover, readOcfs2, resetRisks } from "./ocfs2.ts";

/** The mount options that would bypass or replace the locks between the nodes. */
const UNSAFE_OPTIONS = {
  ocfs2: /(?:^|,)(nocluster|heartbeat|cluster_stack)\b/,
  gfs2: /(?:^|,)(lockproto|locktable|hostdata|spectator|norecovery|meta)\b/,
} as const;

/** The mount of a shared volume in one instance. */
interface Use {
  readonly mount: MountResource;
  readonly volume: VolumeConfig;
  readonly group: GroupConfig;
  readonly at: Place;
}

/** Returns the groups with the lock settings added to each mount of a volume in an instance. */
export function withClusterMounts(
  root: TableReader,
  groups: readonly GroupConfig[],
  context: LockContext & { readonly groupsTable: Field<TomlTable> | undefined },
  cluster: Failover | undefined,
): readonly GroupConfig[] {
  const uses = groups.filter(({ name }) => isInstance(name)).flatMap((group) =>
    group.resources.filter((each) => each.kind === "mount").flatMap((mount): Use[] => {
      const volume = context.volumes.find(({ name, shared }) => name === mount.volume && shared);
      const { at } = context.groupsTable!.value.entries.get(writtenName(group.name))!;
      return volume === undefined ? [] : [{ mount, volume, group, at }];
    })
  );
  const distinct = [...Map.groupBy(uses, ({ mount }) => mount.id).values()].map(([use]) => use!);
  for (const { mount, at } of distinct) checkMount(mount, at, context.problems);
  checkGfs2(distinct.filter(({ mount }) => mount.type === "gfs2"), context.problems);
  const settings = new Map<unknown, MountResource>();
  for (const type of CLUSTER_FILE_SYSTEMS) {
    // A mount of any other type has been refused, and is probably meant to be OCFS2.
    const own = uses.filter(({ mount }) => (mount.type === "gfs2") === (type === "gfs2"));
    const found = readSettings(type, root.optional(type, table)?.value, own, context, cluster);
    for (const { mount } of own) settings.set(mount, { ...mount, ...found });
  }
  return groups.map((group) => ({
    ...group,
    resources: group.resources.map((each) => settings.get(each) ?? each),
  }));
}

function readSettings(
  type: ClusterFileSystem,
  written: TomlTable | undefined,
  uses: readonly Use[],
  all: LockContext,
  cluster: Failover | undefined,
): Pick<MountResource, ClusterFileSystem> {
  const context = { ...all, volumes: uses.map(({ volume }) => volume) };
  const { problems, volumes } = context;
  const users = [...new Set(uses.map(({ group }) => group.candidates[0]!))];
  const title = type.toUpperCase();
  if (written === undefined) {
    const why = `${title} needs a permanent number for each node; add the table [${type}] with`;
    if (uses[0]) problems.error(uses[0].at, `${why} nodes = ${proposalFor(users)}`);
    return {};
  }
  const { at } = written;
  if (uses.length === 0 && !problems.failed) {
    const why = `no group with everywhere = true mounts a shared volume as ${title}`;
    problems.warning(at, `${why}; remove this table`);
  }
  if (type === "gfs2") {
    const read = (reader: TableReader) => readLockNetwork(type, { reader, at }, users, context);
    return { gfs2: readTable(written, problems, read) };
  }
  const ocfs2 = readOcfs2(written, users, context);
  if (cluster !== undefined && uses.length > 0 && !problems.failed) {
    for (const risk of resetRisks(ocfs2, volumes, cluster)) problems.warning(at, risk);
  }
  return { ocfs2 };
}

function checkMount(
  { id, type, fsck, options }: MountResource,
  at: Place,
  problems: Problems,
): void {
  if (!isClusterFileSystem(type)) {
    return problems.error(
      at,
      `${id} is active on several nodes at once, which would destroy an ordinary file system. ` +
        "The supported cluster file systems are OCFS2 and GFS2; write the mount as a table with " +
        'type = "ocfs2" or type = "gfs2"',
    );
  }
  if (fsck === "always") {
    problems.error(
      at,
      `${id} cannot be checked while other nodes have it mounted; remove fsck = "always"`,
    );
  }
  const [, option] = UNSAFE_OPTIONS[type].exec(options ?? "") ?? [];
  if (option !== undefined) {
    problems.error(
      at,
      `the option ${option} of ${id} interferes with locking between the nodes; remove it`,
    );
  }
}

function checkGfs2([first, ...others]: readonly Use[], problems: Problems): void {
  if (first === undefined) return;
  // All lockspaces of a kernel share its connections, whose removal tells it that a member has failed.
  for (const { mount, at } of others) {
    problems.error(
      at,
      `a cluster can have only one GFS2 mount, and ${first.mount.id} is one already; make ` +
        `${mount.id} a bind mount of a directory in it, or use OCFS2`,
    );
  }
  if (first.group.onStopFailure === "self-fence") return;
  problems.error(
    first.at,
    `a node that has lost its volume cannot unmount ${first.mount.id}, and must be reset; add ` +
      'on_stop_failure = "self-fence" to this group, and a watchdog to [cluster]',
  );
}

/** The limits of the configuration's GFS2 mount that a program could run into. */
export function lockNotes(groups: readonly GroupConfig[]): string[] {
  const mount = mountsOf(groups).find(({ gfs2 }) => gfs2 !== undefined);
  return mount === undefined || mount.options?.split(",").includes("localflocks") ? [] : [
    `POSIX (fcntl) locks on ${mount.path} fail with ENOLCK, whereas flock works across the nodes. ` +
    'If a program needs them, options = "localflocks" makes both kinds local to each node. OCFS2 ' +
    "has local POSIX locks and keeps flock across the nodes",
  ];
}

/** The changes of node numbers, which would let two nodes write to the same sector. */
export function renumberings(
  type: ClusterFileSystem,
  before: readonly GroupConfig[],
  after: readonly GroupConfig[],
): string[] {
  const nodesOf = (groups: readonly GroupConfig[]) =>
    mountsOf(groups).flatMap((each) => each[type] ?? [])[0]?.nodes ?? [];
  const next = nodesOf(after);
  return nodesOf(before).flatMap((old) =>
    next.filter(({ name, number }) => (name === old.name) !== (number === old.number))
      .map((now) =>
        `${type}.nodes was ${old.name} = ${old.number}, becomes ${now.name} = ${now.number}`
      )
  );
}

function mountsOf(groups: readonly GroupConfig[]): MountResource[] {
  return groups.flatMap(({ resources }) => resources).filter((each) => each.kind === "mount");
}
