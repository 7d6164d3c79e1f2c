/** Runs `bascule backup check`, so that a wrong key is noticed before a failover needs it. */
import { boottimeMs } from "../../os/clock.ts";
import type { CopyProblem } from "../../status/backup_status.ts";
import { EXIT_WRONG_KEY } from "./backup_record.ts";
import type { ScheduleParts } from "./backup_schedule.ts";
import { runCopy } from "./copy_command.ts";

/** The polling interval for the key file, and the timeout of one check, in milliseconds. */
const INTERVAL = 2000;
const TIMEOUT_MS = 120_000;
/** The delay between two checks doubles within these bounds while the key is not confirmed. */
const DELAY = { least: 60_000, most: 3_600_000 } as const;

type Parts = Pick<ScheduleParts, "context" | "node" | "volume">;

/** Checks the key at the start, when its file changes, and at least once an hour. */
export class KeyWatch {
  readonly volume: string;
  problems: CopyProblem[] = [];
  readonly #parts: Parts;
  readonly #file: string;
  readonly #timer = setInterval(() => this.#tick(), INTERVAL);
  readonly #closing = new AbortController();
  #isBusy = false;
  #last = { version: "", at: -Infinity, delay: 0 };

  constructor(parts: Parts, file: string) {
    this.volume = parts.volume;
    this.#parts = parts;
    this.#file = file;
  }

  /** Ends the checks and kills a running one. */
  close(): void {
    clearInterval(this.#timer);
    this.#closing.abort("the agent is stopping");
  }

  #tick(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    void this.#check().finally(() => this.#isBusy = false);
  }

  async #check(): Promise<void> {
    const [{ context: { config }, node, volume }, { signal }] = [this.#parts, this.#closing];
    const version = await Deno.stat(this.#file)
      .then(({ ino, ctime }) => `${ino} ${ctime?.getTime()}`, () => "missing");
    const waited = version === this.#last.version ? this.#last.delay : 0;
    if (signal.aborted || boottimeMs() < this.#last.at + waited) return;
    const { code } = await runCopy(
      { config, node, volume, kind: "backup", words: ["check", volume], patience: TIMEOUT_MS },
      signal,
    );
    // An unreachable repository does not change the verdict on the same file.
    if (code === EXIT_WRONG_KEY) this.problems = ["backup-key-wrong"];
    else if (code === 0 || waited === 0) this.problems = [];
    const delay = code === 0 ? DELAY.most : Math.min(2 * waited || DELAY.least, DELAY.most);
    this.#last = { version, at: boottimeMs(), delay };
  }
}
