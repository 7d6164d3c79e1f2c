/**
 * Flushes the file systems that the groups have mounted.
 *
 * A volume replicates blocks, but Linux keeps the data of a program that does not call fsync(2) in its
 * page cache for up to 35 s. A failover would lose those files, although clients were told that they are
 * stored. Each file system is therefore flushed as soon as a written file is closed or a name changes,
 * and otherwise once a second. No client waits for these flushes.
 *
 * - `group_flushes.ts` follows the starts and stops of one group's mounts.
 * - `flusher_process.ts` supervises a process, whose entry point is `job.ts`. The flushes need that
 *   process, because an agent that is blocked on its own device could neither exit nor restart.
 * - `flush_loop.ts` flushes one file system, as often as `pace.ts` and `closed_files.ts` allow.
 * - `permit.ts` keeps a flush and an unmount apart.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { every } from "../../os/process/periodic.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Caveat } from "../caveat.ts";
import { spawnJob } from "../process/job.ts";
import { FlusherProcess } from "./flusher_process.ts";
import type { FlushOrder, FlushReport } from "./messages.ts";
import { grantPermit } from "./permit.ts";

/**
 * Deno has 32 threads for blocking calls, and each blocked flush occupies one. With more mounts in a
 * process, frozen volumes would hold up the flushes of healthy ones.
 */
const MOUNTS_PER_PROCESS = 28;
const REPORT_INTERVAL_MS = 1000;
/** The pace alone leaves data unflushed for at most 5 s and two flushes. */
const BEHIND_MS = 20_000;

/** A mounted file system, as its group describes it. */
export interface FlushedMount extends Omit<FlushOrder, "id"> {
  /** A push can turn the flushes off and on while the file system stays mounted. */
  isEnabled(): boolean;
  log(level: "info" | "warning", text: string): void;
}

/** Why written files may not have reached the disk. It is empty if there is no reason. */
export type FlushProblem = Pick<Caveat, "unflushed" | "flushFailure">;

/** The flushes of one mount. Disposing of this ends them, except for one that is in progress. */
export interface Flushing extends Disposable {
  problem(): FlushProblem;
  /** An administrator has seen the report of a write error. */
  acknowledge(): void;
}

interface Entry {
  readonly mount: FlushedMount;
  readonly order: FlushOrder;
  /** The running time before which everything that was written is durable, as far as is known. */
  flushedAt: number;
  error: string | undefined;
  /** The kernel reports a write error once, and never writes those data again. */
  hadWriteError: boolean;
  isTimerOnly: boolean;
}

interface Shard {
  readonly process: FlusherProcess;
  readonly entries: Map<number, Entry>;
}

/** The flushes of all groups on this node. */
export class Flusher {
  readonly #spawn: () => Promise<Deno.ChildProcess>;
  readonly #shards: Shard[] = [];
  #lastId = 0;
  #endTimer: (() => void) | undefined;

  /** @param entry the main module, if the program runs from its sources */
  constructor(entry?: string) {
    this.#spawn = () => spawnJob("flush", "--session", { cwd: "/" }, entry);
  }

  /** Begins to flush a file system. It neither waits nor throws. */
  add(mount: FlushedMount): Flushing {
    const { path, device, source, permit } = mount;
    const order = { id: ++this.#lastId, path, device, source, permit };
    const entry: Entry = {
      mount,
      order,
      flushedAt: runningMs(),
      error: undefined,
      hadWriteError: false,
      isTimerOnly: false,
    };
    const shard = this.#shards.find(({ entries }) => entries.size < MOUNTS_PER_PROCESS) ??
      this.#addShard();
    shard.entries.set(order.id, entry);
    this.#update(shard);
    this.#endTimer ??= every(REPORT_INTERVAL_MS, () => {
      for (const each of this.#shards) this.#update(each);
    });
    return {
      problem: () => problemOf(entry),
      acknowledge: () => void (entry.hadWriteError = false),
      [Symbol.dispose]: () => this.#remove(shard, order.id),
    };
  }

  #remove(shard: Shard, id: number): void {
    shard.entries.delete(id);
    this.#update(shard);
    if (this.#shards.some(({ entries }) => entries.size > 0)) return;
    this.#endTimer?.();
    this.#endTimer = undefined;
  }

  #addShard(): Shard {
    const entries = new Map<number, Entry>();
    const process = new FlusherProcess({
      spawn: this.#spawn,
      reported: (reports) => reports.forEach((each) => takeReport(entries.get(each.id), each)),
      failed: (reason) => entries.forEach((each) => setError(each, `the flusher ${reason}`)),
    });
    this.#shards.push({ process, entries });
    return { process, entries };
  }

  #update({ process, entries }: Shard): void {
    const orders: FlushOrder[] = [];
    for (const entry of entries.values()) {
      if (!entry.mount.isEnabled()) {
        entry.flushedAt = runningMs();
        continue;
      }
      try {
        // This is repeated, so that a deleted permit does not end the flushes.
        grantPermit(entry.order.permit);
        orders.push(entry.order);
      } catch (error) {
        setError(entry, errorMessage(error));
      }
    }
    process.follow(orders);
  }
}

function takeReport(entry: Entry | undefined, report: FlushReport): void {
  if (entry === undefined) return;
  const { age, error, writeErrors, isTimerOnly } = report;
  if (writeErrors > 0 && !entry.hadWriteError) {
    entry.hadWriteError = true;
    entry.mount.log("warning", problemOf(entry).flushFailure!);
  }
  if (age !== undefined) entry.flushedAt = runningMs() - age;
  // A new process has no result before its first flush.
  if (age !== undefined || error !== undefined) setError(entry, error);
  if (!isTimerOnly || entry.isTimerOnly) return;
  entry.isTimerOnly = true;
  const text = `${entry.order.path} is flushed only once a second, because the kernel does not ` +
    "report its changes with fanotify";
  entry.mount.log("info", text);
}

function setError(entry: Entry, error: string | undefined): void {
  const isNew = error !== undefined && error !== entry.error;
  entry.error = error;
  if (isNew) entry.mount.log("warning", `a flush has failed: ${error}`);
}

function problemOf({ order, flushedAt, error, hadWriteError }: Entry): FlushProblem {
  if (hadWriteError) {
    const loss = `the kernel could not write some data of ${order.path}, so files may be damaged`;
    return { flushFailure: loss };
  }
  if (runningMs() - flushedAt < BEHIND_MS) return {};
  const lag = `${order.path} has not been flushed for more than ${BEHIND_MS / 1000} s`;
  if (error !== undefined) return { flushFailure: `${lag}: ${error}` };
  return { unflushed: `${lag}: its disk is too slow or does not respond` };
}
