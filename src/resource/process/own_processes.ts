/** Checks that a service whose status is "dead" really has no processes left. */

import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";
import { type Origin, serviceProcesses } from "./marked.ts";
import { StartMark } from "./start_mark.ts";

/**
 * The processes that a start has left. A status that exits with 1 or 2 means "dead" by LSB, but many scripts
 * exit so when they could not find out; and what systemd or a container engine runs for a script has no mark of
 * the agent. A service that is taken for dead and is not gets a second copy elsewhere. So that word counts only
 * where processes of the service were seen, and all of them have ended. The next run of the agent knows them, too.
 */
export class OwnProcesses {
  readonly #id: string;
  readonly #instance: string | undefined;
  /** A look at all processes takes milliseconds, which no start waits for. */
  #seen: Promise<readonly ProcessIdentity[]>;
  #isSettled = true;
  /** Under a guard, a status or stop command that runs during a look can be told from the service. */
  readonly #origin: Origin;
  readonly #mark: StartMark;
  #epoch: number | null;

  constructor(id: string, { instance, runtimeDir, guard }: ResourceContext) {
    this.#id = id;
    this.#instance = instance;
    this.#origin = guard === undefined ? "any" : "start";
    this.#mark = new StartMark(id, runtimeDir);
    const left = this.#mark.read();
    this.#epoch = left?.epoch ?? null;
    this.#seen = Promise.resolve(left?.seen ?? []);
  }

  /** Of the start, by this run or an earlier one, that no stop has followed; null: there is none. */
  get epoch(): number | null {
    return this.#epoch;
  }

  /** A start begins. */
  starting(epoch = 0): void {
    this.#epoch = epoch;
    this.#mark.write({ epoch, seen: [] });
  }

  /** Nothing is left to stop. */
  stopped(): void {
    this.#epoch = null;
    this.#mark.write(null);
  }

  /** A start has ended. */
  started(): void {
    this.#isSettled = false;
    this.#seen = this.#seen.then((earlier) => earlier.filter(isRunning));
    this.#look();
  }

  /** The service was found running: what its first processes have started since belongs to it, too. */
  runs(): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#look();
  }

  /** Whether there were some, and none is left. */
  async areGone(): Promise<boolean> {
    const seen = await this.#seen;
    return seen.length > 0 && !seen.some(isRunning) && (await this.#find("any")).length === 0;
  }

  #look(): void {
    const found = this.#find(this.#origin).catch(() => []);
    this.#seen = Promise.all([this.#seen, found]).then((all) => {
      const seen = all.flat();
      if (this.#epoch !== null) this.#mark.write({ epoch: this.#epoch, seen });
      return seen;
    });
  }

  async #find(origin: Origin): Promise<readonly ProcessIdentity[]> {
    if (this.#instance === undefined) return [];
    return await serviceProcesses(this.#id, this.#instance, origin);
  }
}
