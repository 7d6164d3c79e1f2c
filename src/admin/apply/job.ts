/** Plans the way from the present state of the nodes to one configuration. */
import { CommandError } from "../../base/exit.ts";
import { provenanceOf } from "../../revisions/revision.ts";
import type { Survey, Target } from "./facts.ts";
import { makePlan } from "./plan/plan.ts";
import { releasePlan } from "./plan/release.ts";
import type { Choices } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import { describeInterruptions, describeStep, type Plan, type Step, unapproved } from "./steps.ts";

/** An agent may have resumed just after a survey failed, so any failure is retried this long. */
const SURVEY_RETRY_MS = 10_000;

/** A plan, and everything that it was made from. */
export interface Job {
  readonly target: Target;
  readonly choices: Choices;
  readonly survey: Survey;
  readonly plan: Plan;
}

/** Inspects the nodes, and plans the direct way to a configuration. */
export async function planJob({ nodes }: Ports, target: Target, choices: Choices): Promise<Job> {
  const survey = await nodes.survey(target);
  const plan = (choices.release === undefined ? makePlan : releasePlan)(target, survey, choices);
  return { target, choices, survey, plan };
}

/**
 * Plans in the middle of a run. An agent that is paused for a moment must not end the run, because a
 * service may be waiting for the next step.
 */
export async function planAgain(
  ports: Ports,
  { survey }: Job,
  target: Target,
  choices: Choices,
): Promise<Job> {
  let said = "";
  let answeredSince = Infinity;
  for (const end = ports.now() + ports.timeout;; await ports.pause()) {
    try {
      return await planJob(ports, target, choices);
    } catch (error) {
      if (!(error instanceof CommandError) || ports.now() >= end) throw error;
      // This throws if a session has ended, which no wait can repair.
      const answers = await Promise.all(survey.hosts.map(({ node }) => ports.nodes.status(node)));
      answeredSince = answers.includes(null) ? Infinity : Math.min(answeredSince, ports.now());
      if (ports.now() - answeredSince >= SURVEY_RETRY_MS) throw error;
      if (error.message !== said) ports.say(`Waiting: ${said = error.message}`);
    }
  }
}

/** Returns the steps that remain. Throws unless the plan still covers them. */
export async function recheck(ports: Ports, job: Job): Promise<Step[]> {
  const present = (await planAgain(ports, job, job.target, job.choices)).plan;
  requireApproved(present, job.plan.steps);
  return [...present.steps];
}

/** Throws if a plan has an obstacle, or a step that the administrator has not confirmed. */
export function requireApproved({ obstacles, steps }: Plan, approved: readonly Step[]): void {
  if (obstacles.length > 0) throw new CommandError(obstacles.join("\n"));
  const extra = unapproved(steps, approved);
  if (extra === undefined) return;
  throw new CommandError(
    `the plan is out of date. ${extra.node} would now have to ${describeStep(extra)}, which ` +
      `interrupts ${describeInterruptions(extra) || "no service"}`,
  );
}

/** Records the revision on each node that lacks it. */
export async function recordRevision(
  { nodes }: Ports,
  { survey, plan, choices }: Job,
): Promise<void> {
  // A run that brings a revision to further nodes has not made it.
  const made = survey.hosts.map(({ revisions }) => revisions[0])
    .find((it) => it?.number === plan.revision && it.author !== undefined);
  const provenance = made ? provenanceOf(made) : choices.provenance ?? {};
  const order = { action: "record", number: plan.revision, provenance } as const;
  for (const { node, revisions } of survey.hosts) {
    if (revisions[0]?.number !== plan.revision) await nodes.order(node, order);
  }
}
