/**
 * `bascule explain`: shows why each group runs on its active node, or why it is not running.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional, withDefault } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer } from "@optique/core/valueparser";
import { describeBar } from "../../config/constraints/check_results.ts";
import { askStatus } from "../../api/client.ts";
import { heldEvents } from "../../api/merged_events.ts";
import { formatFacts } from "../../base/format.ts";
import { PAGE } from "../../status/journal.ts";
import type { JournalEntry } from "../../status/journal_entries.ts";
import { lastOutage } from "../../status/phases/outages.ts";
import type { Outage } from "../../status/phases/types.ts";
import { pathText, phaseLines, totalText } from "../../status/phases/wording.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { newestEntries } from "./events.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { askProfiles, comparedLines, profileLines } from "./explain_profile.ts";
import type { Profile } from "../../resource/profile/profile_types.ts";
import { runExplainRule } from "./explain_rule.ts";
import { groupName, ruleName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { formatTable, printLine } from "../base/output.ts";
import { groupsNamed, writtenName } from "../../config/constraints/instances.ts";
import { whyDisconnected } from "../../status/health/survey.ts";

/** The number of recent events that are searched, which is also the maximum for `--last`. */
const MAX_EVENTS = PAGE;

export const explainCommand = defineCommand(
  "explain",
  {
    brief: message`Show why a group runs on its active node, or why it is not running.`,
    description:
      `For each group, the command shows the current decision with its rule and facts, whether
      each candidate node could run the group, any failures, the profile of its services, the phases of
      the last switchover or failover, and the most recent events.`,
  },
  object({
    group: optional(argument(groupName, {
      description: message`The group to explain. Default: all groups.`,
    })),
    last: withDefault(
      option("--last", integer({ metavar: "N", min: 0, max: MAX_EVENTS }), {
        description: message`The number of recent events to show for each group.`,
      }),
      10,
    ),
    rule: optional(option("--rule", ruleName, {
      description: message`Explain a rule name from the event log, and the action to take.`,
    })),
    json: optional(option("--json", { description: message`Print one JSON document.` })),
  }),
  runExplain,
);

/** Throws a {@link CommandError} if the agent is unreachable or the group does not exist. */
export async function runExplain(
  options: GlobalOptions & {
    readonly group: string | undefined;
    readonly last: number;
    readonly rule?: string | undefined;
    readonly json: boolean | undefined;
  },
): Promise<number> {
  if (options.rule !== undefined) return runExplainRule(options.rule, options.json === true);
  const directory = runtimeDirectory(options);
  const document = await askStatus(directory);
  const groups = options.group === undefined
    ? document.groups
    : groupsNamed(document.groups, options.group);
  if (options.group !== undefined && groups.length === 0) {
    const names = document.groups.map(({ name }) => name).join(", ");
    throw new CommandError(
      `there is no group ${options.group}. Configured groups: ${names || "none"}`,
      EXIT.usage,
    );
  }
  const about = ({ group }: JournalEntry) => group !== undefined;
  const { entries } = await newestEntries(directory, MAX_EVENTS, about, 1);
  const decisions = (name: string) =>
    options.last === 0 ? [] : entries.filter(({ group }) => group === name).slice(-options.last);
  const events = await heldEvents(directory) ?? [];
  const profiles = await askProfiles(directory);
  if (options.json === true) {
    const all = groups.map((group) => ({
      ...group,
      profile: profiles.get(group.name) ?? null,
      compared: document.comparison?.find((it) => it.group === writtenName(group.name))?.compared ??
        null,
      lastMove: lastOutage(events, group.name),
      decisions: decisions(group.name),
    }));
    const { cluster, node, quorum, maintenance } = document;
    printLine(JSON.stringify({ cluster, node, quorum, maintenance, groups: all }, null, 2));
    return EXIT.done;
  }
  groups.forEach((group, index) => {
    if (index > 0) printLine("");
    const move = lastOutage(events, group.name);
    const profile = profiles.get(group.name);
    explainGroup(document, group, decisions(group.name), move, profile).forEach((line) =>
      printLine(line)
    );
  });
  return EXIT.done;
}

/** Formats the explanation of one group. */
export function explainGroup(
  { node, nodes, quorum, maintenance, comparison = [] }: StatusDocument,
  group: GroupStatus,
  decisions: readonly JournalEntry[],
  move: Outage | null = null,
  profile?: Profile,
): string[] {
  const { name, owner, state, epoch, why, candidates = [], failures = {} } = group;
  const votes = `${quorum.votes} of ${quorum.expected} votes`;
  const lines = [
    `${name}: ${state}${owner === null ? "" : ` on ${owner}`}` +
    `${epoch === undefined ? "" : `, epoch ${epoch}`}`,
    `  seen from  ${node}, ${quorum.have ? "with quorum" : "WITHOUT QUORUM"} (${votes})` +
    (maintenance ? ", in maintenance mode" : ""),
  ];
  if (why !== undefined) {
    const next = why.to === undefined ? "" : ` ${why.to}`;
    lines.push(`  decision   ${why.action}${next} (rule ${why.rule})`);
    lines.push(`  because    ${why.text}`);
    if (Object.keys(why.known).length > 0) lines.push(`  known      ${formatFacts(why.known)}`);
  }
  const able = quorum.have ? "can take over" : "cannot take over without quorum";
  const rows = candidates.map(({ node: candidate, against, reaches, of }, index) => [
    index === 0 ? "  candidates" : "",
    candidate,
    against ?? whyDisconnected(nodes, candidate, group.name) ??
      (candidate === owner ? "is the active node" : able),
    of === 0
      ? ""
      : reaches === null
      ? "pings not measured"
      : `reaches ${reaches} of ${of} ping targets`,
  ]);
  const [first, ...rest] = rows;
  if (first !== undefined) lines.push(...formatTable(first, rest));
  lines.push(...checkLines(group, nodes));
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
  if (profile !== undefined) lines.push(...profileLines(profile));
  lines.push(...comparison.filter((it) => it.group === writtenName(name)).flatMap(comparedLines));
  if (move !== null) {
    lines.push(`  last move  ${pathText(move)} at ${move.at}: ${totalText(move)}`);
    lines.push(...phaseLines(move).map((line) => `    ${line}`));
  }
  if (decisions.length > 0) lines.push(`  recent events on ${node}`);
  for (const { time, rule, text, known } of decisions) {
    const facts = Object.keys(known).length === 0 ? "" : ` [${formatFacts(known)}]`;
    lines.push(`    ${time} ${rule}: ${text}${facts}`);
  }
  return lines;
}

function checkLines(group: GroupStatus, nodes: StatusDocument["nodes"]): string[] {
  const [{ candidates = [] }, lines] = [group, [] as string[]];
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
