/**
 * The intermediate form of an imported configuration. The readers of the old formats fill it in,
 * `finish.ts` completes it, and `write.ts` writes it as TOML.
 *
 * @module
 */

import { isPlainName } from "../../config/values/names.ts";
import type { Device, Level, MethodDraft } from "./fence_devices.ts";
import type { Item, Severity } from "../tree/item.ts";
import { type Settings, tomlTable } from "./toml.ts";

/** Facts that are not in the files, but that this machine may know. */
export interface HostFacts {
  /** The IP addresses of a host, as listed in `/etc/hosts`. */
  addressesOf(host: string): readonly string[];
  /** The size of a block device in bytes, or undefined if this machine does not have it. */
  sizeOf(device: string): number | undefined;
  /** The text of a script, an empty string for a binary, or undefined if it cannot be read. */
  scriptAt?(path: string): string | undefined;
}

/** `[cluster]`, with durations in milliseconds. */
export interface ClusterDraft {
  name?: string;
  keepalive?: number;
  deadtime?: number;
  warntime?: number;
  initdead?: number;
  pingSettle?: number;
  /** The `failback` of the groups that have none of their own. */
  failback?: string;
  watchdog?: string;
  quorum: "majority" | "fencing" | "survivor";
  /** The program that powers off the node named in its argument. */
  fence?: string;
  readonly ping: Set<string>;
}

export interface NodeDraft {
  readonly name: string;
  /** Its position in the order in which the nodes were found. */
  readonly serial: number;
  /** The key of `realNames` that gives a placeholder its name. */
  alias?: string;
  witness: boolean;
  /** Whether the importer made up the name. */
  isPlaceholder: boolean;
  /** Which node a placeholder stands for, such as "the node of a.conf". */
  origin?: string;
  /** Whether the name is only a label, such as a router ID, which may not be the host name. */
  isLabel?: boolean;
  /** Whether the old cluster manager lists it, as opposed to DRBD alone. */
  isMember: boolean;
  /** The node's ID in corosync and Pacemaker. */
  id?: string;
  /** The node's heartbeat addresses, one for each network. */
  links: string[];
  /** The DNS name of a witness, which becomes its link if no address is known. */
  dnsName?: string;
  /** The node's other known addresses, which can become links. */
  readonly addresses: Set<string>;
  /** The devices of serial cables to the other node. */
  readonly lines: string[];
  /** The methods with which other nodes fence it, in order. */
  readonly fence: MethodDraft[];
}

export interface ReplicaDraft {
  readonly node: NodeDraft;
  readonly disk: string;
  /** The replication addresses as `HOST:PORT`, in order of preference. */
  readonly addresses: string[];
}

/** One volume of a DRBD resource. */
export interface VolumeDraft {
  readonly name: string;
  /** The name of the DRBD resource. */
  readonly resource: string;
  /** The DRBD device, such as `/dev/drbd0`. */
  readonly oldDevice: string;
  /** The device that replaces it, such as `/dev/nbd0`. */
  readonly device: string;
  size: number | undefined;
  /** Whether several nodes can use it at once. */
  shared: boolean;
  /** Whether a group on every node mounts it as GFS2, and not as OCFS2. */
  holdsGfs2?: boolean;
  readonly replicas: readonly ReplicaDraft[];
  /** Further keys and their values in TOML. */
  readonly settings: Map<string, string>;
}

/** A resource in TOML, with a hint that is written above it. */
export interface ResourceDraft {
  readonly toml: string;
  readonly hint?: string;
  /** The name of its unit, script or resource agent, if it has no `health` yet. */
  readonly service?: string;
  /**
   * For a virtual machine: the same resource with live migration, used if its group permits that.
   */
  readonly migrating?: string;
}

export class GroupDraft {
  prefer: readonly NodeDraft[] = [];
  failback: string | undefined;
  /** Further keys and their values in TOML. */
  readonly settings = new Map<string, string>();
  /** Whether the group runs on all its nodes at once. */
  everywhere = false;
  /** The nodes that must not run it. */
  readonly banned = new Set<NodeDraft>();
  /** The weights of its checks, by name. */
  readonly checks = new Map<string, number | "required">();
  readonly after = new Set<GroupDraft>();
  readonly neverWith = new Set<GroupDraft>();
  readonly resources: ResourceDraft[] = [];
  readonly volumes = new Set<VolumeDraft>();
  /** Its virtual IP addresses, with the prefix length and the interface if the old file has them. */
  readonly addresses = new Map<string, { prefix: number; interface: string | undefined }>();
  /** The devices that it mounts although it has no volume. */
  readonly sharedDisks: string[] = [];
  /** The network file systems that it mounts for writing. */
  readonly networkMounts: string[] = [];
  lastVolume: VolumeDraft | undefined;

  constructor(readonly name: string) {}

  /** Whether a node has replicas of all volumes of the group and is not a witness. */
  canRunOn(node: NodeDraft): boolean {
    return !node.witness &&
      [...this.volumes].every(({ replicas }) => replicas.some((each) => each.node === node));
  }
}

/** Far more than a cluster can have. The limit bounds the work for each node. */
const MAX_NODES = 64;

/** The configuration that the readers have built so far. */
export class Draft {
  readonly cluster: ClusterDraft = { quorum: "majority", ping: new Set() };
  readonly nodes: NodeDraft[] = [];
  readonly volumes: VolumeDraft[] = [];
  readonly groups: GroupDraft[] = [];
  /** The group that has a route, by its destination, table and metric. */
  readonly routes = new Map<string, GroupDraft>();
  /** The names of the checks, by their inline tables. */
  readonly checks = new Map<string, string>();
  /** The providers that resources use. Each is named after its kind. */
  readonly providers = new Map<"aws" | "hetzner", { readonly region: string | undefined }>();
  /** The hooks by name, as inline tables. */
  readonly hooks = new Map<string, string>();
  /** The reports that belong to no single item, such as values that are missing or were guessed. */
  readonly notes: Readonly<Record<Severity, Set<string>>> = {
    obstacle: new Set(),
    failover: new Set(),
    step: new Set(),
    difference: new Set(),
  };
  /** Whether a service of the old cluster was left out without even an empty group. */
  hasLeftOutService = false;
  /** The systemd units of the old cluster software. */
  readonly oldUnits = new Set<string>();
  /**
   * For each network, the node addresses that the imported file does not assign to a specific node.
   */
  readonly pools = new Map<string, Set<string>>();
  /** The devices of serial cables between the nodes. */
  readonly lines: string[] = [];
  /** The volumes by every path of their DRBD device, and by the name of their DRBD resource. */
  readonly devices = new Map<string, VolumeDraft>();
  readonly resources = new Map<string, readonly VolumeDraft[]>();
  readonly fenceDevices: Device[] = [];
  readonly fenceLevels: Level[] = [];
  /** The name of the old cluster software, if it kept serving without a majority of its nodes. */
  withoutQuorum: string | undefined;
  /** Whether a password was copied into the result. */
  hasPassword = false;

  readonly #counts = new Map<string, number>();
  #placeholders = 0;

  /**
   * `realNames` maps the aliases of placeholders, and labels, to the host names that the user
   * gave. `givenAddresses` maps the addresses that the user gave to those host names.
   */
  constructor(
    readonly surroundings: HostFacts,
    readonly realNames: ReadonlyMap<string, string> = new Map(),
    readonly givenAddresses: ReadonlyMap<string, string> = new Map(),
  ) {}

  /** Whether the old cluster has resources, of which none has become part of a group. */
  get hasLostAllResources(): boolean {
    const hadResources = this.hasLeftOutService || this.groups.length > 0;
    return hadResources && this.groups.every(({ resources }) => resources.length === 0);
  }

  /** The node with this name. Case does not matter, and a short name matches a qualified one. */
  findNode(name: string): NodeDraft | undefined {
    const wanted = name.toLowerCase();
    const isShortFor = (short: string, full: string) => full.startsWith(`${short}.`);
    return this.nodes.find((node) => node.name.toLowerCase() === wanted) ??
      this.nodes.find((node) => {
        const own = node.name.toLowerCase();
        return isShortFor(own, wanted) || isShortFor(wanted, own);
      });
  }

  /** The node with this name, which is added if it is new. */
  node(name: string, source?: Item): NodeDraft {
    const known = this.findNode(name);
    if (known !== undefined) return known;
    if (this.nodes.length >= MAX_NODES) source?.refuse("there are too many nodes for one cluster");
    const flags = { witness: false, isPlaceholder: false, isMember: false };
    const serial = this.nodes.length;
    this.nodes.push({
      name,
      serial,
      ...flags,
      links: [],
      addresses: new Set(),
      lines: [],
      fence: [],
    });
    return this.nodes.at(-1)!;
  }

  /** The node that is known to have this address. */
  nodeAt(address: string): NodeDraft | undefined {
    return this.nodes.find(({ name, links, addresses }) =>
      links.includes(address) || addresses.has(address) ||
      this.surroundings.addressesOf(name).includes(address)
    );
  }

  /** Like {@link nodeAt}, but also with the addresses that will become links after the translation. */
  hostAt(address: string): NodeDraft | undefined {
    const given = this.givenAddresses.get(address);
    return given === undefined ? this.nodeAt(address) : this.findNode(given);
  }

  /** Adds a node whose host name is not in the files. */
  placeholder(source: Item, stem: "node" | "witness" = "node"): NodeDraft {
    const numbered = (number: number) => stem === "node" || number > 1 ? stem + number : stem;
    let number = stem === "node" ? this.nodes.length + 1 : 1;
    const isTaken = (name: string) =>
      this.findNode(name) !== undefined || [...this.realNames.values()].includes(name);
    while (isTaken(numbered(number))) number++;
    // The name of a placeholder is no key, because a real node can also be called node1.
    this.#placeholders++;
    const alias = `#${this.#placeholders}`;
    const real = this.realNames.get(alias);
    const node = this.node(real ?? numbered(number), source);
    node.alias = alias;
    node.isPlaceholder = real === undefined;
    node.origin = source.parent === undefined
      ? `the node of ${source.place.file}`
      : `the node in ${source.place.file}:${source.place.line}`;
    return node;
  }

  /** Adds an address to those of a network whose owners are not specified. */
  addToPool(network: string, address: string): void {
    this.pools.set(network, (this.pools.get(network) ?? new Set<string>()).add(address));
  }

  /** The volumes of a DRBD resource, or all volumes for `all`. */
  volumesOf(resource: string): readonly VolumeDraft[] {
    return this.resources.get(resource) ?? (resource === "all" ? this.volumes : []);
  }

  /** Adds a group. It is left out of the result if it stays empty. */
  group(wanted: string): GroupDraft {
    this.groups.push(new GroupDraft(this.freeName("group", wanted)));
    return this.groups.at(-1)!;
  }

  /** The name of the check with these settings, which is added if it is new. */
  check(wanted: string, settings: Settings): string {
    const table = tomlTable(settings);
    if (!this.checks.has(table)) this.checks.set(table, this.freeName("check", wanted));
    return this.checks.get(table)!;
  }

  /** A valid name, similar to the wanted one, that nothing else of this kind has. */
  freeName(kind: "group" | "volume" | "resource" | "hook" | "check", wanted: string): string {
    const plain = plainName(wanted) || kind;
    let name = plain;
    while (this.#counts.has(`${kind} ${name}`)) {
      const count = (this.#counts.get(`${kind} ${plain}`) ?? 1) + 1;
      this.#counts.set(`${kind} ${plain}`, count);
      name = `${plain.slice(0, 56)}-${count}`;
    }
    this.#counts.set(`${kind} ${name}`, 1);
    return name;
  }
}

/** The name without the characters that the name of a volume or group cannot have. */
export function plainName(name: string): string {
  if (isPlainName(name)) return name;
  return name.replace(/[^A-Za-z0-9._-]+/g, "-").replace(/^[^A-Za-z0-9]+/, "").slice(0, 64);
}
