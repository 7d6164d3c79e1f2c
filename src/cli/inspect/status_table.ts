/**
 * Formats the status document as tables.
 *
 * @module
 */

import { WIDTH, wrapped } from "../../base/wrapped.ts";
import type {
  GroupStatus,
  NodeStatus,
  PeerStatus,
  StatusDocument,
  VolumeStatus,
} from "../../status/types.ts";
import { isOnBattery } from "../../protocol/power_supply.ts";
import { formatTable } from "../base/output.ts";
import { formatBytes, formatDuration, listed } from "../../base/format.ts";
import { progressLines } from "../../status/progress.ts";
import { linkStates, linksText } from "../../status/health/link_states.ts";
import { Survey } from "../../status/health/survey.ts";
import { hasOnlyStarted } from "../../status/health/evidence_lines.ts";
import { isNotice } from "../../status/health/notices.ts";
import { batteryText } from "../../status/health/power_problems.ts";
import { isOutside } from "../../status/health/quorum_problems.ts";
import type { ClusterHealth, Readiness } from "../../status/health_types.ts";
import { forecastLines, noticeLines, problemLines, verdictLine } from "./problem_lines.ts";
import { endpointPhrases } from "../../status/endpoints/wording.ts";
import { isInstance, writtenName } from "../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";

/** More groups than this are counted instead of named. */
const MAX_NAMED = 8;
/** The most outages that are listed for one endpoint. */
const LISTED_OUTAGES = 3;
/** A longer interval between inspections is pointed out. */
const TIMELY_INSPECTION_MS = 900_000;

/** Returns the output of `bascule status`, which ends with what the verdict does not cover. */
export function statusText(document: StatusDocument, health: ClusterHealth): string {
  // Instances and the groups of shared volumes cannot have an endpoint.
  const untested = document.groups
    .filter(({ name, endpoint }) => !endpoint && !isInstance(name) && !isPrimaryGroup(name))
    .map(({ name }) => name);
  const unasked = document.groups.filter(({ missesHangs }) => missesHangs)
    .map(({ name }) => writtenName(name));
  const last = paragraph([
    ...noteAbout(
      untested,
      (groups) =>
        `Nothing tests ${groups} from outside. Set "endpoint" to check that clients are served.`,
    ),
    ...noteAbout(
      [...new Set(unasked)],
      (groups) =>
        `Nothing would notice a hang of ${groups}. Set "health" to restart a hung service.`,
    ),
    ...inspectionNote(document),
  ]);
  return [...statusLines(document, health), ...last].join("\n");
}

function noteAbout(groups: readonly string[], text: (subject: string) => string): string[] {
  if (groups.length === 0) return [];
  return wrapped(text(groups.length > MAX_NAMED ? `${groups.length} groups` : listed(groups)));
}

function inspectionNote({ node, host }: StatusDocument): string[] {
  const interval = host?.intervalMs ?? 0;
  return interval <= TIMELY_INSPECTION_MS ? [] : wrapped(
    `The agent on ${node} inspects its machine only every ${formatDuration(interval)}, so faults ` +
      "may go unnoticed. Remove BASCULE_INSPECTION_INTERVAL from its environment.",
  );
}

/** Returns the verdict, the problems and the tables. Explanations and notices are below them. */
export function statusLines(document: StatusDocument, health: ClusterHealth): string[] {
  const { cluster, node, quorum, groups, volumes } = document;
  const have = quorum.have ? "quorum" : isOutside(document) ? "NOT A MEMBER" : "NO QUORUM";
  // Past outages help to explain a problem. Otherwise their total is enough.
  const outages = health.verdict === "OK" ? 0 : LISTED_OUTAGES;
  return [
    verdictLine(health),
    ...wrapped(
      `cluster ${cluster}, seen from ${node}: ${have}, ` +
        `${quorum.votes} of ${quorum.expected} votes (${quorum.mode})`,
    ),
    ...watchdogLines(document).flatMap((line) => wrapped(line)),
    ...upsLines(document).flatMap((line) => wrapped(line)),
    ...health.problems.filter((each) => !isNotice(each)).flatMap(problemLines),
    ...nodeSection(document),
    ...section(["CHECK", "PASSES ON", "FAILS ON"], checkRows(document)),
    ...section(
      ["GROUP", "OWNER", "STATE", "CAN FAIL OVER"],
      groups.map((group) => groupRow(group, health.failover)),
    ),
    ...paragraph([
      ...groups.flatMap((group) => groupLines(group, node, outages)),
      ...health.failover.flatMap((each) => forecastLines(document, each)),
    ]),
    ...section(
      ["VOLUME", "ROLE", "DISK", "CONNECTION", "PEER", "PEER DISK", "OUT OF SYNC"],
      volumes.flatMap(volumeRows),
    ),
    ...paragraph(volumes.flatMap(progressLines).flatMap((line) => wrapped(line))),
    ...paragraph(noticeLines(health.problems)),
  ];
}

/**
 * Formats the upper bound of a histogram bucket, for example `< 64 µs`, `< 8.2 ms` or `< 2.1 s`.
 */
export function formatMicroseconds(microseconds: number): string {
  if (microseconds < 1000) return `< ${microseconds} µs`;
  const [value, unit] = microseconds < 1e6
    ? [microseconds / 1000, "ms"]
    : [microseconds / 1e6, "s"];
  return `< ${value.toFixed(value < 10 ? 1 : 0)} ${unit}`;
}

/**
 * Describes whether the watchdog is armed. Watchdog errors appear in the list of problems instead.
 */
function watchdogLines({ node, watchdog, maintenance }: StatusDocument): string[] {
  const { device, state, timeout } = watchdog ?? {};
  if (state === "armed") {
    return [`watchdog ${device} is armed: it resets ${node} if the agent hangs for ${timeout} s`];
  }
  const why = maintenance ? "the cluster is in maintenance mode" : `${node} runs no group`;
  return state === "off" ? [`watchdog ${device} is off: ${why}`] : [];
}

/** The UPSes that have mains power. The others are among the problems. */
function upsLines({ nodes }: StatusDocument): string[] {
  const current = nodes.filter(({ state }) => state !== "offline")
    .flatMap(({ power }) => Object.entries(power?.ups ?? {}))
    .filter(([, { error }]) => error === undefined);
  return [...new Map(current)].flatMap(([id, { reading }]) =>
    reading === undefined || isOnBattery(reading)
      ? []
      : [`UPS ${id} has mains power: ${batteryText(reading)}`]
  );
}

function paragraph(lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", ...lines];
}

/** If long names make a table too wide, each row becomes a list of labelled values. */
function section(header: readonly string[], rows: readonly (readonly string[])[]): string[] {
  if (rows.length === 0) return [];
  const table = formatTable(header, rows);
  if (table.every((line) => line.length <= WIDTH)) return paragraph(table);
  return paragraph(
    rows.flatMap((row) =>
      wrapped(header.flatMap((label, at) => row[at] ? [`${label} ${row[at]}`] : []).join(", "))
    ),
  );
}

/** The pings are shown only if a group has targets, and the versions only if they differ. */
function nodeSection(document: StatusDocument): string[] {
  const { groups, nodes } = document;
  const hasPings = groups.some(({ candidates }) => candidates?.some(({ of }) => of > 0));
  const isMixed = new Set(nodes.flatMap((each) => versionOf(each) ?? [])).size > 1;
  const links = linkStates(new Survey(document));
  const rows = nodes.map((each) => {
    const pings = Object.values(each.reach ?? {});
    return [
      ...[each.name, each.state, each.role],
      linksText(links.get(each.name)!),
      ...hasPings ? [pings.length === 0 ? "-" : share(pings)] : [],
      ...isMixed ? [versionOf(each) ?? "-"] : [],
    ];
  });
  const optional = [...hasPings ? ["PINGS"] : [], ...isMixed ? ["VERSION"] : []];
  return section(["NODE", "STATE", "ROLE", "LINKS", ...optional], rows);
}

/** An offline node may have been upgraded since its last heartbeat. */
function versionOf({ state, config, version = "0.5.0 or older" }: NodeStatus): string | undefined {
  return state === "offline" || config === null ? undefined : version;
}

function share(states: readonly boolean[]): string {
  return `${states.filter((state) => state).length} of ${states.length}`;
}

function checkRows({ nodes }: StatusDocument): string[][] {
  const online = nodes.filter(({ state }) => state !== "offline");
  const names = new Set(online.flatMap(({ checks = {} }) => Object.keys(checks)));
  const having = (check: string, result: boolean) =>
    online.filter(({ checks }) => checks?.[check] === result).map(({ name }) => name).join(", ");
  return [...names].sort().map((
    name,
  ) => [name, having(name, true) || "-", having(name, false) || "-"]);
}

function groupRow(group: GroupStatus, failover: readonly Readiness[]): string[] {
  const { name, owner, state, instanceOf } = group;
  const ready = forecastWord(group, failover.find((each) => each.group === name));
  return [name, owner ?? "-", state, state === "running" && instanceOf === undefined ? ready : "-"];
}

function forecastWord(group: GroupStatus, forecast: Readiness | undefined): string {
  if (!forecast?.ready) return "no";
  if (forecast.doubt) return "uncertain";
  if (forecast.untested) return "untested";
  return hasOnlyStarted(group, forecast) ? "only started" : "yes";
}

/** Returns the latest decision about a group, and its resources if any is active on `node`. */
function groupLines(
  { name, state, resources, reason, endpoint }: GroupStatus,
  node: string,
  outages: number,
): string[] {
  const usual = state === "running" ? "running" : "stopped";
  const shown = resources.map(({ id, state: its }) => its === usual ? id : `${id} (${its})`);
  const isIdle = resources.every((each) => each.state === "stopped");
  return [
    ...(reason === undefined ? [] : wrapped(`${name}: ${reason}`)),
    ...(isIdle ? [] : wrapped(`${name}: resources on ${node}: ${shown.join(", ")}`)),
    ...(endpoint ? endpointPhrases(endpoint, outages) : []).flatMap((each) =>
      wrapped(`${name}: ${each}`)
    ),
  ];
}

/** Returns the volume's role, followed by `(frozen)` while its I/O is suspended. */
export function roleOf({ role, frozen }: VolumeStatus): string {
  return frozen === true ? `${role} (frozen)` : role;
}

function volumeRows(volume: VolumeStatus): string[][] {
  const { name, role, disk, connection, peers, failure } = volume;
  // Some nodes, such as a witness, have no local replica.
  const none = role === "Unknown" && failure === undefined;
  const own = none ? [name, "-", "-", "-"] : [name, roleOf(volume), disk, connection];
  if (peers.length === 0) return [own];
  return peers.map((
    peer,
    index,
  ) => [...(index === 0 ? own : ["", "", "", ""]), ...peerCells(peer, role !== "Unknown")]);
}

/** Only a node with an open replica counts the bytes that are out of sync. */
function peerCells({ node, disk, outOfSyncBytes }: PeerStatus, isCounted: boolean): string[] {
  return [node, disk, isCounted ? formatBytes(outOfSyncBytes) : "-"];
}
