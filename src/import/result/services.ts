/** Adds the resources that several old formats have in common: addresses, mounts and volumes. */

import { tomlString } from "../../base/quote.ts";
import { parseIp } from "../../config/values/address.ts";
import { shown } from "../tree/account.ts";
import type { Item } from "../tree/item.ts";
import type { Draft, GroupDraft, VolumeDraft } from "./draft.ts";
import { optionalText, type Settings, tomlTable } from "./toml.ts";
import { MAX_ANNOUNCEMENTS } from "../../config/groups/ip_resource.ts";
import { takeInteger } from "../tree/values.ts";

/** Where a resource goes, and the item that it comes from. */
export interface Target {
  readonly draft: Draft;
  readonly group: GroupDraft;
  readonly source: Item;
  /** Timeouts and other keys that every kind of resource accepts. */
  readonly settings?: Settings;
}

/** Adds the volumes of a DRBD resource that are not in the group yet. */
export function addVolumes({ draft, group, source }: Target, resource: string): void {
  const volumes = draft.volumesOf(resource);
  if (volumes.length === 0) {
    source.lose(
      `DRBD resource ${resource} is not defined, so the group has no replicated data; import ` +
        "the DRBD configuration as well",
    );
  }
  for (const volume of volumes) addVolume(group, volume);
}

/** Adds a volume unless the group already has it. */
export function addVolume(group: GroupDraft, volume: VolumeDraft): void {
  if (group.volumes.has(volume)) return;
  group.volumes.add(volume);
  group.lastVolume = volume;
  group.resources.push({ toml: tomlString(`volume:${volume.name}`) });
}

/** The text with the devices of the volumes in place of DRBD's devices. */
export function withNewDevices(draft: Draft, text: string): string {
  return text.replace(/\/dev\/drbd[\w./-]*/g, (path) => draft.devices.get(path)?.device ?? path);
}

/** A virtual IP address as the old file gives it. */
export interface Address {
  readonly ip: string;
  /** A length or a netmask. It is empty if the old software took it from the interface. */
  readonly prefix: string;
  /** The interface, in TOML. */
  readonly device?: string | undefined;
  /** The name of that interface, if it is the same on all nodes. */
  readonly name?: string | undefined;
  readonly label?: string | undefined;
}

/** Adds a virtual IP address. A missing prefix length is guessed, and the guess is reported. */
export function addAddress(target: Target, address: Address): void {
  const { ip, prefix, device, name, label } = address;
  const { draft, group, source, settings = [] } = target;
  const family = parseIp(ip)?.family;
  const [host, usual] = family === 6 ? [128, 64] : [32, 24];
  const given = prefix === "" ? usual : prefixLength(prefix);
  if (family === undefined || !(given >= 1 && given <= host)) {
    return source.lose("the address is malformed, so it is missing from the group");
  }
  const whole = `${ip}/${given}`;
  group.addresses.set(parseIp(ip)!.text, { prefix: prefixLength(prefix), interface: name });
  if (prefix === "") {
    draft.notes.failover.add(
      `the prefix length of ${whole} is a guess; compare it with the output of "ip address"`,
    );
  }
  const more: Settings = [
    ...device ? [["interface", device] as const] : [],
    // Linux ignores the label of an IPv6 address.
    ...optionalText("label", family === 4 ? label : undefined),
    ...settings,
  ];
  group.resources.push({
    toml: more.length === 0
      ? tomlString(`ip:${whole}`)
      : tomlTable([["kind", tomlString("ip")], ["address", tomlString(whole)], ...more]),
  });
}

/** The interface in TOML. An alias such as `eth0:1` also specifies a label. */
export function interfaceOf(alias: string): { device: string; name: string; label?: string } {
  const name = alias.split(":")[0]!;
  return { device: tomlString(name), name, ...alias !== name && { label: alias } };
}

/** Translates the number of announcements after a start. */
export function announceCount(item: Item | undefined): Settings {
  if (item === undefined) return [];
  const given = takeInteger(item);
  const count = Math.max(1, Math.min(given, MAX_ANNOUNCEMENTS));
  if (count !== given) item.differs(`the count must be between 1 and ${MAX_ANNOUNCEMENTS}`);
  return [["announce_count", String(count)]];
}

/** The length of a prefix that is given as a number or as a netmask, or NaN. */
export function prefixLength(text: string): number {
  if (/^\d{1,3}$/.test(text)) return Number(text);
  const bits = parseIp(text)?.bytes.map((byte) => byte.toString(2).padStart(8, "0")).join("") ?? "";
  return /^1+0*$/.test(bits) ? bits.lastIndexOf("1") + 1 : NaN;
}

/** Whether a broadcast address is the one that follows from the address and its prefix. */
export function isUsualBroadcast(broadcast: string, ip: string, prefix: string): boolean {
  const length = prefix === "" ? 24 : prefixLength(prefix);
  const usual = parseIp(ip)?.bytes.map((byte, index) =>
    byte | 0xff >> Math.max(0, Math.min(8, length - 8 * index))
  );
  return broadcast === "+" || broadcast === usual?.join(".");
}

/** The parameters of a `Filesystem` resource. */
export interface Mount {
  readonly device: string;
  readonly path: string;
  readonly type?: string | undefined;
  readonly options?: string | undefined;
}

/** Whether the built-in kind can mount it. A network file system keeps its resource agent. */
export function isMountable({ device }: Mount): boolean {
  return devicePath(device).startsWith("/") && !device.startsWith("//");
}

/**
 * Records a writable network mount, through which a failed node could keep writing after a
 * failover.
 */
export function noteNetworkMount(
  { group }: Target,
  { path, type = "", options = "" }: Mount,
): void {
  const isLocal = /^(tmpfs|ramfs|overlay|proc|sysfs|devpts)$/.test(type);
  if (!isLocal && !options.split(/[ ,]/).includes("ro")) group.networkMounts.push(path);
}

/** Adds a mount. A mount of the closest preceding volume needs no device. */
export function addMount(target: Target, { device, path, type: written, options }: Mount): void {
  const { draft, group, source, settings = [] } = target;
  // With "none", the resource agent passes no type to mount.
  const type = written === "none" ? undefined : written;
  const words = options?.replace(/^-o\s*/, "").split(",").filter((word) => word !== "defaults");
  if (type === "bind" || words?.includes("bind") || words?.includes("rbind")) {
    const others = words?.filter((word) => word !== "bind").join(",");
    const own = [
      ...optionalText("path", path),
      ...optionalText("bind", device),
      ...optionalText("options", others),
    ];
    group.resources.push({ toml: tomlTable([["kind", tomlString("mount")], ...own, ...settings]) });
    return;
  }
  const volume = draft.devices.get(device);
  const isLast = volume !== undefined && volume === group.lastVolume;
  warnOfDevice(target, device, volume);
  if (/^(gfs2?|ocfs2)$/.test(type ?? "") && !group.everywhere) {
    source.requires(
      `${type} needs a lock manager, which bascule provides only for OCFS2 and GFS2 on a shared ` +
        "volume in a group with everywhere = true",
    );
  }
  const given = words?.join(",");
  // These types are detected from the device.
  const isDetected = /^(|auto|ext[234]|xfs|btrfs)$/.test(type ?? "");
  if (isLast && isDetected && !given && settings.length === 0) {
    group.resources.push({ toml: tomlString(`mount:${path}`) });
    return;
  }
  group.resources.push({
    toml: tomlTable([
      ["kind", tomlString("mount")],
      ["path", tomlString(path)],
      ...optionalText("device", isLast ? undefined : volume?.device ?? devicePath(device)),
      ...optionalText("type", type === "auto" ? undefined : type),
      ...optionalText("options", given),
      ...settings,
    ]),
  });
}

function warnOfDevice(
  { draft, group, source }: Target,
  device: string,
  volume?: VolumeDraft,
): void {
  if (volume !== undefined && !group.volumes.has(volume)) {
    draft.notes.failover.add(
      `${shown(source)} mounts volume ${volume.name}, but group ${group.name} does not start ` +
        `that volume first; put "volume:${volume.name}" before the mount`,
    );
  } else if (volume === undefined && device.startsWith("/dev/drbd")) {
    draft.notes.failover.add(
      `no imported DRBD resource has the device ${device}; import the DRBD configuration as well`,
    );
  } else if (volume === undefined && group.volumes.size === 0) {
    group.sharedDisks.push(device);
  } else if (volume === undefined) {
    draft.notes.failover.add(
      `check that ${device} is stored on a volume of group ${group.name}. Otherwise it is not ` +
        "replicated. If it is shared storage, configure fencing and set requires_fence = true",
    );
  }
}

/** Reports a script or resource agent that is kept, but that is dangerous under bascule. */
export function checkStorageAgent({ draft, group, source }: Target, type: string): void {
  if (
    /^(LVM(-activate)?|ZFS|Raid1|mdraid|iscsi|rbd|sfex|sg_persist|mpathpersist|scsi2reservation|crypt|vdo-vol|ServeRAID|ICP|LinuxSCSI|VirtualDomain|Xen)$/
      .test(
        type,
      )
  ) {
    if (group.volumes.size === 0) group.sharedDisks.push(`the ${type} storage`);
    else {
      source.requires(
        `${type} must now use /dev/nbd… instead of /dev/drbd…, and never the backing disk; check its own configuration`,
      );
    }
  } else if (/drbd(?!links)/i.test(type) && draft.volumes.length > 0) {
    source.requires(
      "this script seems to operate DRBD, which must never run on the disks of bascule's volumes; " +
        'replace it with "volume:NAME"',
    );
  }
}

/** Converts `LABEL=srv`, `-L srv`, `UUID=…` and `-U …` to the paths of udev's symbolic links. */
function devicePath(device: string): string {
  const [, by = "", value = ""] = /^(LABEL=|UUID=|-L|-U) ?"?([^"]+)"?$/.exec(device) ?? [];
  return by === "" ? device : `/dev/disk/by-${/L/.test(by) ? "label" : "uuid"}/${value}`;
}

/** Adds the ping targets that are addresses or that `/etc/hosts` lists, and reports the others. */
export function addPing(draft: Draft, source: Item, targets: readonly string[]): void {
  for (const target of targets) {
    const ip = addressOf(draft, target);
    if (ip !== undefined) draft.cluster.ping.add(ip);
    else source.requires(`host names are not resolved; add the address of ${target} to ping`);
  }
}

/** An address in its usual notation, or the address that `/etc/hosts` lists for a name. */
export function addressOf(draft: Draft, host: string): string | undefined {
  return parseIp(host)?.text ?? draft.surroundings.addressesOf(host)[0];
}
