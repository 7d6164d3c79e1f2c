/**
 * Carries out a plan. It plans again before it keeps the copied files and before it pushes, and
 * stops if the cluster would now need a step or an interruption that the administrator has not
 * confirmed.
 *
 * @module
 */
import { parseConfig } from "../../config/parse.ts";
import type { StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import type { Pending, Survey, Target } from "./facts.ts";
import { isUsed } from "./plan/agents.ts";
import { makePlan } from "./plan/plan.ts";
import type { Choices } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import {
  describeInterruptions,
  describeStep,
  type Plan,
  type Step,
  STEP_KINDS,
  unapproved,
} from "./steps.ts";
import { GroupFailed, Watch } from "./watch.ts";

const isPreparation = ({ action }: Step) => STEP_KINDS[action] === "preparation";
/** Heartbeats tell the agents about each other's files, so a refused push is retried this long. */
const PUSH_RETRY_MS = 15_000;
/** Milliseconds within which a cleanup reaches every node. */
const CLEANUP_MS = 10_000;

/** A changed group did not start, and the previous configuration is in effect again. */
export class Restored extends CommandError {}

/** A plan, and everything that it was made from. */
export interface Job {
  readonly target: Target;
  readonly choices: Choices;
  readonly survey: Survey;
  readonly plan: Plan;
}

/** Inspects the nodes, and plans the way to a configuration. */
export async function prepare({ nodes }: Ports, target: Target, choices: Choices): Promise<Job> {
  const survey = await nodes.survey(target);
  return { target, choices, survey, plan: makePlan(target, survey, choices) };
}

/** Returns the steps that remain. Throws unless the plan still covers them. */
export async function recheck(
  ports: Ports,
  { target, choices, plan }: Job,
): Promise<readonly Step[]> {
  const { obstacles, steps } = (await prepare(ports, target, choices)).plan;
  if (obstacles.length > 0) throw new CommandError(obstacles.join("\n"));
  const extra = unapproved(steps, plan.steps);
  if (extra === undefined) return steps;
  throw new CommandError(
    `the plan is out of date. ${extra.node} would now have to ${describeStep(extra)}, which ` +
      `interrupts ${describeInterruptions(extra) || "no service"}`,
  );
}

/**
 * Carries out a plan that has no obstacles.
 *
 * @throws {Restored} if the previous configuration had to be restored
 */
export async function execute(ports: Ports, job: Job): Promise<void> {
  try {
    await new Execution(ports, job).run();
  } catch (error) {
    const { previous, guarded } = job.plan.pending;
    if (!(error instanceof GroupFailed && previous !== null && guarded.includes(error.group))) {
      throw error;
    }
    ports.say(`Restoring the previous configuration, because ${error.message}`);
    const saved = `Your edit is in ${job.target.config.file}.rejected on ${job.choices.self}`;
    await ports.nodes.order(job.choices.self, { action: "save-rejected", text: job.target.text });
    await restore(ports, job, previous).catch((cause) => {
      if (!(cause instanceof CommandError)) throw cause;
      throw new CommandError(
        `${error.message}\nRestoring the previous configuration failed: ${cause.message}\n${saved}`,
      );
    });
    const stopped = job.plan.steps.flatMap((step) =>
      step.action === "take-over" && step.stops
        ? [`${step.service} remains stopped and disabled on ${step.node}`]
        : []
    );
    const restored = `The previous configuration was restored. ${saved}`;
    throw new Restored([error.message, restored, ...stopped].join("\n"));
  }
}

async function restore(ports: Ports, failed: Job, text: string): Promise<void> {
  const { file, paths } = failed.target.config;
  const target = { config: parseConfig(text, file, paths).config!, text };
  const choices = { ...failed.choices, adopt: new Map(), ignoreChecks: true };
  const job = await prepare(ports, target, choices);
  const { obstacles, steps } = job.plan;
  if (obstacles.length > 0) throw new CommandError(obstacles.join("\n"));
  const onDisk = steps.find((step) => "disk" in step);
  if (onDisk) throw new CommandError(`${onDisk.node} would have to ${describeStep(onDisk)}`);
  const pending = { ...job.plan.pending, previous: null, guarded: [] };
  await new Execution(ports, { ...job, plan: { ...job.plan, pending } }, true).run();
}

class Execution {
  readonly #ports: Ports;
  readonly #job: Job;
  readonly #watch: Watch;
  /** A failing group keeps moving between nodes, which must not stop its rescue. */
  readonly #isRestoring: boolean;

  constructor(ports: Ports, job: Job, isRestoring = false) {
    this.#ports = ports;
    this.#job = job;
    this.#watch = new Watch(ports, job.survey);
    this.#isRestoring = isRestoring;
  }

  async run(): Promise<void> {
    const { steps, pending } = this.#job.plan;
    const firstNoticeable = steps.find((step) => !isPreparation(step));
    for (const [index, step] of steps.entries()) {
      if (step === firstNoticeable) await this.#commit(pending);
      this.#ports.say(`[${index + 1}/${steps.length}] ${step.node}: ${describeStep(step)}`);
      await this.#perform(step);
    }
    await this.#remember(null);
  }

  async #perform(step: Step): Promise<void> {
    const { nodes } = this.#ports;
    switch (step.action) {
      case "copy":
        return await nodes.order(step.node, { action: "replace-files" });
      case "push":
        return await this.#push(step.node);
      case "await-agent":
        return await this.#watch.agent(step.node);
      case "start-agent":
        await nodes.order(step.node, step);
        return await this.#watch.agent(step.node);
      case "retire-agent":
        await nodes.order(step.node, step);
        if (await nodes.status(step.node) === null) return;
        throw new CommandError(
          `the agent on ${step.node} was not started by its service. Stop it yourself`,
        );
      case "move":
        return await this.#move(step);
      case "verify":
        return await this.#verify();
      case "restart-agent":
        await this.#watch.redundancy(step.interrupts.length > 0);
        if (step.inPlace) return await this.#restartInPlace(step);
        await this.#recheck();
        return await nodes.order(step.node, step);
      case "grow":
        return await nodes.order(await this.#primaryOf(step.volume), step);
      default:
        return await nodes.order(step.node, step);
    }
  }

  /** If a group has moved since its new volume was formatted, the file system follows it. */
  async #recheck(): Promise<void> {
    if (this.#isRestoring) return;
    const steps = await recheck(this.#ports, this.#job);
    if (!steps.some(({ action }) => action === "unformat")) return;
    for (const step of steps.filter((each) => "disk" in each)) {
      this.#ports.say(`The group has moved. ${step.node}: ${describeStep(step)}`);
      await this.#perform(step);
    }
    await this.#recheck();
  }

  /** An agent refuses to restart while the machine is too busy for its groups to survive that. */
  async #restartInPlace(step: Extract<Step, { action: "restart-agent" }>): Promise<void> {
    const { nodes } = this.#ports;
    await this.#watch.until(async (statuses) => {
      const { incarnation } = statuses.find(({ node }) => node === step.node)!;
      try {
        return void await nodes.order(step.node, step);
      } catch (error) {
        const after = error instanceof CommandError && await nodes.status(step.node);
        if (!after || after.incarnation !== incarnation) throw error;
        return error.message;
      }
    });
  }

  async #move({ node, group, to, restarts }: Extract<Step, { action: "move" }>): Promise<void> {
    await this.#watch.redundancy(false);
    await this.#watch.replicasOn(to, group);
    const steps = await recheck(this.#ports, this.#job);
    // An earlier step may have taken the group along.
    if (!steps.some((each) => each.action === "move" && each.group === group)) return;
    await this.#ports.nodes.order(
      node,
      restarts
        ? { action: "restart-agent", inPlace: false }
        : { action: "command", command: { type: "move", group, to } },
    );
  }

  /** Only now can the copied scripts be checked, and can every agent judge the file itself. */
  async #commit(pending: Pending): Promise<void> {
    await this.#recheck();
    // The record of the failed run stays, so that an interrupted restore can be repeated.
    if (!this.#isRestoring) await this.#remember(pending);
    for (const { action, node } of this.#job.plan.steps) {
      if (action === "copy") await this.#ports.nodes.order(node, { action: "keep-files" });
    }
  }

  async #remember(pending: Pending | null): Promise<void> {
    for (const { node } of this.#job.survey.hosts) {
      await this.#ports.nodes.order(node, { action: "remember", pending });
    }
  }

  async #push(self: string): Promise<void> {
    const { target: { config, config: { hash } }, plan: { steps, differences } } = this.#job;
    const wasDelayed = steps.some(({ action }) => STEP_KINDS[action] === "transition");
    if (wasDelayed && differences.length > 0) await this.#recheck();
    const { nodes, now } = this.#ports;
    let since: number | undefined;
    await this.#watch.until(async (statuses) => {
      const able = statuses.filter(({ quorum }) => quorum.have);
      // A node that is only now joining the cluster cannot push.
      const via = able.find(({ config }) => config?.running !== hash) ?? able[0];
      if (via === undefined) return `${self} has no quorum. Check the addresses and the firewall`;
      try {
        await nodes.order(via.node, { action: "command", command: { type: "push", hash } });
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        // The later steps wait for a push that is recorded but not complete.
        if ((await nodes.status(via.node))?.config?.pushed === hash) return undefined;
        const awaitsRemoval = via.nodes.some(({ name }) =>
          isUsed(via, name) && config.nodes.every((each) => each.name !== name)
        );
        if (awaitsRemoval || now() - (since ??= now()) < PUSH_RETRY_MS) return error.message;
        throw error;
      }
      return undefined;
    });
  }

  async #verify(): Promise<void> {
    const { target, plan: { pending }, choices } = this.#job;
    await this.#watch.configuration(target.config.hash);
    // A group that was down may be banned for a cause that has been removed since.
    const retried = new Set(pending.guarded);
    for (;;) {
      try {
        await this.#watch.groups(target, pending.groups);
        break;
      } catch (error) {
        if (!(error instanceof GroupFailed) || retried.has(error.group)) throw error;
        retried.add(error.group);
        if (!await this.#liftBans(error.group, choices.self)) throw error;
      }
    }
    for (const group of pending.groups) {
      if (!pending.guarded.includes(group)) await this.#liftBans(group, choices.self);
    }
  }

  /**
   * Also clears the restarts that a rejected edit has caused. Returns false if nothing is to clear.
   */
  async #liftBans(group: string, node: string): Promise<boolean> {
    const { nodes, now } = this.#ports;
    const isBanned = ({ groups }: StatusDocument) =>
      groups.some(({ name, failed = {}, resources }) =>
        name === group &&
        (Object.keys(failed).length > 0 ||
          this.#isRestoring && resources.some((it) => it.recentRestarts))
      );
    if (!(await this.#watch.until(() => undefined)).some(isBanned)) return false;
    await nodes.order(node, { action: "command", command: { type: "cleanup", group } });
    // The wait is limited, because the group may fail again between two polls.
    const end = now() + CLEANUP_MS;
    await this.#watch.until((all) =>
      all.some(isBanned) && now() < end ? `group ${group} is still banned` : undefined
    );
    return true;
  }

  async #primaryOf(volume: string): Promise<string> {
    const serves = ({ volumes }: StatusDocument) =>
      volumes.some(({ name, role, peers, upToDate }) =>
        name === volume && role === "Primary" && peers.every(({ node }) => upToDate.includes(node))
      );
    const statuses = await this.#watch.until(
      (all) => all.some(serves) ? undefined : `volume ${volume} is not active and in sync`,
      true,
    );
    return statuses.find(serves)!.node;
  }
}
