/**
 * Heartbeat's `ha.cf`: nodes, links and times.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import { type Draft, quoted, type SourceFile, tomlText } from "./draft.ts";
import { milliseconds } from "./duration.ts";

const TIMES = ["keepalive", "deadtime", "warntime", "initdead"] as const;

const LOGS = "the log goes to standard error, hence to the journal; bascule events shows decisions";
/** Directives that have no key of their own, and why. */
const WHY_NOT: Readonly<Record<string, string>> = {
  baud: "serial links run at 115200 bits a second; another speed goes behind the device, as in " +
    "serial:/dev/ttyS0,57600",
  udpport: "links have port 6940; another may be written in links",
  stonith:
    'write a command that switches the node off as fence of the node, and quorum = "fencing"',
  stonith_host: "write a command that switches the node off as fence of the node, and quorum = " +
    '"fencing"',
  autojoin: "all nodes are named in the file",
  apiauth: "who may use the agent's socket decides its file mode",
  use_logd: LOGS,
  logfile: LOGS,
  debugfile: LOGS,
  logfacility: LOGS,
  debug: LOGS,
  respawn: "let systemd run the program, or make it a resource of kind process",
  realtime: "agents are scheduled in real time unless realtime = false",
  deadping: "see ping_interval and ping_settle",
  hbgenmethod: "generations are kept in the state directory",
  crm: "its resources are in Pacemaker's configuration: import the output of cibadmin --query, too",
  pacemaker:
    "its resources are in Pacemaker's configuration: import the output of cibadmin --query, " +
    "too",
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
      if (duration === undefined) note("this is no duration");
      else cluster[time] = duration;
    } else if (directive === "node") {
      for (const name of values) draft.node(name);
    } else if (directive === "ucast") {
      const [device = "", address = ""] = values;
      const known = draft.ucast.get(device) ?? [];
      if (parseIp(address) === undefined) note("names are not looked up; add the address to links");
      else if (!known.includes(address)) draft.ucast.set(device, [...known, address]);
    } else if (directive === "serial") {
      draft.lines.push(...values);
    } else if (["bcast", "mcast", "mcast6"].includes(directive)) {
      note("each node's own address on this network belongs into its links");
    } else if (directive === "ping" || directive === "ping_group") {
      const targets = directive === "ping" ? values : values.slice(1);
      for (const target of targets) addPing(target, draft, note);
      if (directive === "ping_group") note("each target counts by itself");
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
        note("it needs ping targets; write them as ping");
      }
    } else {
      note(WHY_NOT[directive] ?? "has no counterpart");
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
  if (ip === undefined) note(`names are not looked up; add the address of ${target} to ping`);
  else if (!draft.cluster.ping.includes(ip.text)) draft.cluster.ping.push(ip.text);
}
