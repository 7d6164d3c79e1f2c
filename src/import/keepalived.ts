/**
 * Imports `keepalived.conf`. Each VRRP instance, or each sync group of instances, becomes a group.
 * Every node has a different file, so the files of all nodes are needed to compare priorities.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import { isHostName } from "../config/values/names.ts";
import { formatDuration } from "../config/syntax/units.ts";
import { type Dialect, named, readBlocks, type Statement, valueOf } from "./blocks.ts";
import {
  type Draft,
  type NodeDraft,
  plainName,
  quoted,
  type ResourceDraft,
  type SourceFile,
  tomlArray,
  tomlTable,
  tomlText,
} from "./draft.ts";
import { differences } from "./keepalived_differences.ts";
import { configIds, linesFor } from "./keepalived_lines.ts";
import { addressResource } from "./services.ts";

const WHY_NOT: Readonly<Record<string, string>> = {
  authentication: "every message is authenticated with the cluster key",
  virtual_router_id:
    "virtual IP addresses use the interface's own MAC address, so no router id is needed",
  smtp_alert: "set alert in [cluster] to a command that sends mail",
  track_interface:
    "list ping targets as ping in [cluster]; groups move away from a node that reaches fewer " +
    "of them",
  notify_fault: '"bascule events --follow" reports failures',
  virtual_routes: "write a resource of kind command that adds the route",
  virtual_rules: "write a resource of kind command that adds the rule",
  use_vmac:
    "virtual IP addresses use the interface's own MAC address and are announced after a failover",
};
/** What is read elsewhere. */
const READ = new Set(
  ("state interface priority advert_int nopreempt preempt preempt_delay virtual_ipaddress " +
    "virtual_ipaddress_excluded track_script notify notify_master notify_backup notify_stop " +
    "unicast_src_ip mcast_src_ip unicast_peer group virtual_router_id").split(" "),
);

/** How the file is written. */
export const KEEPALIVED: Dialect = { end: "\n", comment: "!#" };

/** What is read of a `vrrp_script`. */
const CHECK = new Set(["script", "interval", "timeout", "weight", "fall"]);

/** One node's file, with all that it includes. */
interface Side {
  readonly name: string;
  readonly statements: readonly Statement[];
  readonly node: NodeDraft;
}

/** Reads one file, or one of each node; one may also speak to each node by its id. */
export function importKeepalived(files: readonly SourceFile[], draft: Draft): void {
  const sides = sidesOf(files, draft);
  const [first] = sides;
  if (first === undefined) return;
  for (const side of sides) readLinks(side, sides.length === 1 ? draft.node("node2") : undefined);
  noteDifferences(first, sides.slice(1), draft);
  const instances = firstOfEach(sides);
  const groups = named(first.statements, "vrrp_sync_group").map((group) => ({
    name: group.words[1] ?? "group",
    body: group.body ?? [],
    members: (named(group.body ?? [], "group")[0]?.body ?? []).flatMap(({ words }) => words),
  }));
  const grouped = new Set(groups.flatMap(({ members }) => members));
  for (const { name, body, members } of groups) {
    const its = instances.filter(({ words }) => members.includes(words[1] ?? ""));
    if (its.length > 0) addGroup(name, its, body, sides, draft);
  }
  for (const instance of instances) {
    const name = instance.words[1] ?? "group";
    if (!grouped.has(name)) addGroup(name, [instance], [], sides, draft);
  }
  noteOtherBlocks(first, draft);
}

/** The nodes that the files speak of, each with what is said to it. */
function sidesOf(files: readonly SourceFile[], draft: Draft): readonly Side[] {
  const parsed = files.filter(({ includedBy }) => includedBy === undefined).flatMap((root) => {
    const parts = files.filter((file) => rootOf(file) === root);
    const wanted = [...new Set(parts.flatMap(({ text }) => configIds(text)))];
    return (wanted.length > 0 ? wanted : [undefined]).map((id) => ({
      name: root.name,
      // The short host name, unless keepalived was told another.
      id,
      statements: parts.flatMap((file) =>
        readBlocks({ ...file, text: linesFor(file.text, id) }, KEEPALIVED)
      ),
    }));
  });
  const ids = parsed.map(({ statements, id }) =>
    id ?? valueOf(bodyOf(statements, "global_defs"), "router_id")
  );
  const sides = parsed.map((each, index): Side => {
    const id = ids[index];
    const isOwn = id !== undefined && isHostName(id) && ids.indexOf(id) === ids.lastIndexOf(id);
    if (!isOwn) {
      draft.open.push(
        `${each.name} does not name its node: replace node${index + 1} with the host name`,
      );
    }
    return { ...each, node: draft.node(isOwn ? id : `node${index + 1}`) };
  });
  if (sides.length === 1) {
    draft.node("node2");
    draft.open.push(
      "node2 is a placeholder for the other node: import the keepalived.conf of both nodes, or " +
        "replace node2 with the host name",
    );
  }
  return sides;
}

/** What only one of the files has may be meant for all nodes, or for that one. */
function noteDifferences(first: Side, others: readonly Side[], draft: Draft): void {
  for (const { node, statements } of others) {
    for (const { within, statement } of differences(first.statements, statements)) {
      const { file, line, words } = statement;
      draft.open.push(
        `${within} differs between the nodes, and the version of ${first.node.name} was ` +
          `imported: only ${node.name} has ` +
          quoted(file, line, words) + (words[0] === "interface"
            ? '; if the interface names differ between nodes, omit "interface", and bascule selects the ' +
              "interface by the network of the address"
            : "; add it manually if it should apply"),
      );
    }
  }
}

/** Blocks that are about no address: they have no counterpart, or go on beside bascule. */
function noteOtherBlocks({ statements }: Side, draft: Draft): void {
  for (const { words, line, file } of bodyOf(statements, "global_defs")) {
    if (words[0] === "router_id") continue;
    const why = /mail|smtp/.test(words[0] ?? "")
      ? WHY_NOT.smtp_alert
      : "has no equivalent in bascule";
    draft.cluster.notes.push(`${quoted(file, line, words)}: ${why}`);
  }
  for (const { words, line, file } of statements) {
    if (/^(vrrp_(instance|sync_group|script)|global_defs|include[abmrw]?)$/.test(words[0] ?? "")) {
      continue;
    }
    const why = /^(virtual_server|real_server)/.test(words[0] ?? "")
      ? "bascule is not a load balancer; run keepalived, HAProxy or nginx as a resource for " +
        "that. If you keep keepalived, first remove its vrrp_instance sections, or it will " +
        "also manage the virtual IP addresses"
      : "has no equivalent in bascule";
    draft.cluster.notes.push(`${quoted(file, line, words)}: ${why}`);
  }
}

function rootOf(file: SourceFile): SourceFile {
  return file.includedBy === undefined ? file : rootOf(file.includedBy);
}

/** Instances of all files by name; that of the first file counts. */
function firstOfEach(sides: readonly Side[]): readonly Statement[] {
  const found = new Map<string, Statement>();
  for (const instance of sides.flatMap(({ statements }) => named(statements, "vrrp_instance"))) {
    const name = instance.words[1] ?? "group";
    if (!found.has(name)) found.set(name, instance);
  }
  return [...found.values()];
}

function bodyOf(statements: readonly Statement[], name: string): readonly Statement[] {
  return named(statements, name).flatMap(({ body = [] }) => body);
}

/** Own addresses, and that of the other node where there is one file only. */
function readLinks({ statements, node }: Side, other: NodeDraft | undefined): void {
  for (const { body = [] } of named(statements, "vrrp_instance")) {
    const own = valueOf(body, "unicast_src_ip") ?? valueOf(body, "mcast_src_ip");
    if (own !== undefined && !node.links.includes(own)) node.links.push(own);
    const [peer, ...more] = bodyOf(body, "unicast_peer").flatMap(({ words }) => words.slice(0, 1));
    if (peer === undefined || more.length > 0 || other?.links.includes(peer)) continue;
    other?.links.push(peer);
  }
}

function addGroup(
  name: string,
  instances: readonly Statement[],
  group: readonly Statement[],
  sides: readonly Side[],
  draft: Draft,
): void {
  const { name: first } = sides[0]!;
  const statements = sides.flatMap((side) => side.statements);
  const body = instances.flatMap((each) => each.body ?? []);
  const advert = Number(valueOf(body, "advert_int") ?? 1) * 1000;
  // VRRP's own rule: three advertisements that did not come.
  draft.cluster.keepalive ??= advert;
  draft.cluster.deadtime ??= 3 * advert;
  const resources: ResourceDraft[] = instances.flatMap((instance) => addresses(instance, draft));
  const notes: string[] = [];
  const checks = bodyOf([...body, ...group], "track_script");
  const tracked = checks.map(({ words }) => words[0] ?? "");
  for (const wanted of new Set(tracked)) {
    const script = named(statements, "vrrp_script").find(({ words }) => words[1] === wanted);
    if (script !== undefined) {
      resources.push(checked(script, `${wanted}-${name}`));
      if (weightOf(script, checks) !== 0) {
        draft.open.push(
          `check ${wanted} has a weight, so keepalived kept the addresses even if the check ` +
            "failed on all nodes. In that case bascule removes the addresses; delete the check " +
            "if you do not want that",
        );
      }
    } else notes.push(`${first} does not define vrrp_script ${wanted}`);
  }
  for (const each of instances) {
    resources.push(...notify("INSTANCE", each.words[1] ?? name, each.body ?? []));
  }
  resources.push(...notify("GROUP", name, group));
  for (const { words, line, file } of [...body, ...group]) {
    if (READ.has(words[0] ?? "")) continue;
    // Passwords stay where they are.
    notes.push(
      `${quoted(file, line, words)}: ${WHY_NOT[words[0] ?? ""] ?? "has no equivalent in bascule"}`,
    );
  }
  const delay = Number(valueOf(body, "preempt_delay") ?? 0);
  const stays = named(body, "nopreempt").length > 0;
  draft.groups.push({
    name: draft.groupName(name),
    prefer: byPriority(instances[0]!.words[1] ?? "", sides, draft),
    failback: tomlText(stays ? "never" : delay > 0 ? formatDuration(delay * 1000) : "now"),
    resources,
    notes,
  });
}

/** What a failing check took from the priority; 0: all of it. Where it is tracked may say another. */
function weightOf(
  { words: [, name], body = [] }: Statement,
  tracked: readonly Statement[],
): number {
  const own = tracked.find(({ words }) => words[0] === name)?.words ?? [];
  return Number(
    own.includes("weight") ? own[own.indexOf("weight") + 1] : valueOf(body, "weight") ?? 0,
  );
}

/** Nodes with the highest priority first. */
function byPriority(instance: string, sides: readonly Side[], draft: Draft): string[] {
  const ranked = sides.map(({ statements, node }) => {
    const its = named(statements, "vrrp_instance").find(({ words }) => words[1] === instance);
    return { name: node.name, priority: Number(valueOf(its?.body ?? [], "priority") ?? 100), its };
  });
  if (ranked.length > 1) {
    return ranked.sort((a, b) => b.priority - a.priority).map(({ name }) => name);
  }
  // The only file does not tell the other's priority; the one that begins as MASTER usually has more.
  const master = valueOf(ranked[0]?.its?.body ?? [], "state") === "MASTER";
  return [...draft.nodes.keys()].slice(0, 2).sort((a) =>
    (a === ranked[0]!.name) === master ? -1 : 1
  );
}

function addresses({ body = [] }: Statement, draft: Draft): ResourceDraft[] {
  const card = valueOf(body, "interface");
  const all = [...bodyOf(body, "virtual_ipaddress"), ...bodyOf(body, "virtual_ipaddress_excluded")];
  return all.flatMap(({ words, line, file }) => {
    const [address = "", prefix = ""] = words[0]!.split("/");
    if (parseIp(address) === undefined) {
      draft.open.push(`${quoted(file, line, words)}: this is not an IP address`);
      return [];
    }
    const device = words.includes("dev") ? words[words.indexOf("dev") + 1] : card;
    // A bare address had the prefix of a single host; clients need that of the network.
    const found = addressResource(draft, address, { prefix, ...(device && { device }) });
    const rest = words.slice(1).filter((word, index) => word !== "dev" && words[index] !== "dev");
    if (rest.length === 0) return [found];
    return [{
      ...found,
      notes: [...found.notes, `${rest.join(" ")}: has no equivalent in bascule`],
    }];
  });
}

/** A check without a program of its own: it is watched, and when it fails the group goes elsewhere. */
function checked({ body = [] }: Statement, name: string): ResourceDraft {
  const interval = Number(valueOf(body, "interval") ?? 1);
  const timeout = Number(valueOf(body, "timeout") ?? 0);
  const fall = Number(valueOf(body, "fall") ?? 1);
  return {
    toml: tomlTable([
      ["kind", tomlText("command")],
      ["name", tomlText(plainName(name))],
      ["start", tomlArray(["/bin/true"])],
      ["stop", tomlArray(["/bin/true"])],
      ["status", tomlArray(argv(valueOf(body, "script") ?? "/bin/true"))],
      ["monitor_interval", tomlText(formatDuration(interval * 1000))],
      ...(timeout > 0
        ? [["monitor_timeout", tomlText(formatDuration(timeout * 1000))] as const]
        : []),
      ["restarts", String(Math.max(0, fall - 1))],
    ]),
    notes: [
      ...body.filter(({ words }) => !CHECK.has(words[0] ?? ""))
        .map((
          { words },
        ) => `${words.join(" ")}: has no equivalent in bascule`),
      "consider letting bascule manage the service that this script checks: a resource such as " +
      '"systemd:haproxy" starts, monitors and restarts it',
    ],
  };
}

/** What keepalived ran when a node became master or ceased to be. */
function notify(
  what: "INSTANCE" | "GROUP",
  name: string,
  body: readonly Statement[],
): readonly ResourceDraft[] {
  // What comes after the command is a user and a group.
  const command = (key: string) => named(body, key).at(-1)?.words[1];
  const any = command("notify");
  const say = (state: string) =>
    any === undefined ? undefined : `${any} ${what} ${name} ${state} 100`;
  const start = command("notify_master") ?? say("MASTER");
  const stop = command("notify_backup") ?? command("notify_stop") ?? say("BACKUP");
  if (start === undefined && stop === undefined) return [];
  const users = body.filter(({ words }) => /^notify/.test(words[0] ?? "") && words.length > 2)
    .map(({ words }) => `${words[0]} ran as ${words.slice(2).join(":")}; bascule runs it as root`);
  return [{
    toml: tomlTable([
      ["kind", tomlText("command")],
      ["name", tomlText(plainName(`notify-${name}`))],
      ["start", tomlArray(argv(start ?? "/bin/true"))],
      ["stop", tomlArray(argv(stop ?? "/bin/true"))],
    ]),
    notes: [
      "these scripts run when the group starts and stops on a node, and they must succeed",
      ...users,
    ],
  }];
}

/** No shell reads commands; what needs one gets one. */
function argv(command: string): string[] {
  const words = command.split(/\s+/).filter((word) => word !== "");
  const isPlain = command.startsWith("/") && !/["'$`|&;<>()*?\\]/.test(command);
  return isPlain ? words : ["/bin/sh", "-c", command];
}
