/**
 * Counts the crashes of the agent. systemd restarts a crashed agent so quickly that the other nodes
 * may never miss it. The record is in the runtime directory, so it never waits for a disk.
 */
import type { RunHistory } from "../../cluster/queries.ts";
import { recentCrashes } from "../../status/health/crashes.ts";
import type { StatusDocument } from "../../status/types.ts";

/** The crashes since the machine booted. */
export class CrashRecord {
  readonly #path: string;
  readonly #boot: string;
  readonly #now: () => number;
  #times: readonly number[] = [];
  #run: RunHistory | null = null;

  /** @param now returns the milliseconds since the boot with the id `boot` */
  constructor(directory: string, boot: string, now: () => number) {
    this.#path = `${directory}/crashes.json`;
    this.#boot = boot;
    this.#now = now;
  }

  /**
   * Records the start of an agent. Unless `end` follows, the next agent counts a crash.
   *
   * @param count derives the history of this run from that of the previous one, if that crashed
   */
  begin(count: (crashed: RunHistory | null) => RunHistory): void {
    const { times, run } = this.#read();
    const now = this.#now();
    this.#times = recentCrashes(run === null ? times : [...times, now], now);
    this.#run = count(run);
    this.#write();
  }

  /** Records that the agent has ended in order. */
  end(): void {
    this.#run = null;
    this.#write();
  }

  /** Forgets the crashes that the status reports. The detection of a crash loop continues. */
  clear(): void {
    this.#times = [];
    this.#write();
  }

  /** The key for the status document. */
  get status(): Pick<StatusDocument, "crashes"> {
    const crashes = recentCrashes(this.#times, this.#now()).length;
    return crashes === 0 ? {} : { crashes };
  }

  #read(): { times: readonly number[]; run: RunHistory | null } {
    try {
      const { boot, times, run } = JSON.parse(Deno.readTextFileSync(this.#path));
      const numbers = run === null ? [] : [run.startedAt, run.crashes, run.withdrawnUntil];
      if (boot === this.#boot && times.concat(numbers).every(Number.isFinite)) {
        return { times, run };
      }
    } catch {
      // This is the first agent since the boot, or the record is damaged.
    }
    return { times: [], run: null };
  }

  #write(): void {
    const record = { boot: this.#boot, times: this.#times, run: this.#run };
    try {
      Deno.writeTextFileSync(this.#path, JSON.stringify(record), { mode: 0o600 });
    } catch {
      // A count that is lost is no reason to stop the agent.
    }
  }
}
