/** The rehearsals of one node, in its state directory, its API and its status document. */
import { minuteText } from "../base/format.ts";
import { count, flag, list, name, object, oneOf, optional, text } from "../wire/shape.ts";
import type { Readiness } from "./health_types.ts";

const line = text(0, Infinity);
const source = oneOf("snapshot", "backup");

/** Starts or cancels the rehearsal `id`, whose result then appears in the status document. */
export const rehearseCommand = object(
  { type: oneOf("rehearse"), group: name, source, id: name, cancel: optional(flag) },
  "refuse",
);

/** See {@linkcode rehearseCommand}. */
export type RehearseCommand = ReturnType<typeof rehearseCommand>;

const result = object({
  /** `interrupted` and `impossible` give no information about the services. */
  outcome: oneOf("passed", "partial", "failed", "interrupted", "impossible"),
  reason: optional(line),
  /** The lines in which the service reports its error. */
  output: optional(list(line)),
}, "drop");

/** How a rehearsal has ended. */
export type RehearsalResult = ReturnType<typeof result>;

/** Validates what a node remembers about the rehearsals of one group on one source. */
export const rehearsalRecord = object({
  group: name,
  source,
  /** The last success. The time is in milliseconds since 1970. */
  passed: optional(object({ at: count, omitted: list(line) }, "drop")),
  /** The last failure, unless a success has followed. */
  failure: optional(result),
  failedAt: optional(count),
}, "drop");

/** See {@linkcode rehearsalRecord}. */
export type RehearsalRecord = ReturnType<typeof rehearsalRecord>;

/** The rehearsals of one group on one source. */
export interface RehearsalStatus extends RehearsalRecord {
  /** Why the schedule produces no result. */
  readonly overdue?: string;
  /** The latest rehearsal of this agent process. It has no result while it is running. */
  readonly latest?: {
    readonly id: string;
    readonly steps: readonly string[];
    readonly result?: RehearsalResult;
  };
}

const ENDINGS = {
  passed: "passed",
  partial: "was incomplete",
  failed: "failed",
  interrupted: "was interrupted",
  impossible: "was not possible",
} as const;

/** Names a rehearsal, for the middle of a sentence. */
export function rehearsalName(group: string, source: string | undefined, node: string): string {
  return `rehearsal of ${group} ${source === "backup" ? "from its backup " : ""}on ${node}`;
}

/** Describes a result in one sentence, without the output. */
export function resultText(
  { group, source }: RehearsalRecord,
  node: string,
  { outcome, reason }: RehearsalResult,
): string {
  const ending = ENDINGS[outcome] + (reason ? `: ${reason}` : "");
  return `The ${rehearsalName(group, source, node)} ${ending}`;
}

/** Returns one sentence for the last success of each node. */
export function rehearsedLines({ group, rehearsed = [] }: Readiness): string[] {
  return rehearsed.map(({ node, at, omitted }) => {
    const when = `on ${node} at ${minuteText(at)}`;
    return omitted === undefined
      ? `${group} last passed a rehearsal ${when}`
      : `${group} was partly rehearsed ${when} (not rehearsed: ${omitted})`;
  });
}
