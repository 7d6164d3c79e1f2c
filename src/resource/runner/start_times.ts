/**
 * Keeps the time that the starts of a group's services have earned on this node (see
 * `health/start_time.ts`), also for the next agent process. Each node learns from its own attempts.
 */
import { createHash } from "node:crypto";
import type { ResourceConfig } from "../../config/types.ts";
import { readTextOrEmpty, tryRemove } from "../../os/best_effort.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";
import { every } from "../../os/process/periodic.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Attempt, nextLeastTime, type StartPhase } from "../health/start_time.ts";
import type { ResourceContext } from "../kind.ts";

/** A start that fails sooner, in milliseconds, has probably crashed, and its time is not worth a report. */
const NOTABLE = 10_000;
const POLL_MS = 1000;

/** What the record needs from the group's runner. */
export interface StartTimePorts {
  context(): Pick<ResourceContext, "node" | "group" | "runtimeDir" | "runsElsewhere">;
  note(rule: "start-prolonged", text: string, index: number): void;
}

/** The times belong to the ids of the resources, so they outlast a push that replaces a resource. */
export class StartTimes {
  readonly #ports: StartTimePorts;
  readonly #known = new Map<string, number>();
  #endPolling: (() => void) | undefined;
  #notElsewhereAt = 0;

  constructor(ports: StartTimePorts) {
    this.#ports = ports;
  }

  /** The least milliseconds that the next attempt gets. */
  least(id: string, phase: StartPhase): number {
    const key = `${phase} ${id}`;
    if (!this.#known.has(key)) {
      const path = this.#pathOf(key);
      this.#known.set(key, path && Number(readTextOrEmpty(path)) || 0);
    }
    return this.#known.get(key)!;
  }

  /** Learns from an attempt of the resource at `index`. */
  record(config: ResourceConfig, index: number, phase: StartPhase, attempt: Attempt): void {
    const before = this.least(config.id, phase);
    const least = nextLeastTime(before, attempt);
    this.#store(config.id, phase, least);
    if (least <= before || attempt.duration < Math.min(NOTABLE, config.startTimeout / 2)) return;
    const seconds = (milliseconds: number) => Math.round(milliseconds / 1000);
    const text = `${config.id} may still have been working when its start ended after ` +
      `${seconds(attempt.duration)} s. Its next start on ${this.#ports.context().node} gets at ` +
      `least ${seconds(least)} s`;
    this.#ports.note("start-prolonged", text, index);
  }

  /** An attempt in progress keeps its time, and earns twice as much if that is not enough. */
  forget(id: string): void {
    this.#store(id, "action", 0);
    this.#store(id, "answer", 0);
  }

  close(): void {
    this.#endPolling?.();
    this.#endPolling = undefined;
  }

  /**
   * Forgets a time once the group has run on another node for longer. The recovery has then ended, or
   * that node has earned more. Otherwise a later start on this node could delay a failover for hours.
   */
  #expire(): void {
    if (!this.#ports.context().runsElsewhere?.()) this.#notElsewhereAt = runningMs();
    const elsewhereFor = runningMs() - this.#notElsewhereAt;
    for (const [key, least] of this.#known) {
      if (least > 0 && least < elsewhereFor) this.#set(key, 0);
    }
    if (this.#known.values().every((least) => least === 0)) this.close();
  }

  #store(id: string, phase: StartPhase, least: number): void {
    if (least !== this.least(id, phase)) this.#set(`${phase} ${id}`, least);
    if (least === 0 || this.#ports.context().runsElsewhere === undefined) return;
    this.#notElsewhereAt = runningMs();
    this.#endPolling ??= every(POLL_MS, () => this.#expire());
  }

  #set(key: string, least: number): void {
    this.#known.set(key, least);
    const path = this.#pathOf(key);
    if (path === undefined) return;
    try {
      if (least === 0) tryRemove(path);
      else replaceVolatileFile(path, `${least}\n`);
    } catch {
      // Without the file, the next agent process begins with the configured timeouts again.
    }
  }

  #pathOf(key: string): string | undefined {
    const { runtimeDir, group } = this.#ports.context();
    const digest = createHash("sha256").update(`${group} ${key}`).digest("hex").slice(0, 16);
    return runtimeDir && `${runtimeDir}/start-time.${digest}`;
  }
}
