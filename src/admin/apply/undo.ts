/** Carries out the recovery from a failed run, and describes the state that it leaves. */
import { CommandError } from "../../base/exit.ts";
import { parseConfig } from "../../config/parse.ts";
import type { Revision } from "../../revisions/revision.ts";
import type { Course } from "./course.ts";
import {
  copiesOf,
  returnWithoutLostNodes,
  stepsAfterReturn,
  stopCopiedGroups,
} from "./data_return.ts";
import { Execution } from "./executor.ts";
import type { Taken } from "./facts.ts";
import { type Job, planAgain, planJob } from "./job.ts";
import { changesScriptOf, isRestoredBy } from "./plan/changed_files.ts";
import { obstaclesToReturn } from "./plan/copy_return.ts";
import { undoSetUpSteps } from "./plan/release.ts";
import { Situation } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import { type Cause, type Phase, recoveryOf, stoppedServices } from "./recovery.ts";
import { travel } from "./stages.ts";
import { prepareReturn } from "./way_back.ts";

/** The change has failed, and the previous state is in effect again. */
export class Restored extends CommandError {}

/** The stage that has failed. */
export interface Failure {
  readonly job: Job;
  readonly phase: Phase;
  readonly cause: Cause;
  readonly error: CommandError;
}

/** Returns the error with which the run ends. It is a {@link Restored} after a complete undo. */
export async function recover(
  ports: Ports,
  course: Course,
  failure: Failure,
): Promise<CommandError> {
  const { job, phase, cause } = failure;
  const change = { ...job.plan.pending, returnsCopies: copiesOf(job).length > 0 };
  switch (recoveryOf(phase, change, cause)) {
    case "leave":
      return leave(failure);
    case "undo-setup":
      return await takeClusterApart(ports, course, failure);
    case "restore":
      return await restorePrevious(ports, course, failure);
  }
}

/** A running cluster cannot give back an adopted disk. */
export function isAdoption({ volume, isCopy }: Taken): boolean {
  return volume !== undefined && !isCopy;
}

function leave({ job, phase, cause, error }: Failure): CommandError {
  const state = describeTaken(stoppedServices(phase, job.plan.pending));
  if (cause === "request" && phase !== "prepared") {
    state.push('Nothing was undone. To complete the run, repeat "bascule apply"');
  }
  return state.length === 0 ? error : new CommandError([error.message, ...state].join("\n"));
}

async function takeClusterApart(
  ports: Ports,
  { target }: Course,
  failure: Failure,
): Promise<Restored> {
  const { job, error } = failure;
  const { taken = [] } = job.plan.pending;
  ports.say(`Undoing the setup, because ${error.message}`);
  await attempt(ports, failure, undoSetUp(ports, job));
  const stranded = target.config.volumes
    .filter(({ name }) => taken.every((it) => it.volume !== name))
    .map(({ name }) =>
      `Whatever was written to volume ${name} stays on its disks, and is not mounted`
    );
  const result = "The agents were stopped, and the services run as before";
  return new Restored([error.message, result, ...stranded].join("\n"));
}

async function restorePrevious(
  ports: Ports,
  { target, choices, survey }: Course,
  failure: Failure,
): Promise<Restored> {
  const { job, phase, cause, error } = failure;
  const { previous, taken = [] } = job.plan.pending;
  ports.say(`Restoring the previous configuration, because ${error.message}`);
  const saved: string[] = [];
  if (!choices.draft && target.text !== previous) {
    await ports.nodes.order(choices.self, { action: "save-rejected", text: target.text });
    saved.push(`Your edit is in ${target.config.file}.rejected on ${choices.self}`);
  }
  const earlier = previousRevisionOf(job);
  if (earlier && changesScriptOf(new Situation(job.target, job.survey, job.choices), earlier)) {
    const command = `bascule config diff ${earlier.number} ${job.plan.revision}`;
    saved.push(`To see the rejected scripts, run "${command}"`);
  }
  const failing = typeof cause === "object" ? [cause.failedGroup] : [];
  // The files that an interrupted run has copied are not known.
  const suspects = survey.hosts.some((it) => it.pending) ? job.plan.pending.groups : failing;
  const restores = isRestoredBy(target.config, [...survey.hosts, ...job.survey.hosts], suspects);
  const planWayBack = () => prepareRestore(ports, job, previous!, restores);
  await attempt(ports, failure, restore(ports, job, planWayBack), saved);
  const restored = ["The previous configuration was restored", ...saved].join(". ");
  const hasTaken = phase === "taken-over" || phase === "verified";
  const remaining = hasTaken && taken.some(isAdoption) ? describeTaken(taken) : [];
  return new Restored([error.message, restored, ...remaining].join("\n"));
}

/** If the undo fails too, its error describes both failures and ends with the `notes`. */
async function attempt(
  ports: Ports,
  { job, phase, error }: Failure,
  undo: Promise<void>,
  notes: readonly string[] = [],
): Promise<void> {
  try {
    await undo;
  } catch (second) {
    if (!(second instanceof CommandError)) throw second;
    const failed = `Restoring the previous state failed: ${second.message}`;
    const hasStopped = stoppedServices(phase, job.plan.pending).length > 0;
    const state = hasStopped ? await salvage(ports, job) : [];
    throw new CommandError([error.message, failed, ...state, ...notes].join("\n"));
  }
}

function describeTaken(taken: readonly Taken[]): string[] {
  return taken.filter(({ wasRunning }) => wasRunning).map(({ node, id, isCopy }) =>
    isCopy
      ? `the original data of ${id} may be set aside on ${node}, and out of date`
      : `${id} no longer runs on ${node} outside the cluster`
  );
}

/** Gives back what does not need all nodes after a failed undo, and describes the result. */
async function salvage(ports: Ports, job: Job): Promise<string[]> {
  const { taken = [] } = job.plan.pending;
  try {
    const returned = await returnWithoutLostNodes(ports, job);
    const origins = [...new Set(returned.map(({ node }) => node))];
    return [
      ...origins.map((node) => `The copied services run on ${node} again, with all of their data`),
      ...describeTaken(taken.filter((it) => !returned.includes(it))),
    ];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return [`The undo on the remaining nodes failed: ${error.message}`, ...describeTaken(taken)];
  }
}

async function undoSetUp(ports: Ports, { target, choices, plan }: Job): Promise<void> {
  const job = await planJob(ports, target, choices);
  const steps = undoSetUpSteps(new Situation(target, job.survey, choices), plan.pending.taken!);
  if (typeof steps === "string") throw new CommandError(steps);
  await new Execution(ports, job).perform(steps);
}

function previousRevisionOf({ target, survey, choices, plan }: Job): Revision | undefined {
  return new Situation(target, survey, choices).revisions
    .find(({ number }) => number === plan.pending.previousRevision);
}

function prepareRestore(
  ports: Ports,
  failed: Job,
  text: string,
  restores: (path: string) => boolean,
): Promise<Course> {
  const { target: { config: { file, paths } }, choices: { self, draft, provenance } } = failed;
  const revision = previousRevisionOf(failed);
  if (revision !== undefined) ports.nodes.returnTo(revision, restores);
  const { author } = provenance ?? {};
  return prepareReturn(ports, { config: parseConfig(text, file, paths).config!, text }, {
    ...{ self, draft, adopt: new Map(), ignoreChecks: true, overwrite: true },
    provenance: { ...(author && { author }), undoes: failed.plan.revision },
  }, revision?.number);
}

/** `planWayBack` is called when the groups of the copies have stopped. */
export async function restore(
  ports: Ports,
  failed: Job,
  planWayBack: () => Promise<Course>,
): Promise<void> {
  const proven = await stopCopiedGroups(ports, failed);
  const course = await planWayBack();
  const obstacles = obstaclesToReturn(course.plan);
  if (obstacles.length > 0) throw new CommandError(obstacles.join("\n"));
  // A later run needs the record to give the units back, if this one is interrupted.
  const keepsRecord = copiesOf(failed).length > 0;
  await travel(ports, course, async (job, done, later) => {
    // A stage on the way back still has the group that has failed.
    const groups = job.target === course.target ? job.plan.pending.groups : [];
    const pending = { ...job.plan.pending, groups, previous: null, guarded: [] };
    const execution = new Execution(ports, { ...job, plan: { ...job.plan, pending } }, "undoing");
    await execution.run(done, later);
    if (!keepsRecord) await execution.finish();
  });
  await new Execution(ports, failed)
    .perform(await stepsAfterReturn(ports, failed, course.target.config, proven));
  if (!keepsRecord) return;
  await new Execution(ports, await planAgain(ports, course, course.target, course.choices))
    .finish();
}
