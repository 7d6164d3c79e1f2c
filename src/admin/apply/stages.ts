/** Takes the cluster through the stages of a course, on the way to a configuration or back from it. */
import { CommandError } from "../../base/exit.ts";
import { choicesFor, type Course } from "./course.ts";
import { Execution } from "./executor.ts";
import { type Job, planAgain, requireApproved } from "./job.ts";
import { needsPermission } from "./plan/preparation.ts";
import type { Ports } from "./ports.ts";
import { Watch } from "./watch.ts";

/** Carries out the plan of one stage. The counts of steps are those of {@link Execution.run}. */
export type CarryOut = (job: Job, done?: number, later?: number) => Promise<void>;

/** Each stage is planned again when it begins. */
export async function travel(ports: Ports, course: Course, carryOut: CarryOut): Promise<void> {
  const { stages, target, choices, plan, survey } = course;
  if (stages.length === 0) return await carryOut(course);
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
    await carryOut(job, first.length, waits.length);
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
