/** Plans a whole run: the intermediate configurations that an edit needs, and then the edit itself. */
import { tryChanges } from "./change_trial.ts";
import type { Target } from "./facts.ts";
import { type Job, planJob } from "./job.ts";
import { testNetwork } from "./network_trial.ts";
import { conflicts } from "./plan/conflicts.ts";
import {
  copiesToReturn,
  doubtsAboutReturn,
  obstaclesToReturn,
  returnSteps,
  runToUndo,
  type UnfinishedCopy,
} from "./plan/copy_return.ts";
import { withDrills } from "./plan/drills.ts";
import { interruptedByMove, withDependentUnits } from "./plan/interruptions.ts";
import { differencesOf, makePlan } from "./plan/plan.ts";
import { afterFormats, afterMoves, afterStage } from "./plan/prediction.ts";
import { resumedUndo } from "./plan/release.ts";
import { reviewOf } from "./plan/review.ts";
import { type Choices, Situation, step } from "./plan/situation.ts";
import type { Stage } from "./plan/stage.ts";
import { stagesOf } from "./plan/stages.ts";
import type { Ports } from "./ports.ts";
import type { Plan, Step } from "./steps.ts";

/** A job whose plan includes the steps of its stages. */
export interface Course extends Job {
  /** Empty for a direct change. Otherwise the last stage has the target. */
  readonly stages: readonly Stage[];
  /** The unfinished run whose copied data this run returns to the origin. */
  readonly undoes?: Job;
}

/** Inspects the nodes, plans the run, and tests the scripts, checks, ports and addresses that are new. */
export async function prepare(ports: Ports, target: Target, choices: Choices): Promise<Course> {
  const direct = await planJob(ports, target, choices);
  if (choices.release !== undefined) return { ...direct, stages: [] };
  const found = new Situation(target, direct.survey, choices);
  const rest = resumedUndo(found);
  if (rest !== undefined) return { ...direct, plan: rest, stages: [] };
  const failed = runToUndo(found);
  return await (failed ? prepareUndo(ports, direct, failed) : prepareChange(ports, direct));
}

/** Plans the same undo that a failure of the unfinished run would have started. */
async function prepareUndo(
  ports: Ports,
  direct: Job,
  { rejected, previous, pending }: UnfinishedCopy,
): Promise<Course> {
  const { choices } = direct;
  const job = await planJob(ports, rejected, choices);
  const situation = new Situation(rejected, job.survey, choices);
  const doubts = doubtsAboutReturn(situation, copiesToReturn(rejected.config, pending));
  if (doubts.length > 0) {
    const obstacles = [...doubts, ...direct.plan.obstacles];
    return { ...direct, stages: [], plan: { ...direct.plan, obstacles } };
  }
  const isRequested = previous === direct.target;
  const { plan, ...back } = await prepare(ports, previous, {
    ...choices,
    ...!isRequested && { overwrite: true, ignoreChecks: true },
    provenance: { ...choices.provenance, undoes: pending.revision ?? job.plan.revision },
  });
  return {
    ...back,
    undoes: { ...job, plan: { ...job.plan, pending } },
    plan: {
      ...plan,
      steps: [...plan.steps, ...returnSteps(situation, pending, previous.config)],
      notes: [...plan.notes, "This run undoes an unfinished copy, and returns its data"],
      obstacles: obstaclesToReturn(plan),
      // An undo cannot be undone.
      pending: { ...plan.pending, previous: null, isSetUp: false },
      ...!isRequested && { isUndo: true },
    },
  };
}

async function prepareChange(ports: Ports, direct: Job): Promise<Course> {
  const { target, choices } = direct;
  // The undo must not keep a service waiting for tests whose results would not stop it.
  const trial = choices.provenance?.undoes !== undefined || direct.plan.steps.length === 0
    ? { flaws: [], checks: [], notes: [] }
    : await tryChanges(
      ports.nodes,
      new Situation(target, direct.survey, choices),
      direct.plan.pending.groups,
    );
  const survey = { ...direct.survey, checks: trial.checks };
  const situation = new Situation(target, survey, choices);
  const stages = stagesOf(situation);
  const plan = stages.length > 0
    ? await planStages(ports, situation, stages)
    : trial.checks.length > 0
    ? makePlan(target, survey, choices)
    : direct.plan;
  const configs = stages.length === 0 ? [target] : stages.map((it) => it.target);
  const found = plan.steps.length === 0 || plan.obstacles.length > 0
    ? []
    : await testNetwork(ports.nodes, situation, configs.map(({ config }) => config));
  const key = choices.ignoreChecks || situation.isWayBack ? "notes" : "obstacles";
  const tested = { ...plan, [key]: [...plan[key], ...trial.flaws, ...found] };
  // A refusal shows only the obstacles, and a failed check may be their cause.
  const shown = tested.obstacles.length > 0 && trial.checks.some(({ failure }) => failure)
    ? "obstacles"
    : "notes";
  const complete = { ...tested, [shown]: [...tested[shown], ...trial.notes] };
  return { ...direct, stages, plan: withDrills(situation, withReview(situation, complete)) };
}

function withReview(situation: Situation, plan: Plan): Plan {
  if (plan.steps.length === 0) return plan;
  const { refusals, warnings, advice } = reviewOf(situation);
  const isFirst = situation.hosts.every(({ history }) => history.length === 0);
  const obstacles = [...refusals, ...plan.obstacles];
  return { ...plan, obstacles, warnings, ...isFirst && { advice } };
}

/** Conflicts are judged once for the whole run, because each stage replaces the files. */
export function choicesFor(stage: Stage, target: Target, choices: Choices): Choices {
  if (stage.target === target) return { ...choices, overwrite: true };
  return { ...choices, overwrite: true, provenance: { ...choices.provenance, goal: target.text } };
}

async function planStages(
  { nodes }: Ports,
  situation: Situation,
  stages: readonly Stage[],
): Promise<Plan> {
  const { target, choices, survey: { checks = [] } } = situation;
  const done: (Job & { stage: Stage })[] = [];
  const steps: Step[] = [];
  for (const stage of stages) {
    const own = choicesFor(stage, target, choices);
    const before = done.reduce(afterStage, { ...await nodes.survey(stage.target), checks });
    const earlier = new Situation(stage.target, before, own);
    const moves = stage.moves.map(({ group, to }) => {
      const active = earlier.activeGroups.find(({ name }) => name === group)!;
      const work = { action: "switch-over", group, to } as const;
      return withDependentUnits(
        earlier,
        step(active.owner!, work, interruptedByMove(earlier, active)),
      );
    });
    const survey = afterFormats(afterMoves(before, stage), stage);
    const plan = makePlan(stage.target, survey, own);
    done.push({ target: stage.target, choices: own, survey, plan, stage });
    const volumes = [...new Set(stage.fills?.map(({ volume }) => volume))];
    const waits = volumes.length > 0
      ? [step(choices.self, { action: "await-resync", volumes })]
      : [];
    steps.push(
      ...[...moves, ...stage.formats ?? [], ...plan.steps, ...waits].map((each) => ({
        ...each,
        stage: stage.purpose,
      })),
    );
  }
  const all = (key: "notes" | "obstacles") => [...new Set(done.flatMap(({ plan }) => plan[key]))];
  const last = done.at(-1)!.plan;
  return {
    ...last,
    revision: done[0]!.plan.revision + stages.length - 1,
    differences: differencesOf(situation),
    steps,
    notes: [...new Set([...stages.flatMap(({ notes = [] }) => notes), ...all("notes")])],
    obstacles: [...conflicts(situation), ...all("obstacles")],
  };
}
