/** The text of `bascule explain` for one group. It is short while nothing is wrong. */
import { formatFacts } from "../../base/format.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import { describeBar } from "../../config/constraints/check_results.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import type { Profile } from "../../resource/profile/profile_types.ts";
import { isNotice } from "../../status/health/notices.ts";
import { whyDisconnected } from "../../status/health/survey.ts";
import type { Readiness } from "../../status/health_types.ts";
import type { JournalEntry } from "../../status/journal_entries.ts";
import type { Outage } from "../../status/phases/types.ts";
import { pathText, phaseLines, totalText } from "../../status/phases/wording.ts";
import type { GroupOutage } from "../../status/incidents/group_outages.ts";
import { outageFacts, outageTitle } from "../../status/incidents/outage_wording.ts";
import type { CandidateStatus, GroupStatus, StatusDocument } from "../../status/types.ts";
import { formatTable } from "../base/output.ts";
import { comparedLines, profileLines } from "./explain_profile.ts";

/** The number of events that are shown without `--last`. */
export const USUAL_EVENTS = 10;
/** The decisions that the group stays where it runs, on this node or on another one. */
const SETTLED_RULES = ["serving", "owned"];

/** What is known about a group beyond the status document. */
export interface GroupHistory {
  /** The group's events in the local event log, the oldest first. */
  readonly events: readonly JournalEntry[];
  readonly move?: Outage | null;
  /** The group's outages, the oldest first. */
  readonly outages?: readonly GroupOutage[];
  readonly profile?: Profile | undefined;
}

/** The options `--verbose` and `--last`. */
export interface Detail {
  readonly verbose?: boolean;
  readonly last?: number | undefined;
}

/** Formats the explanation of one group. */
export function explainGroup(
  document: StatusDocument,
  group: GroupStatus,
  { events, move = null, outages = [], profile }: GroupHistory,
  { verbose = false, last }: Detail = {},
): string[] {
  const { name, owner, state } = group;
  const problems = problemLines(document, group);
  const isBrief = !verbose && problems.length === 0 && isSettled(document, group);
  const lines = [`${name}: ${state}${owner === null ? "" : ` on ${owner}`}`];
  if (!isBrief) lines.push(...situationLines(document, group), ...problems);
  if (verbose) lines.push(...decisionLines(group));
  lines.push(...candidateLines(document, group));
  lines.push(...checkLines(group, document.nodes));
  lines.push(...failureLines(group));
  if (verbose) lines.push(...serviceLines(document, group, profile));
  if (move !== null) lines.push(`  last move  ${pathText(move)} at ${move.at}: ${totalText(move)}`);
  if (verbose && move !== null) lines.push(...phaseLines(move).map((line) => `    ${line}`));
  lines.push(...outageLines(document.node, verbose ? outages : lastOutages(outages)));
  const shown = newest(events, last ?? (isBrief ? 0 : USUAL_EVENTS));
  return [...lines, ...eventLines(document.node, shown, verbose)];
}

/** The last `count` events. */
export function newest(events: readonly JournalEntry[], count: number): readonly JournalEntry[] {
  return count === 0 ? [] : events.slice(-count);
}

/** Whether the group runs, stays where it is, and could run on each of its candidates. */
function isSettled(document: StatusDocument, group: GroupStatus): boolean {
  const { state, why, candidates = [], failures = {} } = group;
  if (!document.quorum.have || document.maintenance) return false;
  if (state !== "running" || Object.keys(failures).length > 0) return false;
  if (why !== undefined && !SETTLED_RULES.includes(why.rule)) return false;
  return candidates.every((candidate) => objectionTo(candidate, group, document) === null);
}

function objectionTo(
  { node, against }: CandidateStatus,
  group: GroupStatus,
  { nodes }: StatusDocument,
): string | null {
  return against ?? whyDisconnected(nodes, node, group.name) ?? null;
}

function situationLines(document: StatusDocument, { why }: GroupStatus): string[] {
  const { node, quorum, maintenance } = document;
  const votes = `${quorum.votes} of ${quorum.expected} votes`;
  return [
    `  seen from  ${node}, ${quorum.have ? "with quorum" : "WITHOUT QUORUM"} (${votes})` +
    (maintenance ? ", in maintenance mode" : ""),
    ...(why === undefined ? [] : [`  because    ${why.text}`]),
  ];
}

/** The candidates alone would hide some faults, such as a missing program or a dead endpoint. */
function problemLines(document: StatusDocument, { name }: GroupStatus): string[] {
  const problems = document.health?.problems ?? [];
  const own = problems.filter((each) => !isNotice(each)).filter(({ subject, stops = [] }) =>
    subject.kind === "group" ? subject.name === name : stops.includes(name)
  );
  const lines = own.flatMap(({ code, summary, details = [] }) => [
    `  problem    ${code}: ${summary}`,
    ...details.map((line) => `             ${line}`),
  ]);
  const { reason, doubt } = forecastFor(document, name) ?? {};
  if (reason) lines.push(`  failover   not possible: ${reason}`);
  if (doubt) lines.push(`  failover   uncertain: ${doubt}`);
  return lines.map(sanitizeLogLine);
}

function forecastFor({ health }: StatusDocument, name: string): Readiness | undefined {
  return health?.failover.find(({ group }) => group === name);
}

function decisionLines({ why, epoch }: GroupStatus): string[] {
  const lines = epoch === undefined ? [] : [`  epoch      ${epoch}`];
  if (why === undefined) return lines;
  const next = why.to === undefined ? "" : ` ${why.to}`;
  lines.push(`  decision   ${why.action}${next} (rule ${why.rule})`);
  if (Object.keys(why.known).length > 0) lines.push(`  known      ${formatFacts(why.known)}`);
  return lines;
}

function candidateLines(document: StatusDocument, group: GroupStatus): string[] {
  const able = abilityText(document, group);
  const [first, ...rest] = (group.candidates ?? []).map((candidate, index) => [
    index === 0 ? "  nodes    " : "",
    candidate.node,
    objectionTo(candidate, group, document) ??
      (candidate.node === group.owner ? "is the active node" : able),
    pingText(candidate),
  ]);
  return first === undefined ? [] : formatTable(first, rest);
}

/** Describes a passive node that no rule excludes, without contradicting the forecast. */
function abilityText(document: StatusDocument, { name }: GroupStatus): string {
  if (!document.quorum.have) return "cannot take over without quorum";
  return forecastFor(document, name)?.reason ? "is a candidate" : "can take over";
}

function pingText({ reaches, of }: CandidateStatus): string {
  if (of === 0) return "";
  return reaches === null ? "pings not measured" : `reaches ${reaches} of ${of} ping targets`;
}

function checkLines(group: GroupStatus, nodes: StatusDocument["nodes"]): string[] {
  const { candidates = [] } = group;
  const lines: string[] = [];
  for (const { name: check, weight, expect } of group.checks ?? []) {
    const results = candidates.map(({ node: candidate }) => {
      const { state, checks } = nodes.find((each) => each.name === candidate) ?? {};
      const passes = state === "offline" ? undefined : checks?.[check];
      const fails = expect === undefined ? "FAILS" : "fails";
      return `${passes ? "passes" : passes === false ? fails : "no result"} on ${candidate}`;
    });
    const effect = weight === undefined ? "required" : `weight ${weight}`;
    const role = expect === undefined ? "" : `, expect = "${expect}"`;
    lines.push(`  check      ${check} (${effect}${role}): ${results.join(", ")}`);
    for (const { name: each, state, checks, unpromotable } of nodes) {
      const bar = state !== "offline" && !checks?.[check] && unpromotable?.[check];
      if (bar) lines.push(`             ${each} ${describeBar(bar)}`);
    }
  }
  return lines;
}

function failureLines(group: GroupStatus): string[] {
  const { name, owner, failures = {} } = group;
  const lines: string[] = [];
  for (const [failed, { count, againIn, retryIn, latest }] of Object.entries(failures)) {
    const cleanup = `"bascule cleanup ${name}"`;
    const again = failed === owner && retryIn !== undefined && group.state === "failed"
      ? retryIn > 0 ? `the next retry is in ${Math.ceil(retryIn / 1000)} s` : "it is being retried"
      : againIn === undefined
      ? `banned until you run ${cleanup}`
      : `banned for another ${Math.ceil(againIn / 1000)} s, or until you run ${cleanup}`;
    const times = count === 1 ? "once" : `${count} times`;
    lines.push(`  failed     on ${failed} ${times}: ${again}`);
    if (latest !== undefined) lines.push(`  last retry on ${failed}: ${latest}`);
  }
  return lines;
}

function serviceLines(
  { comparison = [] }: StatusDocument,
  { name }: GroupStatus,
  profile: Profile | undefined,
): string[] {
  const compared = comparison.filter(({ group }) => group === writtenName(name));
  return [...(profile ? profileLines(profile) : []), ...compared.flatMap(comparedLines)];
}

/** The last outage. Failed requests that continue a failover must not hide its cause. */
function lastOutages(outages: readonly GroupOutage[]): GroupOutage[] {
  const last = outages.at(-1);
  return outages.filter((each) => each === last || each.end === last!.at);
}

function outageLines(node: string, outages: readonly GroupOutage[]): string[] {
  const timeText = (at: number) => new Date(at).toISOString();
  return outages.flatMap((outage) => [
    `  outage     ${timeText(outage.at)}: ${outageTitle(outage, node, Date.now())}`,
    ...outageFacts(outage, timeText).map((fact) => `             ${fact}`),
  ]).map(sanitizeLogLine);
}

function eventLines(node: string, events: readonly JournalEntry[], verbose: boolean): string[] {
  const lines = events.map(({ time, rule, text, known }) => {
    const facts = verbose && Object.keys(known).length > 0 ? ` [${formatFacts(known)}]` : "";
    return `    ${time} ${rule}: ${text}${facts}`;
  });
  return lines.length === 0 ? [] : [`  recent events on ${node}`, ...lines];
}
