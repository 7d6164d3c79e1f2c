/** Imports the nodes, links and timeouts from `corosync.conf`. */

import { isQualifiedName } from "../config/sections/udp_link.ts";
import { parseIp } from "../config/values/address.ts";
import { type Draft, type NodeDraft, plainName } from "./result/draft.ts";
import { addressOf } from "./result/services.ts";
import { type Dialect, readBlocks } from "./tree/blocks.ts";
import { contentsOf, effective, type Item, type SourceFile } from "./tree/item.ts";
import {
  AUTHENTICATED,
  changesFailover,
  explain,
  LOGS,
  notNeeded,
  onlyDiffers,
  UNICAST,
} from "./tree/reasons.ts";
import { takeInteger } from "./tree/values.ts";

/** The colon after a key is not a token, so it is skipped. */
const COROSYNC: Dialect = {
  name: "corosync",
  end: "\n",
  token:
    /#.*|\{[{%]|<%|[{}\n]|(?<=^[ \t]{0,80})[\w.-]+(?=[ \t]{0,80}:)|(?<=\s):?:[^\s{}]+|[^\s{}:][^\s{}]*/gm,
};

const REASONS = [
  notNeeded(
    "version|config_version|provider|compatibility|threads|clear_node_high_bit|vsftype|" +
      "ip_version|netmtu|max_messages|window_size|token_retransmits?(_before_loss_const)?|" +
      "token_coefficient|join|send_join|consensus|merge|hold|downcheck|fail_recv_const|" +
      "cluster_uuid|amf|mode disabled|aisexec|user root|group root|system|service|" +
      "name pacemaker|ver|use_mgmtd|use_logd|move_to_root_cgroup|allow_knet_handle_fallback",
    "it applies only to corosync's own protocol or processes",
  ),
  notNeeded(
    "transport|knet_transport udp|mcastaddr|mcastport|broadcast|ttl|bindnetaddr|ringnumber|" +
      "linknumber",
    UNICAST,
  ),
  notNeeded("rrp_mode|link_mode|knet_link_priority", "every heartbeat is sent on all links"),
  notNeeded("crypto_hash|crypto_model|keyfile|key|secauth off|crypto_cipher none", AUTHENTICATED),
  notNeeded("crypto_cipher|secauth", "heartbeats are always authenticated and encrypted"),
  notNeeded(
    "logging|logger_subsys|subsys|fileline|function_name|to_stderr|to_logfile|to_syslog|" +
      "logfile|logfile_priority|syslog_facility|syslog_priority|debug|timestamp|tags|blackbox",
    LOGS,
  ),
  notNeeded("expected_votes|(quorum_)?votes 1", "every configured node has one vote"),
  changesFailover("(quorum_)?votes", "every configured node has exactly one vote"),
  notNeeded(
    "(two_node|wait_for_all|last_man_standing|auto_tie_breaker) 0|wait_for_all 1",
    "the quorum mode in [cluster] determines when a node may run groups",
  ),
  onlyDiffers(
    "two_node|last_man_standing(_window)?|auto_tie_breaker(_node)?",
    "a node without a majority cannot take over. Two nodes need a witness, or the quorum mode " +
      '"fencing" or "survivor"',
  ),
  notNeeded(
    "model net|algorithm ffsplit|tls|port|tie_breaker|timeout|sync_timeout",
    "the witness runs bascule instead of corosync-qnetd, and it votes like any other node",
  ),
];

/** Parses a `corosync.conf`. */
export function readCorosync(file: SourceFile): Item {
  return readBlocks(file, COROSYNC);
}

/** Translates the files. */
export function importCorosync(roots: readonly Item[], draft: Draft): void {
  for (const root of roots) {
    const totem = contentsOf(root, "totem");
    const name = plainName(effective(totem, "cluster_name")?.takeValue() ?? "");
    if (name !== "") draft.cluster.name = name;
    const token = effective(totem, "token");
    if (token !== undefined) draft.cluster.deadtime = takeInteger(token);
    for (const node of contentsOf(root, "nodelist")) {
      if (node.name === "node") readNode(node.take(), draft);
    }
    const rings = totem.filter((each) => each.name === "interface");
    for (const [index, ring] of rings.entries()) {
      // Version 1 listed the addresses of the members, without their names.
      for (const member of contentsOf(ring.take(), "member")) {
        const ip = member.name === "memberaddr" ? addressOf(draft, member.value) : undefined;
        if (ip === undefined) continue;
        draft.addToPool(`ring ${index}`, ip);
        member.take(1);
      }
    }
    for (const each of contentsOf(root, "quorum")) {
      if (each.name === "device") readQuorumDevice(each, draft);
    }
    explainAll(root);
  }
}

function explainAll({ children }: Item): void {
  explain(children, REASONS);
  children.forEach(explainAll);
}

function readNode(section: Item, draft: Draft): void {
  const { children } = section;
  const keys = new Set(children.map(({ name }) => name).filter((key) => /^ring\d_addr$/.test(key)));
  const rings = [...keys].sort().flatMap((key) => effective(children, key) ?? []);
  const hosts = rings.map((ring) => ring.takeValue());
  const addresses = hosts.map((host) => addressOf(draft, host));
  const name = effective(children, "name")?.takeValue();
  const id = effective(children, "nodeid")?.takeValue();
  const node: NodeDraft = (name === undefined ? undefined : draft.findNode(name)) ??
    draft.nodes.find((each) => id !== undefined && each.id === id) ??
    addresses.map((ip) => ip === undefined ? undefined : draft.nodeAt(ip)).find(Boolean) ??
    newNode(name ?? hosts[0], section, draft);
  node.isMember = true;
  for (const [index, ip] of addresses.entries()) {
    if (ip === undefined) {
      rings[index]!.lose("host names are not resolved; add the address to the node's links");
    } else if (!node.links.includes(ip)) node.links.push(ip);
  }
}

function newNode(name: string | undefined, section: Item, draft: Draft): NodeDraft {
  const isName = name !== undefined && parseIp(name) === undefined;
  return isName ? draft.node(name, section) : draft.placeholder(section);
}

/** The host of a quorum device becomes the witness. */
function readQuorumDevice(device: Item, draft: Draft): void {
  const host = effective(contentsOf(device, "net"), "host")?.takeValue();
  if (host === undefined) return device.lose("use a witness on a third machine instead");
  device.take();
  const ip = addressOf(draft, host);
  const node = (ip === undefined ? undefined : draft.nodeAt(ip)) ??
    (parseIp(host) === undefined ? draft.node(host, device) : draft.placeholder(device, "witness"));
  node.witness = true;
  if (isQualifiedName(host)) node.dnsName = host;
  if (ip !== undefined && !node.links.includes(ip)) node.links.push(ip);
  draft.notes.step.add(
    `run bascule instead of corosync-qnetd on ${host}, which becomes the witness`,
  );
}
