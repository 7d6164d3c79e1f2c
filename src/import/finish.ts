/**
 * What no single file tells: which node has which address, and what the whole still lacks.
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
    draft.open.push(`the links of ${name}: its own addresses, udp://ADDRESS:6940, one a network`);
  }
  const data = nodes.filter(({ witness }) => !witness);
  if (data.length === 2) { for (const { lines } of data) lines.push(...draft.lines); }
  else if (draft.lines.length > 0) {
    draft.open.push(
      `whom ${draft.lines.join(", ")} joins: add serial:DEVICE to the links of those two`,
    );
  }
  if (data.length < 2) {
    draft.open.push("the other node: import the file that names it, or add [nodes.NAME]");
  }
  if (nodes.length < LEAST_VOTERS) {
    draft.open.push(
      "a witness: any small third machine that runs bascule, too; see [nodes.witness] below. Without " +
        'one, write quorum = "fencing", or "survivor", which is what Heartbeat and VRRP do: both ' +
        "nodes serve when they do not hear each other",
    );
  }
  for (const { name, size, oldDevice } of draft.volumes) {
    if (size !== undefined) continue;
    draft.open.push(
      `the size of ${name}: what "blockdev --getsize64 ${oldDevice}" says on the Primary, while DRBD ` +
        'still runs, rounded down to a multiple of 4096, as "…B"',
    );
  }
  if (draft.groups.length === 0) {
    draft.open.push(
      "groups: import haresources, keepalived.conf or the output of cibadmin --query, or add [groups.NAME]",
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
      notes.push(`${extra} is no link: not every node has an address known on that network`);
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
      `whose address on ${device} is ${unclear.join(", ")}: add it to the links of its node`,
    );
    return;
  }
  if (free.length > 1) {
    draft.open.push(
      `which node has which address on ${device}: the old file does not say it, and ` +
        free.map(({ name }, index) => `${unclear[index]} was taken for ${name}`).join(", "),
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
      "deadtime is longer than it was: at least two heartbeats have to be missing",
    );
  }
  const dead = cluster.deadtime ?? 1000;
  if (warntime !== undefined && (warntime > dead || warntime < (cluster.keepalive ?? 200))) {
    delete cluster.warntime;
    cluster.notes.push(
      "warntime was not between keepalive and deadtime, and is left at half of deadtime",
    );
  }
  if (initdead !== undefined && initdead < dead) cluster.initdead = dead;
}
