/** Keeps the inventories of this node current, at the cost of one lstat(2) for each file and round. */
import { withTimeout } from "../../../os/process/timers.ts";
import type { FileView } from "../../../resource/comparison/file_view.ts";
import { type Item, MISSING } from "../../../resource/comparison/inventory.ts";
import { queryWith } from "../../../resource/comparison/packages.ts";
import { Scan } from "../../../resource/comparison/scan.ts";
import type { Subject } from "../../../resource/comparison/subjects.ts";
import { showSettings } from "../../../resource/comparison/units.ts";
import type { Inventories } from "./document.ts";

/** The time for one group, in milliseconds. */
export const SCAN_TIMEOUT = 120_000;
/** No file shows a change in a directory service, or that systemd has reloaded a unit. */
const MAX_AGE = 6 * 3_600_000;
const RETRY = 60_000;

const isMissingAccount = ({ kind, value }: Item) =>
  (kind === "user" || kind === "group") && value === MISSING;

interface LastScan {
  readonly view: FileView;
  readonly until: number;
  /** How many scans in a row have had a result that may change without a trace in a file. */
  readonly early: number;
}

/** The scans of this node. Only one runs at a time. */
export class OwnInventories {
  /** Replaced whenever its content changes. */
  current: Inventories = {};
  readonly #now: () => number;
  readonly #scans = new WeakMap<Subject, LastScan>();
  readonly #closed = new AbortController();
  #busy: { readonly view: FileView; readonly since: number } | null = null;
  #isRunning = false;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Scans the subjects whose files have changed. If the previous round hangs, it reports that. */
  async refresh(subjects: ReadonlyMap<string, Subject>, covered: () => string[]): Promise<void> {
    if (this.#isRunning) return this.#reportHang(subjects);
    this.#isRunning = true;
    try {
      const found: Record<string, Inventories[string]> = {};
      for (const [key, subject] of subjects) {
        if (this.#closed.signal.aborted) return;
        const known = this.current[key];
        found[key] = known && await this.#isCurrent(subject)
          ? known
          : await this.#scan(subject, covered());
      }
      this.#publish(found);
    } finally {
      [this.#isRunning, this.#busy] = [false, null];
    }
  }

  /** Ends the programs of a running scan. */
  close(): void {
    this.#closed.abort("the agent is stopping");
  }

  async #isCurrent(subject: Subject): Promise<boolean> {
    const last = this.#scans.get(subject);
    if (last === undefined || this.#now() >= last.until) return false;
    this.#busy = { view: last.view, since: this.#now() };
    return !await last.view.hasChanged().catch(() => true);
  }

  #scan(subject: Subject, covered: readonly string[]): Promise<Inventories[string]> {
    return withTimeout(SCAN_TIMEOUT, async (signal) => {
      const unitSettings = (unit: string) => showSettings(unit, signal);
      const scan = new Scan(subject, { query: queryWith(signal), unitSettings, covered });
      this.#busy = { view: scan.view, since: this.#now() };
      const found = await scan.run();
      // An account also seems to be missing while its directory service is unreachable.
      const isDoubtful = scan.hasFailed || found.items.some(isMissingAccount);
      // A reload usually follows an edit soon, but may never come. An account of a profile may be
      // dynamic, and then never exists on a passive node.
      const isEarly = scan.awaitsReload || found.accounts?.some(isMissingAccount);
      const early = isEarly ? (this.#scans.get(subject)?.early ?? 0) + 1 : 0;
      const age = early > 0 ? Math.min(RETRY * 2 ** (early - 1), MAX_AGE) : MAX_AGE;
      const until = this.#now() + (isDoubtful ? RETRY : age);
      this.#scans.set(subject, { view: scan.view, until, early });
      return found;
    }, this.#closed.signal);
  }

  #reportHang(subjects: ReadonlyMap<string, Subject>): void {
    if (this.#busy === null || this.#now() - this.#busy.since < SCAN_TIMEOUT) return;
    const failure = `the file system of ${this.#busy.view.current} does not respond`;
    for (const subject of subjects.values()) this.#scans.delete(subject);
    this.#publish(
      Object.fromEntries(subjects.keys().map((key) => [key, { roots: [], items: [], failure }])),
    );
  }

  #publish(found: Inventories): void {
    const isSame = Object.keys({ ...this.current, ...found }).every((key) =>
      found[key] === this.current[key] ||
      JSON.stringify(found[key]) === JSON.stringify(this.current[key])
    );
    if (!isSame) this.current = found;
  }
}
