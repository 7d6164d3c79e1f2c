/** Carries out the stages of a run, and undoes a run that has harmed a service or a node. */
import { CommandError } from "../../base/exit.ts";
import { parseConfig } from "../../config/parse.ts";
import type { Revision } from "../../revisions/revision.ts";
import { choicesFor, type Course, prepare } from "./course.ts";
import {
  copiesOf,
  returnWithoutLostNodes,
  stepsAfterReturn,
  stopCopiedGroups,
} from "./data_return.ts";
import { Execution } from "./executor.ts";
import type { Taken } from "./facts.ts";
import { type Job, planAgain, planJob, requireApproved } from "./job.ts";
import { changesScriptOf, isRestoredBy } from "./plan/changed_files.ts";
import { obstaclesToReturn } from "./plan/copy_return.ts";
import { needsPermission } from "./plan/preparation.ts";
import { undoSetUpSteps } from "./plan/release.ts";
import { Situation } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import { GroupFailed, Harmed, Watch } from "./watch.ts";
import { prepareReturn } from "./way_back.ts";

/** The change has failed, and the previous state is in effect again. */
export class Restored extends CommandError {}

/** The administrator has asked for the undo. */
class Interrupted extends Harmed {}

/**
 * Carries out a plan that has no obstacles.
 *
 * @throws {Restored} if the change had to be undone
 */
export async function execute(ports: Ports, course: Course): Promise<void> {
  if (course.choices.release !== undefined) {
    return await new Execution(ports, course).perform(course.plan.steps);
  }
  if (course.undoes !== undefined) {
    await restore(ports, course.undoes, () => prepare(ports, course.target, course.choices));
    if (!course.plan.isUndo) return;
  } else if (course.plan.isUndo) await new Execution(ports, course).perform(course.plan.steps);
  if (course.plan.isUndo) {
    throw new Restored(
      "the interrupted undo was completed, and the services run as before. To apply the " +
        "configuration, run the command again",
    );
  }
  const executions: Execution[] = [];
  const attended = endingOnRequest(ports);
  try {
    await travel(attended, course, (job) => {
      executions.push(new Execution(attended, job));
      return executions.at(-1)!;
    });
  } catch (error) {
    const isRequested = error instanceof Interrupted;
    const current = executions.findLast(({ isCommitted }) => isCommitted || !isRequested);
    const verified = executions.filter(({ isVerified }) => isVerified).map(({ job }) => job.target);
    if (!(error instanceof CommandError) || current === undefined) throw error;
    const hasGap = course.stages.some((it) => it.leavesGap && verified.includes(it.target)) &&
      !verified.includes(course.target);
    await undo(ports, course, current, hasGap ? new Harmed(error.message) : error);
  }
}

/** Whether a request can undo the run. A running cluster cannot give back an adopted disk. */
export function canUndo(
  { choices, plan: { pending: { previous, isSetUp, taken = [] } } }: Course,
): boolean {
  if (!isSetUp && taken.some(isAdoption)) return false;
  return choices.release === undefined &&
    (previous !== null || isSetUp === true && taken.some(({ wasRunning }) => wasRunning));
}

function isAdoption({ volume, isCopy }: Taken): boolean {
  return volume !== undefined && !isCopy;
}

/** A step is never left halfway. An open offer delays the next step, but not a necessary undo. */
function endingOnRequest(ports: Ports): Ports {
  const check = async (awaitsAnswer: boolean) => {
    if (await ports.wantsUndo?.(awaitsAnswer)) throw new Interrupted("the run was interrupted");
  };
  return {
    ...ports,
    pause: () => ports.pause().then(() => check(false)),
    beforeStep: () => check(true),
  };
}

async function travel(ports: Ports, course: Course, begin: (job: Job) => Execution): Promise<void> {
  const { stages, target, choices, plan, survey } = course;
  if (stages.length === 0) return await begin(course).run();
  const watch = new Watch(ports, survey);
  for (const [index, stage] of stages.entries()) {
    ports.say(`Stage ${index + 1} of ${stages.length}: ${stage.purpose}`);
    const own = plan.steps.filter((each) => each.stage === stage.purpose);
    const { moves, formats = [] } = stage;
    const first = own.slice(0, moves.length + formats.length);
    // A node obeys orders for the configuration of its latest survey.
    if (formats.length > 0) await planAgain(ports, course, target, choices);
    await new Execution(ports, course).perform(first, own.length);
    const job = await planAgain(ports, course, stage.target, choicesFor(stage, target, choices));
    // The preview can be wrong about the harmless steps of a later stage.
    const steps = job.plan.steps.filter((each) =>
      "disk" in each || each.interrupts.length > 0 || needsPermission(each)
    );
    const isRestoring = choices.provenance?.undoes !== undefined;
    requireApproved({ ...job.plan, steps: isRestoring ? [] : steps }, plan.steps);
    const waits = own.filter(({ action }) => action === "await-resync");
    await begin(job).run(first.length, waits.length);
    if (stage.addsLink) await watch.firstLink();
    const commands = [
      ...moves.map(({ group }) => ({ type: "unmove", group } as const)),
      ...(stage.stops ?? []).map((group) => ({ type: "stop", group } as const)),
    ];
    for (const command of commands) {
      await ports.nodes.order(choices.self, { action: "command", command });
    }
    if (waits.length === 0) continue;
    const done = first.length + job.plan.steps.length;
    await new Execution(ports, job).perform(waits, done + waits.length, done);
    if (stage.target !== target && !choices.overwrite) await requireUnedited(ports, course, job);
  }
}

/** A resync can take hours, and the next stage would overwrite an edit that was made meanwhile. */
async function requireUnedited(ports: Ports, { target }: Course, stage: Job): Promise<void> {
  const { survey } = await planAgain(ports, stage, stage.target, stage.choices);
  const expected = [stage.target.config.hash, target.config.hash];
  const { node } = survey.hosts.find((it) => it.fileHash && !expected.includes(it.fileHash)) ?? {};
  if (node === undefined) return;
  throw new CommandError(
    `${target.config.file} on ${node} was edited during the resync, and the next stage would ` +
      `overwrite it. To see the edit, run "bascule config diff" on ${node}. To discard it, add --overwrite`,
  );
}

async function undo(
  ports: Ports,
  { target, choices, survey }: Course,
  { job, hasTakenOver, isVerified }: Execution,
  error: CommandError,
): Promise<never> {
  const { previous, guarded, taken = [], isSetUp } = job.plan.pending;
  const down = hasTakenOver ? describeTaken(taken) : [];
  const stopped = isVerified ? [] : down;
  const attempt = (work: Promise<void>, ...more: string[]) =>
    work.catch(async (cause) => {
      if (!(cause instanceof CommandError)) throw cause;
      const failure = `Restoring the previous state failed: ${cause.message}`;
      const state = stopped.length > 0 ? await salvage(ports, job) : [];
      throw new CommandError([error.message, failure, ...state, ...more].join("\n"));
    });
  if (isSetUp && stopped.length > 0) {
    ports.say(`Undoing the setup, because ${error.message}`);
    await attempt(undoSetUp(ports, job));
    const stranded = target.config.volumes.filter(({ name }) =>
      taken.every((it) => it.volume !== name)
    )
      .map(({ name }) =>
        `Whatever was written to volume ${name} stays on its disks, and is not mounted`
      );
    throw new Restored(
      [error.message, "The agents were stopped, and the services run as before", ...stranded].join(
        "\n",
      ),
    );
  }
  const isHarm = error instanceof Harmed || stopped.length > 0 && copiesOf(job).length > 0 ||
    error instanceof GroupFailed && guarded.includes(error.group);
  if (!isHarm || previous === null) {
    if (error instanceof Interrupted) {
      stopped.push('Nothing was undone. To complete the run, repeat "bascule apply"');
    }
    throw stopped.length === 0 ? error : new CommandError([error.message, ...stopped].join("\n"));
  }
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
  const failing = error instanceof GroupFailed ? [error.group] : [];
  // The files that an interrupted run has copied are not known.
  const suspects = survey.hosts.some((it) => it.pending) ? job.plan.pending.groups : failing;
  const restores = isRestoredBy(target.config, [...survey.hosts, ...job.survey.hosts], suspects);
  const planWayBack = () => prepareRestore(ports, job, previous, restores);
  await attempt(restore(ports, job, planWayBack), ...saved);
  const restored = ["The previous configuration was restored", ...saved].join(". ");
  const remaining = taken.some(isAdoption) ? down : [];
  throw new Restored([error.message, restored, ...remaining].join("\n"));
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
  // Version 0.3.0 cannot take the scripts of a revision.
  if (survey.hosts.some(({ revisions }) => !revisions)) return undefined;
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
async function restore(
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
  await travel(ports, course, (job) => {
    // A stage on the way back still has the group that has failed.
    const groups = job.target === course.target ? job.plan.pending.groups : [];
    const pending = { ...job.plan.pending, groups, previous: null, guarded: [] };
    const execution = new Execution(ports, { ...job, plan: { ...job.plan, pending } }, true);
    return Object.assign(execution, { keepsRecord });
  });
  await new Execution(ports, failed)
    .perform(await stepsAfterReturn(ports, failed, course.target.config, proven));
  if (!keepsRecord) return;
  await new Execution(ports, await planAgain(ports, course, course.target, course.choices))
    .finish();
}
