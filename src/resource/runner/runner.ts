/**
 * The pure state machine of one group. Resources start in order and stop in reverse order, and each
 * operation has a deadline. A failed resource is restarted in place, together with all later
 * resources, up to its restart limit. After that, the group fails on this node. Events are passed
 * in with the time (monotonic milliseconds), and `group_runner.ts` carries out the effects in
 * order.
 *
 * A stop that fails or times out is followed by a forced stop (SIGKILL to the process group, or a
 * forced demotion). A resource that survives both is `unclean`, and the group is reported as not
 * cleanly stopped.
 */

import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { FailureFacts } from "../../protocol/failure.ts";
import {
  backoff,
  deadlineOf,
  type Finished,
  isRising,
  type Operation,
  type Replacement,
  type ResourceState,
  type ResourceStatus,
  type Retry,
  type RunnerEffect,
  type RunnerEvent,
  type RunnerResource,
  type Slot,
  slotOf,
  type Standing,
  type Start,
  stateOf,
  statusOf,
} from "./runner_types.ts";
import { claimRestart, forgetCauses } from "./restart_window.ts";
import { firstSuspect } from "./hang.ts";
import { EffectCollector } from "./effect_collector.ts";
import { Probation, quieted, retryFacts, retryIndex } from "./retries.ts";
import * as counts from "./check_counts.ts";
import { keepsRunning, markKept, newSlots, tuneSlots } from "./replacement.ts";
import { endForcedStop, endGracefulStop } from "./stop_results.ts";
import { nextAdoption, standingOf } from "./standing.ts";

/** Drives the resources of one group. */
export class Runner {
  readonly #slots: Slot[];
  #goal: "up" | "down" = "down";
  /** Whether `started` has been reported since the group was last told to start. */
  #started = false;
  /** Whether `startFailed` or `failed` has been reported. The runner then waits for a stop. */
  #halted = false;
  #forced = false;
  #clean = true;
  #stopping = false;
  #suspended = false;
  /** While this is set, no resource is started or restarted, but health checks continue. */
  #held = false;
  /** Whether the reason for the hold is that the locks of a file system are blocked. */
  #isBlocked = false;
  /** A start request that arrived during a stop, and is handled after it. */
  #queuedStart: Start | null = null;
  /** The indices of the resources to start, or null for all. */
  #only: readonly number[] | null = null;
  /** The resources from this index onwards must all stop before any resource starts. */
  #rewind = Infinity;
  /**
   * Whether resources were killed for lack of a lease. Their restart waits for the lease, because
   * mounts and volumes cannot stop without it.
   */
  #lost = false;
  #retryAt = 0;
  /** Set while a failed group is being retried. */
  #probation: Probation | null = null;
  #replacement: Replacement | null = null;
  readonly #out: EffectCollector;

  constructor(resources: readonly RunnerResource[]) {
    this.#slots = resources.map(slotOf);
    this.#out = new EffectCollector(this.#slots);
  }

  /** Handles an event, and returns the effects in the order in which they must be carried out. */
  step(now: number, event: RunnerEvent): RunnerEffect[] {
    this.#handle(now, event);
    this.#checkDeadlines(now);
    this.#advance(now);
    forgetCauses(this.#slots, (index) => this.#goal === "up" && this.#isWanted(index));
    return this.#probation === null ? this.#out.take() : this.#out.take().map(quieted);
  }

  /**
   * Returns the time at which the next tick is due, or Infinity if the runner is only waiting for
   * events.
   */
  wakeAt(): number {
    const idle = this.#slots.every((slot) => slot.operation === null);
    const waits = idle && this.#goal === "up" && !this.#halted && !this.#suspended && !this.#held;
    let at = waits ? this.#retryAt || (this.#probation?.wakeAt ?? Infinity) : Infinity;
    for (const slot of this.#slots) {
      const isDue = idle && slot.monitor === null && this.#mayMonitor(slot);
      at = Math.min(at, isDue ? slot.nextMonitor : deadlineOf(slot));
    }
    return at;
  }

  /** Whether the group has lost its lease. */
  get isSuspended(): boolean {
    return this.#suspended;
  }

  /** Whether the group has failed, and is being retried. */
  get isRetrying(): boolean {
    return this.#probation !== null;
  }

  /** State of each resource, in order. */
  states(): ResourceState[] {
    return this.#slots.map((slot) => stateOf(slot, this.#suspended));
  }

  /** What the next agent process would receive if this one ended now. */
  standings(): Standing[] {
    return this.#slots.map(standingOf);
  }

  /** The state of one resource, with the cause of its failure. */
  status(index: number): Omit<ResourceStatus, "id" | "kind"> {
    return statusOf(this.#slots[index]!, this.#suspended);
  }

  #handle(now: number, event: RunnerEvent): void {
    switch (event.type) {
      case "start":
        return this.#handleStart(event);
      case "stop":
        return this.#handleStop(now, event.forced);
      case "retry":
        return this.#handleRetry(now, event, event.from);
      case "adopt":
        return this.#slots.forEach((slot, at) => slot.state = event.standings?.[at] ?? "left");
      case "tune":
        return tuneSlots(this.#slots, event, now);
      case "replace":
        this.#replacement = event;
        markKept(this.#slots, event);
        return this.#rewindTo(now, event.from, "it is being replaced");
      case "suspend":
        return this.#handleSuspend();
      case "resume":
        return this.#handleResume(now);
      case "hold":
        return this.#handleHold(now, event.on, event.isBlocked === true);
      case "recheck":
        return this.#slots.forEach((slot) => counts.hastenCheck(slot, now));
      case "finished":
        return this.#handleFinished(now, event.operation, event);
      case "died":
        return this.#handleDied(now, event.resource, event.reason);
      case "stalled":
        return this.#out.extend(event.operation, event.milliseconds);
      case "idle":
        return this.#out.abortIdle(now, event.operation);
      case "lost":
        return this.#handleLost(now, event.resources);
    }
  }

  #handleStart(start: Start): void {
    if (this.#stopping) {
      this.#queuedStart = start;
      return;
    }
    if (this.#goal === "up" && !this.#halted) {
      if (this.#started) this.#out.add({ type: "started" });
      return;
    }
    this.#goal = "up";
    this.#only = start.only ?? null;
    this.#started = false;
    this.#halted = false;
    this.#suspended = false;
    this.#retryAt = 0;
    // A start of only some volumes ignores other resources that survived their stop.
    const left = this.#slots.findIndex((slot, index) =>
      slot.state !== "stopped" && slot.state !== "left" && this.#isWanted(index)
    );
    this.#rewind = Math.min(left < 0 ? Infinity : left, this.#replacement?.from ?? Infinity);
    for (const slot of this.#slots) [slot.restarts, slot.givenUp, slot.isHung] = [[], false, false];
  }

  #handleRetry(now: number, { after, probation }: Retry, from = Infinity): void {
    if (this.#goal === "down") return;
    this.#started = this.#halted = false;
    this.#probation = probation > 0 ? new Probation(probation) : null;
    this.#retryAt = after > 0 ? now + after : 0;
    for (const slot of this.#slots) {
      if (probation === 0 || !slot.config.isStorage) slot.restarts = [];
      slot.pending = null;
    }
    this.#rewindTo(now, retryIndex(this.#slots, Math.min(from, this.#rewind)), "it is retried");
  }

  #handleStop(now: number, forced: boolean): void {
    this.#queuedStart = this.#probation = null;
    if (!this.#stopping) {
      this.#stopping = true;
      this.#clean = true;
      this.#forced = false;
      for (const slot of this.#slots) slot.givenUp = false;
    }
    this.#goal = "down";
    this.#out.abortForStop(now, forced && !this.#forced);
    this.#forced ||= forced;
  }

  #handleHold(now: number, on: boolean, isBlocked: boolean): void {
    [this.#held, this.#isBlocked] = [on, isBlocked];
    if (isBlocked) this.#slots.forEach((slot) => this.#out.dropMonitor(slot, "locks are blocked"));
    if (!on && !this.#suspended) this.#handlePending(now);
  }

  #handleSuspend(): void {
    this.#out.suspendAll();
    if (this.#goal === "down") return;
    this.#suspended = true;
    for (const slot of this.#slots) this.#out.dropMonitor(slot, "the group is frozen");
  }

  #handleResume(now: number): void {
    if (!this.#suspended) return;
    this.#suspended = false;
    this.#out.resumeAll(this.#held);
    for (const slot of this.#slots) counts.scheduleCheck(slot, now);
    this.#handlePending(now);
  }

  /** Handles the failures that were deferred during a suspension or maintenance mode. */
  #handlePending(now: number): void {
    this.#slots.forEach((slot, resource) => {
      const reason = slot.pending;
      slot.pending = null;
      if (reason !== null) this.#fail(now, resource, reason);
    });
  }

  #handleDied(now: number, resource: number, reason: string): void {
    const slot = this.#slots[resource];
    if (slot?.state !== "running" || slot.operation !== null) return;
    counts.markFailed(slot);
    this.#out.dropMonitor(slot, "it exited");
    if (this.#suspended) slot.pending = reason;
    else this.#fail(now, resource, reason);
  }

  #handleLost(now: number, resources: readonly number[]): void {
    if (this.#goal === "down") return;
    this.#lost = true;
    for (const slot of resources.map((resource) => this.#slots[resource]!)) {
      if (slot.state === "running" || slot.state === "left") slot.state = "failed";
      slot.pending = null;
      this.#out.dropMonitor(slot, "it exited");
    }
    this.#rewindTo(now, Math.min(...resources), "the lease expired");
  }

  #handleFinished(now: number, id: number, result: Finished): void {
    const { failure, unclean, hard, caveat, hang, isConfirmed = hard } = result;
    const resource = this.#slots.findIndex((slot) =>
      slot.operation?.id === id || slot.monitor?.id === id
    );
    const slot = this.#slots[resource];
    // Ignore the late result of an abandoned operation, whose outcome has already been decided.
    if (slot === undefined) return;
    if (slot.monitor?.id === id) {
      const why = slot.monitor.aborted ?? failure;
      slot.monitor = null;
      slot.nextMonitor = now + (result.isUrgent ? 0 : slot.config.monitorInterval);
      if (why === undefined) return counts.countSuccess(now, slot, resource, this.#out, caveat);
      if (!counts.countFailure(slot, resource, this.#out, { why, isFinal: isConfirmed })) return;
      counts.markFailed(slot);
      slot.isHung = hang !== undefined;
      return this.#fail(now, resource, why, result);
    }
    const operation = slot.operation!;
    slot.operation = null;
    // After a timeout, include the operation's own error, because it names what needs fixing.
    const why = [...new Set([operation.aborted ?? "", failure ?? ""])].filter(Boolean).join(": ");
    const hasFailed = operation.action === "start" ? why !== "" : failure !== undefined;
    // A process that waits for a lock cannot be killed, so an escalation would end in a reset.
    if (hasFailed && this.#waitsForLocks) {
      slot.state = "failed";
      return this.#rewindTo(now, resource, why);
    }
    const { action } = operation;
    if (action === "start") return this.#startEnded(now, resource, operation, why || undefined);
    this.#clean &&= unclean !== true;
    const end = { now, resource, operation, failure };
    if (action === "stop") return endGracefulStop(slot, this.#out, end, this.#forced);
    const survival = endForcedStop(slot, this.#out, end);
    if (survival === null) return;
    this.#clean = false;
    if (this.#goal === "up") this.#halt(resource, survival, true);
  }

  #startEnded(now: number, resource: number, operation: Operation, why?: string): void {
    const slot = this.#slots[resource]!;
    this.#probation?.reset();
    if (why === undefined) {
      counts.beginCounting(slot);
      slot.upSince ??= now;
      this.#out.noteEnd(now, resource, operation, "resource-start", "started");
      counts.scheduleCheck(slot, now);
      if (this.#suspended && slot.config.suspends) this.#out.add({ type: "suspend", resource });
      return;
    }
    const hasRun = slot.state === "left" && !providesVolume(slot.config.kind);
    slot.state = "failed";
    if (this.#goal === "down" || this.#rewind <= resource) return;
    if (hasRun) counts.deferAdoption(slot, now);
    if (hasRun) return this.#fail(now, resource, why);
    if (this.#started) return this.#fail(now, resource, `did not start: ${why}`);
    const reason = `${slot.config.id} did not start: ${why}`;
    this.#out.note("error", "start-failed", resource, reason);
    const code = operation.hasTimedOut && { code: "start-timeout" } as const;
    this.#halt(resource, reason, false, { symptom: why, ...code });
  }

  /**
   * Handles a failed resource by restarting it in place or, if no restart is left, failing the
   * group.
   */
  #fail(now: number, resource: number, reason: string, { hard, hang }: Finished = {}): void {
    const slot = this.#slots[resource]!;
    if (this.#goal === "down" || this.#halted) return;
    const { id } = slot.config;
    slot.cause ??= reason;
    if (this.#held) {
      slot.pending = reason;
      const text = `${id}: ${reason}. No action is taken until maintenance mode ends`;
      return this.#out.note("error", "failed-held", resource, text);
    }
    const isGroup = hang === "restartGroup" || hang === "failover";
    const from = isGroup ? firstSuspect(this.#slots, resource) : resource;
    this.#rewind = Math.min(this.#rewind, from);
    const facts = { symptom: reason };
    // Storage keeps its restarts in place, because its retry would wait as long as the ban.
    if (this.#probation !== null && !slot.config.isStorage) {
      return this.#halt(resource, `${id}: ${reason}`, hard, facts);
    }
    const { attempt, text } = claimRestart(slot, now, reason, hard || hang === "failover");
    if (attempt === null) {
      this.#out.note("error", "restarts-used-up", resource, text);
      return this.#halt(resource, text, hard, facts);
    }
    this.#retryAt = Math.max(this.#retryAt, now + backoff(attempt));
    this.#out.note("warning", "restart", resource, text);
    this.#rewindTo(now, from, `${id}, which it depends on, failed`);
  }

  #rewindTo(now: number, resource: number, reason: string): void {
    this.#rewind = Math.min(this.#rewind, resource);
    for (const { operation, isKept } of this.#slots.slice(resource)) {
      if (operation?.action === "start" && !isKept) this.#out.abort(now, operation, reason);
    }
  }

  #halt(index: number, reason: string, isHard = false, known?: FailureFacts): void {
    this.#halted = true;
    const resource = this.#slots[index]!.config.id;
    const facts = { ...known, resource, ...retryFacts(this.#slots, this.#rewind, isHard) };
    this.#out.add({ type: this.#started ? "failed" : "startFailed", reason, facts });
  }

  #checkDeadlines(now: number): void {
    this.#slots.forEach((slot) => {
      for (const operation of [slot.operation, slot.monitor]) {
        if (operation === null || now < operation.deadline) continue;
        if (operation.aborted === null) this.#out.timeOut(now, operation);
        else {
          operation.aborted += " and could not be aborted";
          this.#handleFinished(now, operation.id, { failure: operation.aborted, unclean: true });
        }
      }
    });
  }

  /** Begins the next operation towards the goal, unless one is in progress. */
  #advance(now: number): void {
    if (this.#slots.some((slot) => slot.operation !== null)) return;
    if (this.#stopping && this.#waitsForLocks) return;
    // Adopt leftover resources first, even in maintenance mode. A resource that must stop may be
    // blocked until its volume is served.
    const left = nextAdoption(this.#slots, this.#halted);
    if (left >= 0 && !this.#stopping) {
      if (this.#goal === "up" && !this.#suspended) this.#out.run(now, left, "start");
      return;
    }
    if (this.#goal === "up" && (this.#halted || (this.#lost && this.#suspended))) return;
    const down = this.#goal === "down" ? 0 : this.#held ? Infinity : this.#rewind;
    const resource = this.#slots.findLastIndex((slot, index) =>
      index >= down && slot.state !== "stopped" && !slot.givenUp &&
      !(this.#goal === "up" && keepsRunning(slot))
    );
    if (resource >= 0) return this.#out.run(now, resource, this.#forced ? "forcedStop" : "stop");
    this.#replace();
    if (this.#goal === "down") return this.#finishStop(now);
    if (this.#suspended) return;
    if (!this.#held) {
      if (now < this.#retryAt) return this.#monitor(now);
      this.#rewind = Infinity;
      for (const slot of this.#slots) slot.isKept &&= this.#replacement !== null;
      this.#lost = false;
      this.#retryAt = 0;
      const next = this.#slots.findIndex((slot, index) =>
        slot.state === "stopped" && this.#isWanted(index)
      );
      if (next >= 0 && !this.#slots.some(isRising)) return this.#out.run(now, next, "start");
    }
    const isUp = this.#slots.every((slot, index) =>
      slot.state === "running" || (this.#held && slot.pending !== null) || !this.#isWanted(index)
    );
    const isReady = !this.#started && isUp && !this.#slots.some(isRising);
    if (isReady && this.#probation?.isPassed(this.#slots, now) !== false) {
      [this.#started, this.#probation] = [true, null];
      this.#out.add({ type: "started" });
    }
    this.#monitor(now);
  }

  #monitor(now: number): void {
    this.#slots.forEach((slot, index) => {
      if (slot.monitor === null && this.#mayMonitor(slot) && now >= slot.nextMonitor) {
        this.#out.run(now, index, "monitor");
      }
    });
  }

  /**
   * Swaps in the new resources once the old ones have stopped. One that survived its stop is kept,
   * because only its old configuration can stop it.
   */
  #replace(): void {
    if (this.#replacement === null || (this.#only !== null && this.#goal === "up")) return;
    const [{ from }, slots] = [this.#replacement, newSlots(this.#slots, this.#replacement)];
    if (slots === null) return;
    this.#replacement = null;
    this.#slots.splice(from, Infinity, ...slots);
    this.#out.add({ type: "replaced", from });
  }

  #finishStop(now: number): void {
    if (!this.#stopping) return;
    this.#stopping = false;
    this.#forced = false;
    this.#started = false;
    this.#halted = false;
    this.#suspended = false;
    this.#out.add({ type: "stopped", clean: this.#clean });
    for (const slot of this.#slots) slot.pending = null;
    const again = this.#queuedStart;
    if (again === null) return;
    this.#queuedStart = null;
    this.#handleStart(again);
    this.#advance(now);
  }

  /** Only a forced stop, which follows the loss of the lease, cannot wait. */
  get #waitsForLocks(): boolean {
    return this.#isBlocked && !this.#forced;
  }

  #isWanted(resource: number): boolean {
    return this.#only?.includes(resource) ?? true;
  }

  #mayMonitor(slot: Slot): boolean {
    const watched = slot.state === "running" || (this.#held && slot.state === "failed");
    // A retry cannot succeed if an earlier resource has failed, so that is checked between retries.
    const isSettled = this.#probation !== null ||
      (this.#started || isRising(slot)) && (this.#rewind === Infinity || this.#held);
    return slot.config.monitorInterval > 0 && watched && isSettled && this.#goal === "up" &&
      !this.#suspended && !this.#isBlocked && !this.#halted;
  }
}
