/** Determines which node each `keepalived.conf` belongs to, and compares the files of the nodes. */

import { parseIp } from "../../config/values/address.ts";
import { isHostName } from "../../config/values/names.ts";
import type { Draft, NodeDraft } from "../result/draft.ts";
import { contentsOf, effective, type Item, type SourceFile } from "../tree/item.ts";
import { refuseValue } from "../tree/values.ts";
import { readKeepalived } from "./lines.ts";

/** The sections that define something that an instance can track. */
export const DEFINITIONS = ["vrrp_script", "vrrp_track_process"];

/** The configuration of one node. */
export interface Side {
  readonly root: Item;
  readonly node: NodeDraft;
  /** The `script_user` statement. */
  readonly user: Item | undefined;
  /** The sections of {@link DEFINITIONS}, by keyword and name. */
  readonly definitions: ReadonlyMap<string, Item>;
}

/** Parses the files, once for each node that reads them. */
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
  return parsed.map(({ root, routerId, name = "", user }) => {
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
      definitions.set(`${section.name} ${section.value}`, section);
      section.dismissAll(`no imported instance tracks this ${section.name.split("_").at(-1)}`);
    }
    return { root, node, user, definitions };
  });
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
 * Accounts for another node's version of a section that has been translated. Its statements get
 * the outcomes of the identical statements in `model`, and the differences are reported.
 */
export function mirror(model: Item, copy: Item): void {
  const byText = new Map(model.children.map((item) => [item.text, item]));
  const texts = new Set(copy.children.map(({ text }) => text));
  for (const item of copy.children) {
    const same = byText.get(item.text);
    // The same setting was translated in `model`, so undo any loss that the table of reasons
    // recorded.
    if (same?.used !== undefined && item.used === undefined) item.losses.clear();
    if (item.isClaimed) continue;
    if (same === undefined) {
      item.lose(
        `this differs between the nodes, and ${model.place.file} was imported; add it manually ` +
          "if it should apply to all nodes",
      );
      continue;
    }
    if (same.used !== undefined) item.takeAt(...same.used);
    if (same.unneeded !== undefined) item.dismiss(same.unneeded);
    for (const [why, severity] of same.losses) item.lose(why, severity);
    mirror(same, item);
  }
  for (const item of model.children) {
    if (texts.has(item.text) || item.used === undefined || PER_NODE.test(item.name)) continue;
    if (COMMAND.test(item.name) && DEFINITIONS.includes(model.name)) continue;
    item.differs(`this now applies to all nodes, although ${copy.place.file} does not have it`);
  }
}

/** The settings that are expected to differ between nodes, and that are read for each node. */
const PER_NODE =
  /^(state|priority|(no)?preempt(_delay)?|interface|\w+_src_ip|unicast_peer|notify\w*)$/;
/** The settings from which each node's command for a check is made. */
const COMMAND = /^(script|process|param_match|full_command|quorum(_max)?)$/;
