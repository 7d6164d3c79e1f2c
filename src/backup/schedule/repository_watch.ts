/** Runs `bascule backup check`, so that a wrong key or repository is noticed before it is needed. */
import { boottimeMs } from "../../os/clock.ts";
import type { CopyProblem } from "../../status/backup_status.ts";
import type { ScheduleParts } from "./backup_schedule.ts";
import { runCopy } from "./copy_command.ts";
import { destinationOf } from "./destination.ts";

/** The polling interval, and the timeout of one check, in milliseconds. */
const INTERVAL = 2000;
const TIMEOUT_MS = 120_000;
/** The delay between two checks doubles within these bounds while they fail. */
const DELAY = { least: 60_000, most: 3_600_000 } as const;

type Parts = Pick<ScheduleParts, "context" | "node" | "volume" | "report">;

/**
 * Checks at the start, when the key file changes, when the other node has seen a change in the
 * repository, and at least once an hour. The command records its result on the repository itself.
 */
export class RepositoryWatch {
  readonly volume: string;
  problems: CopyProblem[] = [];
  readonly #parts: Parts;
  readonly #file: string | undefined;
  readonly #timer = setInterval(() => this.#tick(), INTERVAL);
  readonly #closing = new AbortController();
  #isBusy = false;
  #last = { key: "", news: "", at: -Infinity, delay: 0 };

  constructor(parts: Parts, file?: string) {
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
    const key = this.#file === undefined ? "" : await Deno.stat(this.#file)
      .then(({ ino, ctime }) => `${ino} ${ctime?.getTime()}`, () => "missing");
    const [last, news] = [this.#last, this.#news() ?? this.#last.news];
    if (key === "" && news === "") return;
    const waited = key === last.key && news === last.news ? last.delay : 0;
    if (signal.aborted || boottimeMs() < last.at + waited) return;
    const { outcome } = await runCopy(
      { config, node, volume, task: "check", patience: TIMEOUT_MS },
      signal,
    );
    // An unreachable repository does not change the result on the same file.
    if (outcome === "wrong-key") this.problems = ["backup-key-wrong"];
    else if (outcome === "done" || key !== last.key) this.problems = [];
    const delay = outcome === "done" ? DELAY.most : Math.min(2 * waited || DELAY.least, DELAY.most);
    this.#last = { key, news, at: boottimeMs(), delay };
  }

  /** Changes whenever the result may. It is null while no Primary could record a result. */
  #news(): string | null {
    const { role, frozen, store } = this.#parts.report() ?? {};
    if (!store?.lineage || (role === "Primary" ? frozen : !store.peer)) return null;
    const { version, accepted, problem, others } = destinationOf(this.#parts, "backup");
    // The other node may have seen the repository vanish and return during one check of this node.
    // Its sighting is then the same as before, and only the version shows that the problem is stale.
    return JSON.stringify([store.lineage, accepted, others, problem && version]);
  }
}
