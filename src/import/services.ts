/**
 * Builds the resources that several old formats have in common: virtual IP addresses, file systems
 * and volumes.
 *
 * @module
 */

import { parsePrefix } from "../config/values/address.ts";
import { type Draft, type ResourceDraft, tomlTable, tomlText, type VolumeDraft } from "./draft.ts";

/** Further keys of a resource, as TOML. */
export type Settings = readonly (readonly [string, string])[];

/** `"volume:data"` for each of the volumes that is not in the group yet. */
export function volumeResources(
  volumes: readonly VolumeDraft[],
  before: readonly ResourceDraft[],
): ResourceDraft[] {
  return volumes.map(({ name }) => ({ toml: tomlText(`volume:${name}`), notes: [] }))
    .filter(({ toml }) => !before.some((each) => each.toml === toml));
}

/** A text in which DRBD's devices have become those of their volumes. */
export function withNewDevices(draft: Draft, text: string): string {
  return text.replace(
    /\/dev\/drbd[\w./-]*/g,
    (device) => volumeOf(draft, device)?.device ?? device,
  );
}

/** An address; without a prefix length the usual one is taken, and the top of the file says so. */
export function addressResource(
  draft: Draft,
  address: string,
  { prefix, device }: { readonly prefix?: string; readonly device?: string },
  settings: Settings = [],
): ResourceDraft {
  const given = prefix?.includes(".") ? String(prefixOfMask(prefix)) : prefix ?? "";
  const [host, usual] = address.includes(":") ? ["128", "64"] : ["32", "24"];
  // By the network the interface is found, and no other address is in that of a single host.
  const isGuess = given === "" || given === host && device === undefined;
  const bits = isGuess ? usual : given;
  const whole = `${address}/${bits}`;
  const notes: string[] = [];
  if (isGuess) {
    notes.push(`the prefix length /${bits} is a guess; check it with "ip address"`);
    draft.open.push(`the prefix length of ${whole} is a guess`);
  }
  const read = parsePrefix(whole);
  if ("error" in read) draft.open.push(`address ${read.error}`);
  // eth0:0 was an alias; addresses need none.
  const card = device?.replace(/:.*$/, "");
  if (card === undefined && settings.length === 0) return { toml: tomlText(`ip:${whole}`), notes };
  const entries: Settings = [
    ["kind", tomlText("ip")],
    ["address", tomlText(whole)],
    ...(card ? [["interface", tomlText(card)] as const] : []),
    ...settings,
  ];
  return { toml: tomlTable(entries), notes };
}

/** A mount; that of the last volume before it in the group needs no device. */
export function mountResource(
  draft: Draft,
  before: readonly ResourceDraft[],
  { device, path, type, options }: {
    readonly device: string;
    readonly path: string;
    readonly type?: string | undefined;
    readonly options?: string | undefined;
  },
  settings: Settings = [],
): ResourceDraft {
  const volume = volumeOf(draft, device);
  const last = before.findLast(({ toml }) => toml.startsWith('"volume:'))?.toml;
  const isLast = volume !== undefined && last === tomlText(`volume:${volume.name}`);
  if (isLast && !options && settings.length === 0) {
    return { toml: tomlText(`mount:${path}`), notes: [] };
  }
  const entries: Settings = [
    ["kind", tomlText("mount")],
    ["path", tomlText(path)],
    ...(isLast ? [] : [["device", tomlText(volume?.device ?? devicePath(device))] as const]),
    ...(type ? [["type", tomlText(type)] as const] : []),
    ...(options ? [["options", tomlText(options.replace(/^-o\s*/, ""))] as const] : []),
    ...settings,
  ];
  const notes = volume !== undefined ? [] : [
    `${device} is not a bascule volume: unless it is stored on one, it is not replicated, and ` +
    "nothing prevents the other node from mounting it at the same time",
  ];
  return { toml: tomlTable(entries), notes };
}

/** Whether it is a device; a file system of the network has a server, and others have a word. */
export function isDevice(device: string): boolean {
  return devicePath(device).startsWith("/");
}

/** `LABEL=srv`, `-L srv`, `UUID=…` and `-U …` as the links that udev makes. */
function devicePath(device: string): string {
  const [, by = "", value = ""] = /^(LABEL=|UUID=|-L|-U)\s*"?([^"]+)"?$/.exec(device) ?? [];
  return by === "" ? device : `/dev/disk/by-${/L/.test(by) ? "label" : "uuid"}/${value}`;
}

/** The volume that a device of DRBD's was: by its number, or by the name of its resource. */
function volumeOf(draft: Draft, device: string): VolumeDraft | undefined {
  const [, resource, number] =
    /^\/dev\/drbd\/by-res(?:ource)?\/([^/]+)(?:\/(\d+))?$/.exec(device) ??
      [];
  if (resource !== undefined) return draft.volumesOf(resource)[Number(number ?? 0)];
  const first = draft.devices.get(device) ?? device;
  return draft.volumes.find(({ oldDevice }) => oldDevice === first);
}

function prefixOfMask(mask: string): number {
  return mask.split(".").map((part) => Number(part).toString(2).replaceAll("0", "").length)
    .reduce((sum, bits) => sum + bits, 0);
}
