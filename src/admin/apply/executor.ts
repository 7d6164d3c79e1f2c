/**
 * Carries out a plan. It plans again before it keeps the copied files and before it pushes, and
 * stops if the cluster would now need a step or an interruption that the administrator has not
 * confirmed.
 *
 * @module
 */
import type { StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import { confirmFailover, copyData } from "./data_move.ts";
import type { Pending } from "./facts.ts";
import { type Job, recheck, recordRevision } from "./job.ts";
import { isCutOff, isUsed } from "./plan/agents.ts";
import type { Ports } from "./ports.ts";
import { type Phase, PHASES } from "./recovery.ts";
import { checkKeeper, checkStopped } from "./release_checks.ts";
import { copyServiceFiles } from "./service_transfer.ts";
import { batchesOf, describeStep, type Step, STEP_KINDS } from "./steps.ts";
import { asHarm, GroupFailed, Harmed, Watch } from "./watch.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { outagesOf, outageText } from "../../status/health/command_forecast.ts";
import { laggingReplicas } from "../../status/lagging_replicas.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";

const isPreparation = ({ action }: Step) => STEP_KINDS[action] === "preparation";
/** Heartbeats tell the agents about each other's files, so a refused push is retried this long. */
const PUSH_RETRY_MS = 15_000;
/** Milliseconds within which a cleanup reaches every node. */
const CLEANUP_MS = 10_000;

/** The steps towards one configuration. */
export class Execution {
  readonly #ports: Ports;
  readonly #watch: Watch;
  #phase: Phase;

  constructor(ports: Ports, readonly job: Job, phase: "prepared" | "undoing" = "prepared") {
    this.#ports = ports;
    this.#watch = new Watch(ports, job.survey);
    this.#phase = phase;
    if (job.survey.hosts.some(({ pending }) => pending?.taken?.length)) this.#reach("taken-over");
  }

  get phase(): Phase {
    return this.#phase;
  }

  /** A failing group keeps moving between nodes, which must not stop its rescue. */
  get #isRestoring(): boolean {
    return this.#phase === "undoing";
  }

  /** A return to an earlier revision clears the failures of the groups that it changes. */
  get #isReturning(): boolean {
    return this.#isRestoring || this.job.choices.provenance?.returnsTo !== undefined;
  }

  #reach(phase: Phase): void {
    if (PHASES.indexOf(phase) > PHASES.indexOf(this.#phase)) this.#phase = phase;
  }

  /**
   * Carries out the plan. The record of the run remains until {@link finish}.
   *
   * @param done the number of steps of the same stage that have preceded the plan
   * @param later the number of those that follow it
   */
  async run(done = 0, later = 0): Promise<void> {
    const { steps, pending } = this.job.plan;
    const firstNoticeable = steps.find((step) => !isPreparation(step));
    const total = done + steps.length + later;
    for (const batch of batchesOf(steps)) {
      await this.#ports.beforeStep?.();
      if (batch[0] === firstNoticeable) await this.#commit(pending);
      for (const step of batch) {
        this.#ports.say(`[${++done}/${total}] ${step.node}: ${describeStep(step)}`);
      }
      await (batch.length > 1 ? this.#start(batch) : this.#perform(batch[0]!));
    }
    await this.#ports.beforeStep?.();
  }

  /** Erases the record of the run. The latest survey must have been for its configuration. */
  async finish(): Promise<void> {
    await this.#remember(null);
  }

  /** Carries out steps that lead to no configuration, such as those that end a cluster. */
  async perform(steps: readonly Step[], total = steps.length, done = 0): Promise<void> {
    const firstStart = steps.find((step) => "service" in step);
    for (const [index, step] of steps.entries()) {
      await this.#ports.beforeStep?.();
      if (step === firstStart) await checkStopped(this.#ports, this.job, steps);
      this.#ports.say(`[${done + index + 1}/${total}] ${step.node}: ${describeStep(step)}`);
      await this.#perform(step);
    }
  }

  async #perform(step: Step): Promise<void> {
    const { nodes } = this.#ports;
    switch (step.action) {
      case "copy":
        return await nodes.order(step.node, { action: "replace-files" });
      case "push":
        return await this.#push(step.node);
      case "copy-service-files":
        return await copyServiceFiles(this.#ports, this.job, step);
      case "copy-data":
        return await copyData(this.#ports, step);
      case "confirm-failover":
        return await confirmFailover(this.#ports, this.job, step);
      case "gate-units":
        if (step.volume !== undefined) this.#reach("taken-over");
        return await nodes.order(step.node, step);
      case "take-over":
        this.#reach("taken-over");
        return await nodes.order(step.node, step);
      case "finish-copy":
        this.#reach("taken-over");
        await nodes.order(step.node, step);
        // This throws if a node was lost during the pass. The undo is simplest before an agent has the disk.
        return void await Promise.all(this.job.survey.hosts.map(({ node }) => nodes.status(node)));
      case "check-data":
        return await checkKeeper(this.#ports, this.job, step.node, step.volumes);
      case "switch-over":
        return await this.#switchOver(step);
      case "await-resync":
        return await this.#watch.resync(this.job.target, step.volumes);
      case "await-agent":
        return await this.#watch.agent(step.node);
      case "start-agent":
        return await this.#start([step]);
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
        return await this.#restart(step);
      case "grow":
        return await nodes.order(await this.#primaryOf(step.volume), step);
      default:
        return await nodes.order(step.node, step);
    }
  }

  async #start(steps: readonly Step[]): Promise<void> {
    this.#reach("starting");
    const orders = steps.map(({ node }) =>
      this.#ports.nodes.order(node, { action: "start-agent" })
    );
    // An undo must not stop an agent whose start is still under way.
    await Promise.allSettled(orders);
    await Promise.all(orders);
    for (const { node } of steps) await this.#watch.agent(node);
  }

  /** If a group has moved since its new volume was formatted, the file system follows it. */
  async #recheck(): Promise<void> {
    if (this.#isRestoring) return;
    const steps = await recheck(this.#ports, this.job);
    if (!steps.some(({ action }) => action === "unformat")) return;
    for (const step of steps.filter((each) => "disk" in each)) {
      this.#ports.say(`The group has moved. ${step.node}: ${describeStep(step)}`);
      await this.#perform(step);
    }
    await this.#recheck();
  }

  /** A change that harms one node would do the same to the next, so each must recover first. */
  async #restart(step: Extract<Step, { action: "restart-agent" }>): Promise<void> {
    if (!isCutOff(await this.#watch.until(() => undefined), step.node)) {
      await this.#watch.redundancy(step.interrupts.length > 0);
    }
    if (step.inPlace) await this.#restartInPlace(step);
    else {
      await this.#recheck();
      await this.#ports.nodes.order(step.node, step).catch(asHarm);
    }
    await this.#watch.redundancy(false).catch(asHarm);
  }

  async #switchOver({ group, to }: Extract<Step, { action: "switch-over" }>): Promise<void> {
    await this.#watch.redundancy(false);
    const [status] = await this.#watch.replicasOn(to, group);
    // An earlier step may have taken the group along.
    if (status!.groups.find(({ name }) => name === group)?.owner === to) return;
    await this.#ports.nodes.order(to, { action: "command", command: { type: "move", group, to } });
    await this.#watch.owner(group, to);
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
        if (after && after.incarnation === incarnation) return error.message;
        // A restart that was merely too slow for an adoption is no reason for further restarts.
        if (error instanceof CommandError) await this.#watch.redundancy(false).catch(asHarm);
        throw error;
      }
    });
  }

  async #move({ node, group, to, restarts }: Extract<Step, { action: "move" }>): Promise<void> {
    await this.#watch.redundancy(false);
    await this.#watch.replicasOn(to, group);
    const steps = await recheck(this.#ports, this.job);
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
    this.#reach("committed");
    const [{ nodes }, { survey, plan }] = [this.#ports, this.job];
    await recordRevision(this.#ports, this.job);
    for (const { node, status } of survey.hosts) {
      if (status === null) await nodes.order(node, { action: "use-file" });
    }
    for (const { action, node } of plan.steps) {
      if (action === "copy") await nodes.order(node, { action: "keep-files" });
    }
  }

  async #remember(pending: Pending | null): Promise<void> {
    for (const { node } of this.job.survey.hosts) {
      await this.#ports.nodes.order(node, { action: "remember", pending });
    }
  }

  async #push(self: string): Promise<void> {
    const { target: { config, config: { hash } }, plan: { steps, differences } } = this.job;
    const wasDelayed = steps.some(({ action }) => STEP_KINDS[action] === "transition");
    if (wasDelayed && differences.length > 0) await this.#recheck();
    const { nodes, now } = this.#ports;
    let since: number | undefined;
    await this.#watch.until(async (statuses) => {
      const able = statuses.filter(({ quorum }) => quorum.have);
      // A node that is only now joining the cluster cannot push, and an outdated one may refuse.
      const behind = able.filter(({ config }) => config?.running !== hash);
      const via = behind.find(({ config }) => config?.running === config?.pushed) ?? behind[0] ??
        able[0];
      if (via === undefined) return `${self} has no quorum. Check the addresses and the firewall`;
      // An undo must not be refused. Otherwise a node may have failed since the plan was made.
      const force = this.#isRestoring || this.job.choices.provenance?.undoes !== undefined;
      const isNew = via.config?.pushed !== hash;
      const outages = isNew && !force ? outagesOf(via, { type: "push", config }) : [];
      if (outages.length > 0) {
        if (laggingReplicas(via).length > 0) since = undefined;
        if (now() - (since ??= now()) < PUSH_RETRY_MS) return outageText(outages);
        throw new Harmed(outageText(outages));
      }
      try {
        await nodes.order(via.node, { action: "command", command: { type: "push", hash, force } });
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
    }, true);
  }

  async #verify(): Promise<void> {
    const { target, plan: { pending }, choices, survey } = this.job;
    await this.#watch.configuration(target.config.hash);
    // A group that was down may be banned for a cause that has been removed since.
    const isRepair = this.#isReturning || survey.hosts.some((host) => host.pending !== null);
    const retried = new Set(isRepair ? [] : pending.guarded);
    // The groups start sooner, and a group that then fails back is still watched.
    for (const group of this.#isReturning ? pending.groups : []) {
      await this.#liftBans(group, choices.self);
    }
    for (;;) {
      try {
        const isStage = choices.provenance?.goal !== undefined;
        await this.#watch.groups(target, pending.groups, isStage, pending.guarded);
        if (await this.#startNewGroups()) await this.#watch.groups(target, pending.groups);
        this.#reach("verified");
        break;
      } catch (error) {
        if (!(error instanceof GroupFailed) || retried.has(error.group)) throw error;
        retried.add(error.group);
        if (!await this.#liftBans(error.group, choices.self)) throw error;
      }
    }
    // From now on, no later run may take the cluster apart.
    if (pending.isSetUp && pending.taken?.some(({ isCopy }) => isCopy)) {
      await this.#remember({ ...pending, isSetUp: false });
    }
    for (const group of pending.groups) {
      if (!pending.guarded.includes(group)) await this.#liftBans(group, choices.self);
    }
  }

  /**
   * A stop outlives its group, and keeps a new group of that name down. Returns whether one did. A
   * group counts as new until its copy has ended, because an interrupted undo may have stopped it.
   */
  async #startNewGroups(): Promise<boolean> {
    const before = this.job.survey.hosts.flatMap(({ status }) => status ?? []);
    if (this.#isRestoring || before.length === 0) return false;
    const copied = this.job.plan.steps.flatMap((it) =>
      it.action === "confirm-failover" ? it.group : []
    );
    const old = before.flatMap(({ groups }) => groups).map(({ name }) => writtenName(name))
      .filter((name) => !copied.includes(name));
    const stopped = (await this.#watch.until(() => undefined)).flatMap(({ groups }) => groups)
      .filter((it) => isStoppedByOperator(it) && !old.includes(writtenName(it.name)));
    for (const group of new Set(stopped.map(({ name }) => name))) {
      const order = { action: "command", command: { type: "start", group } } as const;
      await this.#ports.nodes.order(this.job.choices.self, order).catch((error) => {
        throw error instanceof CommandError ? new GroupFailed(group, error.message) : error;
      });
    }
    return stopped.length > 0;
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
          this.#isReturning && resources.some((it) => it.recentRestarts))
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
