/** Collects the effects of one step of the runner: operations with deadlines, aborts and notes. */

import { withElapsed } from "../../base/phrases.ts";
import {
  ABORT_GRACE,
  type Action,
  type Operation,
  type RunnerEffect,
  type Slot,
} from "./runner_types.ts";
import { HUNG_STOPS, IDLE_STOP_TIME } from "./hang.ts";
import { hasRestartLeft } from "./restart_window.ts";
import type { Rule } from "../../explanations/rules.ts";

/** The milliseconds for which a large guest may free its memory, however short its `stop_timeout` is. */
const GUEST_EXIT_TIME = 120_000;

export class EffectCollector {
  readonly #slots: readonly Slot[];
  readonly #effects: RunnerEffect[] = [];
  #nextOperation = 1;

  constructor(slots: readonly Slot[]) {
    this.#slots = slots;
  }

  /** Returns and clears the collected effects, in order. */
  take(): RunnerEffect[] {
    return this.#effects.splice(0);
  }

  add(effect: RunnerEffect): void {
    this.#effects.push(effect);
  }

  run(now: number, resource: number, action: Action): void {
    const slot = this.#slots[resource]!;
    const { kind, startTimeout: start, stopTimeout: stop, monitorTimeout: monitor } = slot.config;
    const forcedStop = kind === "vm" ? Math.max(stop, GUEST_EXIT_TIME) : stop;
    const timeout = { start, stop, forcedStop, monitor }[action];
    const id = this.#nextOperation++;
    const operation = { id, action, began: now, deadline: now + timeout, aborted: null };
    if (action === "monitor") {
      slot.monitor = operation;
    } else {
      this.dropMonitor(slot, `superseded by ${action}`);
      slot.operation = operation;
    }
    const left = slot.state === "left";
    const isAtLimit = action === "monitor" && slot.config.healthCheck && !hasRestartLeft(slot, now);
    const ifIdle = action === "stop" && slot.isHung && HUNG_STOPS[kind];
    const facts = {
      ...(left && { left }),
      ...(isAtLimit && { isAtLimit }),
      ...(ifIdle && { ifIdle }),
    };
    this.#effects.push({ type: "run", operation: id, resource, action, ...facts });
  }

  /** Postpones the deadline of an operation, unless it has been aborted. */
  extend(id: number, milliseconds: number): void {
    for (const operation of this.#slots.flatMap((slot) => [slot.operation, slot.monitor])) {
      if (operation?.id === id && operation.aborted === null) operation.deadline += milliseconds;
    }
  }

  /** Aborts the graceful stop of a hung service that does no work, so that a forced stop follows. */
  abortIdle(now: number, id: number): void {
    const reason = `it does not answer, and has done no work for ${IDLE_STOP_TIME / 1000} s`;
    for (const { operation } of this.#slots) {
      if (operation?.id === id) this.abort(now, operation, reason);
    }
  }

  /** Aborts an operation, and gives it a grace period to finish. */
  abort(now: number, operation: Operation, reason: string): void {
    if (operation.aborted !== null) return;
    operation.aborted = reason;
    operation.deadline = now + ABORT_GRACE;
    this.#effects.push({ type: "abort", operation: operation.id, reason });
  }

  /** Aborts an operation that has reached its deadline. */
  timeOut(now: number, operation: Operation): void {
    operation.hasTimedOut = true;
    this.abort(now, operation, `timed out after ${((now - operation.began) / 1000).toFixed(1)} s`);
  }

  /** Aborts all checks and starts. If the stop has just become forced, graceful stops end too. */
  abortForStop(now: number, becomesForced: boolean): void {
    for (const slot of this.#slots) {
      this.dropMonitor(slot, "the group is stopping");
      const running = slot.operation;
      if (running?.action === "start") this.abort(now, running, "the group is stopping");
      if (running?.action === "stop" && becomesForced) {
        this.abort(now, running, "the group must stop immediately");
      }
    }
  }

  /** Withdraws every resource that other machines could reach. */
  suspendAll(): void {
    this.#slots.forEach((slot, resource) => {
      // A resource that has failed, or whose stop hangs, may still be reachable.
      const there = slot.state !== "stopped" || slot.operation?.action === "start";
      if (there && slot.config.suspends) this.add({ type: "suspend", resource });
    });
  }

  /**
   * Undoes `suspendAll`. In maintenance mode, a failed resource must be left as it was, so its
   * address is restored too.
   */
  resumeAll(isHeld: boolean): void {
    this.#slots.forEach((slot, resource) => {
      const there = slot.state === "running" || slot.operation?.action === "start" ||
        (isHeld && slot.state === "failed");
      if (there && slot.config.suspends) this.add({ type: "resume", resource });
    });
  }

  /** Aborts a health check whose result is no longer needed. */
  dropMonitor(slot: Slot, reason: string): void {
    if (slot.monitor === null) return;
    this.#effects.push({ type: "abort", operation: slot.monitor.id, reason });
    slot.monitor = null;
  }

  /** Logs that an operation has finished, and how long it took. */
  noteEnd(now: number, resource: number, { began }: Operation, rule: Rule, what: string): void {
    const { id } = this.#slots[resource]!.config;
    this.note("info", rule, resource, withElapsed(`${id} ${what}`, now - began));
  }

  /** Logs an event about a resource. */
  note(level: "info" | "warning" | "error", rule: Rule, resource: number, text: string): void {
    this.#effects.push({ type: "note", level, rule, resource, text });
  }
}
