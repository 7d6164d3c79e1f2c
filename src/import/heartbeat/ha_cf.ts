/**
 * Imports Heartbeat's files: the nodes, links and timeouts from `ha.cf`, and the groups from
 * `haresources`.
 *
 * @module
 */

import { ipmiPlugin, NO_EQUIVALENT } from "../result/fence_devices.ts";
import type { Draft } from "../result/draft.ts";
import { addPing, addressOf } from "../result/services.ts";
import { effective, Item, rootOf, type SourceFile } from "../tree/item.ts";
import { wordLines } from "../tree/lines.ts";
import {
  changesFailover,
  explain,
  LOGS,
  notCarried,
  notNeeded,
  onlyDiffers,
  UNICAST,
} from "../tree/reasons.ts";
import { takeDuration, takeTruth, truthOf } from "../tree/values.ts";

const TIMES = ["keepalive", "deadtime", "warntime", "initdead"] as const;

const REASONS = [
  notNeeded("use_logd|logfile|debugfile|logfacility|debug|syslogmsgfmt|conn_logd_time", LOGS),
  notNeeded("udpport", UNICAST),
  notCarried(
    "baud",
    "serial links run at 115200 bit/s; for a different speed, write serial:/dev/ttyS0,57600",
  ),
  notNeeded(
    "hbgenmethod|compression(_threshold)?|traditional_compression|msgfmt|coredumps|uuidfrom|" +
      "hopfudge|max_rexmit_delay|memreserve|apiauth",
    "it applies only to Heartbeat's own protocol or processes",
  ),
  notNeeded("autojoin none", "all nodes are listed in the configuration file"),
  notCarried("autojoin", "nodes cannot join automatically; add each node as [nodes.NAME]"),
  notNeeded("realtime (on|yes|true)|rtprio", "the agent uses real-time scheduling by default"),
  onlyDiffers("realtime", "the agent uses real-time scheduling unless you set realtime = false"),
  notNeeded("respawn \\S+ \\S*/dopd", "the cluster tracks which replicas are in sync"),
  notCarried("respawn", "the program is no longer started; run it from systemd"),
  changesFailover("stonith_host", NO_EQUIVALENT),
  changesFailover(
    "stonith",
    "the file with the parameters of the device is not read; give each data node a fence " +
      "(option --fence-agent)",
  ),
  onlyDiffers("deadping", "a group moves after ping_settle, which is 10 s by default"),
  notCarried(
    "bcast|mcast6?|udp",
    "heartbeats are sent by unicast; check that the links of each node include its own address " +
      "on this network",
  ),
];

/** Parses an `ha.cf`. */
export function readHaCf(file: SourceFile): Item {
  const root = rootOf(file);
  for (const [{ text, place }, ...words] of wordLines(file)) {
    const item = root.add(new Item(text.toLowerCase(), words.map((word) => word.text), place));
    if (!/^[\w-]+$/.test(text)) item.refuse("this line is not an ha.cf directive");
    // The parameters of a power switch include its password.
    item.isSecret = /^stonith/.test(item.name);
  }
  return root;
}

/** Translates the `ha.cf` of one node, or those of several nodes. */
export function importHaCf(roots: readonly Item[], draft: Draft): void {
  const { cluster } = draft;
  const items = roots.flatMap(({ children }) => children);
  const setting = (...names: string[]) => agreed(roots, names);
  for (const key of TIMES) {
    const item = setting(key);
    if (item !== undefined) cluster[key] = takeDuration(item);
  }
  for (const item of items) {
    const isOnAll = roots.every((root) =>
      root.all(item.name).some(({ text }) => text === item.text)
    );
    // Unlike the other lists, these do not name the node to which they apply.
    if (/^(serial|ping|ping_group)$/.test(item.name) && !isOnAll) item.lose(NOT_ON_ALL);
    else readDirective(item, draft);
  }
  const watchdog = setting("watchdog");
  if (watchdog !== undefined) cluster.watchdog = watchdog.takeValue();
  const manager = setting("crm", "pacemaker");
  const hasPacemaker = manager !== undefined && truthOf(manager.takeValue()) !== false;
  if (hasPacemaker) draft.notes.failover.add(NEEDS_PACEMAKER);
  const failback = setting("auto_failback", "nice_failback");
  // Heartbeat's default, "legacy", fails back. nice_failback is older and means the opposite.
  const failsBack = failback === undefined || /^legacy$/i.test(failback.takeValue()) ||
    takeTruth(failback) === (failback.name === "auto_failback");
  cluster.failback = failsBack ? "now" : "never";
  for (const baud of items.filter(({ name }) => name === "baud")) {
    if (draft.lines.length === 0) baud.dismiss("there is no serial link");
    else if (baud.value === "115200") baud.take(1);
  }
  readPingUsers(items, hasPacemaker, draft);
  explain(items, REASONS);
}

/** The instruction that is shown if ha.cf enables Pacemaker but no CIB was imported. */
export const NEEDS_PACEMAKER = "ha.cf leaves the resources to Pacemaker and ignores haresources: " +
  'import the output of "cibadmin --query" as well';

const NOT_ON_ALL = "this is left out, because not every node's file has it; add it manually if " +
  "it should apply to all nodes";

/**
 * The setting that all nodes share. It is left out if a node's file lacks it. If the values differ,
 * that of the first file applies. Both cases are reported.
 */
function agreed(roots: readonly Item[], names: readonly string[]): Item | undefined {
  const found = roots.flatMap(({ children }) => effective(children, ...names) ?? []);
  if (found.length < roots.length) {
    for (const item of found) item.lose(NOT_ON_ALL);
    return undefined;
  }
  const [first, ...others] = found;
  for (const other of others) {
    if (other.text === first!.text) other.take(1);
    else other.lose(`all nodes share one configuration, which follows ${first!.place.file}`);
  }
  return first;
}

function readDirective(item: Item, draft: Draft): void {
  const { name, args } = item;
  if (name === "node") {
    for (const node of item.take(Infinity).args) draft.node(node, item).isMember = true;
  } else if (name === "ucast") {
    if (args.length < 2) item.refuse("ucast needs an interface and an address");
    const ip = addressOf(draft, args[1]!);
    if (ip !== undefined) draft.addToPool(item.take(2).value, ip);
    else item.lose("host names are not resolved; add the address to the node's links");
  } else if (name === "stonith_host" && args[1] === "external/ipmi") {
    // Skip the node that can reach the device and the plugin's name. The parameters follow in this
    // order.
    const names = ["hostname", "ipaddr", "userid", "passwd", "interface"];
    const values = item.take(2 + names.length).args.slice(2);
    const device = ipmiPlugin((wanted) => values[names.indexOf(wanted)]);
    if (typeof device === "string") item.lose(device);
    else draft.fenceDevices.push({ ...device, id: "", source: item, action: "reboot" });
  } else if (name === "serial") {
    for (const device of item.take(2).args.slice(0, 2)) {
      if (!draft.lines.includes(device)) draft.lines.push(device);
    }
  } else if (name === "ping" || name === "ping_group") {
    const targets = item.take(Infinity).args.slice(name === "ping" ? 0 : 1);
    addPing(draft, item, targets);
    if (name === "ping_group" && targets.length > 1) {
      item.requires("each target is counted separately, so the loss of one can move a group");
    }
  }
}

/** Ping targets had an effect only through ipfail or pingd. */
function readPingUsers(items: readonly Item[], hasPacemaker: boolean, draft: Draft): void {
  const users = items.filter(({ name, args }) =>
    name === "respawn" && /(^|\/)(ipfail|pingd)$/.test(args[1] ?? "")
  );
  const hasTargets = draft.cluster.ping.size > 0;
  for (const user of users) {
    if (hasTargets) user.take(2);
    else user.lose("there are no ping targets; list them as ping in [cluster]");
  }
  if (hasTargets && users.length === 0 && !hasPacemaker) {
    draft.notes.failover.add(
      "check ping: without ipfail, Heartbeat only logged unreachable ping targets, but bascule " +
        "moves groups to the node that reaches more of them",
    );
  }
}

/** Accounts for the lines of `authkeys` without showing the keys. */
export function importAuthkeys(files: readonly SourceFile[]): readonly Item[] {
  return files.map((file) => {
    const root = rootOf(file);
    for (const [{ text, place }, ...words] of wordLines(file)) {
      const isKnown = /^(auth|\d+)$/.test(text);
      const item = root.add(new Item(isKnown ? text : "…", words.map(() => "…"), place));
      item.isSecret = isKnown;
      if (isKnown) item.dismiss('"bascule config key" creates a new cluster key');
    }
    return root;
  });
}
