/**
 * `bascule explain`: shows why a group runs on its active node or is not running, or what a problem
 * code, an event rule or a configuration key means.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer } from "@optique/core/valueparser";
import { askStatus } from "../../api/client.ts";
import { heldLog } from "../../api/merged_events.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupsNamed, writtenName } from "../../config/constraints/instances.ts";
import { loadConfig } from "../../config/load.ts";
import { didYouMean } from "../../config/syntax/suggest.ts";
import { PAGE } from "../../status/journal.ts";
import type { JournalEntry } from "../../status/journal_entries.ts";
import { groupOutages } from "../../status/incidents/group_outages.ts";
import { lastOutage } from "../../status/phases/outages.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import { explainedName, ruleName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { newestEntries } from "./events.ts";
import { explainGroup, type GroupHistory, newest, USUAL_EVENTS } from "./explain_group.ts";
import { askProfiles } from "./explain_profile.ts";
import { findTerm, type Term, termDocument, termNames, termText } from "./explain_term.ts";

/** The number of recent events that are searched, which is also the maximum for `--last`. */
const MAX_EVENTS = PAGE;

export const explainCommand = defineCommand(
  "explain",
  {
    brief: message`Explain a group, a problem, an event or a configuration key.`,
    description:
      `For a group, the command shows where it runs, which nodes could take over, and its last move.
      If something is wrong, it adds the reason, the failures and the recent events. A problem code,
      an event rule or a configuration key is explained even without a cluster.`,
  },
  object({
    name: optional(argument(explainedName, {
      description:
        message`A group, a problem code, an event rule or a configuration key. If a group has the same name as one of the others, the group is meant. Default: all groups.`,
    })),
    verbose: option("--verbose", {
      description:
        message`Also show the facts behind each decision, the profile of the services, what the nodes compare, and the phases of the last move.`,
    }),
    last: optional(option("--last", integer({ metavar: "N", min: 0, max: MAX_EVENTS }), {
      description:
        message`The number of recent events to show for each group. Default: 10, or none in the short text for a healthy group.`,
    })),
    rule: optional(option("--rule", ruleName, {
      description: message`Like NAME, but never means a group.`,
    })),
    json: option("--json", { description: message`Print one JSON document.` }),
  }),
  runExplain,
);

interface Options extends GlobalOptions {
  readonly name: string | undefined;
  readonly verbose: boolean;
  readonly last: number | undefined;
  readonly rule: string | undefined;
  readonly json: boolean;
}

/** Throws a {@link CommandError} if the name is unknown, or a group needs an unreachable agent. */
async function runExplain(options: Options): Promise<number> {
  const term = await termMeant(options);
  if (term === undefined) printLine(await groupsText(options));
  else printLine(options.json ? JSON.stringify(termDocument(term), null, 2) : termText(term));
  return EXIT.done;
}

/** The term that the options name, or undefined if they refer to groups. */
async function termMeant(options: Options): Promise<Term | undefined> {
  const { name, rule } = options;
  if (rule !== undefined) return findTerm(rule) ?? refuse(notATerm(rule));
  if (name === undefined) return undefined;
  const term = findTerm(name);
  const configured = loadConfig(options.config, options.paths).config?.groups ?? [];
  if (groupsNamed(configured, name).length > 0) return undefined;
  let groups: readonly GroupStatus[];
  try {
    // The agent may have a group that the file no longer has.
    ({ groups } = await askStatus(runtimeDirectory(options)));
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    if (term !== undefined) return term;
    throw new CommandError(`${error.message}\n${notATerm(name)}`, error.exitCode);
  }
  if (groupsNamed(groups, name).length > 0) return undefined;
  return term ?? refuse(`${noSuchGroup(name, groups)}\n${notATerm(name)}`);
}

function notATerm(name: string): string {
  const guess = didYouMean(name, termNames());
  return `${name} is not a problem code, an event rule or a configuration key${guess}`;
}

function noSuchGroup(name: string, groups: readonly GroupStatus[]): string {
  const names = groups.map((group) => group.name).join(", ");
  return `there is no group ${name}. Configured groups: ${names || "none"}`;
}

function refuse(text: string): never {
  throw new CommandError(text, EXIT.usage);
}

async function groupsText(options: Options): Promise<string> {
  const directory = runtimeDirectory(options);
  const document = await askStatus(directory);
  const groups = selectedGroups(document, options.name);
  const about = ({ group }: JournalEntry) => group !== undefined;
  const { entries } = await newestEntries(directory, MAX_EVENTS, about, 1);
  const log = await heldLog(directory) ?? { events: [], sources: [] };
  const outages = groupOutages(document, log, Date.now());
  const profiles = await askProfiles(directory);
  const historyOf = ({ name }: GroupStatus): GroupHistory => ({
    events: entries.filter(({ group }) => group === name),
    move: lastOutage(log.events, name),
    outages: outages.filter(({ group }) => group === name),
    profile: profiles.get(name),
  });
  if (options.json) {
    const { cluster, node, quorum, maintenance } = document;
    const all = groups.map((group) => groupDocument(document, group, historyOf(group), options));
    return JSON.stringify({ cluster, node, quorum, maintenance, groups: all }, null, 2);
  }
  if (groups.length === 0) return "The cluster has no groups.";
  const texts = groups.map((group) => explainGroup(document, group, historyOf(group), options));
  if (!options.verbose) texts.push(["For more details, add --verbose."]);
  return texts.map((lines) => lines.join("\n")).join("\n\n");
}

function selectedGroups({ groups }: StatusDocument, name?: string): readonly GroupStatus[] {
  if (name === undefined) return groups;
  const named = groupsNamed(groups, name);
  return named.length > 0 ? named : refuse(noSuchGroup(name, groups));
}

function groupDocument(
  { comparison }: StatusDocument,
  group: GroupStatus,
  { events, move, profile }: GroupHistory,
  { last = USUAL_EVENTS }: Options,
): object {
  return {
    ...group,
    profile: profile ?? null,
    compared: comparison?.find((it) => it.group === writtenName(group.name))?.compared ?? null,
    lastMove: move,
    decisions: newest(events, last),
  };
}
