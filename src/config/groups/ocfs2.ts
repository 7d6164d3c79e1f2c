/** Reads `[ocfs2]`, and validates the mounts that are active on several nodes at once. */
import { HIGHEST_O2CB_NUMBER, type O2cbConfig, type O2cbNode } from "../ocfs2_types.ts";
import type { NodeSet } from "../sections/nodes.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import {
  duration,
  fail,
  type Field,
  integer,
  type Reader,
  readTable,
  table,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { formatDuration } from "../syntax/units.ts";
import { isInstance, writtenName } from "../constraints/instances.ts";
import {
  type ClusterConfig,
  DEFAULT_DISK_TIMEOUT,
  type GroupConfig,
  type MountResource,
  type VolumeConfig,
} from "../types.ts";
import { parseIp } from "../values/address.ts";
import type { Claims } from "../values/claims.ts";
import { boundAddressOf } from "../constraints/link_addresses.ts";

/** The defaults of o2cb. */
const PORT = 7777;
const DEAD_AFTER = 60_000;
const MAX_TIMEOUT_MS = 3_600_000;
/**
 * The milliseconds that `dead_after` must allow for a failover, in addition to the volume's
 * timeouts.
 */
const MARGIN = 10_000;
/** The default timeouts of a volume permit no lower `dead_after`. With 18 s, load has caused resets. */
const LEAST_ADVISED = 30_000;

/** The settings that determine how long a failover waits for fencing. */
export type Failover = Pick<ClusterConfig, "quorum" | "deadtime" | "fenceDelay">;

/** The context for validating the OCFS2 settings. */
export interface Ocfs2Context {
  readonly nodes: NodeSet;
  readonly volumes: readonly VolumeConfig[];
  readonly groupsTable: Field<TomlTable> | undefined;
  readonly claims: Claims;
  readonly problems: Problems;
}

/** Returns the groups with the settings of o2cb added to each mount of a volume in an instance. */
export function withOcfs2(
  written: TomlTable | undefined,
  groups: readonly GroupConfig[],
  context: Ocfs2Context,
  cluster: Failover | undefined,
): readonly GroupConfig[] {
  const { problems, groupsTable } = context;
  const volumeOf = ({ volume }: MountResource) =>
    context.volumes.find(({ name, shared }) => name === volume && shared);
  const uses = groups.filter(({ name }) => isInstance(name)).flatMap((group) =>
    group.resources.filter((each) => each.kind === "mount").filter(volumeOf).map((mount) => (
      {
        mount,
        node: group.candidates[0]!,
        at: groupsTable!.value.entries.get(writtenName(group.name))!.at,
      }
    ))
  );
  for (const [, [use]] of Map.groupBy(uses, ({ mount }) => mount.id)) {
    checkMount(use!.mount, use!.at, problems);
  }
  const users = [...new Set(uses.map(({ node }) => node))];
  if (written === undefined) {
    const why = `OCFS2 needs a permanent number for each node; add the table [ocfs2] with`;
    if (uses[0]) problems.error(uses[0].at, `${why} nodes = ${proposalFor(users)}`);
    return groups;
  }
  if (uses.length === 0 && !problems.failed) {
    problems.warning(
      written.at,
      "no group with everywhere = true mounts a shared volume; remove this table",
    );
  }
  const volumes = uses.map(({ mount }) => volumeOf(mount)!);
  const ocfs2 = readSettings(written, users, { ...context, volumes });
  if (cluster !== undefined && uses.length > 0 && !problems.failed) {
    for (const risk of resetRisks(ocfs2, volumes, cluster)) problems.warning(written.at, risk);
  }
  return groups.map((group) => ({
    ...group,
    resources: group.resources.map((each) =>
      uses.some(({ mount }) => mount === each) ? { ...each, ocfs2 } : each
    ),
  }));
}

/** The failovers that may outlast `dead_after`, although it has its minimum value or more. */
function resetRisks(
  { deadAfter }: O2cbConfig,
  volumes: readonly VolumeConfig[],
  { quorum, deadtime, fenceDelay }: Failover,
): string[] {
  const risks: string[] = [];
  if (deadAfter < LEAST_ADVISED) {
    risks.push(
      "under heavy load, o2cb may reset healthy nodes; set dead_after to at least " +
        `"${formatDuration(LEAST_ADVISED)}"`,
    );
  }
  const slow = volumes.find(({ diskTimeout = DEFAULT_DISK_TIMEOUT }) =>
    diskTimeout !== Infinity && diskTimeout + MARGIN > deadAfter
  );
  if (slow !== undefined) {
    risks.push(
      `if a disk of volume ${slow.name} hangs, o2cb may reset nodes before the volume fails over; ` +
        "make dead_after at least 10 s longer than the volume's disk_timeout",
    );
  }
  // A node with a good replica waits for up to four delays, and its device may need a fifth.
  const fenced = deadtime + 5 * fenceDelay + MARGIN;
  if (quorum === "fencing" && fenced > deadAfter) {
    risks.push(
      "if a node fails, o2cb may reset the other node before fencing has finished; set " +
        `dead_after to at least "${formatDuration(fenced)}"`,
    );
  }
  return risks;
}

function proposalFor(nodes: readonly string[]): string {
  const key = (name: string) => name.includes(".") ? `"${name}"` : name;
  return `{ ${nodes.map((name, index) => `${key(name)} = ${index + 1}`).join(", ")} }`;
}

function checkMount(
  { id, type, fsck, options }: MountResource,
  at: Place,
  problems: Problems,
): void {
  if (type !== "ocfs2") {
    return problems.error(
      at,
      `${id} is active on several nodes at once, which would destroy an ordinary file system. ` +
        'The only supported cluster file system is OCFS2; write the mount as a table with type = "ocfs2"',
    );
  }
  if (fsck === "always") {
    problems.error(
      at,
      `${id} cannot be checked while other nodes have it mounted; remove fsck = "always"`,
    );
  }
  const [, option] = /(?:^|,)(nocluster|heartbeat|cluster_stack)\b/.exec(options ?? "") ?? [];
  if (option !== undefined) {
    problems.error(
      at,
      `the option ${option} of ${id} interferes with locking between the nodes; remove it`,
    );
  }
}

function readSettings(
  written: TomlTable,
  users: readonly string[],
  context: Ocfs2Context,
): O2cbConfig {
  const { problems, claims, volumes } = context;
  return readTable(written, problems, (reader) => {
    const numbers = reader.required("nodes", table, proposalFor(users))?.value;
    const addresses = reader.optional("addresses", table)?.value;
    // The kernel refuses the highest port.
    const port = reader.optional("port", integer(1, 65_534));
    const deadAfter = reader.optional("dead_after", duration());
    // `dead_after` must outlast the I/O pause that an unresponsive attachment or replica causes,
    // because o2cb would otherwise reset the node.
    const least = MARGIN +
      2 *
        Math.max(
          2_000,
          ...volumes.map(({ shared, timeout }) => Math.max(shared!.attachTimeout, timeout)),
        );
    if (deadAfter !== undefined && deadAfter.value < least) {
      problems.error(
        deadAfter.at,
        "a failover could then make o2cb reset healthy nodes; write at least " +
          `"${
            formatDuration(least)
          }", which is 10 s more than twice the volume's attach_timeout or timeout`,
      );
    } else if (deadAfter !== undefined && deadAfter.value > MAX_TIMEOUT_MS) {
      problems.error(
        deadAfter.at,
        `this is too long; the maximum is ${formatDuration(MAX_TIMEOUT_MS)}`,
      );
    }
    const nodes = numbers === undefined ? [] : readMembers(numbers, addresses, users, context);
    for (const { address } of nodes) {
      claims.claim(`address ${address}:${port?.value ?? PORT}`, (port ?? written).at, problems);
    }
    return {
      port: port?.value ?? PORT,
      deadAfter: deadAfter?.value ?? Math.max(DEAD_AFTER, least),
      nodes,
    };
  });
}

function readMembers(
  numbers: TomlTable,
  addresses: TomlTable | undefined,
  users: readonly string[],
  context: Ocfs2Context,
): O2cbNode[] {
  const { nodes, claims, problems } = context;
  const members = readTable(
    numbers,
    problems,
    (reader) =>
      [...nodes.declared.keys()].flatMap((name) => {
        const read = integer(1, HIGHEST_O2CB_NUMBER);
        const number = users.includes(name)
          ? reader.required(name, read, "N, with a number that no other node has")
          : reader.optional(name, read);
        return number === undefined ? [] : [{ name, ...number }];
      }),
  );
  const given = addresses &&
    readTable(
      addresses,
      problems,
      (reader) => members.map(({ name }) => reader.optional(name, ipv4)?.value),
    );
  return members.flatMap(({ name, value: number, at }, index) => {
    claims.claim(`OCFS2 node number ${number}`, at, problems);
    const address = given?.[index] ?? defaultAddress(name, context);
    if (address !== undefined) return [{ name, number, address }];
    problems.error(
      at,
      `o2cb supports only IPv4; add an IPv4 address of ${name} to addresses in [ocfs2]`,
    );
    return [];
  }).sort((a, b) => a.number - b.number);
}

/**
 * Chooses a node's address for o2cb, preferably on the replication network. A network failure then
 * breaks the attachments too, and the cluster chooses a node that can continue. If only o2cb's
 * network failed, o2cb would choose the survivor by its node number.
 */
function defaultAddress(
  node: string,
  { nodes: { nodes }, volumes }: Ocfs2Context,
): string | undefined {
  const hostsOf = (wanted: string) =>
    nodes.find(({ name }) => name === wanted)?.links.map((link) => boundAddressOf(link) ?? "") ??
      [];
  const replicas = volumes[0]?.replicas ?? [];
  return [
    ...replicas.filter((each) => each.node === node).map(({ host }) => host),
    ...replicas.map((each) => hostsOf(node)[hostsOf(each.node).indexOf(each.host)] ?? ""),
    ...hostsOf(node),
  ].find((host) => parseIp(host)?.family === 4);
}

const ipv4: Reader<string> = (value, problems) => {
  const address = text(value, problems);
  if (address === undefined || parseIp(address)?.family === 4) return address;
  return fail(
    value,
    `${JSON.stringify(address)} is not an IPv4 address; write for example "192.0.2.1"`,
    problems,
  );
};

/** The changes of node numbers, which would let two nodes write to the same heartbeat sector. */
export function renumberings(
  before: readonly GroupConfig[],
  after: readonly GroupConfig[],
): string[] {
  const nodesOf = (groups: readonly GroupConfig[]) =>
    groups.flatMap(({ resources }) => resources)
      .flatMap((each) => each.kind === "mount" ? each.ocfs2 ?? [] : [])[0]?.nodes ?? [];
  const next = nodesOf(after);
  return nodesOf(before).flatMap((old) =>
    next.filter(({ name, number }) => (name === old.name) !== (number === old.number))
      .map((now) =>
        `ocfs2.nodes was ${old.name} = ${old.number}, becomes ${now.name} = ${now.number}`
      )
  );
}
