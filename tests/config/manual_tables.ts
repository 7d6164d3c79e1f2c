/** The tables of keys in the configuration reference, and a valid configuration for each key. */
import { parseConfig } from "../../src/config/parse.ts";
import { textOf } from "../../tools/source_tree.ts";

/** The only source of the keys' descriptions in the JSON Schema, `explain` and bascule.toml(5). */
export const MANUAL = textOf("docs/reference/configuration.md");

/** A string is literal TOML, and an object becomes an inline table. */
type Value = string | { readonly [key: string]: Value };

const toToml = (value: Value): string =>
  typeof value === "string"
    ? value
    : `{ ${Object.entries(value).map(([key, each]) => `${key} = ${toToml(each)}`).join(", ")} }`;

/** Returns `value` with `change` merged into the nested table at the given key path. */
function merge(value: Value | undefined, [key, ...path]: readonly string[], change: Value): Value {
  const table = typeof value === "object" ? value : {};
  if (key !== undefined) return { ...table, [key]: merge(table[key], path, change) };
  return typeof change === "string" ? change : { ...table, ...change };
}

const node = (last: number) => ({ links: `["udp://192.0.2.${last}:6940"]` });
const replica = (last: number) => ({
  disk: '"/dev/sdb"',
  store: '"/dev/sdc"',
  address: `"198.51.100.${last}:6941"`,
});

const AWS = {
  kind: '"aws"',
  region: '"eu-west-1"',
  credentials_file: '"/etc/c"',
  interfaces: '{ node1 = "eni-1", node2 = "eni-2", witness = "eni-9" }',
};

/** A valid configuration into which the manual's examples are merged. */
const BASE: Value = {
  cluster: {
    name: '"web"',
    key_file: '"/etc/bascule/key"',
    keepalive: '"200ms"',
    deadtime: '"1s"',
    quorum: '"majority"',
    watchdog: { device: '"/dev/watchdog0"' },
  },
  nodes: { "node1": node(1), "node2": node(2), witness: node(9) },
  volumes: {
    data: {
      size: '"20GiB"',
      device: '"/dev/nbd0"',
      replicas: { "node1": replica(1), "node2": replica(2) },
    },
  },
  checks: { haproxy: { command: '["/bin/true"]' }, uplink: { interface: '"eth1"' } },
  providers: { cloud: AWS },
  groups: {
    proxy: { everywhere: "true", resources: '["systemd:proxy"]' },
    web: { resources: '["volume:data"]' },
    db: { resources: '["ip:192.0.2.77/24"]' },
  },
};

const program = '["/bin/true"]';
export const RESOURCES: Readonly<Record<string, Value>> = {
  volume: { volume: '"data"' },
  mount: { path: '"/srv"' },
  ip: { address: '"192.0.2.3/24"' },
  external: { address: '"203.0.113.7"', provider: '"cloud"' },
  route: { destination: '"default"', gateway: '"192.0.2.254"' },
  process: { name: '"web"', command: program, health: program },
  command: { name: '"web"', start: program, stop: program, status: program },
  systemd: { unit: '"nginx"' },
  lsb: { script: '"/etc/init.d/nginx"' },
  heartbeat: { script: '"Filesystem"' },
  ocf: { agent: '"heartbeat:Dummy"' },
  container: { name: '"site"' },
  compose: { name: '"shop"' },
  vm: { name: '"guest"', migrate: "true" },
};

const REHEARSED = '["volume:data", "mount:/a", "systemd:a", "systemd:srv.mount", "container:mail"]';
const EXPORT = { address: '"tcp://192.0.2.3:10809"', tls: '"none"', allow: '["192.0.2.0/24"]' };
const TLS = { certificate: '"/etc/bascule/nbd.pem"', key: '"/etc/bascule/nbd-key.pem"' };

/**
 * A table of keys in the manual, with its TOML path and its required keys. For an array of such
 * tables, `array` is its key.
 */
type Place = readonly [heading: string, path: string, needs: Value, array?: string];

/** The tables of the manual, in order. */
export const PLACES: readonly Place[] = [
  ["[cluster]", "cluster", {}],
  ["watchdog", "cluster watchdog", {}],
  ["alert and fence", "cluster alert", { command: program }],
  ["[paths]", "paths", {}],
  ["[status]", "status", { listen: '"0.0.0.0:6940"', allow: '["192.0.2.0/24"]' }],
  ["[notify]", "notify", {}],
  ["Mail channels", "notify channels admins", { kind: '"mail"', to: '["root"]' }],
  ["Webhook channels", "notify channels hook", { kind: '"slack"', url: '"https://example.org/x"' }],
  ["[hooks.NAME]", "hooks dns", { on: '["problem"]', command: program }],
  ["[power]", "power", { ups: '"rack@192.0.2.1"', user: '"bascule"', password_file: '"/etc/p"' }],
  ["[nodes.NAME]", "nodes node2", {}],
  ["Link tables", "nodes node2", { url: '"udp://192.0.2.2:6940"' }, "links"],
  ["Fence agents", "nodes node2 fence", { agent: '"ipmilan"' }],
  ["Several fence devices", "nodes node2 fence", { devices: '[{ agent = "ipmilan" }]' }],
  ["[volumes.NAME]", "volumes data", { shared: "true" }],
  ["replicas", "volumes data replicas node1", {}],
  ["snapshots", "volumes data snapshots", {}],
  ["before and after", "volumes data snapshots before", { command: program }],
  ["backup", "volumes data backup", { to: '"s3:https://s3/b"', credentials_file: '"/etc/c"' }],
  ["backup.test", "volumes data backup", { to: '"/backup"' }],
  ["offsite", "volumes data offsite", { to: '"/offsite"' }],
  ["export", "volumes data export", EXPORT],
  ["tls", "volumes data export", { ...EXPORT, tls: TLS }],
  ["tls", "volumes data export", { ...EXPORT, tls: { psk: '"/etc/bascule/nbd.psk"' } }],
  ["resync", "volumes data resync", {}],
  ["[ocfs2]", "ocfs2", { nodes: "{ node1 = 1 }" }],
  ["[gfs2]", "gfs2", { nodes: "{ node1 = 1 }" }],
  ["[checks.NAME]", "checks haproxy", {}],
  ["Hetzner providers", "providers p", { kind: '"hetzner"', token_file: '"/t"', servers: "{}" }],
  ["AWS providers", "providers p", AWS],
  ["Command providers", "providers p", { kind: '"command"', claim: program, holder: program }],
  ["[groups.NAME]", "groups web", { endpoint: '"http://192.0.2.3/"' }],
  ["Weighted checks", "groups web", { name: '"haproxy"' }, "checks"],
  ["rehearsal", "groups web", { resources: REHEARSED }],
  ["Common keys", "process", {}],
  ...Object.keys(RESOURCES).map((kind) => [kind, kind, {}] as const),
];

/** The export keys that apply only to a unix socket. */
const OF_UNIX = ["owner", "group", "mode"];
const UNIX = ["export", "volumes data export", { address: '"unix:/run/data.sock"' }] as const;
/** The places for the keys that exclude `url`. */
const WITHOUT_URL: Readonly<Record<string, Place>> = {
  url_file: ["Webhook channels", "notify channels hook", { kind: '"slack"' }],
  roaming: ["Link tables", "nodes node2", {}, "links"],
};

/** A file in which `change` is added to the table that a section of the manual describes. */
function fileWith([heading, path, needs, array]: Place, change: Value): string {
  const resource = RESOURCES[path];
  const at = path.split(" ");
  const base = heading === "rehearsal"
    ? merge(BASE, ["volumes", "data", "backup"], { to: '"/backup"' })
    : BASE;
  const inner = { "tls": ["tls"], "backup.test": ["test"], "rehearsal": ["rehearsal"] }[heading] ??
    [];
  const whole = array !== undefined
    ? merge(base, [...at, array], `[${toToml(merge(needs, [], change))}]`)
    : resource === undefined
    ? merge(merge(base, at, needs), [...at, ...inner], change)
    : merge(BASE, ["groups", "web"], {
      resources: `[${path === "volume" || path === "vm" ? "" : '"volume:data", '}${
        toToml(merge({ kind: `"${path}"`, ...resource as object }, [], change))
      }${path === "external" ? ', "systemd:web"' : ""}]`,
    });
  return Object.entries(whole).map(([key, value]) => `${key} = ${toToml(value)}\n`).join("");
}

/** A file in which a key of the table with this index has a value, which is written in TOML. */
export function fileWithKey(index: number, key: string, value: string): string {
  const [heading] = PLACES[index]!;
  return fileWith(
    heading === "export" && OF_UNIX.includes(key)
      ? UNIX
      : heading === "[checks.NAME]" && ["interface", "instance", "url"].includes(key)
      ? [heading, "checks other", {}]
      : WITHOUT_URL[key] ?? PLACES[index]!,
    { [key]: value, ...(key === "route_tables" && { provider: '"cloud"' }) },
  );
}

/** The keys that the parser accepts in the table with this index. */
export function acceptedKeys(index: number): string[] {
  const [why = ""] = errorsIn(fileWithKey(index, "no_such_key_anywhere", "1"));
  const keys = /^unknown key; the valid keys are (.*)$/.exec(why)?.[1]?.split(", ");
  if (keys === undefined) throw new Error(`${PLACES[index]![0]}: ${why}`);
  return keys;
}

export function errorsIn(text: string): string[] {
  return parseConfig(text, "").problems.filter(({ severity }) => severity === "error")
    .map(({ message }) => message);
}

/** The cells of a key. `otherwise` is the column "Default". */
export type Row = Readonly<Record<"key" | "description" | "otherwise" | "example", string>>;

/** The manual's tables of configuration keys, with the example value of each key. */
export const TABLES = [...MANUAL.matchAll(/^\| Key \| .*\n.*\n((?:\|.*\n)+)/gm)].map((found) => {
  const heading = MANUAL.slice(0, found.index).match(/^#+ .*$/gm)!.at(-1)!;
  const rows = [...found[1]!.matchAll(/^\| `(\w+)` \| (.*) \| (.*) \| `(.*)` \|$/gm)]
    .map((row): Row => ({
      key: row[1]!,
      description: row[2]!,
      otherwise: row[3]!,
      example: row[4]!,
    }));
  return {
    heading: heading.replace(/^#+ /, "").replaceAll("`", ""),
    lines: found[1]!.trim().split("\n").length,
    rows,
    examples: new Map(rows.map(({ key, example }) => [key, example])),
  };
});
