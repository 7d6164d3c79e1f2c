/**
 * Reads `[volumes.NAME]`: the size, replication protocol, export and replicas of each volume.
 *
 * @module
 */

import { type Endpoint, parseEndpoint } from "../values/address.ts";
import { type ExportContext, readExport } from "./exports.ts";
import { checkPlainName } from "../values/names.ts";
import type { NodeSet } from "./nodes.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  array,
  boolean,
  choice,
  duration,
  fail,
  type Field,
  integer,
  placed,
  type Reader,
  readTable,
  size,
  table,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import { readResync, SPLIT_BRAIN_POLICIES, verifyInterval } from "./resync.ts";
import { readSnapshots, snapshotTables } from "./snapshots.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { TomlEntry, TomlTable } from "../syntax/toml.ts";
import { DEFAULT_DISK_TIMEOUT, type ReplicaConfig, type VolumeConfig } from "../types.ts";
import { formatSize } from "../syntax/units.ts";
import {
  checkSharing,
  type PrimaryPlacement,
  readSharing,
  type SharingContext,
} from "./sharing.ts";

/**
 * The bytes that one bit of the dirty bitmap covers. A volume's size must be a multiple of this.
 */
const BLOCK = 4096;
/** The size is limited because the replica's metadata uses 32-bit block numbers. */
const MAX_SIZE = 16 * 2 ** 40;
const MAX_REPLICAS = 2;
/**
 * The range of `al_extents`, as in DRBD. Fewer extents cause thrashing, and more do not fit in the
 * log's ring buffer.
 */
const AL_EXTENTS = { least: 67, most: 65534 };

/** The volumes that later sections may refer to, including those with errors. */
export interface VolumeSet {
  /** All declared volumes by name. */
  readonly declared: ReadonlyMap<string, VolumeDeclaration>;
  /** The volumes without errors. */
  readonly volumes: readonly VolumeConfig[];
}

/** The information about a volume that is needed to validate groups. */
export interface VolumeDeclaration {
  readonly at: Place;
  readonly replicaNodes: readonly string[];
  /** Whether the volume uses the default export socket in the runtime directory. */
  readonly defaultExport: boolean;
  /**
   * The path that a mount uses: the configured NBD device, or otherwise the symbolic link to the
   * assigned one.
   */
  readonly device: string;
  /** Whether the volume has `device = "auto"`. */
  readonly anyDevice?: boolean;
  /** Present if the volume is shared. */
  readonly shared?: PrimaryPlacement | undefined;
}

/** The other parts of the configuration, against which volumes are validated. */
export interface VolumeContext extends ExportContext, SharingContext {
  readonly nodes: NodeSet;
  /** The cluster's deadtime in milliseconds, or undefined if it is invalid. */
  readonly deadtime: number | undefined;
}

/** The default of `freeze_limit` in milliseconds, unless ten times deadtime is longer. */
const FREEZE_LIMIT = 60_000;

/** Returns the path of the symbolic link that points to the volume's current NBD device. */
export function deviceLink(runtime: string, volume: string): string {
  return `${runtime}/${volume}.dev`;
}

/** Reads all volumes and checks them against nodes and each other. */
export function readVolumes(volumes: TomlTable | undefined, context: VolumeContext): VolumeSet {
  const declared = new Map<string, VolumeDeclaration>();
  const good: VolumeConfig[] = [];
  for (const [name, entry] of volumes?.entries ?? []) {
    const { declaration, volume } = readVolume(name, entry, context);
    declared.set(name, declaration);
    if (volume !== undefined) good.push(volume);
  }
  for (const each of good) checkSharing(each, good, declared.get(each.name)!.at, context);
  return { declared, volumes: good };
}

function readVolume(
  name: string,
  entry: TomlEntry,
  context: VolumeContext,
): { declaration: VolumeDeclaration; volume: VolumeConfig | undefined } {
  const { problems } = context;
  const named = checkPlainName(name, entry.at, problems);
  const body = table(entry.value, problems);
  const link = deviceLink(context.runtime, name);
  const nothing = { at: entry.at, replicaNodes: [], defaultExport: false, device: link };
  if (body === undefined) return { declaration: nothing, volume: undefined };
  return readTable(body, problems, (reader) => {
    const bytes = reader.required("size", volumeSize, `"20GiB"`);
    const protocol = reader.optional("protocol", choice(["A", "B", "C"]));
    const socket = readExport(reader, named ? name : undefined, entry.at, context);
    const afterPowerLoss = reader.optional("after_power_loss", choice(["wait", "go"]));
    const soleBoot = reader.optional("sole_boot", boolean);
    const io = readIo(reader);
    const timeout = reader.optional("timeout", duration());
    const freezeLimit = reader.optional("freeze_limit", duration(2 * (context.deadtime ?? 0)));
    const protection = readProtection(reader);
    const onIoError = reader.optional("on_io_error", choice(["detach", "hand-over"]));
    const timeoutOfDisk = reader.optional("disk_timeout", durationOrNever)?.value ??
      DEFAULT_DISK_TIMEOUT;
    if (freezeLimit !== undefined) checkFreezeLimit(freezeLimit, timeoutOfDisk, problems);
    const alExtents = reader.optional("al_extents", activityLogExtents);
    const device = reader.optional("device", kernelDevice);
    if (device && device.value !== "auto") context.claims.claim(device.value, device.at, problems);
    const verify = readVerify(reader);
    const afterSplitBrain = reader.optional("after_split_brain", choice(SPLIT_BRAIN_POLICIES));
    const resync = readResync(reader.optional("resync", table)?.value, problems);
    const section = reader.section("replicas");
    const replicas = section === undefined ? undefined : readReplicas(section, context);
    const snapshots = snapshotTables(reader);
    const sharing = readSharing(reader, replicas?.nodes ?? [], context);
    const declaration = {
      at: entry.at,
      replicaNodes: replicas?.nodes ?? [],
      defaultExport: !body.entries.has("export"),
      device: device === undefined || device.value === "auto" ? link : device.value,
      anyDevice: device?.value === "auto",
      shared: sharing?.placement,
    };
    if (!bytes || !socket || !replicas) return { declaration, volume: undefined };
    const volume: VolumeConfig = {
      name,
      size: bytes.value,
      protocol: protocol?.value ?? "C",
      export: socket,
      ...(sharing && { shared: { attachTimeout: sharing.attachTimeout } }),
      ...(device !== undefined && { device: device.value }),
      afterPowerLoss: afterPowerLoss?.value ?? "wait",
      soleBoot: soleBoot?.value ?? false,
      ...io,
      timeout: timeout?.value ?? 2 * (context.deadtime ?? 0),
      freezeLimit: freezeLimit?.value ?? Math.max(FREEZE_LIMIT, 10 * (context.deadtime ?? 0)),
      ...protection,
      onIoError: onIoError?.value ?? "detach",
      // The default is omitted so that older versions compute the same configuration hash.
      ...(timeoutOfDisk === DEFAULT_DISK_TIMEOUT ? {} : { diskTimeout: timeoutOfDisk }),
      alExtents: alExtents?.value ?? "auto",
      resync,
      verify,
      afterSplitBrain: afterSplitBrain?.value ?? "disconnect",
      replicas: replicas.replicas,
      ...readSnapshots(snapshots, replicas.replicas, entry.at, problems),
    };
    return { declaration, volume };
  });
}

function readIo(reader: TableReader): Pick<VolumeConfig, "io" | "ownThread"> {
  const io = reader.optional("io", choice(["buffered", "direct"]))?.value ?? "buffered";
  return { io, ...(reader.optional("own_thread", boolean)?.value && { ownThread: true }) };
}

function readProtection(reader: TableReader): Pick<VolumeConfig, "encrypt" | "authenticate"> {
  const encrypt = reader.optional("encrypt", boolean)?.value;
  return {
    ...(encrypt !== undefined && { encrypt }),
    ...(reader.optional("authenticate", boolean)?.value && { authenticate: true }),
  };
}

function readVerify(reader: TableReader): VolumeConfig["verify"] {
  const every = reader.optional("verify", verifyInterval)?.value;
  const repair = reader.optional("verify_repair", boolean)?.value ?? false;
  return { every: every ?? null, repair, ...(every === null && { never: true }) };
}

/**
 * Warns if `freeze_limit` would fail requests before a hung disk times out and the other replica
 * can serve them.
 */
function checkFreezeLimit(limit: Field<number>, timeoutOfDisk: number, problems: Problems): void {
  if (limit.value > timeoutOfDisk || timeoutOfDisk === Infinity) return;
  const text = "freeze_limit is not longer than disk_timeout, so if a disk hangs, clients get " +
    "I/O errors before the disk is declared failed; lower disk_timeout or raise freeze_limit";
  problems.warning(limit.at, text);
}

const durationOrNever: Reader<number> = (value, problems) =>
  value.kind === "string" && value.value === "never" ? Infinity : duration(2000)(value, problems);

const kernelDevice: Reader<string> = (value, problems) => {
  const path = text(value, problems);
  if (path === undefined || /^(auto|\/dev\/nbd(0|[1-9]\d{0,3}))$/.test(path)) return path;
  const found = JSON.stringify(path);
  return fail(
    value,
    `${found} is not a kernel NBD device; write "auto" or "/dev/nbd0"`,
    problems,
  );
};

const volumeSize: Reader<number> = (value, problems) => {
  const bytes = size(value, problems);
  if (bytes === undefined) return undefined;
  if (bytes === 0) {
    return fail(value, "the size of a volume cannot be 0; specify a larger size", problems);
  }
  if (bytes > MAX_SIZE) {
    return fail(
      value,
      "the maximum size of a volume is 16TiB; split the data into several volumes",
      problems,
    );
  }
  if (bytes % BLOCK === 0) return bytes;
  const rounded = formatSize(Math.ceil(bytes / BLOCK) * BLOCK);
  return fail(
    value,
    `${bytes} bytes is not a multiple of ${BLOCK}; write "${rounded}"`,
    problems,
  );
};

const activityLogExtents: Reader<number | "auto"> = (value, problems) => {
  if (value.kind !== "string") return integer(AL_EXTENTS.least, AL_EXTENTS.most)(value, problems);
  if (value.value === "auto") return "auto";
  const { least, most } = AL_EXTENTS;
  const word = JSON.stringify(value.value);
  return fail(value, `${word} is not "auto" or a number from ${least} to ${most}`, problems);
};

function readReplicas(
  section: TomlTable,
  context: VolumeContext,
): { nodes: string[]; replicas: ReplicaConfig[] } {
  const { problems } = context;
  const count = section.entries.size;
  if (count < 1 || count > MAX_REPLICAS) {
    problems.error(
      section.at,
      `${count} replicas are listed, but a volume must have 1 or ${MAX_REPLICAS}; write one ` +
        'line for each: NODE = { disk = "/dev/sdb", address = "192.0.2.1:6941" }',
    );
  }
  const nodes: string[] = [];
  const replicas: ReplicaConfig[] = [];
  let first: { family: 4 | 6; key: string } | undefined;
  for (const [node, entry] of section.entries) {
    if (checkDataNode(node, entry.at, "hold a replica", context.nodes, problems)) nodes.push(node);
    const body = table(entry.value, problems);
    if (body === undefined) continue;
    const replica = readTable(body, problems, (reader) => readReplica(node, reader, context));
    if (replica === undefined) continue;
    const { endpoint: { ip }, config, at } = replica;
    if (first !== undefined && first.family !== ip.family) {
      problems.error(
        at,
        `this is IPv${ip.family}, but ${first.key} is IPv${first.family}; both replicas must ` +
          "be on the same network",
      );
    }
    first ??= { family: ip.family, key: at.key };
    replicas.push(config);
  }
  return { nodes, replicas };
}

function readReplica(node: string, reader: TableReader, context: VolumeContext) {
  const { claims, problems } = context;
  const disk = reader.required("disk", absolutePath, `"/dev/sdb"`);
  const metaDisk = reader.optional("meta_disk", metaDiskPath);
  const store = reader.optional("store", absolutePath);
  for (const field of [disk, metaDisk, store]) {
    if (field === undefined || field.value === "internal") continue;
    claims.claim(`disk ${field.value} of ${node}`, field.at, problems);
  }
  const addresses = reader.required("address", endpoints, `"192.0.2.1:6941"`)?.value ?? [];
  for (const { value, at } of addresses) {
    claims.claim(`address ${value.text}`, at, problems);
    claims.note(`host ${value.ip.text}`, at);
  }
  const [address, ...more] = addresses;
  if (!disk || !address) return undefined;
  const config: ReplicaConfig = {
    node,
    disk: disk.value,
    metaDisk: metaDisk?.value ?? "internal",
    ...(store && { store: store.value }),
    host: address.value.ip.text,
    port: address.value.port,
    ...(more.length === 0
      ? {}
      : { more: more.map(({ value }) => ({ host: value.ip.text, port: value.port })) }),
  };
  return { config, endpoint: address.value, at: address.at };
}

/** One replication address, or several in order of preference. */
const endpoints: Reader<readonly Field<Endpoint>[]> = (value, problems) => {
  if (value.kind === "array") return array(placed(endpoint), 1, "addresses")(value, problems);
  const one = placed(endpoint)(value, problems);
  return one === undefined ? undefined : [one];
};

const metaDiskPath: Reader<string> = (value, problems) =>
  value.kind === "string" && value.value === "internal"
    ? "internal"
    : absolutePath(value, problems);

const endpoint: Reader<Endpoint> = (value, problems) => {
  const address = text(value, problems);
  if (address === undefined) return undefined;
  const read = parseEndpoint(address);
  return "error" in read ? fail(value, read.error, problems) : read.value;
};

/** Returns whether a name belongs to a data node, and records an error if it does not. */
export function checkDataNode(
  name: string,
  at: Place,
  purpose: string,
  nodes: NodeSet,
  problems: Problems,
): boolean {
  const node = nodes.declared.get(name);
  if (node === undefined) {
    const known = [...nodes.declared.keys()];
    const hint = didYouMean(name, known) || `; the nodes are ${known.join(", ")}`;
    problems.error(at, `there is no node ${JSON.stringify(name)}${hint}`);
    return false;
  }
  if (node.witness) {
    problems.error(at, `${name} is a witness and cannot ${purpose}; specify a data node`);
    return false;
  }
  return true;
}
