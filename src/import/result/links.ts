/** Derives the heartbeat links of the nodes from all addresses that the old files contain. */

import { parseIp } from "../../config/values/address.ts";
import type { Draft, NodeDraft } from "./draft.ts";

/** Two addresses that share fewer leading bits are probably on different networks. */
const NETWORK_BITS = 16;
/** corosync's limit. It bounds the work of pairing addresses. */
const MAX_LINKS = 8;

/** Gives every node one address on each network that all data nodes with addresses share. */
export function findLinks(draft: Draft): void {
  for (const [network, addresses] of draft.pools) assignPool(network, addresses, draft);
  const others = (node: NodeDraft) =>
    [...new Set([...draft.surroundings.addressesOf(node.name), ...node.addresses])]
      .filter((address) => !node.links.includes(address));
  const known = draft.nodes.map((node) => ({
    node,
    all: [...node.links, ...others(node)].slice(0, MAX_LINKS),
  })).filter(({ all }) => all.length > 0);
  const [model] = known.filter(({ node }) => !node.witness)
    .sort((a, b) => a.all.length - b.all.length);
  if (model === undefined) return;
  // If all data nodes had the same number of links, keep their order, which already pairs them.
  const fixed =
    known.every(({ node }) => node.witness || node.links.length === model.node.links.length)
      ? model.node.links.length
      : 0;
  const rows = known.map(({ node, all }) => {
    const kept = !node.witness && node.links.length === fixed ? Math.min(fixed, MAX_LINKS) : 0;
    const row = [...all.slice(0, kept), ...alongside(model.all.slice(kept), all.slice(kept))];
    return { node, row, all, kept };
  });
  const columns = [...model.all.keys()].filter((index) =>
    rows.every(({ node, row }) => node.witness || row[index] !== undefined)
  );
  // A witness can have fewer links than the data nodes, but they must be the first ones.
  const missing = (index: number) => rows.filter(({ row }) => row[index] === undefined).length;
  columns.sort((a, b) => missing(a) - missing(b));
  for (const { node, row, all, kept } of rows) {
    const end = columns.findIndex((index) => row[index] === undefined);
    const used = columns.slice(0, end < 0 ? undefined : end);
    node.links = used.map((index) => row[index]!);
    for (const index of used) {
      if (index < kept || node.witness) continue;
      if (sharedBits(row[index]!, model.all[index]!) >= NETWORK_BITS) continue;
      draft.notes.failover.add(
        `check that ${row[index]} of ${node.name} and ${model.all[index]} of ${model.node.name} ` +
          "can reach each other, because they were paired as one link",
      );
    }
    for (const address of all.filter((each) => !node.links.includes(each))) {
      draft.notes.step.add(
        `${address} of ${node.name} is not used as a link, because not every data node has a ` +
          "known address on that network; add the other addresses to use that network, too",
      );
    }
  }
  // A link with only a host name uses IPv4.
  if (parseIp(model.node.links[0] ?? "")?.family !== 4) return;
  for (const { links, dnsName } of draft.nodes) {
    if (dnsName !== undefined && links.length === 0) links.push(dnsName);
  }
}

/**
 * Pairs each address in `model` with the address in `own` that shares the longest prefix with it.
 */
function alongside(model: readonly string[], own: readonly string[]): (string | undefined)[] {
  const pairs = model.flatMap((other, index) =>
    own.map((address) => ({ index, address, bits: sharedBits(address, other) }))
  ).filter(({ bits }) => bits >= 0).sort((a, b) => b.bits - a.bits);
  const row = model.map((): string | undefined => undefined);
  for (const { index, address } of pairs) {
    if (!row.includes(address)) row[index] ??= address;
  }
  return row;
}

/** The length of the common prefix, or -1 for different families. */
function sharedBits(one: string, other: string): number {
  const [a, b] = [parseIp(one), parseIp(other)];
  if (a === undefined || b === undefined || a.family !== b.family) return -1;
  const index = a.bytes.findIndex((byte, at) => byte !== b.bytes[at]);
  return index < 0
    ? 8 * a.bytes.length
    : 8 * index + Math.clz32(a.bytes[index]! ^ b.bytes[index]!) - 24;
}

/** Determines which node has each address of one network. */
function assignPool(network: string, addresses: ReadonlySet<string>, draft: Draft): void {
  const free = new Set(draft.nodes.filter(({ witness, isMember }) => isMember || !witness));
  const unclear = [...addresses].filter((address) => {
    const owner = draft.nodeAt(address);
    if (owner === undefined) return true;
    if (!owner.links.includes(address)) owner.links.push(address);
    free.delete(owner);
    return false;
  });
  if (unclear.length === 0) return;
  if (unclear.length !== free.size) {
    draft.notes.failover.add(
      `the node that has ${unclear.join(", ")} on ${network} is unknown: add each address to ` +
        "the links of its node",
    );
    return;
  }
  const nodes = [...free];
  if (nodes.length > 1) {
    draft.notes.failover.add(
      `check the addresses on ${network}: the old file does not specify which node has which ` +
        "address, so " +
        nodes.map(({ name }, index) => `${unclear[index]} was assigned to ${name}`).join(", "),
    );
  }
  for (const [index, node] of nodes.entries()) node.links.push(unclear[index]!);
}
