/**
 * Imports the nodes, links and timeouts from Heartbeat's `ha.cf`.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import { type Draft, quoted, type SourceFile, tomlText } from "./draft.ts";
import { milliseconds } from "./duration.ts";

const TIMES = ["keepalive", "deadtime", "warntime", "initdead"] as const;

const LOGS =
  'the agent logs to standard error, which journald collects; "bascule events" shows the event log';
/** Directives that have no key of their own, and why. */
const WHY_NOT: Readonly<Record<string, string>> = {
  baud: "serial links run at 115200 bit/s; for a different speed, append it to the device, as in " +
    "serial:/dev/ttyS0,57600",
  udpport: "links use port 6940; to use a different port, edit links",
  stonith: 'set quorum = "fencing", and give each node a fence command that powers it off',
  stonith_host: 'set quorum = "fencing", and give each node a fence command that powers it off',
  autojoin: "all nodes must be listed in the configuration file",
  apiauth: "the file mode of the agent's socket controls access",
  use_logd: LOGS,
  logfile: LOGS,
  debugfile: LOGS,
  logfacility: LOGS,
  debug: LOGS,
  respawn: "run the program from systemd, or make it a resource of kind process",
  realtime: "the agent uses real-time scheduling unless realtime = false",
  deadping: "see ping_interval and ping_settle",
  hbgenmethod: "generations are kept in the state directory",
  crm: 'the resources are defined in Pacemaker; import the output of "cibadmin --query" as well',
  pacemaker:
    'the resources are defined in Pacemaker; import the output of "cibadmin --query" as well',
};

/** Lines of words, without comments; a backslash continues a line. */
export function wordLines(
  { text }: SourceFile,
): { readonly words: readonly string[]; readonly line: number }[] {
  const lines = text.split("\n");
  const result: { words: string[]; line: number }[] = [];
  for (let index = 0; index < lines.length; index++) {
    const line = index + 1;
    let whole = lines[index]!.replace(/(^|\s)#.*$/, "");
    while (/\\\s*$/.test(whole) && index + 1 < lines.length) {
      whole = whole.replace(/\\\s*$/, " ") + lines[++index]!.replace(/(^|\s)#.*$/, "");
    }
    const words = whole.split(/\s+/).filter((word) => word !== "");
    if (words.length > 0) result.push({ words, line });
  }
  return result;
}

/** Reads an `ha.cf`. */
export function importHeartbeat(file: SourceFile, draft: Draft): void {
  const { cluster } = draft;
  for (const { words, line } of wordLines(file)) {
    const [directive = "", ...values] = words;
    // The way to a power switch has its password in it.
    const shown = /^stonith/.test(directive) ? [directive, "…"] : words;
    const note = (why: string) => cluster.notes.push(`${quoted(file, line, shown)}: ${why}`);
    const time = TIMES.find((each) => each === directive);
    if (time !== undefined) {
      const duration = milliseconds(values[0] ?? "");
      if (duration === undefined) note("this is not a valid duration");
      else cluster[time] = duration;
    } else if (directive === "node") {
      for (const name of values) draft.node(name);
    } else if (directive === "ucast") {
      const [device = "", address = ""] = values;
      const known = draft.ucast.get(device) ?? [];
      if (parseIp(address) === undefined) {
        note("host names are not resolved; add the address to links");
      } else if (!known.includes(address)) draft.ucast.set(device, [...known, address]);
    } else if (directive === "serial") {
      draft.lines.push(...values);
    } else if (["bcast", "mcast", "mcast6"].includes(directive)) {
      note("add each node's own address on this network to its links");
    } else if (directive === "ping" || directive === "ping_group") {
      const targets = directive === "ping" ? values : values.slice(1);
      for (const target of targets) addPing(target, draft, note);
      if (directive === "ping_group") note("each target is counted separately");
    } else if (directive === "watchdog" && values[0]?.startsWith("/")) {
      cluster.watchdog = values[0];
    } else if (directive === "auto_failback") {
      const back = isNo(values[0]) ? "never" : "now";
      cluster.failback = tomlText(back);
    } else if (directive === "nice_failback") {
      // Before auto_failback, and the other way round.
      cluster.failback ??= tomlText(isNo(values[0]) ? "now" : "never");
    } else if (/^(crm|pacemaker)$/.test(directive) && isNo(values[0])) {
      continue;
    } else if (directive === "respawn" && /ipfail/.test(values.join(" "))) {
      if (cluster.ping.length === 0 && !/^\s*ping/m.test(file.text)) {
        note("ipfail needs ping targets; list them as ping in [cluster]");
      }
    } else {
      note(WHY_NOT[directive] ?? "has no equivalent in bascule");
    }
  }
  // Heartbeat's default, "legacy", fails back.
  cluster.failback ??= tomlText("now");
}

function isNo(value = ""): boolean {
  return /^(off|no?|false|0)$/i.test(value);
}

/** A ping target, if it is an address. */
export function addPing(target: string, draft: Draft, note: (why: string) => void): void {
  const ip = parseIp(target);
  if (ip === undefined) note(`host names are not resolved; add the address of ${target} to ping`);
  else if (!draft.cluster.ping.includes(ip.text)) draft.cluster.ping.push(ip.text);
}
