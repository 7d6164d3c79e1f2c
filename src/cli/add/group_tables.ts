/** Writes the tables of a new group and of its volume, for `add` and `init`. */
import type { Discovery } from "../../admin/discovery/discovery.ts";
import { listed } from "../../base/format.ts";
import { acknowledgesUnflushed, isStatelessBackend } from "../../base/known_services.ts";
import { tomlArray, tomlKey, tomlString } from "../../base/quote.ts";
import { needsAnswer, protocolOf } from "../../base/service_protocols.ts";
import { reasonsOf } from "./proposal.ts";

/**
 * The directory in which the volumes are mounted whose parts the services see through bind mounts.
 * An SELinux relabelling would give the data the labels of this second path. The policies exempt only
 * temporary directories, /mnt/NAME and /media/NAME, and administrators often mount something on /mnt.
 */
const MOUNTS = "/media/bascule";

/** A configuration line or an error message, with the command-line option that caused it. */
export type TextWithOption = readonly [text: string, option?: string];

/** One side of a new volume. */
export interface ReplicaDraft {
  readonly node: string;
  readonly disk: string;
  /** The replication addresses, in order of preference. */
  readonly addresses: readonly string[];
  readonly metaDisk?: string | undefined;
  readonly store?: string | undefined;
}

/** The settings of a new group, as they were typed or observed. */
export interface GroupDraft {
  readonly name: string;
  readonly prefer: readonly string[];
  /** The node on which the services run now. */
  readonly origin?: string | undefined;
  readonly volume?: {
    readonly name: string;
    readonly size: string;
    readonly replicas: readonly ReplicaDraft[];
  } | undefined;
  /** A mount point that the administrator has chosen instead of bind mounts. */
  readonly mount?: string | undefined;
  readonly services: readonly string[];
  readonly addresses: readonly string[];
  readonly ping: readonly string[];
  /** These replace the observed ones. */
  readonly endpoints?: readonly string[] | undefined;
  readonly health?: ReadonlyMap<string, string> | undefined;
  readonly found?: Discovery | undefined;
  /** The paths in /etc that the other nodes need, although the comparison would not find them. */
  readonly copied?: readonly string[] | undefined;
}

/** Labels lines with their option. */
export function from(option: string, ...lines: string[]): TextWithOption[] {
  return lines.map((line) => [line, option]);
}

/** Returns no lines for a group without resources. */
export function groupTables(draft: GroupDraft): TextWithOption[] {
  const { name, prefer, origin, ping, found, copied = [] } = draft;
  const addresses = from("--address", ...draft.addresses.map((address) => entry(`ip:${address}`)));
  const services = from("--service", ...serviceLines(draft));
  const resources = [
    ...storageLines(draft),
    ...found?.needsAddress ? [...addresses, ...services] : [...services, ...addresses],
  ];
  if (resources.length === 0) return [];
  const links = draft.volume && draft.mount === undefined ? found?.links ?? [] : [];
  const excepted = found?.excepted ?? [];
  return [
    ...volumeLines(draft),
    ...from("--name", "", `[groups.${tomlKey(name)}]`),
    [`prefer = ${tomlArray(prefer)}`, "--server"],
    ...origin === undefined ? [] : from(
      "",
      '# "bascule apply" takes the accounts, packages, settings and first data from this node.',
      `origin = ${tomlString(origin)}`,
    ),
    ...links.length + copied.length === 0 ? [] : from(
      "--data",
      "# Each node needs these files, or these symbolic links to the data.",
      `compare = ${tomlArray([...new Set([...copied, ...links])])}`,
    ),
    ...excepted.length === 0 ? [] : from(
      "--local",
      "# These stay on each node. They are neither copied nor reported.",
      `compare_except = ${tomlArray(excepted)}`,
    ),
    ...ping.length === 0 ? [] : from("--ping", `ping = ${tomlArray(ping)}`),
    ...endpointLines(draft.endpoints ?? found?.endpoints ?? []),
    ["# Resources start in this order and stop in reverse order."],
    ["resources = ["],
    ...resources,
    ["]"],
  ];
}

function entry(resource: string): string {
  return `  ${tomlString(resource)},`;
}

/** A path may contain a line break, which would end the comment. */
function comment(text: string): string {
  return `  # ${text.replace(/\p{Cc}/gu, " ")}.`;
}

function volumeLines({ volume }: GroupDraft): TextWithOption[] {
  if (volume === undefined) return [];
  const table = `volumes.${tomlKey(volume.name)}`;
  const replicas = volume.replicas.map(({ node, disk, metaDisk, store, addresses }) => {
    const pairs = Object.entries({ disk, meta_disk: metaDisk, store })
      .flatMap(([key, value]) => value === undefined ? [] : `${key} = ${tomlString(value)}`);
    const address = addresses.length === 1 ? tomlString(addresses[0]!) : tomlArray(addresses);
    return `${tomlKey(node)} = { ${pairs.join(", ")}, address = ${address} }`;
  });
  return [
    ...from("--name", "", `[${table}]`),
    [`size = ${tomlString(volume.size)}`, "--size"],
    ...from("--disk", "", `[${table}.replicas]`, ...replicas),
  ];
}

function storageLines({ volume, mount, services, found }: GroupDraft): TextWithOption[] {
  const own = volume === undefined ? [] : from("--disk", entry(`volume:${volume.name}`));
  if (mount !== undefined) return [...own, ...from("--mount", ...mountLines(mount, services))];
  const data = found?.directories.filter(({ place }) => place === "volume") ?? [];
  if (volume === undefined || data.length === 0) return own;
  const root = `${MOUNTS}/${volume.name}`;
  const binds = data.flatMap((each) => [
    comment(`${each.path}: ${reasonsOf(each)}`),
    `  { kind = "mount", path = ${tomlString(each.path)}, bind = ${
      tomlString(root + each.path)
    } },`,
  ]);
  return [...own, ...from("--data", ...mountLines(root, services), ...binds)];
}

/** The clients of a file server may delete their own copy at once, so even the last file must survive. */
function mountLines(path: string, services: readonly string[]): string[] {
  const servers = services.map((name) => name.replace(/^\w+:/, "")).filter(acknowledgesUnflushed);
  if (servers.length === 0) return [entry(`mount:${path}`)];
  return [
    comment(
      `Without "sync", a power cut could lose the last file that ${
        listed(servers)
      } has acknowledged`,
    ),
    `  { kind = "mount", path = ${tomlString(path)}, options = "sync" },`,
  ];
}

function serviceLines({ services, found, health = found?.health }: GroupDraft): string[] {
  return services.map((name) => {
    const resource = name.includes(":") ? name : `systemd:${name}`;
    const unit = resource.replace(/^systemd:/, "");
    if (isStatelessBackend(unit)) {
      return `  { kind = "systemd", unit = ${tomlString(unit)}, stop_timeout = "10s" },`;
    }
    const checked = withHealth(resource, health?.get(name));
    return checked ? `  ${checked},` : entry(resource);
  });
}

/** The table form of a service with a health check, if the URL needs its answer. */
function withHealth(resource: string, url = ""): string | undefined {
  const [, kind = "", name = ""] = /^(systemd|lsb|container|compose):([\w.@-]+)$/.exec(resource) ??
    [];
  if (kind === "" || !protocolOf(url) || !needsAnswer(url)) return undefined;
  const key = kind === "systemd" ? "unit" : kind === "lsb" ? "script" : "name";
  const value = tomlString(kind === "lsb" ? `/etc/init.d/${name}` : name);
  return `{ kind = "${kind}", ${key} = ${value}, health = ${tomlString(url)} }`;
}

function endpointLines(urls: readonly string[]): TextWithOption[] {
  return urls.length === 0 ? [] : from(
    "--endpoint",
    "# The other nodes request this regularly. If they all fail, the verdict is DOWN.",
    `endpoint = ${urls.length === 1 ? tomlString(urls[0]!) : tomlArray(urls)}`,
  );
}
