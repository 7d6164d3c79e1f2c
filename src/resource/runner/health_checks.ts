/**
 * The `health` tests of one group, which show whether its services answer. They are made on the active
 * node, so a fault of the network between the nodes cannot fail them.
 *
 * - `health/request.ts` makes a request in one of the protocols, also for endpoints and named checks.
 * - `health/ask.ts` runs the request or the command of a resource.
 * - `health/traffic.ts` tells a service that is busy with other clients from one that hangs.
 * - `health/tally.ts` decides whether the results justify a restart or a failover.
 * - `health/work.ts` tells a silent service that works from one that is idle.
 *
 * @module
 */
import { mountPointOf, runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { HealthConfig } from "../../config/endpoint_types.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { Efforts } from "../../os/process/effort.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { childEnvironment, type Member, type ResourceContext, type ResourceKind } from "../kind.ts";
import { maskSecrets } from "../output_secrets.ts";
import type { Starter } from "../resource_processes.ts";
import type { Finished } from "./runner_types.ts";
import { ServiceProbe, SURVEY_TIME } from "./service_probe.ts";
import type { StartTimes } from "./start_times.ts";
import { askingTime, askService } from "../health/ask.ts";
import { ProvenTests } from "../health/proven_tests.ts";
import { STORAGE_TIME, StorageProbe } from "../health/storage_probe.ts";
import { FIRST_ANSWER_TIME, HealthTally, type Origin, type Outcome } from "../health/tally.ts";

/**
 * A node fails a group over for its health at most once in these milliseconds. An overload follows the
 * group to the other node, and would otherwise move it back whenever a ban expires.
 */
const FAILOVER_PAUSE = 86_400_000;

/** What the tests need from the group's runner. */
export interface HealthPorts {
  members(): readonly Member[];
  context(): ResourceContext & Partial<Pick<Starter, "guard">>;
  inMaintenance(): boolean;
  isRunning(index: number): boolean;
  note(rule: Rule, text: string, index: number, level?: "info"): void;
}

/** The tests of one group on this node. */
export class HealthChecks {
  readonly #ports: HealthPorts;
  /** `subject` identifies the test and the run of the service to which the results belong. */
  readonly #tallies = new WeakMap<ResourceKind, { subject: string; tally: HealthTally }>();
  readonly #proven = new ProvenTests();
  readonly #storage = new StorageProbe();
  /** When each resource was last started or found running, and when its test last passed. */
  readonly #beganAt = new WeakMap<ResourceKind, number>();
  readonly #passedAt = new WeakMap<ResourceKind, number>();
  readonly #startTimes: StartTimes;
  /**
   * How often each service has stayed silent and idle after a start. Its idle time doubles each
   * time, or one that waits without visible work would never complete a start.
   */
  #silentStarts = new WeakMap<ResourceKind, number>();
  #failedOverAt = -Infinity;

  constructor(ports: HealthPorts, startTimes: StartTimes) {
    this.#startTimes = startTimes;
    this.#ports = ports;
  }

  /** Discards the results of a resource, which then gets time for its first answer again. */
  begin(member: Member, origin: Origin): HealthTally {
    const tally = new HealthTally(origin, this.#startTimes.least(member.config.id, "answer"));
    this.#tallies.set(member.kind, { subject: subjectOf(member), tally });
    this.#beganAt.set(member.kind, runningMs());
    return tally;
  }

  /** Whether the `health` test of a resource has passed since its start. */
  hasPassed({ kind }: Member): boolean {
    return kind.hasPassedHealth === true || this.#tallies.get(kind)?.tally.hasPassed === true;
  }

  /** Resolves to a mount point of the group that does not complete a write in time, if there is one. */
  stalledStorage(): Promise<string | undefined> {
    const own = this.#ports.members().map(({ config }) => config);
    const all = [...this.#ports.context().providers?.() ?? [], ...own];
    return this.#storage.stalled(all.flatMap((each) => mountPointOf(each) ?? []));
  }

  /** Permits another failover and a prompt repair, because an administrator has cleared the failures. */
  forgetFailures(): void {
    this.#silentStarts = new WeakMap();
    for (const { config } of this.#ports.members()) this.#startTimes.forget(config.id);
    this.#failedOverAt = -Infinity;
  }

  /**
   * Completes a health check of which `status` is the part that the kind of resource has made. `extend`
   * postpones the deadline of that check. Never rejects.
   */
  async complete(
    { resource: index, isAtLimit }: { readonly resource: number; readonly isAtLimit?: true },
    status: Finished,
    signal: AbortSignal,
    extend: (milliseconds: number) => void,
  ): Promise<Finished> {
    const member = this.#ports.members()[index];
    const test = member?.config.healthCheck;
    const tally = member && test && !signal.aborted && this.#tallyIfDue(member, status);
    if (!tally) return status;
    const [{ config, kind }, { runtimeDir, canFailOver }] = [member, this.#ports.context()];
    extend(askingTime(config) + STORAGE_TIME + SURVEY_TIME);
    const began = runningMs();
    const outcome = await this.#observe(member, test, signal);
    const efforts = outcome.type === "failed" && !tally.hasPassed && !signal.aborted
      ? await this.#effortsOfStart(index)
      : null;
    if (signal.aborted) return status;
    if (outcome.type === "passed") this.#recordPass(index, member, tally);
    const silentStarts = this.#silentStarts.get(kind) ?? 0;
    const hasOtherNode = outcome.type !== "failed" || canFailOver?.() !== false;
    const reaction = tally.judge(runningMs(), outcome, {
      began,
      efforts,
      fall: test.fall,
      startTimeout: config.startTimeout,
      idleTime: FIRST_ANSWER_TIME * 2 ** silentStarts,
      hasRestartLeft: !isAtLimit,
      isProven: this.#proven.has(testOf(config), runtimeDir),
      canFailOver: hasOtherNode,
      failoverLimit: this.#failoverLimit(),
    });
    if (reaction.action === "none") {
      const { note, caveat } = reaction;
      if (note) this.#ports.note("check-failed", `${config.id}: ${note}`, index, "info");
      // A test that has waited for a whole interval needs no pause before the next one.
      const isUrgent = outcome.type === "failed" && runningMs() - began >= config.monitorInterval;
      return { caveat: { ...status.caveat, ...caveat }, isUrgent };
    }
    if (reaction.action === "failover" && hasOtherNode) this.#failedOverAt = runningMs();
    const attempt = tally.failedAttempt(runningMs());
    if (attempt !== null) this.#startTimes.record(config, index, "answer", attempt);
    const wasIdle = tally.hasNeverServed && attempt?.end !== "working";
    if (wasIdle) this.#silentStarts.set(kind, silentStarts + 1);
    return { failure: reaction.reason, isConfirmed: true, hang: reaction.action };
  }

  #recordPass(index: number, { config, kind }: Member, { hasPassed }: HealthTally): void {
    this.#proven.add(testOf(config), this.#ports.context().runtimeDir);
    this.#passedAt.set(kind, runningMs());
    if (hasPassed) return;
    const duration = runningMs() - this.#beganAt.get(kind)!;
    if (duration < FIRST_ANSWER_TIME) this.#silentStarts.delete(kind);
    this.#startTimes.record(config, index, "answer", { duration, end: "succeeded" });
  }

  #tallyIfDue(member: Member, status: Finished): HealthTally | null {
    const { transition, failure, doubt } = { ...status.caveat, ...member.kind.caveat?.() };
    // The service may be stopped or paused on purpose, as a guest is for a snapshot or a migration.
    const isAway = (status.failure ?? transition ?? failure) !== undefined ||
      doubt !== undefined && !member.kind.runsInPart?.() ||
      this.#ports.context().migration?.isLeaving;
    const known = this.#tallies.get(member.kind);
    const isSame = !isAway && known?.subject === subjectOf(member);
    const tally = isSame ? known.tally : this.begin(member, "found");
    // The answer may depend on a later resource, such as the virtual IP address.
    const isUp = this.#ports.members().every((_, index) => this.#ports.isRunning(index));
    const isDue = tally.isDue(runningMs(), member.config.healthCheck!.interval);
    return isUp && !isAway && isDue ? tally : null;
  }

  async #observe({ config }: Member, test: HealthConfig, signal: AbortSignal): Promise<Outcome> {
    const group = this.#ports.members().map((each) => each.config);
    const context = this.#ports.context();
    const environment = childEnvironment(context, config.id);
    const outcome = await askService({ test, resource: config, group, environment }, signal);
    if (outcome.type === "passed" || signal.aborted) return outcome;
    const reason = maskSecrets(outcome.reason, config);
    if (outcome.type === "excused") return { type: "excused", reason };
    const stalled = await this.stalledStorage();
    if (stalled) return { type: "excused", reason: `${reason}, and writes to ${stalled} wait` };
    // An administrator may have paused the service, so its failures count only afterwards.
    return { type: this.#ports.inMaintenance() ? "excused" : "failed", reason };
  }

  /**
   * The tested service may be waiting for an earlier one that has started with it. A service that was
   * already running when the test last passed does other work.
   */
  async #effortsOfStart(tested: number): Promise<Efforts | null> {
    const members = this.#ports.members().slice(0, tested + 1);
    const { config, kind } = members[tested]!;
    // A guest may boot for minutes while it is nearly idle.
    if (config.kind === "vm") return null;
    const passedAt = this.#passedAt.get(kind) ?? -Infinity;
    const starting = members.filter(({ config, kind }, index) =>
      index === tested || runsPrograms(config) && (this.#beganAt.get(kind) ?? 0) > passedAt
    );
    const context = this.#ports.context();
    const found = await Promise.all(starting.map((each) => new ServiceProbe(each, context).read()));
    return found.at(-1) ? new Map(found.flatMap((each) => [...each?.efforts ?? []])) : null;
  }

  #failoverLimit(): string | null {
    if (runningMs() - this.#failedOverAt >= FAILOVER_PAUSE) return null;
    return `a failover from ${this.#ports.context().node} in the last 24 hours has not helped`;
  }
}

/** The part of a resource's settings whose change makes its earlier results meaningless. */
function testOf({ id, healthCheck: test }: ResourceConfig): string {
  return JSON.stringify([id, test && ("url" in test ? test.url : test.command)]);
}

function subjectOf({ config, kind }: Member): string {
  return `${testOf(config)} ${kind.invocation?.()}`;
}
