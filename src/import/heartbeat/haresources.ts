/** Imports `haresources`. Each line defines one group and begins with its preferred node. */

import { tomlArray, tomlString } from "../../base/quote.ts";
import { parseIp } from "../../config/values/address.ts";
import type { Draft } from "../result/draft.ts";
import {
  addAddress,
  addMount,
  addVolumes,
  checkStorageAgent,
  interfaceOf,
  isMountable,
  isUsualBroadcast,
  noteNetworkMount,
  prefixLength,
  type Target,
  withNewDevices,
} from "../result/services.ts";
import { addSourceRoutes } from "../result/source_address.ts";
import { type Settings, tomlTable } from "../result/toml.ts";
import { Item, rootOf, type SourceFile } from "../tree/item.ts";
import { type Word, wordLines } from "../tree/lines.ts";

/** The scripts that Heartbeat installs in resource.d, which it searches before /etc/init.d. */
const OWN_SCRIPTS = new Set(
  ("AudibleAlarm Delay ICP LVM LinuxSCSI MailTo OCF Raid1 SendArp ServeRAID WAS " +
    "WinPopup Xinetd apache db2 ids portblock drbdlinks ldirectord").split(" "),
);

/** In seconds: the default waits of `Delay`, and the margin that its timeouts add to them. */
const DELAY = { start: 10, stop: 30, margin: 30 } as const;

/** Translates the files and returns their trees. */
export function importHaresources(files: readonly SourceFile[], draft: Draft): readonly Item[] {
  const members = draft.nodes.filter(({ isMember }) => isMember).map(({ name }) => name);
  draft.withoutQuorum = "Heartbeat";
  const seen = new Set<string>();
  const textOf = (words: readonly Word[]) => words.map((word) => word.text).join(" ");
  const copies = files.map((file) => new Set(wordLines(file).map(textOf)));
  if (draft.cluster.failback === undefined) {
    draft.notes.failover.add(
      "import ha.cf as well: without it, no group fails back, although Heartbeat did by default",
    );
  }
  return files.map((file) => {
    const root = rootOf(file);
    for (const [first, ...words] of wordLines(file)) {
      const line = root.add(new Item(first.text, [], first.place).take());
      for (const { text, place } of words) line.add(new Item(text, [], place).take());
      // Every node has a copy of the same file.
      const text = textOf([first, ...words]);
      if (copies.some((copy) => !copy.has(text))) {
        line.requires(
          "not every node's file has this line, but any node can run its group; check that it may",
        );
      }
      if (!seen.has(text)) readLine(line, members, draft);
      seen.add(text);
    }
    return root;
  });
}

function readLine(line: Item, members: readonly string[], draft: Draft): void {
  const node = members.length > 0 ? draft.findNode(line.name) : draft.node(line.name, line);
  if (node === undefined) {
    line.requires(
      `ha.cf has no such node, only ${members.join(", ")}, so the group has no preferred node`,
    );
  }
  const names = line.children.map(({ name }) => name);
  if (names.length === 0) return;
  const service = names.findLast((name) => !name.includes("::") && !isAddress(name));
  const volume = names.find((name) => name.startsWith("drbddisk::"))?.split("::")[1];
  const group = draft.group(service?.replace(/^.*\//, "") ?? volume ?? "group");
  if (node !== undefined) group.prefer = [node];
  for (const source of line.children) {
    const [script = "", ...args] = source.name.split("::");
    if (isAddress(source.name)) addHeartbeatAddress({ draft, group, source }, source.name);
    else addScript({ draft, group, source }, script, args);
  }
  if (group.resources.some(({ toml }) => /^"(lsb|heartbeat):/.test(toml))) {
    draft.notes.failover.add(
      "check the scripts in haresources. Heartbeat neither monitored them nor limited their " +
        "time, but bascule runs their status action every 5 s, restarts those that fail, and allows " +
        "30 s for a start or a stop; see monitor_interval, start_timeout and stop_timeout",
    );
  }
}

function isAddress(word: string): boolean {
  return /^\d+\.\d+\.\d+\.\d+/.test(word);
}

/** Adds the resource that a Heartbeat script with these arguments stands for. */
export function addScript(target: Target, script: string, args: readonly string[]): void {
  const { draft, group, source, settings = [] } = target;
  const ignoreFrom = (count: number) => {
    if (args.length > count) source.requires(`${args.slice(count).join("::")} was left out`);
  };
  const [device = "", path = "", type, options] = args;
  const mount = { device, path, type, options };
  if (script === "Filesystem" && !isMountable(mount)) noteNetworkMount(target, mount);
  const isVolume = script === "drbddisk" || script === "drbdupper";
  if (!isVolume) checkStorageAgent(target, script);
  if (script === "IPaddr" || script === "IPaddr2") {
    ignoreFrom(1);
    addHeartbeatAddress(target, args[0] ?? "");
  } else if (script === "IPv6addr") {
    // Rejoin the arguments, because "::" is part of the IPv6 address.
    addHeartbeatAddress(target, args.join("::"));
  } else if (script.split("/").at(-1) === "IPsrcaddr") {
    ignoreFrom(1);
    addSourceRoutes(target, { ipaddress: args[0] });
  } else if (isVolume) {
    ignoreFrom(1);
    addVolumes(target, args[0] ?? "all");
  } else if (script === "Filesystem" && isMountable(mount)) {
    ignoreFrom(4);
    addMount(target, mount);
  } else if (script === "Delay" && args.every((each) => /^\d{1,5}$/.test(each))) {
    const hint = "Delay is not monitored, because its status action takes 30 s.";
    group.resources.push({ toml: scriptTable(script, args, delaySettings(args)), hint });
  } else if (settings.length > 0 || script.startsWith("/") || args.some((it) => /::/.test(it))) {
    const given = args.map((each) => withNewDevices(draft, each));
    group.resources.push({ toml: scriptTable(script, given, settings), service: script });
  } else if (args.length > 0 || OWN_SCRIPTS.has(script)) {
    const words = withNewDevices(draft, [script, ...args].join("::"));
    group.resources.push({ toml: tomlString(`heartbeat:${words}`), service: script });
  } else {
    group.resources.push({
      toml: tomlString(`lsb:${script}`),
      service: script,
      hint: `Use "systemd:${script}" instead if the service has a unit, or "heartbeat:${script}" ` +
        "if the script is in resource.d. Disable the service at boot.",
    });
  }
}

function scriptTable(script: string, args: readonly string[], settings: Settings): string {
  const slash = script.lastIndexOf("/");
  return tomlTable([
    ["kind", tomlString("heartbeat")],
    ["script", tomlString(script.slice(slash + 1))],
    ...slash < 0 ? [] : [["directory", tomlString(script.slice(0, slash) || "/")] as const],
    ["args", tomlArray(args)],
    ...settings,
  ]);
}

/** `Delay[::START[::STOP]]`, in seconds. Heartbeat had no timeouts. */
function delaySettings(args: readonly string[]): Settings {
  const [start = DELAY.start, stop = Math.max(start, DELAY.stop)] = args.map(Number);
  return [
    ["monitor_interval", tomlString("0s")],
    ["start_timeout", tomlString(`${start + DELAY.margin}s`)],
    ["stop_timeout", tomlString(`${stop + DELAY.margin}s`)],
  ];
}

/** Adds an address of the form `ADDRESS[/PREFIX][/INTERFACE][/BROADCAST]`. */
function addHeartbeatAddress(target: Target, text: string): void {
  const { source } = target;
  const [ip = "", ...parts] = text.replace(/\/$/, "").split("/");
  const next = (fits: (part: string) => boolean) =>
    parts[0] !== undefined && fits(parts[0]) ? parts.shift() : undefined;
  const prefix = next((part) => !Number.isNaN(prefixLength(part))) ?? "";
  const device = next((part) => /^[A-Za-z]/.test(part));
  const broadcast = next((part) => parseIp(part) !== undefined);
  if (parts.length > 0) {
    return source.lose(
      "the address is malformed, so it is missing from the group; the form is " +
        "ADDRESS/PREFIX/INTERFACE/BROADCAST",
    );
  }
  if (broadcast !== undefined && !isUsualBroadcast(broadcast, ip, prefix)) {
    source.differs("the broadcast address always follows from the prefix length");
  }
  addAddress(target, { ip, prefix, ...device && interfaceOf(device) });
}
