/** Checks that a service whose status is "dead" really has no processes left. */

import { errorMessage } from "../../base/errors.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";
import { type Origin, serviceProcesses } from "./marked.ts";
import { StartMark } from "./start_mark.ts";

/**
 * Tracks the processes that a start has left running, also across agent restarts.
 *
 * In LSB, a status of 1 or 2 means "dead", but many scripts also use these codes when they cannot
 * tell. Processes that systemd or a container engine starts for a script carry no mark of the
 * agent. If a running service were considered dead, another node would start a second copy. "Dead"
 * is therefore trusted only if processes of the service were seen and all of them have exited.
 */
export class OwnProcesses {
  readonly #id: string;
  readonly #log: ResourceContext["log"];
  readonly #instance: string | undefined;
  /** The processes seen so far. */
  #seen: Promise<readonly ProcessIdentity[]>;
  #isSettled = true;
  /** Only under a guard can the service be distinguished from its status and stop commands. */
  readonly #origin: Origin;
  readonly #mark: StartMark;
  #epoch: number | null;

  constructor(id: string, { instance, runtimeDir, guard, log }: ResourceContext) {
    this.#id = id;
    this.#log = log;
    this.#instance = instance;
    this.#origin = guard === undefined ? "any" : "start";
    this.#mark = new StartMark(id, runtimeDir, log);
    const left = this.#mark.read();
    this.#epoch = left?.epoch ?? null;
    this.#seen = Promise.resolve(left?.seen ?? []);
  }

  /**
   * The epoch in which this or a previous agent process started the service, or null if it has been
   * stopped since.
   */
  get epoch(): number | null {
    return this.#epoch;
  }

  /** Records that a start is beginning. */
  starting(epoch = 0): void {
    this.#epoch = epoch;
    this.#mark.write({ epoch, seen: [] });
  }

  /** Records that the service has stopped completely. */
  stopped(): void {
    this.#epoch = null;
    this.#mark.write(null);
  }

  /** Scans for the service's processes after a start has finished. */
  async started(): Promise<void> {
    this.#isSettled = false;
    this.#seen = this.#seen.then((earlier) => earlier.filter(isRunning));
    await this.#scan();
  }

  /**
   * Scans once more at the first successful status, to include the processes that the service has
   * started since.
   */
  async runs(): Promise<void> {
    if (this.#isSettled) return;
    this.#isSettled = true;
    await this.#scan();
  }

  /** Whether processes of the service were seen, and all of them have exited. */
  async areGone(): Promise<boolean> {
    const seen = await this.#seen;
    return seen.length > 0 && !seen.some(isRunning) && (await this.#find("any")).length === 0;
  }

  /**
   * A scan takes milliseconds, so under a guard it runs in the background. Without a guard, it must
   * finish before the next command, whose exit would otherwise count as the end of the service.
   */
  async #scan(): Promise<void> {
    const found = this.#find(this.#origin).catch((error) => {
      this.#log("warning", `${this.#id}: cannot list its processes: ${errorMessage(error)}`);
      return [];
    });
    this.#seen = Promise.all([this.#seen, found]).then((all) => {
      const seen = all.flat();
      if (this.#epoch !== null) this.#mark.write({ epoch: this.#epoch, seen });
      return seen;
    });
    if (this.#origin === "any") await this.#seen;
  }

  async #find(origin: Origin): Promise<readonly ProcessIdentity[]> {
    if (this.#instance === undefined) return [];
    return await serviceProcesses(this.#id, this.#instance, origin);
  }
}
