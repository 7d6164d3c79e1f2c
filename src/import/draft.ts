/**
 * The intermediate form of an imported configuration, which the readers of the old formats fill in.
 * Each part has notes that explain what could not be imported, why, and what to write instead. The
 * notes become comments next to that part.
 *
 * @module
 */

import { isPlainName } from "../config/values/names.ts";

/** A file as it was given. */
export interface SourceFile {
  readonly name: string;
  readonly text: string;
  /** The file that includes it: they are read as one. */
  readonly includedBy?: SourceFile | undefined;
}

/** What the files do not say and the machine may know. */
export interface Surroundings {
  /** IP addresses of a host, as `/etc/hosts` has them. */
  addressesOf(host: string): readonly string[];
  /** Bytes of a block device; undefined: it is not here. */
  sizeOf(device: string): number | undefined;
}

/** A text that cannot be read at all. */
export class ImportError extends Error {
  override readonly name = "ImportError";
}

/** `[cluster]`; durations in milliseconds. */
export interface ClusterDraft {
  name?: string;
  keepalive?: number;
  deadtime?: number;
  warntime?: number;
  initdead?: number;
  /** Whether groups go back to the node that they prefer, where the group says nothing itself. */
  failback?: string;
  /** Path of the device. */
  watchdog?: string;
  readonly ping: string[];
  readonly notes: string[];
}

/** One node. */
export interface NodeDraft {
  readonly name: string;
  witness: boolean;
  /** Addresses for heartbeats, one a network. */
  readonly links: string[];
  /** Devices of serial cables to the other node. */
  readonly lines: string[];
  readonly notes: string[];
}

/** One replica of a volume. */
export interface ReplicaDraft {
  readonly node: string;
  readonly disk: string;
  /** `HOST:PORT`, in order of preference. */
  readonly addresses: readonly string[];
}

/** One volume of a DRBD resource. */
export interface VolumeDraft {
  readonly name: string;
  /** Name of the DRBD resource. */
  readonly resource: string;
  /** As DRBD had it, `/dev/drbd0`. */
  readonly oldDevice: string;
  /** `/dev/nbd0`. */
  readonly device: string;
  size?: number;
  readonly replicas: readonly ReplicaDraft[];
  /** Further keys and their values in TOML. */
  readonly settings: ReadonlyMap<string, string>;
  readonly notes: string[];
}

/** A resource in TOML, with the notes that go before it. */
export interface ResourceDraft {
  readonly toml: string;
  readonly notes: readonly string[];
}

/** One group. */
export interface GroupDraft {
  readonly name: string;
  readonly prefer: readonly string[];
  readonly failback?: string;
  readonly failureTimeout?: string;
  readonly resources: readonly ResourceDraft[];
  readonly notes: readonly string[];
}

/** The configuration so far. */
export class Draft {
  readonly cluster: ClusterDraft = { ping: [], notes: [] };
  readonly nodes = new Map<string, NodeDraft>();
  readonly volumes: VolumeDraft[] = [];
  readonly groups: GroupDraft[] = [];
  /** What the result lacks or guesses, for the top of the file. */
  readonly open: string[] = [];
  /** Units of systemd that would go on doing what bascule takes over. */
  readonly oldUnits = new Set<string>();
  /** By network interface: addresses to which Heartbeat sent, of nodes that it does not name. */
  readonly ucast = new Map<string, string[]>();
  /** Serial lines over which the nodes heard each other. */
  readonly lines: string[] = [];

  /** Other names of DRBD's devices, and those of devices that were stacked on them. */
  readonly devices = new Map<string, string>();
  /** Resources of DRBD's that were stacked on another, and that one. */
  readonly stacked = new Map<string, string>();

  constructor(readonly surroundings: Surroundings) {}

  /** The node of this name, new if nobody spoke of it yet. */
  node(name: string): NodeDraft {
    const known = this.nodes.get(this.spellingOf(name));
    if (known !== undefined) return known;
    const node = { name, witness: false, links: [], lines: [], notes: [] };
    this.nodes.set(name, node);
    return node;
  }

  /** A node's name as the first file has it: host names know no case, and Heartbeat lowers it. */
  spellingOf(node: string): string {
    return [...this.nodes.keys()].find((name) => name.toLowerCase() === node.toLowerCase()) ?? node;
  }

  /** The volumes of a DRBD resource; all of them for `all`. */
  volumesOf(resource: string): readonly VolumeDraft[] {
    const own = this.stacked.get(resource) ?? resource;
    return this.volumes.filter((volume) => own === "all" || volume.resource === own);
  }

  /** A name for a group that no other group has. */
  groupName(wanted: string): string {
    return freeName(plainName(wanted) || "group", this.groups);
  }

  /** A name for a volume that no other volume has. */
  volumeName(wanted: string): string {
    return freeName(plainName(wanted) || "data", this.volumes);
  }
}

function freeName(plain: string, others: readonly { readonly name: string }[]): string {
  for (let index = 1;; index++) {
    const name = index === 1 ? plain : `${plain}-${index}`;
    if (!others.some((each) => each.name === name)) return name;
  }
}

/** The name without the characters that a volume or group cannot have. */
export function plainName(name: string): string {
  if (isPlainName(name)) return name;
  return name.replace(/[^A-Za-z0-9._-]+/g, "-").replace(/^[^A-Za-z0-9]+/, "").slice(0, 64);
}

/** `ha.cf:12, "watchdog /dev/watchdog"`, as notes begin. */
export function quoted(file: SourceFile, line: number, words: readonly string[]): string {
  return `${file.name}:${line}, ${JSON.stringify(words.join(" "))}`;
}

/** A text in TOML. */
export function tomlText(text: string): string {
  // The one control character that JSON lets stand.
  return JSON.stringify(text).replaceAll("\x7f", "\\u007F");
}

/** An array in TOML. */
export function tomlArray(texts: readonly string[]): string {
  return `[${texts.map(tomlText).join(", ")}]`;
}

/** An inline table in TOML, of values that are TOML already. */
export function tomlTable(entries: readonly (readonly [string, string])[]): string {
  return `{ ${entries.map(([key, value]) => `${tomlKey(key)} = ${value}`).join(", ")} }`;
}

/** A key, in quotes where it needs them. */
export function tomlKey(key: string): string {
  return /^[A-Za-z0-9_-]+$/.test(key) ? key : tomlText(key);
}
