/** Carries out a run, and undoes it if it has harmed a service or a node. */
import { CommandError } from "../../base/exit.ts";
import { type Course, prepare } from "./course.ts";
import { Execution } from "./executor.ts";
import type { Ports } from "./ports.ts";
import type { Cause } from "./recovery.ts";
import { travel } from "./stages.ts";
import { type Failure, isAdoption, recover, restore, Restored } from "./undo.ts";
import { GroupFailed, Harmed } from "./watch.ts";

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
    await travel(attended, course, async (job, done, later) => {
      const execution = new Execution(attended, job);
      executions.push(execution);
      await execution.run(done, later);
      await execution.finish();
    });
  } catch (error) {
    if (!(error instanceof CommandError) || executions.length === 0) throw error;
    throw await recover(ports, course, failureOf(course, executions, error));
  }
}

function failureOf(course: Course, executions: readonly Execution[], error: CommandError): Failure {
  const last = executions.at(-1)!;
  // A request undoes the previous stage if the present one has changed nothing yet.
  const { job, phase } = error instanceof Interrupted
    ? executions.findLast(({ phase }) => phase !== "prepared") ?? last
    : last;
  return { job, phase, error, cause: leavesGap(course, executions) ? "harm" : causeOf(error) };
}

/** Whether a completed stage has removed something that only the last one would bring back. */
function leavesGap({ stages, target }: Course, executions: readonly Execution[]): boolean {
  const verified = executions.filter(({ phase }) => phase === "verified").map(({ job }) =>
    job.target
  );
  if (verified.includes(target)) return false;
  return stages.some((stage) => stage.leavesGap && verified.includes(stage.target));
}

function causeOf(error: CommandError): Cause {
  if (error instanceof Interrupted) return "request";
  if (error instanceof GroupFailed) return { failedGroup: error.group };
  return error instanceof Harmed ? "harm" : "other";
}

/** Whether a request can undo the run. */
export function canUndo(
  { choices, plan: { pending: { previous, isSetUp, taken = [] } } }: Course,
): boolean {
  if (!isSetUp && taken.some(isAdoption)) return false;
  return choices.release === undefined &&
    (previous !== null || isSetUp === true && taken.some(({ wasRunning }) => wasRunning));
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
