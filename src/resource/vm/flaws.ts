/** Finds the parts of a domain that would lose data or change the guest's identity in a failover. */
import type { XmlElement } from "@rgrove/parse-xml";
import { deviceLink } from "../../config/sections/volumes.ts";
import { KIND_TRAITS, providesVolume } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig, VmResource, VolumeConfig } from "../../config/types.ts";
import { mountsOf, readDefinition, type Storage } from "./definition.ts";
import { type Disk, disksOf, located, type Source } from "./disks.ts";
import { contentText, emulatedTpm, hostFilesOf } from "./firmware_paths.ts";
import { isHostBound } from "./placement.ts";
import { attributesOf, select } from "./xml.ts";

const USE = 'Use the volume\'s Unix socket, or its block device with device = "auto"';

/** The configuration of a virtual machine, with the resources and storage available to it. */
export interface Setting {
  readonly vm: VmResource;
  /** The resources that the group starts before the virtual machine. */
  readonly before: readonly ResourceConfig[];
  readonly storage: Storage;
}

/** The configuration against which {@linkcode checkDisks} validates the disks. */
export interface DiskRules {
  readonly backingDisks?: readonly string[];
  readonly storage?: Storage;
  /** Whether a missing pool is an error, because no earlier resource can still provide it. */
  readonly needsPools?: boolean;
}

/** Rejects if the XML file is unusable, or lets the guest write to storage that belongs to the agent. */
export async function checkDisks(
  vm: VmResource,
  { backingDisks = [], storage, needsPools }: DiskRules,
  signal: AbortSignal,
): Promise<void> {
  const resolve = (path: string) => Deno.realPath(path).catch(() => path);
  const forbidden = await Promise.all(backingDisks.map(resolve));
  for (const disk of disksOf(await readDefinition(vm))) {
    const { source, target } = await located(disk, signal);
    if (needsPools && disk.source.kind === "pool" && source.kind === "opaque") {
      throw new Error(`disk ${target} cannot be used, because ${source.why}`);
    }
    if (storage && holdsState(vm, volumeAt(source, storage))) {
      throw new Error(`disk ${target} ${STATE_VOLUME}`);
    }
    if (source.kind !== "path" || !forbidden.includes(await resolve(source.name))) continue;
    throw new Error(
      `${vm.xml} uses ${source.name}, the backing disk of a volume, which bypasses ` +
        `replication. ${USE}`,
    );
  }
}

const STATE_VOLUME = "is the volume that state specifies. Give the state a volume of its own";

function holdsState({ state }: VmResource, volume: VolumeConfig | undefined): boolean {
  return state !== undefined && "volume" in state && state.volume === volume?.name;
}

/**
 * Finds the volume that a disk uses. The export name matters because volumes can share a socket.
 */
function volumeAt(source: Source, { volumes, paths }: Storage): VolumeConfig | undefined {
  return volumes.find(({ name, device, export: { path } }) =>
    source.kind === "socket"
      ? source.name === path && ["", name].includes(source.exported)
      : [device, deviceLink(paths.runtime, name)].includes(source.name)
  );
}

/** Lists the flaws of a domain, each with its fix. */
export async function flawsOf(
  domain: XmlElement,
  setting: Setting,
  signal: AbortSignal,
): Promise<string[]> {
  const flaws: string[] = [];
  for (const each of disksOf(domain)) {
    const disk = await located(each, signal);
    const found = [...await flawsOfSource(disk.source, setting), ...flawsOfDriver(disk)];
    flaws.push(...found.map((flaw) => `disk ${disk.target} ${flaw}`));
  }
  flaws.push(...await flawsOfFirmware(domain, setting));
  if (select(domain, "uuid").length === 0) {
    flaws.push("the domain has no <uuid>, so it gets a different one at each start. Add one");
  }
  if (select(domain, "devices", "interface").some((each) => select(each, "mac").length === 0)) {
    flaws.push("an interface has no <mac>, so it gets a different address at each start. Add one");
  }
  return flaws;
}

/** Names the state that is known to stay on this host when the guest boots on another one. */
export async function unreplicatedOf(
  domain: XmlElement,
  disks: readonly Disk[],
  setting: Setting,
): Promise<string[]> {
  const parts = [await localFirmware(domain, setting), hasHostTpm(domain) ? "TPM" : ""];
  for (const { source, target } of disks) {
    // A block device may be on a SAN, so only `check --host` mentions it.
    const isFile = source.kind === "path" &&
      await Deno.stat(source.name).then(({ isFile }) => isFile, () => false);
    const isLocal = isFile && setting.before.every(isTransparent) &&
      await isHostBound(source.name, mountsOf(setting.before));
    if (isLocal || source.kind === "hardware") parts.push(`disk ${target}`);
  }
  return parts.filter((part) => part !== "");
}

/** Whether it is known which storage a resource provides. A service may activate LVM or mount something. */
function isTransparent({ kind }: ResourceConfig): boolean {
  return KIND_TRAITS[kind].provides !== "service";
}

function hasHostTpm(domain: XmlElement): boolean {
  return select(domain, "devices", "tpm").length > 0 && emulatedTpm(domain) === undefined;
}

async function localFirmware(domain: XmlElement, { vm, before }: Setting): Promise<string> {
  const mounts = mountsOf(before);
  const isReplicated = vm.state !== undefined && ("volume" in vm.state ||
    !before.every(isTransparent) || !await isHostBound(vm.state.directory, mounts));
  return isReplicated ? "" : contentText(await hostFilesOf(domain, mounts));
}

async function flawsOfFirmware(domain: XmlElement, setting: Setting): Promise<string[]> {
  const flaws: string[] = [];
  const local = await localFirmware(domain, setting);
  if (local !== "") {
    flaws.push(
      `the guest would boot on another node without its ${local}. Set state to a small volume ` +
        'of the group, as in state = "volume:firmware", or to a directory on one of its mounts',
    );
  }
  if (hasHostTpm(domain)) {
    flaws.push("the guest's TPM belongs to the host and is not replicated. Use an emulated TPM");
  }
  const { dev } = attributesOf(domain, "os", "nvram", "source");
  const found = dev ? await flawsOfSource({ kind: "path", name: dev }, setting) : [];
  return [...flaws, ...found.map((flaw) => `the <nvram> ${flaw}`)];
}

/** Lists the flaws of a disk's cache mode and error policy. */
export function flawsOfDriver({ element, source }: Disk): string[] {
  const flaws: string[] = [];
  const { cache, error_policy: onError, rerror_policy: onReadError = onError } = attributesOf(
    element,
    "driver",
  );
  const usesPageCache = source.kind === "path" || source.kind === "socket";
  if (usesPageCache ? cache !== "none" && cache !== "directsync" : cache === "unsafe") {
    flaws.push("may keep writes in the memory of its host. Set cache='none' in its <driver>");
  }
  if (source.kind === "socket" && (onError !== "stop" || onReadError !== "stop")) {
    flaws.push("would fail when the agent restarts. Set error_policy='stop' in its <driver>");
  }
  return flaws;
}

async function flawsOfSource(source: Source, { vm, before, storage }: Setting): Promise<string[]> {
  const { kind, name } = source;
  if (kind === "remote") return [];
  if (kind === "hardware") return [`is ${name}, which is not replicated. ${USE}`];
  if (kind === "opaque") {
    return [`cannot be checked, because ${source.why}. Make sure that all nodes see the same data`];
  }
  const backed = storage.volumes.find(({ replicas }) => replicas.some(({ disk }) => disk === name));
  if (backed !== undefined) {
    return [`is the backing disk of volume ${backed.name}, which bypasses replication. ${USE}`];
  }
  const volume = volumeAt(source, storage);
  if (volume !== undefined) {
    if (holdsState(vm, volume)) return [STATE_VOLUME];
    if (volume.device === undefined && kind !== "socket") {
      return [`will not exist. Add device = "auto" to [volumes.${volume.name}]`];
    }
    return before.some((each) => "volume" in each && each.volume === volume.name)
      ? []
      : [`is volume ${volume.name}. List "volume:${volume.name}" before the virtual machine`];
  }
  const mayBeSan = name.startsWith("/dev/") && !before.some(({ kind }) => providesVolume(kind));
  return !mayBeSan && before.every(isTransparent) && await isHostBound(name, mountsOf(before))
    ? [`is ${name}, which is not on a volume of the group and is not replicated. ${USE}`]
    : [];
}
