/**
 * Records when each problem began, and turns a planned problem into an alarm if it lasts too long.
 * Advice that can lose data is withheld until its reason has lasted.
 */
import { type CodeInfo, LIMITS } from "../../explanations/code_info.ts";
import { type Code, CODES, hasTrait } from "../../explanations/problem_codes.ts";
import { count } from "../../base/format.ts";
import type { ClusterHealth, Problem, Remedy } from "../health_types.ts";
import type { StatusDocument } from "../types.ts";
import { isSerious } from "./acknowledged.ts";
import { healthOf, judged } from "./health.ts";
import { manual, remedy } from "./problem.ts";
import { Survey } from "./survey.ts";

/** The milliseconds for which the reason for the last resort of an inferred problem must have lasted. */
export const LAST_RESORT_DELAY = 10_000;
/** A node that has returned needs up to this many milliseconds to find its problems again. */
const REDISCOVERY = 30_000;

interface Age {
  readonly problem: Problem;
  readonly since: string;
  /** A value that changes while the work behind the problem advances. It is empty if unknown. */
  readonly progress: string;
  /**
   * When the problem began or last made progress, in monotonic milliseconds. It is moved forward by
   * the time for which the problem was hidden, so that no limit expires unobserved.
   */
  readonly from: number;
  /** Since when the problem has had a last resort, or null. */
  readonly lastResortFrom: number | null;
  /** The ids of the latest list that contained the problem. None of them can be hiding it. */
  readonly beside: ReadonlySet<string>;
  /** Present while the problem is not listed. It is forgotten after `until`. */
  readonly hidden?: { readonly from: number; readonly until: number };
}

/** The ages of the current problems, including those that another problem hides. */
export class ProblemAges {
  #ages = new Map<string, Age>();

  /** Computes the health. `now` is monotonic, and `wall` is for display. Both are milliseconds. */
  health(document: StatusDocument, now: number, wall: number): ClusterHealth {
    const found = healthOf(document);
    const ages = new Map<string, Age>();
    const beside = new Set(found.problems.map(({ id }) => id));
    let survey: Survey | undefined;
    const problems = found.problems.map((each) => {
      const before = this.#ages.get(each.id);
      const progress = each.code !== "resync-running" ? "" : (survey ??= new Survey(document))
        .reports(each.code, each.subject.name).flatMap(({ values = [] }) => values).join("");
      const since = before?.since ?? new Date(wall).toISOString();
      const unobserved = now - (before?.hidden?.from ?? now);
      const from = before?.progress === progress ? before.from + unobserved : now;
      const safe = withoutLastResort(each);
      const lastResortFrom = safe === each ? null : before?.lastResortFrom ?? now;
      ages.set(each.id, { problem: each, since, progress, from, lastResortFrom, beside });
      const shown = now - (lastResortFrom ?? now) < LAST_RESORT_DELAY ? safe : each;
      const limit = limitOf(each, progress, document);
      return { ...(now - from < limit * 60_000 ? shown : overdue(shown, limit, document)), since };
    });
    for (const [id, age] of this.#ages) {
      if (ages.has(id)) continue;
      const hidden = concealment(age, found.problems, document.quorum.have, now);
      if (hidden !== null) ages.set(id, { ...age, lastResortFrom: null, hidden });
    }
    this.#ages = ages;
    return { ...found, ...judged(problems) };
  }
}

/** For a problem that is no longer listed, returns how long it may be hidden, or null if it ended. */
function concealment(
  { problem, beside, hidden }: Age,
  listed: readonly Problem[],
  hasQuorum: boolean,
  now: number,
): Required<Age>["hidden"] | null {
  const { planned, limit = Infinity } = CODES[problem.code as Code];
  // An automatic step that appears again is a new attempt.
  if (planned && limit <= LIMITS.step) return null;
  const causes = listed.filter((each) => !beside.has(each.id) && hides(each, problem, hasQuorum));
  if (causes.length === 0) return hidden !== undefined && now < hidden.until ? hidden : null;
  const awaitsNode = causes.some(({ subject }) => subject.kind === "node");
  const until = Math.max(awaitsNode ? now + REDISCOVERY : now, hidden?.until ?? now);
  return { from: hidden?.from ?? now, until };
}

function hides({ code, severity, subject }: Problem, other: Problem, hasQuorum: boolean): boolean {
  if (hasTrait(other.code, "residual")) return severity !== "info";
  if (!hasTrait(code, "hides")) return false;
  if (!hasQuorum) return true;
  if (subject.kind === other.subject.kind) return subject.name === other.subject.name;
  // A problem that must be repaired on a node is usually reported only by that node.
  return subject.kind === "node" &&
    other.remedies.some(({ steps }) => steps.some(({ node }) => node === subject.name));
}

/** Returns the problem itself unless it has a remedy that overrules the cluster. */
function withoutLastResort(found: Problem): Problem {
  if (!hasTrait(found.code, "inferred")) return found;
  const remedies = found.remedies.filter(({ steps }) => !steps.some(({ confirms }) => confirms));
  return remedies.length === found.remedies.length ? found : { ...found, remedies };
}

/** Returns a limit such as "5 minutes" or "4 hours". */
export function limitText(minutes: number): string {
  return minutes < 60 ? count(minutes, "minute") : count(minutes / 60, "hour");
}

function limitOf(
  { code, planned }: Problem,
  progress: string,
  { nodes, maintenance }: StatusDocument,
): number {
  // Without its progress, a long resync cannot be told from one that has stalled.
  if (code === "resync-running" && progress === "") return LIMITS.work;
  const { limit } = CODES[code as Code];
  if (limit !== undefined || !planned) return limit ?? Infinity;
  // A planned problem without its own limit gets that of its cause: standby or shutdown, or
  // otherwise an automatic step.
  const isWork = code === "failover-blocked" && maintenance ||
    nodes.some(({ state, stopping }) => state === "standby" || stopping);
  return isWork ? LIMITS.work : LIMITS.step;
}

function overdue(found: Problem, limit: number, document: StatusDocument): Problem {
  const { planned: _planned, ...rest } = found;
  const { code, acknowledged, details = [], remedies } = found;
  const what = code === "resync-running" ? "No progress has been seen" : "This has lasted";
  return {
    ...rest,
    overdue: true,
    severity: isSerious(found) ? "critical" : acknowledged ? "info" : "warning",
    details: [...details, `${what} for more than ${limitText(limit)}.`],
    remedies: remedies.length > 0 ? remedies : [findDelay(found, document)],
  };
}

function findDelay({ subject: { kind, name } }: Problem, { node, groups }: StatusDocument): Remedy {
  const step = kind === "group"
    ? manual(
      groups.find((group) => group.name === name)?.owner ?? node,
      `Fix the cause that "bascule explain ${name}" and "bascule logs ${name}" show`,
    )
    : manual(kind === "node" ? name : node, 'Fix the cause that "bascule events" shows');
  return remedy("Find the cause of the delay", step);
}

/** The severity of a code with its time limit, as in "warning, planned for 5 minutes". */
export function severityText({ severity, planned, limit }: CodeInfo): string {
  const duration = limit === undefined ? "" : ` for ${limitText(limit)}`;
  return `${severity}${planned ? ", planned" : ""}${duration}`;
}
