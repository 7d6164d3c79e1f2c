/** Determines which node each `keepalived.conf` belongs to, and pairs up the entries of the files. */

import { parseIp } from "../../config/values/address.ts";
import { isHostName } from "../../config/values/names.ts";
import type { Draft, NodeDraft } from "../result/draft.ts";
import { byName, contentsOf, effective, type Item, type SourceFile } from "../tree/item.ts";
import { refuseValue } from "../tree/values.ts";
import { readKeepalived } from "./lines.ts";

/** The sections that define something that an instance can track. */
const DEFINITIONS = ["vrrp_script", "vrrp_track_process"];

/** The configuration of one node. */
export interface Side {
  readonly root: Item;
  readonly node: NodeDraft;
  /** The `script_user` statement. */
  readonly user: Item | undefined;
  /** The sections of {@link DEFINITIONS}, by keyword and name. */
  readonly definitions: ReadonlyMap<string, Item>;
}

/** One node's version of an instance or a sync group. */
export interface Version {
  readonly side: Side;
  readonly section: Item;
}

/** Parses the files, once for each node that reads them. The result is sorted by file name. */
export function sidesOf(files: readonly SourceFile[], draft: Draft): readonly Side[] {
  const parsed = files.flatMap(readKeepalived).map(({ id, root, absoluteIncludes }) => {
    for (const item of files.length > 1 ? absoluteIncludes : []) {
      item.requires(
        "this was read from the machine that runs the import, for every node. If the nodes have " +
          "different files there, copy each node's directory, make the path relative, and import again",
      );
    }
    const globals = contentsOf(root, "global_defs");
    const routerId = effective(globals, "router_id");
    return { root, routerId, name: id ?? routerId?.value, user: effective(globals, "script_user") };
  });
  const sides = parsed.map(({ root, routerId, name = "", user }) => {
    const isName = isHostName(name) && !/^[\d.]+$|^localhost/.test(name) &&
      parsed.filter((each) => each.name === name).length === 1;
    const node = isName
      ? draft.node(draft.realNames.get(name) ?? name, root)
      : draft.placeholder(root);
    node.isLabel = node.name === name;
    if (node.isLabel && routerId?.value === name) routerId.take(1);
    routerId?.dismiss("it is only a label in keepalived's messages");
    user?.dismiss("no script that runs as this user is imported");
    if (user === undefined && hasScriptWithoutUser(root)) {
      draft.notes.step.add(
        "scripts without a user run as root. If the account keepalived_script exists, keepalived " +
          "used that instead; in that case, set user on the checks and hooks",
      );
    }
    const definitions = new Map<string, Item>();
    for (const section of root.all(...DEFINITIONS)) {
      if (section.args.length === 0 || !section.isSection) {
        section.refuse(`${section.name} needs a name and a section in braces`);
      }
      definitions.set(`${section.name} ${section.value}`, section);
      section.dismissAll("no instance tracks it, so it had no effect");
    }
    return { root, node, user, definitions };
  });
  sides.sort((a, b) => byName({ name: a.root.place.file }, { name: b.root.place.file }));
  const positionOf = (node: NodeDraft) => sides.findIndex((side) => side.node === node);
  draft.nodes.sort((a, b) => positionOf(a) - positionOf(b));
  return sides;
}

function hasScriptWithoutUser(root: Item): boolean {
  return root.all("vrrp_script").some((script) => script.all("user").length === 0) ||
    root.all("vrrp_instance", "vrrp_sync_group").some(({ children }) =>
      children.some(({ name, args }) => name.startsWith("notify") && args.length === 1)
    );
}

/** Takes the links from the unicast addresses, and adds the nodes whose files are missing. */
export function readLinks(sides: readonly Side[], draft: Draft): void {
  const lists = sides.flatMap(({ root, node }) =>
    root.all("vrrp_instance").map((instance) => {
      for (const source of instance.all("unicast_src_ip", "mcast_src_ip")) {
        const ip = takeAddress(source, source.takeValue());
        if (!node.links.includes(ip)) node.links.push(ip);
      }
      return { node, peers: contentsOf(instance, "unicast_peer") };
    })
  );
  for (const { node, peers } of lists) {
    const addresses = peers.map((peer) => takeAddress(peer.take(), peer.name));
    const owners = new Set([node, ...addresses.map((ip) => draft.nodeAt(ip))]);
    for (const [index, ip] of addresses.entries()) {
      if (draft.nodeAt(ip) !== undefined) continue;
      const other = draft.nodes.find((each) => !owners.has(each) && !each.witness) ??
        draft.placeholder(peers[index]!);
      owners.add(other);
      other.links.push(ip);
      if (addresses.length > 1 && !other.isPlaceholder) {
        draft.notes.step.add(`check that ${ip}, which is a unicast_peer, belongs to ${other.name}`);
      }
    }
  }
  if (draft.nodes.length === 1) draft.placeholder(sides[0]!.root).origin = "the other node";
}

/** keepalived ignores a prefix length after these addresses. */
function takeAddress(item: Item, text: string): string {
  return parseIp(text.replace(/\/\d+$/, ""))?.text ??
    (text === item.name
      ? item.refuse(`${JSON.stringify(text)} is not an IP address`)
      : refuseValue(item, "an IP address"));
}

/**
 * Pairs up the entries of the nodes' lists, for resources that a group has on all nodes or on none.
 * An entry that some node lacks is left out and reported.
 */
export function commonEntries<T extends { readonly source: Item }>(
  lists: readonly (readonly T[])[],
  keyOf: (entry: T) => string,
): T[][] {
  const byKey = lists.map((list) => Map.groupBy(list, keyOf));
  const rows = (lists[0] ?? []).map((entry) => byKey.map((own) => own.get(keyOf(entry))?.shift()));
  const common = rows.filter((row): row is T[] => !row.includes(undefined));
  const kept = new Set(common.flat());
  for (const { source } of lists.flat().filter((entry) => !kept.has(entry))) {
    source.lose(
      "this is missing from the group, because not every node's file has it, and a group has the " +
        "same resources on all nodes. Add it to the group if it should move with the group",
    );
  }
  return common;
}
