/**
 * The checks of a drill before it starts and after each move. They are pure functions of the status
 * document.
 *
 * @module
 */

import { outagesOf } from "./command_forecast.ts";
import { excusing } from "./objections.ts";
import { attachingGroups, isStoppedByOperator, whyDisconnected } from "./survey.ts";
import type { GroupStatus, StatusDocument, VolumeStatus } from "../types.ts";

/** These objections have lines of their own, which name their remedies. */
const LISTED_SEPARATELY = excusing("banned", "quorum", "replica", "standby", "unreachable");

/** The nodes to which a drill moves a group, in order. The last one is `home`, where it started. */
export interface Route {
  readonly home: string;
  readonly stops: readonly string[];
}

/** Returns a route that visits every other candidate node, and ends at the current active node. */
export function routeOf({ owner, candidates = [] }: GroupStatus): Route {
  const home = owner ?? "";
  const others = candidates.map(({ node }) => node).filter((node) => node !== home);
  return { home, stops: others.length === 0 ? [] : [...others, home] };
}

/** The reasons not to start a drill now, each with its fix. */
export function drillBlockers(document: StatusDocument, group: GroupStatus): string[] {
  const { quorum, nodes, config, maintenance } = document;
  const found: string[] = [];
  if (maintenance === true) {
    found.push('the cluster is in maintenance mode. Run "bascule maintenance off"');
  }
  if (!quorum.have) found.push(`there is no quorum (${quorum.votes} of ${quorum.expected} votes)`);
  for (const { name, state, links } of nodes) {
    const down = links.filter(({ up }) => !up).map(({ address }) => address);
    if (state === "standby") {
      found.push(`${name} is in standby mode. Run "bascule unstandby ${name}"`);
    } else if (state !== "online") {
      found.push(`${name} is ${state}. Start its agent, or repair its links`);
    } else if (down.length > 0) {
      found.push(`${name} is unreachable on ${down.join(", ")}. Repair that link`);
    }
  }
  if (config?.waitsFor) found.push(`a configuration push is still waiting for ${config.waitsFor}`);
  const others = nodes.filter(({ sameConfig }) => sameConfig === false).map(({ name }) => name);
  if (others.length > 0) {
    found.push(
      `configuration mismatch on ${others.join(", ")}. Run "bascule apply" on a node ` +
        "that has the correct file",
    );
  }
  for (const each of [group, ...companionsOf(document, group)]) {
    found.push(...groupBlockers({ ...document, maintenance: false }, each));
    // The forecast judges only the other nodes, but the group must also return.
    const why = whyDisconnected(nodes, each.owner ?? "", each.name);
    if (why !== null) {
      found.push(`${each.owner} ${why}, which ${each.name} needs. Repair that network`);
    }
    for (const volume of volumesOf(document, each)) {
      found.push(...volumeBlockers(volume, document.node));
    }
  }
  return found;
}

/** The other groups that may move with a group, or make room for it, because of colocation constraints. */
export function companionsOf({ groups }: StatusDocument, group: GroupStatus): GroupStatus[] {
  return groups.filter((each) =>
    each.name !== group.name && group.ties?.placed.includes(each.name) && !isStoppedByOperator(each)
  );
}

function groupBlockers(
  document: StatusDocument,
  { name, owner, state, candidates = [], failures = {} }: GroupStatus,
): string[] {
  if (owner === null || state !== "running") {
    return [`${name} is ${state}. Run "bascule explain ${name}"`];
  }
  const failed = Object.keys(failures);
  const found = failed.map((node) =>
    `group ${name} failed on ${node} and is banned there. Fix the cause, then run "bascule cleanup ${name}"`
  );
  const others = candidates.filter(({ node }) => node !== owner);
  if (others.length === 0) found.push(`no other node is a candidate for ${name}`);
  const reached = candidates.find(({ node }) => node === owner)?.reaches ?? 0;
  const lost = candidates.find(({ node }) => node === owner)?.penalty ?? 0;
  for (const { node, reaches, of, penalty = 0 } of others) {
    if (penalty > lost) {
      found.push(`a check of ${name} fails on ${node}. Run "bascule explain ${name}"`);
    }
    const move = { type: "move", group: name, to: node } as const;
    for (const { group, reason } of outagesOf(document, move, LISTED_SEPARATELY)) {
      found.push(`a move to ${node} would leave ${group} without a node: ${reason}`);
    }
    if ((reaches ?? of) < reached) found.push(`${node} reaches fewer ping targets than ${owner}`);
  }
  return found;
}

/** Returns the local agent's status of each volume that the group uses. */
function volumesOf({ volumes }: StatusDocument, { resources }: GroupStatus): VolumeStatus[] {
  return volumes.filter(({ name }) =>
    resources.some(({ id }) => id === `volume:${name}` || id === `attachment:${name}`)
  );
}

function volumeBlockers(
  { name, role, disk, connection, peers, upToDate, shared }: VolumeStatus,
  node: string,
): string[] {
  const waiting = shared?.attachments.find(({ state }) => state !== "attached");
  if (waiting) return [`the attachment of volume ${name} on ${waiting.node} is ${waiting.state}`];
  // A witness has no local replica, and lists all replicas as peers.
  const own = role === "Unknown" ? 0 : 1;
  // A scrub may last for days, and does not hinder a failover.
  const isConnected = connection === "Connected" || connection.startsWith("Verify");
  if (own > 0 && !isConnected) return [`volume ${name} is ${connection}`];
  if (own > 0 && disk !== "UpToDate") return [`volume ${name} is ${disk} on ${node}`];
  const missing = peers.length + own - upToDate.length;
  if (missing <= 0) return [];
  // The status has only the replica ID of a node that this agent has not heard from.
  const names = [node, ...peers.map((peer) => peer.node)];
  const inSync = upToDate.map((each) => names.includes(each) ? each : "an unavailable replica");
  return [
    `volume ${name} is degraded (in sync: ${inSync.join(", ") || "no node"}). ` +
    "Wait for the resync to finish",
  ];
}

/** Lists the reasons why a move to `node` is not complete yet. The list is empty once it is. */
export function pendingAfterMove(document: StatusDocument, name: string, node: string): string[] {
  const group = document.groups.find((each) => each.name === name);
  if (group === undefined) return [`group ${name} is no longer in the configuration`];
  if (group.owner !== node || group.state !== "running") {
    return [`${name} is ${group.state}${group.owner === null ? "" : ` on ${group.owner}`}`];
  }
  const companions = companionsOf(document, group);
  // The states of individual resources are known only on the node that runs them.
  const here = document.node === node ? group.resources : [];
  return [
    ...here.filter(({ state }) => state !== "running").map(({ id, state }) => `${id} is ${state}`),
    ...companions.filter(({ state }) => state !== "running")
      .map(({ name, state }) => `${name} is ${state}`),
    ...[group, ...companions].flatMap((each) => volumesOf(document, each))
      .flatMap((volume) => volumeBlockers(volume, document.node)),
  ];
}

/** The groups that should have kept running while the Primary of their shared volume moved, but did not. */
export function restartedUsers(
  before: StatusDocument,
  after: StatusDocument,
  name: string,
): string[] {
  return attachingGroups(before, { name }).filter(({ name, state, epoch }) =>
    state === "running" &&
    !after.groups.some((now) => now.name === name && now.state === state && now.epoch === epoch)
  ).map((group) => group.name);
}
