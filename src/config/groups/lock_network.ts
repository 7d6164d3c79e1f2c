/** Reads the keys that `[ocfs2]` and `[gfs2]` have in common. */
import {
  type ClusterFileSystem,
  HIGHEST_NODE_NUMBER,
  type LockNetwork,
  type LockNode,
} from "../lock_types.ts";
import type { NodeSet } from "../sections/nodes.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  fail,
  integer,
  type Reader,
  readTable,
  table,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { VolumeConfig } from "../types.ts";
import { parseIp } from "../values/address.ts";
import type { Claims } from "../values/claims.ts";
import { boundAddressOf } from "../constraints/link_addresses.ts";

/** The default ports of o2cb and of the DLM. */
const PORTS = { ocfs2: 7777, gfs2: 21064 } as const;

/** The context for validating the settings of a cluster file system. */
export interface LockContext {
  readonly nodes: NodeSet;
  readonly volumes: readonly VolumeConfig[];
  readonly claims: Claims;
  readonly problems: Problems;
}

/** Reads `nodes`, `addresses` and `port`. `users` are the nodes that mount the file system. */
export function readLockNetwork(
  type: ClusterFileSystem,
  { reader, at }: { readonly reader: TableReader; readonly at: TomlTable["at"] },
  users: readonly string[],
  context: LockContext,
): LockNetwork {
  const numbers = reader.required("nodes", table, proposalFor(users))?.value;
  const addresses = reader.optional("addresses", table)?.value;
  // o2cb refuses the highest port.
  const written = reader.optional("port", integer(1, 65_534));
  const port = written?.value ?? PORTS[type];
  const nodes = numbers === undefined ? [] : readMembers(type, numbers, addresses, users, context);
  for (const { address } of nodes) {
    context.claims.claim(`address ${address}:${port}`, written?.at ?? at, context.problems);
  }
  return { port, nodes };
}

/** A value for the key `nodes`. */
export function proposalFor(nodes: readonly string[]): string {
  const key = (name: string) => name.includes(".") ? `"${name}"` : name;
  return `{ ${nodes.map((name, index) => `${key(name)} = ${index + 1}`).join(", ")} }`;
}

function readMembers(
  type: ClusterFileSystem,
  numbers: TomlTable,
  addresses: TomlTable | undefined,
  users: readonly string[],
  context: LockContext,
): LockNode[] {
  const { nodes, claims, problems } = context;
  const members = readTable(
    numbers,
    problems,
    (reader) =>
      [...nodes.declared.keys()].flatMap((name) => {
        const read = integer(1, HIGHEST_NODE_NUMBER);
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
    claims.claim(`${type.toUpperCase()} node number ${number}`, at, problems);
    const address = given?.[index] ?? defaultAddress(name, context);
    if (address !== undefined) return [{ name, number, address }];
    problems.error(
      at,
      `${type === "ocfs2" ? "o2cb" : "the lock network of GFS2"} supports only IPv4; add an IPv4 ` +
        `address of ${name} to addresses in [${type}]`,
    );
    return [];
  }).sort((a, b) => a.number - b.number);
}

/**
 * Chooses a node's address for locks, preferably on the replication network. A network failure then
 * breaks the attachments too, and the cluster chooses a node that can continue. If only the lock
 * network failed, o2cb would choose the survivor by its node number, and GFS2 would block.
 */
function defaultAddress(
  node: string,
  { nodes: { nodes }, volumes }: LockContext,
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
