/** Finds the processes of a service, whatever its kind, and reads their efforts. */
import { type Efforts, effortsOf } from "../../os/process/effort.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { Member } from "../kind.ts";
import { withDescendants } from "../process/marked.ts";
import { processesOf, type Starter } from "../resource_processes.ts";

/** The milliseconds for finding the processes of a service, and for reading their counters. */
export const SURVEY_TIME = 3000;

/** The processes of a service at one moment. */
export interface Reading {
  readonly processes: readonly ProcessIdentity[];
  readonly efforts: Efforts;
}

/** The readings of one service during one start or stop. */
export class ServiceProbe {
  readonly #member: Member;
  readonly #starter: Partial<Starter>;
  /** A child of `su -` has no mark, and could not be found again after the exit of its parent. */
  #known: readonly ProcessIdentity[] = [];
  #hasSeenAny = false;

  constructor(member: Member, starter: Partial<Starter>) {
    this.#member = member;
    this.#starter = starter;
  }

  /**
   * Resolves to null if the work cannot be measured. That includes a service of which no process has
   * ever been visible, because it may run under another supervisor. Never rejects.
   */
  async read(): Promise<Reading | null> {
    return await waitAtMost(SURVEY_TIME, this.#read().catch(() => null)) ?? null;
  }

  async #read(): Promise<Reading | null> {
    const { config, kind } = this.#member;
    const { instance, guard } = this.#starter;
    // Both searches share one survey.
    const found = await Promise.all([
      withDescendants([...this.#known, ...kind.processes?.() ?? []]),
      instance === undefined ? [] : processesOf(config.id, { instance, guard }),
    ]);
    const byPid = new Map(found.flat().filter(isRunning).map((each) => [each.pid, each]));
    const processes = this.#known = [...byPid.values()];
    this.#hasSeenAny ||= processes.length > 0;
    const efforts = this.#hasSeenAny ? await effortsOf(byPid.keys()) : null;
    return efforts && { processes, efforts };
  }
}
