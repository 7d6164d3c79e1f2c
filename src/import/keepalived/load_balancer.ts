/**
 * Leaves IPVS to keepalived. With `--check`, keepalived ignores the VRRP sections of its file, and
 * still fills the kernel's table and checks the real servers (keepalived(8), keepalived.conf(5)).
 * It stays under systemd on every node, because as a resource of a group it would begin each
 * failover without the results of its checks and without synchronized connections.
 */

import type { Draft, GroupDraft } from "../result/draft.ts";
import { type Settings, tomlDuration } from "../result/toml.ts";
import { isInclude } from "../tree/blocks.ts";
import { contentsOf, effective, type Item } from "../tree/item.ts";
import { forwardingOf } from "./own_service.ts";
import type { Probe } from "./probes.ts";
import { PGREP } from "./processes.ts";
import type { Side } from "./sides.ts";

/**
 * The address no longer leaves together with keepalived. If a restart emptied the table, the kernel
 * would answer the balanced connections with resets.
 */
const OPTIONS = "--check --dont-release-ipvs";
/** A keepalived that runs VRRP again must not match. */
const CHECKER = "^[^ ]*keepalived .*--check( |$)";
const SECTIONS = ["virtual_server", "virtual_server_group", "SSL"];
const GLOBAL = /^(lvs_(?!id$)|checker_)/;
const FLUSHES = /^lvs_flush(_on_?stop)?$/;
const NO_FLUSH =
  "the address stays on its node while keepalived restarts, so an empty table would " +
  "reset all connections. Remove this from keepalived.conf";
const KEPT = "keepalived continues to use this, so leave it in keepalived.conf";

/**
 * Accounts for the settings of the load balancer, and returns the tests that every group requires,
 * because keepalived took all its addresses along when it stopped.
 */
export function keepLoadBalancer(sides: readonly Side[], draft: Draft): Probe[] {
  draft.oldUnits.delete("keepalived");
  for (const { root } of sides) {
    const globals = contentsOf(root, "global_defs").filter(({ name }) => GLOBAL.test(name));
    for (const item of [...root.all(...SECTIONS), ...globals]) item.dismissAll(KEPT);
    for (const item of globals) if (FLUSHES.test(item.name)) item.lose(NO_FLUSH);
    reviewSynchronization(root, globals);
  }
  compareDirectors(sides, draft);
  reportLoops(sides, draft);
  // The kernel keeps balancing on a node that is too busy to run pgrep in time. The second attempt
  // lets a restart of keepalived pass without a failover.
  const settings: Settings = [["timeout", tomlDuration(60_000)], ["fall", "2"]];
  const command = [PGREP, "-f", CHECKER];
  return sides.flatMap((side): Probe[] => {
    // Without a virtual server, keepalived has nothing to run with --check.
    const [source] = side.root.all("virtual_server");
    if (source === undefined) return [];
    return [{ side, source, name: "keepalived", command, settings, weight: "required" }];
  });
}

/** The virtual servers are often in files of their own, which exist only on the directors. */
export function reportMissingFiles(sides: readonly Side[], { notes }: Draft): void {
  const includes = sides.flatMap(({ root }) => root.children.filter(isInclude));
  for (const { value } of includes.filter(({ losses }) => losses.size > 0)) {
    notes.failover.add(
      `the included file ${value} was not found. If it contains a virtual_server, do not disable ` +
        'keepalived, because keepalived is then your load balancer. Run "bascule import" again ' +
        "on a node that has this file",
    );
  }
}

/** Only the services are compared, because their checks often differ between the nodes. */
function compareDirectors(sides: readonly Side[], { notes }: Draft): void {
  const servicesOf = ({ root }: Side) =>
    new Set(root.all("virtual_server").map(({ text }) => text));
  const all = new Set(sides.flatMap((side) => [...servicesOf(side)]));
  for (const side of sides) {
    const lacking = [...all.difference(servicesOf(side))].map((text) => JSON.stringify(text));
    if (lacking.length === 0) continue;
    notes.failover.add(
      `${side.node.name} lacks ${lacking.join(", ")}, which another node has. Copy each section ` +
        `that must survive a failover to keepalived.conf on ${side.node.name}`,
    );
  }
}

/**
 * Without NAT, a packet keeps the virtual address, so a director that receives it as a real server
 * balances it again. A firewall mark is the usual way to exempt such packets.
 */
function reportLoops(sides: readonly Side[], draft: Draft): void {
  for (const { root, node: director } of sides) {
    const services = root.all("virtual_server").filter(({ value }) => value !== "fwmark");
    for (const server of services.flatMap((service) => service.all("real_server"))) {
      const node = draft.hostAt(server.value);
      if (node === undefined || node === director || forwardingOf(server) === "NAT") continue;
      draft.notes.failover.add(
        `${node.name} is both a director and a real server, so two directors can forward a ` +
          "connection to each other forever. Once keepalived runs with --check, the sysctl " +
          "net.ipv4.vs.backup_only no longer prevents this loop. Before you migrate, balance by a " +
          "firewall mark (fwmark) that is not set on packets from the other director",
      );
    }
  }
}

/** Lists the steps that hand the addresses of these groups over from a keepalived that remains. */
export function reportHandover(
  groups: readonly GroupDraft[],
  sides: readonly Side[],
  draft: Draft,
): void {
  if (groups.length === 0) return;
  draft.notes.failover.add(
    "keepalived remains the load balancer, so leave it enabled. Before you start bascule, make " +
      `it give up the addresses on every node: set DAEMON_ARGS="${OPTIONS}" in ` +
      "/etc/default/keepalived (on RHEL and SUSE, KEEPALIVED_OPTIONS in " +
      '/etc/sysconfig/keepalived), and run "systemctl restart keepalived". A node gets no ' +
      "address until keepalived runs with --check",
  );
  const isSynchronized = sides.some(({ root }) =>
    daemonsOf(root, contentsOf(root, "global_defs")).length > 0
  );
  for (const group of groups) {
    if (!isSynchronized || group.failback !== "now") continue;
    draft.notes.failover.add(
      `consider failback = "never" for group ${group.name}. A node that has just booted does not ` +
        "know the established connections yet, so an immediate failback resets them",
    );
  }
}

function daemonsOf(root: Item, globals: readonly Item[]): Item[] {
  return [
    ...globals.filter(({ name }) => name === "lvs_sync_daemon"),
    ...root.all("vrrp_instance").flatMap((each) => each.all("lvs_sync_daemon_interface")),
  ];
}

/** Only the VRRP process starts a synchronization daemon that is bound to an instance. */
function reviewSynchronization(root: Item, globals: readonly Item[]): void {
  for (const item of daemonsOf(root, globals)) {
    const { instance, options } = item.name === "lvs_sync_daemon"
      ? argumentsOf(item.args.slice(1))
      : { instance: item.parent!.value, options: [] as string[] };
    if (instance === undefined) continue;
    const section = root.all("vrrp_instance").find(({ value }) => value === instance);
    // The ID was that of the virtual router. Without one, the daemon accepts other clusters' entries.
    const id = section && effective(section.children, "virtual_router_id")?.value;
    const ownId = id && !options.includes("id") ? ["id", id] : [];
    const line = ["lvs_sync_daemon", item.value, ...ownId, ...options].join(" ");
    item.lose(
      "with --check, keepalived does not start a synchronization daemon that is bound to an " +
        `instance, so a failover would reset all connections. Replace this with "${line}" in ` +
        "global_defs, which needs keepalived 2.1.4 or later, and the sysctl " +
        "net.ipv4.vs.backup_only = 0. Directors that are also real servers then need a firewall " +
        "mark that keeps them from balancing each other's packets",
    );
  }
}

/** Reads `[[inst] INSTANCE] [KEY VALUE]...`, and the old form `INSTANCE ID`. */
function argumentsOf(words: readonly string[]): { instance?: string; options: string[] } {
  const at = words.indexOf("inst");
  if (at >= 0) return { instance: words[at + 1] ?? "", options: words.toSpliced(at, 2) };
  const [first, ...rest] = words;
  if (first === undefined || /^(id|maxlen|port|ttl|group)$/.test(first)) return { options: [] };
  return { instance: first, options: /^\d+$/.test(rest[0] ?? "") ? ["id", ...rest] : rest };
}
