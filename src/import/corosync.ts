/**
 * Imports the nodes, links and timeouts from `corosync.conf`.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import { named, readBlocks, type Statement } from "./blocks.ts";
import { type Draft, plainName, quoted, type SourceFile } from "./draft.ts";

/** Keys of `totem`, `quorum` and the rest, and why nothing is written for them. */
const WHY_NOT: Readonly<Record<string, string>> = {
  version: "",
  cluster_name: "",
  token: "",
  config_version: "",
  nodeid: "",
  provider: "",
  transport: "heartbeats are always sent as unicast UDP datagrams",
  secauth: "every message is authenticated",
  crypto_cipher:
    "heartbeats are authenticated but not encrypted; to encrypt replication, set encrypt = " +
    "true on the volume",
  crypto_hash: "every message is authenticated",
  crypto_model: "every message is authenticated",
  expected_votes: "every configured node has one vote",
  two_node: "two nodes need a witness or a different quorum mode; see the top of this file",
  wait_for_all: "nodes wait for a majority or, in a two-node cluster, for each other",
  last_man_standing: "the only up-to-date replica keeps serving without quorum when that is safe",
  auto_tie_breaker: "a witness breaks ties",
  mcastaddr: "heartbeats use unicast, not multicast",
  mcastport: "links use port 6940; to use a different port, edit links",
  bindnetaddr: "each node's own addresses are listed in links",
  ttl: "heartbeats use unicast, not multicast",
};

/** Reads a `corosync.conf`. */
export function importCorosync(file: SourceFile, draft: Draft): void {
  const { cluster } = draft;
  for (const { words: [section], body = [] } of readBlocks(file, { end: "\n", comment: "#" })) {
    if (section === "logging") {
      cluster.notes.push(
        `${file.name}, logging: the agent logs to standard error, which journald collects`,
      );
      continue;
    }
    const values = new Map(body.filter((each) => each.body === undefined).map(keyAndValue));
    if (section === "totem") {
      const name = plainName(values.get("cluster_name") ?? "");
      if (name !== "") cluster.name = name;
      const token = Number(values.get("token"));
      if (token > 0) cluster.deadtime = token;
    }
    for (const node of section === "nodelist" ? named(body, "node") : []) {
      readNode(file, node, draft);
    }
    // Version 1 had addresses of members, and no names.
    for (const [index, { body: its = [] }] of named(body, "interface").entries()) {
      const members = named(its, "member").flatMap((each) => each.body ?? []).map(keyAndValue)
        .flatMap(([key, value]) =>
          key === "memberaddr" && parseIp(value) !== undefined ? [value] : []
        );
      if (members.length > 0) draft.ucast.set(`ring ${index}`, members);
    }
    const device = named(body, "device")[0];
    if (device !== undefined) readQuorumDevice(file, device, draft);
    for (
      const statement of [
        ...body,
        ...named(body, "interface").flatMap((each) => each.body ?? []),
      ]
    ) {
      if (statement.body !== undefined) continue;
      const [key] = keyAndValue(statement);
      const why = WHY_NOT[key] ?? "has no equivalent in bascule";
      if (why !== "") {
        cluster.notes.push(`${quoted(file, statement.line, statement.words)}: ${why}`);
      }
    }
  }
}

function keyAndValue({ words }: Statement): [string, string] {
  const [, key = "", value = ""] = /^([^:\s]+):?\s*(.*)$/.exec(words.join(" ")) ?? [];
  return [key, value];
}

function readNode(file: SourceFile, { body = [], line }: Statement, draft: Draft): void {
  const values = new Map(body.map(keyAndValue));
  const rings = [...values].filter(([key]) => /^ring\d+_addr$/.test(key)).sort(([a], [b]) =>
    a < b ? -1 : 1
  ).map(([, address]) => address);
  const name = values.get("name") ?? rings.find((address) => parseIp(address) === undefined);
  const node = draft.node(name ?? `node${values.get("nodeid") ?? draft.nodes.size + 1}`);
  if (name === undefined) {
    draft.open.push(
      `${file.name}:${line} does not name this node; replace ${node.name} with its host name`,
    );
  }
  for (const address of rings) {
    const ip = parseIp(address)?.text ?? draft.surroundings.addressesOf(address)[0];
    if (ip !== undefined) node.links.push(ip);
    else node.notes.push(`host names are not resolved; add the address of ${address} to links`);
  }
  const votes = values.get("quorum_votes");
  if (votes !== undefined && votes !== "1") {
    node.notes.push(`quorum_votes: ${votes}: every node has one vote`);
  }
}

/** The host of a quorum device can be the witness. */
function readQuorumDevice(file: SourceFile, { body = [], line }: Statement, draft: Draft): void {
  const net = named(body, "net")[0]?.body ?? [];
  const host = new Map(net.map(keyAndValue)).get("host");
  if (host === undefined) {
    draft.cluster.notes.push(
      `${quoted(file, line, ["device"])}: use a witness on a third machine instead`,
    );
    return;
  }
  const ip = parseIp(host)?.text ?? draft.surroundings.addressesOf(host)[0];
  const node = draft.node(parseIp(host) === undefined ? host : "witness");
  node.witness = true;
  if (ip !== undefined) node.links.push(ip);
  node.notes.push(
    `${file.name}:${line}: this is the host of the quorum device; run bascule on it instead of ` +
      "corosync-qnetd",
  );
  if (node.name === "witness") {
    draft.open.push(
      'the name of the witness is unknown: replace "witness" in [nodes.witness] with its host name',
    );
  }
}
