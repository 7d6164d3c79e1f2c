/**
 * Ends a run with the drills of its new groups. They follow the completed revision, so a failure
 * undoes nothing: the group works on its first node, and only the other node needs a repair.
 */
import { CommandError } from "../../base/exit.ts";
import { evidenceLines } from "../../status/health/evidence_lines.ts";
import { reportedHealth } from "../../status/health/health.ts";
import type { Job } from "./job.ts";
import { hindranceOf } from "./plan/drills.ts";
import type { Ports } from "./ports.ts";
import { describeStep } from "./steps.ts";

/** An interruption that comes later than this after the confirmation would surprise everybody. */
export const ATTENTION_MS = 15 * 60_000;
/** The milliseconds after the resync in which the agents compare the nodes and request the endpoint. */
const READINESS_MS = 60_000;
const REPORT_INTERVAL_MS = 5000;

/** What the drills need to know about the administrator. */
export interface Audience {
  /** When the plan was confirmed, on the clock of the ports. */
  readonly confirmedAt: number;
  /** Returns the result of a wait, or undefined if the administrator has left. */
  whileAttended<T>(wait: () => Promise<T>): Promise<T | undefined>;
}

/**
 * Carries out the drills of a plan, or reports why they are skipped.
 *
 * @throws {CommandError} after the last drill, if any of them has failed
 */
export async function drillNewGroups(ports: Ports, job: Job, audience: Audience): Promise<void> {
  const failures: string[] = [];
  for (const step of job.plan.drills ?? []) {
    const { node, group } = step;
    const reason = await audience.whileAttended(() => awaitReadiness(ports, job, group, audience));
    if (reason === undefined) break;
    if (reason !== null) ports.say(`The drill of group ${group} is skipped, because ${reason}.`);
    else {
      ports.say(`Drill: ${describeStep(step)}`);
      try {
        await ports.nodes.order(node, step);
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        failures.push(error.message);
        continue;
      }
    }
    await reportEvidence(ports, node, group);
  }
  if (failures.length > 0) throw new CommandError(failures.join("\n"));
}

/** Returns null as soon as the drill may begin, or else the reason to skip it. */
async function awaitReadiness(
  { nodes, now, pause, say, timeout }: Ports,
  { target: { config }, choices: { self } }: Job,
  group: string,
  { confirmedAt }: Audience,
): Promise<string | null> {
  let syncedAt = now();
  let said = { reason: "", at: now() };
  for (;; await pause()) {
    if (now() - confirmedAt > ATTENTION_MS) {
      return `the run has taken more than ${ATTENTION_MS / 60_000} minutes, and may be unattended`;
    }
    const status = await nodes.status(self);
    const hindrance = status
      ? hindranceOf(config, status, group)
      : { reason: `the agent on ${self} does not answer` };
    if (hindrance === null) return null;
    const { reason, isFinal } = hindrance;
    const problems = status ? reportedHealth(status).problems : [];
    if (problems.some(({ code }) => code === "resync-running")) syncedAt = now();
    if (isFinal || now() - syncedAt >= Math.min(timeout, READINESS_MS)) return reason;
    if (reason === said.reason || now() - said.at < REPORT_INTERVAL_MS) continue;
    said = { reason, at: now() };
    say(`Waiting for the drill of ${group}: ${reason}`);
  }
}

async function reportEvidence({ nodes, say }: Ports, node: string, group: string): Promise<void> {
  const status = await nodes.status(node);
  if (status === null) return;
  const readiness = reportedHealth(status).failover.find((each) => each.group === group);
  for (const line of readiness ? evidenceLines(status, readiness) : []) say(`Group ${line}.`);
}
