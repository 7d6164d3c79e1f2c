/**
 * The form of a row in the table of host checks, and the one function that runs such rows.
 *
 * A row states what it needs and where it may run. The table is `hostChecks` in
 * `src/admin/host_checks/check_host.ts`. The rows that an agent runs itself come from the lower layers.
 * A caller only filters the rows, and decides by the outcome, never by the text.
 *
 * @module
 */
import { type Cause, isPublicError } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";

/**
 * - `command`: `check`, `init`, `apply` and a push, which an administrator has started.
 * - `inspection`: the child process of an agent. It may block, but must not disturb a group.
 * - `agent`: the agent's own process, which must not touch the file systems of a group.
 */
export type Place = "command" | "inspection" | "agent";

/** Where a check may run, and what a finding means there. */
export type Places = Readonly<Partial<Record<Place, "fault" | "advice">>>;

/** For a prerequisite of a group's start. */
export const EVERYWHERE: Places = { command: "fault", inspection: "fault", agent: "fault" };
/** For any other certain fault. */
export const REPEATED: Places = { command: "fault", inspection: "fault" };
/** For a finding that a working group may also cause on a passive node. */
export const DOUBTFUL: Places = { command: "fault", inspection: "advice" };
/** For a check that could disturb a running agent or its groups. */
export const ON_REQUEST: Places = { command: "fault" };

/** What must be in place before a check can tell anything. */
export interface Needs {
  /** Files and directories, which `apply` may be about to create. */
  readonly paths?: readonly (string | undefined)[];
  /** The id of an address, mount or volume, which `apply` may take from the operating system. */
  readonly resource?: string;
  /** The packages and accounts of this group, or with `true` of all groups. */
  readonly software?: string | boolean;
  /** An earlier row that must have passed, because this one would only repeat its result. */
  readonly passed?: HostCheck;
}

/** A message, with what else is known about it. */
export type Found = string | Pick<CheckResult, "text" | "enabledUnit" | "isPublic">;

/** One row of the table. */
export interface HostCheck {
  /** Completes "the test of …". Together with `about`, it identifies the row. */
  readonly name: string;
  /** Begins each message. */
  readonly about?: string;
  readonly places: Places;
  readonly needs?: Needs;
  /** The group whose start a fault prevents. */
  readonly refuses?: string | undefined;
  readonly cause?: Cause;
  /** The milliseconds after which the signal is aborted, if the check waits for another program. */
  readonly timeout?: number;
  /** Returns the findings. A rejection means that there is no answer. */
  run(signal: AbortSignal): readonly (Found | null)[] | Promise<readonly (Found | null)[]>;
}

/** A row passes once, or has one result for each finding. */
export interface CheckResult {
  readonly check: HostCheck;
  /** `unknown` is reported, but is neither a pass nor a reason to refuse anything. */
  readonly outcome: "passed" | "fault" | "advice" | "unknown";
  /** Empty if the check has passed. */
  readonly text: string;
  /** The enabled unit that causes the finding, if `apply` can disable that unit. */
  readonly enabledUnit?: string;
  /** Whether the text quotes no program. */
  readonly isPublic?: boolean;
}

/** Runs the rows that are permitted in a place, in their order. A caller may stop at any result. */
export async function* runChecks(
  checks: readonly HostCheck[],
  place: Place,
): AsyncGenerator<CheckResult> {
  const passed = new Set<HostCheck>();
  for (const check of checks) {
    const meaning = check.places[place];
    const earlier = check.needs?.passed;
    if (meaning === undefined || earlier !== undefined && !passed.has(earlier)) continue;
    const results = await resultsOf(check, meaning);
    if (results[0]!.outcome === "passed") passed.add(check);
    yield* results;
    // Heartbeats must continue while a hundred addresses are checked.
    if (place === "agent") await pause(0);
  }
}

/** The messages of the results with one of these outcomes. */
export function textsOf(
  results: readonly CheckResult[],
  ...outcomes: CheckResult["outcome"][]
): string[] {
  return results.filter(({ outcome }) => outcomes.includes(outcome)).map(({ text }) => text);
}

/** For a check that rejects with its finding, as a start does. */
export function orRejection(run: HostCheck["run"]): HostCheck["run"] {
  return (signal) =>
    Promise.try(run, signal).catch((error) => [
      { text: errorMessage(error), isPublic: isPublicError(error) },
    ]);
}

async function resultsOf(check: HostCheck, meaning: "fault" | "advice"): Promise<CheckResult[]> {
  const { name, about = "", timeout } = check;
  const unknown = (why: string): CheckResult[] => [
    { check, outcome: "unknown", text: `${about}the test of ${name} ${why}` },
  ];
  const attempt = async (signal: AbortSignal): Promise<CheckResult[]> => {
    const answer = await Promise.try(() => check.run(signal)).catch(errorMessage);
    // A check that was interrupted proves nothing, because a slow daemon may still work.
    if (signal.aborted) return unknown(`did not finish within ${timeout! / 1000} s`);
    if (typeof answer === "string") return unknown(`has no result: ${answer}`);
    const results = answer.filter((found) => found !== null)
      .map((found) => typeof found === "string" ? { text: found } : found)
      .map((found) => ({ ...found, check, outcome: meaning, text: about + found.text }));
    return results.length > 0 ? results : [{ check, outcome: "passed", text: "" }];
  };
  if (timeout === undefined) return await attempt(new AbortController().signal);
  return await withTimeout(timeout, attempt);
}
