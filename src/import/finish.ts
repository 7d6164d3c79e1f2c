/**
 * Completes a draft after all files have been read: assigns addresses to nodes, adjusts the
 * timeouts, and lists the information that is still missing.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import type { Draft, NodeDraft } from "./draft.ts";

/** A majority of fewer voters cannot lose one. */
const LEAST_VOTERS = 3;

/** Completes the draft, and notes at its top what is left to a person. */
export function finish(draft: Draft): void {
  const nodes = [...draft.nodes.values()];
  findLinks(draft, nodes);
  checkTimes(draft);
  for (const { name, links } of nodes) {
    if (links.length > 0) continue;
    draft.open.push(
      `set the links of ${name}: one udp://ADDRESS:6940 for each network, with the ` +
        "node's own address",
    );
  }
  const data = nodes.filter(({ witness }) => !witness);
  if (data.length === 2) { for (const { lines } of data) lines.push(...draft.lines); }
  else if (draft.lines.length > 0) {
    draft.open.push(
      "add serial:DEVICE to the links of the two nodes that are connected by " +
        `${draft.lines.join(", ")}`,
    );
  }
  if (data.length < 2) {
    draft.open.push(
      "add the second data node: import the file that defines it, or add [nodes.NAME]",
    );
  }
  if (nodes.length < LEAST_VOTERS) {
    draft.open.push(
      "add a witness: any small third machine that also runs bascule; see [nodes.witness] " +
        'below. Without a witness, set quorum = "fencing" or quorum = "survivor". Like ' +
        'Heartbeat and VRRP, "survivor" lets both nodes become active during a network ' +
        "partition (split brain)",
    );
  }
  for (const { name, size, oldDevice } of draft.volumes) {
    if (size !== undefined) continue;
    draft.open.push(
      `set the size of ${name}: run "blockdev --getsize64 ${oldDevice}" on the Primary while ` +
        'DRBD is still running, round down to a multiple of 4096, and write the result as "…B"',
    );
  }
  if (draft.groups.length === 0) {
    draft.open.push(
      'define the groups: import haresources, keepalived.conf or the output of "cibadmin ' +
        '--query", or add [groups.NAME]',
    );
  }
}

/** A network is a link if every node that has data has an address there. */
function findLinks(draft: Draft, nodes: readonly NodeDraft[]): void {
  const data = nodes.filter(({ witness }) => !witness);
  if (data.length === 0) return;
  const byName = (node: NodeDraft) => draft.surroundings.addressesOf(node.name);
  const byVolume = (node: NodeDraft) => [
    ...new Set(
      draft.volumes.flatMap(({ replicas }) => replicas).filter((each) => each.node === node.name)
        .flatMap(({ addresses }) => addresses)
        .map((address) => address.replace(/:\d+$/, "").replace(/^\[|\]$/g, "")),
    ),
  ];
  const known = new Map(nodes.map((node) => [node, [...byName(node), ...byVolume(node)]]));
  for (const [device, addresses] of draft.ucast) assign(device, addresses, known, draft);
  for (const source of [byName, byVolume]) {
    const first = source(data[0]!);
    const found = new Map(nodes.map((node) => [node, alongside(first, source(node))]));
    const count = Math.min(...data.map((node) => found.get(node)!.length));
    for (let index = 0; index < count; index++) {
      if (data.some((node) => node.links.includes(found.get(node)![index]!))) continue;
      for (const [node, addresses] of found) {
        const address = addresses[index];
        if (address !== undefined && !node.links.includes(address)) node.links.push(address);
      }
    }
  }
  const least = Math.min(...data.map(({ links }) => links.length));
  for (const { links, notes } of nodes) {
    for (const extra of least > 0 ? links.splice(least) : []) {
      notes.push(
        `${extra} is not used as a link, because not every node has a known address on ` +
          "that network",
      );
    }
  }
}

/** The addresses in the order of those of another node: by what they begin with, as networks do. */
function alongside(others: readonly string[], own: readonly string[]): readonly string[] {
  const left = [...own];
  const ordered = others.flatMap((other) => {
    const bits = left.map((each) => sharedBits(each, other));
    return left.splice(bits.indexOf(Math.max(...bits)), 1);
  });
  return [...ordered, ...left];
}

function sharedBits(one: string, other: string): number {
  const [a, b] = [parseIp(one), parseIp(other)];
  if (a === undefined || b === undefined || a.family !== b.family) return 0;
  const index = a.bytes.findIndex((byte, at) => byte !== b.bytes[at]);
  return index < 0
    ? 8 * a.bytes.length
    : 8 * index + Math.clz32(a.bytes[index]! ^ b.bytes[index]!) - 24;
}

/** Whose each of the addresses of one network is. */
function assign(
  device: string,
  addresses: readonly string[],
  known: ReadonlyMap<NodeDraft, readonly string[]>,
  draft: Draft,
): void {
  const free = [...known.keys()];
  const unclear = addresses.filter((address) => {
    const owner = free.find((node) => known.get(node)?.includes(address));
    if (owner === undefined) return true;
    owner.links.push(address);
    free.splice(free.indexOf(owner), 1);
    return false;
  });
  if (unclear.length === 0) return;
  if (unclear.length !== free.length) {
    draft.open.push(
      `the node that has ${unclear.join(", ")} on ${device} is unknown: add each address to ` +
        "the links of its node",
    );
    return;
  }
  if (free.length > 1) {
    draft.open.push(
      `check the addresses on ${device}: the old file does not specify which node has which ` +
        "address, so " +
        free.map(({ name }, index) => `${unclear[index]} was assigned to ${name}`).join(", "),
    );
  }
  for (const [index, node] of free.entries()) node.links.push(unclear[index]!);
}

/** Heartbeat lets times be what no cluster can work with. */
function checkTimes({ cluster }: Draft): void {
  const { keepalive, deadtime, warntime, initdead } = cluster;
  if (deadtime !== undefined && keepalive === undefined) {
    cluster.keepalive = Math.max(10, Math.min(1000, Math.floor(deadtime / 5)));
  } else if (keepalive !== undefined && (deadtime ?? 0) < 2 * keepalive) {
    cluster.deadtime = Math.max(2 * keepalive, deadtime ?? 5 * keepalive);
    cluster.notes.push(
      "deadtime was increased, because it must be at least twice keepalive",
    );
  }
  const dead = cluster.deadtime ?? 1000;
  if (warntime !== undefined && (warntime > dead || warntime < (cluster.keepalive ?? 200))) {
    delete cluster.warntime;
    cluster.notes.push(
      "warntime was not between keepalive and deadtime, so the default (half of deadtime) is used",
    );
  }
  if (initdead !== undefined && initdead < dead) cluster.initdead = dead;
}
