/**
 * Counts the crashes of the agent. systemd restarts a crashed agent so quickly that the other nodes
 * may never miss it. The record is in the runtime directory, so it never waits for a disk.
 */
import { recentCrashes } from "../../status/health/crashes.ts";
import type { StatusDocument } from "../../status/types.ts";

/** The crashes since the machine booted. */
export class CrashRecord {
  readonly #path: string;
  readonly #boot: string;
  readonly #now: () => number;
  #times: readonly number[] = [];

  /** @param now returns the milliseconds since the boot with the id `boot` */
  constructor(directory: string, boot: string, now: () => number) {
    this.#path = `${directory}/crashes.json`;
    this.#boot = boot;
    this.#now = now;
  }

  /** Waits for the end of the agent. Unless `ended` resolves, the next agent counts a crash. */
  async during<T>(ended: Promise<T>): Promise<T> {
    try {
      const { boot, times, running } = JSON.parse(Deno.readTextFileSync(this.#path));
      const now = this.#now();
      if (boot === this.#boot) this.#times = recentCrashes(running ? [...times, now] : times, now);
    } catch {
      // This is the first agent since the boot, or the record is damaged.
    }
    this.#write(true);
    const outcome = await ended;
    this.#write(false);
    return outcome;
  }

  /** Forgets all crashes. */
  clear(): void {
    this.#times = [];
    this.#write(true);
  }

  /** The key for the status document. */
  get status(): Pick<StatusDocument, "crashes"> {
    const crashes = recentCrashes(this.#times, this.#now()).length;
    return crashes === 0 ? {} : { crashes };
  }

  #write(running: boolean): void {
    const record = { boot: this.#boot, times: this.#times, running };
    try {
      Deno.writeTextFileSync(this.#path, JSON.stringify(record), { mode: 0o600 });
    } catch {
      // A count that is lost is no reason to stop the agent.
    }
  }
}
