/** Completes a draft after all files have been read, and lists the missing values. */

import { USUAL_DEADTIME_MS } from "../../config/types.ts";
import { assignDevices, chooseFencing } from "./fencing.ts";
import type { Draft } from "./draft.ts";
import { finishMigrations } from "./migration.ts";
import { findLinks } from "./links.ts";
import { finishSharedVolumes } from "./shared_volumes.ts";

/** A missing value that the user can supply. */
export type Gap =
  | { readonly kind: "server" | "quorum" }
  | {
    readonly kind: "name" | "links";
    readonly node: string;
    /** Which node a placeholder stands for. */
    readonly origin: string;
    readonly witness: boolean;
    readonly addresses: readonly string[];
  }
  | { readonly kind: "size"; readonly volume: string; readonly oldDevice: string };

/** With fewer voters, a majority cannot survive the loss of one voter. */
const MIN_VOTERS = 3;
/** The port for the first replica whose address is not in the old files. */
const REPLICATION_PORT = 6941;

/** Completes the draft and returns its gaps, which it also lists for the top of the file. */
export function finish(draft: Draft): readonly Gap[] {
  findLinks(draft);
  adjustTimes(draft);
  checkNodes(draft);
  checkGroups(draft);
  assignDevices(draft);
  chooseFencing(draft);
  reportMajority(draft);
  finishSharedVolumes(draft);
  for (const [index, { replicas }] of draft.volumes.entries()) {
    for (const { node: { links: [link] }, addresses } of replicas) {
      if (addresses.length > 0 || link === undefined) continue;
      addresses.push(`${link.includes(":") ? `[${link}]` : link}:${REPLICATION_PORT + index}`);
    }
  }
  finishMigrations(draft);
  const gaps = gapsOf(draft);
  for (const gap of gaps) {
    draft.notes[gap.kind === "quorum" ? "failover" : "step"].add(adviceFor(gap));
  }
  return gaps;
}

function gapsOf({ nodes, volumes, cluster }: Draft): Gap[] {
  const gaps: Gap[] = [];
  for (const { name: node, isPlaceholder, links: addresses, witness, origin = node } of nodes) {
    if (!isPlaceholder && addresses.length > 0) continue;
    gaps.push({ kind: isPlaceholder ? "name" : "links", node, origin, witness, addresses });
  }
  const absent = Math.max(0, 2 - nodes.filter(({ witness }) => !witness).length);
  if (absent > 0) gaps.push({ kind: "server" });
  if (nodes.length + absent < MIN_VOTERS && cluster.quorum === "majority") {
    gaps.push({ kind: "quorum" });
  }
  for (const { name: volume, size, oldDevice } of volumes) {
    if (size === undefined) gaps.push({ kind: "size", volume, oldDevice });
  }
  return gaps;
}

function adviceFor(gap: Gap): string {
  switch (gap.kind) {
    case "name":
      return `${gap.node} is a placeholder for ${gap.origin}: replace ` +
        `it with the host name${gap.addresses.length > 0 ? "" : " and set its links"} (option ` +
        `${gap.witness ? "--witness-node" : "--server"} NAME=ADDRESS)`;
    case "links":
      return `set the links of ${gap.node}: one udp://ADDRESS:6940 for each network, with the ` +
        `node's own address (option ${gap.witness ? "--witness-node" : "--server"} ` +
        `${gap.node}=ADDRESS)`;
    case "server":
      return "the old files name fewer than two data nodes: add [nodes.NAME] (option --server " +
        "NAME=ADDRESS)";
    case "quorum":
      return "add a witness: any small third machine that also runs bascule; see [nodes.witness] " +
        'below (option --witness-node NAME=ADDRESS). Without a witness, set quorum = "fencing" ' +
        '(--fence-agent) or quorum = "survivor" (--survivor). Like Heartbeat and VRRP, ' +
        '"survivor" lets both nodes become active during a network partition (split brain)';
    case "size":
      return `set the size of ${gap.volume}: run "blockdev --getsize64 ${gap.oldDevice}" on the ` +
        "Primary while DRBD is still running, round down to a multiple of 4096, and write the " +
        `result as "…B" (option --size ${gap.volume}=BYTES)`;
  }
}

/**
 * Warns that bascule needs a majority if the old software did not. Two-node clusters get the advice
 * to add a witness instead.
 */
function reportMajority({ nodes, withoutQuorum, notes }: Draft): void {
  const { length } = nodes;
  if (withoutQuorum === undefined || length < MIN_VOTERS) return;
  const majority = Math.floor(length / 2) + 1;
  // Two data nodes and a witness still survive the loss of either data node, as before.
  const isPair = nodes.filter(({ witness }) => !witness).length === 2;
  notes[isPair ? "difference" : "failover"].add(
    `${withoutQuorum} kept serving on the last remaining node, but bascule ` +
      `needs a majority of ${majority} of the ${length} nodes. With fewer, no group fails over, ` +
      "and the active node removes its virtual IP addresses, unless it has the only up-to-date " +
      "replicas of the group's volumes",
  );
}

function checkNodes({ nodes, lines, notes }: Draft): void {
  const data = nodes.filter(({ witness }) => !witness);
  if (data.length === 2) { for (const node of data) node.lines.push(...lines); }
  else if (lines.length > 0) {
    notes.step.add(
      `add serial:DEVICE to the links of the two nodes that are connected by ${lines.join(", ")}`,
    );
  }
  for (const { name } of nodes.filter(({ isLabel, isMember }) => isLabel && !isMember)) {
    notes.step.add(
      `check that ${name}, which is an ID in keepalived.conf, is the host name of its node`,
    );
  }
  const members = data.filter(({ isMember }) => isMember).map(({ name }) => name);
  for (const { name, isMember } of members.length >= 2 ? data : []) {
    if (isMember) continue;
    notes.failover.add(
      `${name} is not a node of the old cluster manager, which has ${members.join(", ")}. If it ` +
        "is another name for one of these nodes, use one name in all files and import them again",
    );
  }
}

function checkGroups(draft: Draft): void {
  const groups = draft.groups.filter(({ resources }) => resources.length > 0);
  if (draft.hasLostAllResources) {
    draft.notes.obstacle.add("no resource of the old cluster could be imported into a group");
    return;
  }
  if (groups.length === 0) {
    draft.notes.failover.add(
      "define the groups: import haresources, keepalived.conf, drbd-reactor's files or the " +
        "Pacemaker configuration, or add [groups.NAME]",
    );
    return;
  }
  for (const group of groups) {
    for (const { name } of group.prefer.filter((node) => !group.canRunOn(node))) {
      draft.notes.failover.add(
        `${name} was a preferred node of group ${group.name}, but it cannot run that group, ` +
          "because it is a witness or does not store the group's volumes",
      );
    }
    group.prefer = group.prefer.filter((node) => group.canRunOn(node) && !group.banned.has(node));
    if (
      group.banned.size > 0 && draft.nodes.every((node) => node.witness || group.banned.has(node))
    ) {
      draft.notes.failover.add(
        `group ${group.name} was not allowed on any data node, but it can now run on all of them: set its nodes, or remove it`,
      );
    }
  }
  const used = new Set(groups.flatMap(({ volumes }) => [...volumes]));
  for (const { name } of draft.volumes.filter((volume) => !used.has(volume))) {
    draft.notes.failover.add(
      `no group uses volume ${name}: add "volume:${name}" to the resources of a group`,
    );
  }
}

/**
 * Makes the heartbeat timeouts consistent, because the old software accepts contradictory values.
 */
function adjustTimes({ cluster, notes }: Draft): void {
  const { keepalive, deadtime, warntime, initdead } = cluster;
  if (deadtime !== undefined && keepalive === undefined) {
    cluster.keepalive = Math.max(10, Math.min(1000, Math.floor(deadtime / 5)));
  } else if (keepalive !== undefined && (deadtime ?? 0) < 2 * keepalive) {
    cluster.deadtime = Math.max(
      2 * keepalive,
      deadtime ?? Math.max(USUAL_DEADTIME_MS, 5 * keepalive),
    );
    notes.step.add(
      deadtime === undefined
        ? "check deadtime: the old file has none, so it was set to five times keepalive, but at " +
          `least ${USUAL_DEADTIME_MS / 1000}s`
        : "check deadtime: it was increased, because it must be at least twice keepalive",
    );
  }
  const dead = cluster.deadtime ?? USUAL_DEADTIME_MS;
  if (warntime !== undefined && (warntime > dead || warntime < (cluster.keepalive ?? 200))) {
    delete cluster.warntime;
    notes.difference.add("warntime was not between keepalive and deadtime, so its default is used");
  }
  if (initdead !== undefined && initdead < dead) {
    cluster.initdead = dead;
    notes.step.add("check initdead: it was increased, because it must be at least deadtime");
  }
}
