/**
 * Formats the status document as tables.
 *
 * @module
 */

import type {
  GroupStatus,
  NodeStatus,
  PeerStatus,
  StatusDocument,
  VolumeStatus,
} from "../../status/types.ts";
import { formatTable } from "../base/output.ts";
import { formatBytes } from "../../status/amounts.ts";
import { progressLines } from "../../status/progress.ts";
import { barredWarnings, clusterWarnings, isOutside } from "../../status/warnings.ts";

/** The lines of a document. */
export function statusLines(document: StatusDocument): string[] {
  const { cluster, node, quorum } = document;
  const have = quorum.have ? "quorum" : isOutside(document) ? "NOT A MEMBER" : "NO QUORUM";
  return [
    `cluster ${cluster}, seen from ${node}: ${have}, ` +
    `${quorum.votes} of ${quorum.expected} votes (${quorum.mode})`,
    ...[
      ...clusterWarnings(document),
      // One that does not run says why in its row.
      ...document.groups.filter(({ state }) => state === "running").flatMap(barredWarnings),
    ].flatMap(({ text }) => text.split("\n")),
    ...watchdogLines(document),
    "",
    ...formatTable(
      ["NODE", "STATE", "ROLE", "LINKS", ...pingHeader(document)],
      document.nodes.map(nodeRow),
    ),
    ...section(["GROUP", "OWNER", "STATE", "LOCAL RESOURCES"], document.groups.map(groupRow)),
    ...section(
      ["VOLUME", "ROLE", "DISK", "CONNECTION", "PEER", "PEER DISK", "OUT OF SYNC"],
      document.volumes.flatMap(volumeRows),
    ),
    ...document.volumes.flatMap((volume) => progressLines(volume, node)),
  ];
}

/** `< 64 µs`, `< 8.2 ms`, `< 2.1 s`: the upper end of a bucket of a histogram. */
export function formatMicroseconds(microseconds: number): string {
  if (microseconds < 1000) return `< ${microseconds} µs`;
  const [value, unit] = microseconds < 1e6
    ? [microseconds / 1000, "ms"]
    : [microseconds / 1e6, "s"];
  return `< ${value.toFixed(value < 10 ? 1 : 0)} ${unit}`;
}

/** What the machine's watchdog does. What is wrong with it is among the warnings. */
function watchdogLines({ node, watchdog, maintenance }: StatusDocument): string[] {
  const { device, state, timeout } = watchdog ?? {};
  if (state === "armed") {
    return [`watchdog ${device} is armed: it resets ${node} if the agent hangs for ${timeout} s`];
  }
  const why = maintenance ? "the cluster is in maintenance mode" : `${node} runs no group`;
  return state === "off" ? [`watchdog ${device} is off: ${why}`] : [];
}

function section(header: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return rows.length === 0 ? [] : ["", ...formatTable(header, rows)];
}

/** A column for ping targets, where there are any. */
function pingHeader({ groups }: StatusDocument): string[] {
  const asks = groups.some(({ candidates }) => candidates?.some(({ of }) => of > 0));
  return asks ? ["PINGS"] : [];
}

function pingCell(reach: NodeStatus["reach"] = {}): string {
  const lost = Object.entries(reach).filter(([, answers]) => !answers).map(([target]) => target);
  const all = Object.keys(reach).length;
  if (all === 0) return "-";
  const ok = `${all - lost.length} of ${all}`;
  return lost.length === 0 ? ok : `${ok}; unreachable: ${lost.join(", ")}`;
}

function nodeRow({ name, state, role, links, reach }: NodeStatus): string[] {
  const down = links.filter((link) => !link.up).map((link) => link.address);
  const up = `${links.length - down.length} of ${links.length} up`;
  const narrow = links.filter((link) => link.narrow === true).map((link) => link.address);
  const shown = [
    up,
    ...(down.length === 0 ? [] : [`down: ${down.join(", ")}`]),
    ...(narrow.length === 0 ? [] : [`MTU mismatch: ${narrow.join(", ")}`]),
  ];
  return [name, state, role, shown.join("; "), pingCell(reach)];
}

function groupRow({ name, owner, state, resources, reason }: GroupStatus): string[] {
  const unusual = state === "running" ? "running" : "stopped";
  const shown = resources.map(({ id, state: its }) => its === unusual ? id : `${id} (${its})`);
  const why = reason === undefined ? [] : [reason];
  const local = resources.every((each) => each.state === "stopped") ? [] : [shown.join(", ")];
  return [name, owner ?? "-", state, [...local, ...why].join("; ")];
}

/** `Primary (frozen)` while clients wait. */
export function roleOf({ role, frozen }: VolumeStatus): string {
  return frozen === true ? `${role} (frozen)` : role;
}

function volumeRows(volume: VolumeStatus): string[][] {
  const { name, role, disk, connection, peers, failure } = volume;
  // A witness, say, has no replica of its own to speak of.
  const none = role === "Unknown" && failure === undefined;
  const own = none ? [name, "-", "-", "-"] : [name, roleOf(volume), disk, connection];
  if (peers.length === 0) return [own];
  return peers.map((
    peer,
    index,
  ) => [...(index === 0 ? own : ["", "", "", ""]), ...peerCells(peer)]);
}

function peerCells({ node, disk, outOfSyncBytes }: PeerStatus): string[] {
  return [node, disk, formatBytes(outOfSyncBytes)];
}
