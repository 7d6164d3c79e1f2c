/**
 * Imports Heartbeat's `haresources`. Each line defines one group and begins with its preferred
 * node.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import {
  type Draft,
  plainName,
  quoted,
  type ResourceDraft,
  type SourceFile,
  tomlArray,
  tomlTable,
  tomlText,
} from "./draft.ts";
import { wordLines } from "./heartbeat.ts";
import {
  addressResource,
  isDevice,
  mountResource,
  volumeResources,
  withNewDevices,
} from "./services.ts";

/** What Heartbeat brings in resource.d, where it looks before /etc/init.d. */
const OWN_SCRIPTS = new Set(
  ("AudibleAlarm Delay ICP IPsrcaddr LVM LinuxSCSI MailTo OCF Raid1 SendArp ServeRAID WAS " +
    "WinPopup Xinetd apache db2 ids portblock").split(" "),
);

/** Seconds: what `Delay` waits without arguments, and what it is given beyond its wait. */
const DELAY = { start: 10, stop: 30, room: 30 } as const;

/** Reads a `haresources`. */
export function importHaresources(file: SourceFile, draft: Draft): void {
  for (const { words, line } of wordLines(file)) {
    const [written = "", ...items] = words;
    const node = draft.node(written).name;
    if (items.length === 0) continue;
    const resources: ResourceDraft[] = [];
    const notes: string[] = [];
    for (const item of items) {
      const found = readItem(item, resources, draft);
      if (typeof found === "string") notes.push(`${quoted(file, line, [item])}: ${found}`);
      else resources.push(...found);
    }
    const service = items.findLast((item) =>
      !item.includes("::") && parseIp(firstPart(item)) === undefined
    );
    const name = draft.groupName(service ?? volumeOf(items));
    draft.groups.push({ name, prefer: [node], resources, notes });
  }
}

/** The resources that an item stands for, or why there are none. */
function readItem(
  item: string,
  before: readonly ResourceDraft[],
  draft: Draft,
): readonly ResourceDraft[] | string {
  const [script = "", ...args] = item.split("::");
  if (parseIp(firstPart(script)) !== undefined) return [address(script, draft)];
  switch (script) {
    case "IPaddr":
    case "IPaddr2":
      return [address(args[0] ?? "", draft)];
    case "IPv6addr":
      // Two colons are part of the address.
      return [address(args.join("::"), draft)];
    case "drbddisk": {
      const volumes = draft.volumesOf(args[0] ?? "all");
      if (volumes.length > 0) return volumeResources(volumes, before);
      draft.open.push(
        `DRBD resource ${args[0] ?? "all"} is not defined: import the DRBD configuration as well`,
      );
      return "none of the imported files defines this volume; import the DRBD configuration as " +
        "well";
    }
    case "Filesystem": {
      const [device = "", path = "", type, options] = args;
      if (!isDevice(device)) break;
      return [mountResource(draft, before, { device, path, type, options })];
    }
    case "Delay":
      if (args.every((each) => /^\d{1,5}$/.test(each))) return [delay(args)];
      break;
    case "drbdupper":
      return "a volume has at most two replicas; the data of the stacked device is on the " +
        "underlying volume";
  }
  if (args.length > 0 || OWN_SCRIPTS.has(script)) {
    return [{ toml: tomlText(`heartbeat:${withNewDevices(draft, item)}`), notes: [] }];
  }
  const notes = [
    `use "systemd:${script}" instead if the service has a unit, or "heartbeat:${script}" if ` +
    "the script is in resource.d; disable the service at boot",
  ];
  return [{ toml: tomlText(`lsb:${script}`), notes }];
}

/** `Delay[::START[::STOP]]`, in seconds. Heartbeat had no timeouts, and a status of it sleeps, too. */
function delay(args: readonly string[]): ResourceDraft {
  const [start = DELAY.start, stop = Math.max(start, DELAY.stop)] = args.map(Number);
  const toml = tomlTable([
    ["kind", tomlText("heartbeat")],
    ["script", tomlText("Delay")],
    ["args", tomlArray(args)],
    ["monitor_interval", tomlText("0s")],
    ["start_timeout", tomlText(`${start + DELAY.room}s`)],
    ["stop_timeout", tomlText(`${stop + DELAY.room}s`)],
  ]);
  return { toml, notes: ["Delay is not monitored, because its status action takes 30 s"] };
}

/** `ADDRESS[/PREFIX[/INTERFACE[/BROADCAST]]]`. */
function address(text: string, draft: Draft): ResourceDraft {
  const [ip = "", prefix = "", ...rest] = text.split("/");
  const device = rest.find((part) => parseIp(part) === undefined);
  return addressResource(draft, ip, { prefix, ...(device !== undefined && { device }) });
}

function firstPart(item: string): string {
  return item.split("/")[0]!;
}

function volumeOf(items: readonly string[]): string {
  const disk = items.find((item) => item.startsWith("drbddisk::"));
  return plainName(disk?.slice("drbddisk::".length) ?? "group");
}
