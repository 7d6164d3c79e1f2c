/**
 * Stores the voter's state on disk. `voter.log` holds what this voter has promised and accepted.
 * `voter.mark` holds the length of the log up to which answers may have been sent. The formats are
 * defined in `wire/voter_log.ts`.
 *
 * A promise that was sent must never be lost. The record is therefore appended and synced first,
 * then the mark is synced, and only then does {@linkcode VoterStore.append} return. A crash in
 * between leaves either a valid record beyond the mark, which is kept although no node has seen it,
 * or an incomplete record, which is removed.
 *
 * Opening the store rewrites the log into a new file. This drops obsolete records and ensures that
 * the content is on the disk, not only in a cache left by a failed fsync.
 *
 * The log is preallocated with zeros, so a node whose disk is full can continue and restart. It
 * also means that a record waits only for its own bytes. Growing the file would wait until the file
 * system has flushed the writes of other programs, which can delay heartbeats for seconds.
 */
import { Buffer } from "node:buffer";
import type { StateName } from "../../base/state_entries.ts";
import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import type { VoterLogRecord } from "../../protocol/messages.ts";
import { replaceFile, syncDirectory, writeAt } from "../../os/disk/durable_file.ts";
import { replaceUrgentFile, UrgentFile } from "../../os/disk/urgent_file.ts";
import {
  appendRecord,
  compactRecords,
  decodeMark,
  encodeMark,
  type LogState,
  MARK_BYTES,
  readLog,
  recordSlot,
  writeLog,
} from "../../wire/voter_log.ts";
import { lockAfterExit } from "../../os/process/blocked_exit.ts";
import { AgentError } from "../agent_error.ts";

const LOG: StateName = "voter.log";
const MARK: StateName = "voter.mark";
const LOCK: StateName = "voter.lock";
/**
 * The size in bytes above which the log is compacted at run time. The same amount is preallocated.
 */
const REWRITE_ABOVE = 1024 * 1024;

/** Returns an id for a voter that has no stored state: 64 random bits in hexadecimal. */
export function freshVoterId(): string {
  return crypto.getRandomValues(new Uint8Array(8)).toHex();
}

/** The options of {@linkcode VoterStore.open}. */
export interface VoterStoreOptions {
  /** Overrides the size in bytes above which the log is compacted. Used by tests. */
  readonly rewriteAbove?: number;
  /** Returns why the records belong to a different node, or null if they are this node's. */
  readonly foreign?: (records: readonly VoterLogRecord[]) => string | null;
}

/** The opened store, and the state that was recovered from it. */
export interface VoterStoreOpening {
  readonly store: VoterStore;
  /** The compacted records in log order. Empty if the state is new or was lost. */
  readonly records: readonly VoterLogRecord[];
  /** The id in the identity record, or null if this voter has no state and needs a new id. */
  readonly voterId: string | null;
  /** Why an earlier state could not be read. The files were moved aside under the given names. */
  readonly lost?: { readonly reason: string; readonly kept: readonly string[] };
  /**
   * A log message, set if an incomplete record was removed. No answer was ever sent for that
   * record.
   */
  readonly torn?: string;
}

/** The open voter log. A lock restricts it to one process at a time. */
export class VoterStore {
  readonly #dir: string;
  readonly #lock: Deno.FsFile;
  readonly #live = new Map<string, VoterLogRecord>();
  readonly #rewriteAbove: number;
  #log: UrgentFile;
  readonly #mark: UrgentFile;
  #state: LogState;
  #failure: string | null = null;
  #reserves = false;
  #isAppending = false;
  #isClosed = false;

  /** Use {@linkcode VoterStore.open}. */
  private constructor(
    dir: string,
    lock: Deno.FsFile,
    generation: number,
    records: readonly VoterLogRecord[],
    rewriteAbove: number,
  ) {
    this.#dir = dir;
    this.#lock = lock;
    this.#rewriteAbove = rewriteAbove;
    for (const record of records) this.#live.set(recordSlot(record), record);
    const written = writeLog(generation, records);
    replaceFile(dir, LOG, written.bytes).close();
    this.#state = written.state;
    using mark = openMark(dir);
    writeAt(mark, 0, encodeMark(this.#state));
    mark.syncDataSync();
    this.#log = UrgentFile.openSync(`${dir}/${LOG}`, "r+");
    try {
      this.#mark = UrgentFile.openSync(`${dir}/${MARK}`, "r+");
    } catch (error) {
      this.#log.close();
      throw error;
    }
  }

  /**
   * Opens the state in `dir`, which is created if it is missing. Throws if another process holds
   * the lock, if the log has an incompatible version, or on a disk error. The message explains how
   * to recover.
   */
  static open(
    dir: string,
    options: VoterStoreOptions = {},
  ): VoterStoreOpening {
    Deno.mkdirSync(dir, { recursive: true, mode: 0o700 });
    const lock = Deno.openSync(`${dir}/${LOCK}`, { create: true, write: true, mode: 0o600 });
    try {
      if (!lock.tryLockSync(true)) {
        const left = lockAfterExit(`${dir}/${LOCK}`, lock.statSync());
        throw new AgentError(
          left !== null
            ? `${left}. No agent can start until that disk or snapshot store responds. ` +
              "Repair the device, or reboot the node"
            : `${dir}/${LOCK} is locked by another process. Only one agent can use a state ` +
              "directory. Stop the other agent, or select a different directory with --state-dir",
        );
      }
      const { rewriteAbove = REWRITE_ABOVE, foreign = () => null } = options;
      const create: Create = (generation, records) =>
        new VoterStore(dir, lock, generation, records, rewriteAbove);
      return openLocked(dir, create, foreign);
    } catch (error) {
      lock.close();
      throw error;
    }
  }

  /**
   * Appends records without blocking this thread, and resolves when they are durable. Calls must
   * not overlap. After a disk error, this and all later calls reject and the agent must restart,
   * because the file's content is unknown after a failed fsync.
   */
  async append(...records: readonly VoterLogRecord[]): Promise<void> {
    if (this.#failure !== null) throw new AgentError(this.#failure);
    if (this.#isClosed) throw new AgentError(`the voter's log in ${this.#dir} is closed`);
    this.#isAppending = true;
    try {
      if (this.#state.length > this.#rewriteAbove) await this.#compact();
      const offset = this.#state.length;
      const pieces: Uint8Array[] = [];
      for (const record of records) {
        const { bytes, state } = appendRecord(this.#state, record);
        pieces.push(bytes);
        this.#state = state;
        const slot = recordSlot(record);
        // Delete the entry first, so that the map stays in log order.
        this.#live.delete(slot);
        this.#live.set(slot, record);
      }
      await this.#log.write(offset, Buffer.concat(pieces));
      await this.#log.sync("data");
      await this.#putMark();
      if (this.#isClosed) throw new Error("it has been closed");
    } catch (error) {
      this.#failure = `cannot write the voter's log in ${this.#dir} ` +
        `(${errorMessage(error)}). Repair the disk or free ` +
        "space on it, then start the agent again";
      throw new AgentError(this.#failure, { cause: error });
    } finally {
      this.#isAppending = false;
      if (this.#isClosed) this.close();
    }
  }

  /**
   * Discards an outdated voter state by moving its files aside, and throws. The next agent process
   * starts with an empty state.
   */
  forget(reason: string): never {
    const kept = moveAside(this.#dir);
    this.#failure =
      `${reason}. Start the agent again. It can vote once the other voters have admitted it ` +
      `again. The old files were kept as ${kept.join(", ")}`;
    throw new AgentError(this.#failure);
  }

  /**
   * Preallocates the log with zeros. Call this after all other writes at startup, because on a full
   * disk they need the space that the previous preallocation has freed.
   */
  reserve(): void {
    this.#reserves = true;
    using log = Deno.openSync(`${this.#dir}/${LOG}`, { write: true });
    try {
      writeAt(log, this.#state.length, new Uint8Array(this.#rewriteAbove));
    } catch (error) {
      ignoreFullDisk(error);
    }
    log.syncSync();
  }

  /**
   * Closes the files and lets another process open them. An append in progress keeps the lock until it
   * ends, because its writes could otherwise land in the files of the next process.
   */
  close(): void {
    this.#isClosed = true;
    if (this.#isAppending) return;
    this.#log.close();
    this.#mark.close();
    this.#lock.close();
  }

  /** The heartbeats continue meanwhile. The sync of the next record also allocates the zeros. */
  async #compact(): Promise<void> {
    await this.#log.truncate(this.#state.length);
    const { bytes, state } = writeLog(this.#state.generation + 1, [...this.#live.values()]);
    // Closing a file that has been replaced would free its blocks on this thread.
    this.#log.close();
    this.#log = await replaceUrgentFile(this.#dir, LOG, bytes);
    this.#state = state;
    await this.#putMark();
    if (!this.#reserves) return;
    const zeros = new Uint8Array(this.#rewriteAbove);
    await this.#log.write(state.length, zeros).catch(ignoreFullDisk);
  }

  async #putMark(): Promise<void> {
    await this.#mark.write(0, encodeMark(this.#state));
    await this.#mark.sync("data");
  }
}

function ignoreFullDisk(error: unknown): void {
  if (!hasErrorCode(error, "ENOSPC")) throw error;
}

type Create = (generation: number, records: readonly VoterLogRecord[]) => VoterStore;

function openLocked(
  dir: string,
  create: Create,
  foreign: NonNullable<VoterStoreOptions["foreign"]>,
): VoterStoreOpening {
  const bytes = readIfThere(`${dir}/${LOG}`);
  if (bytes === null && readIfThere(`${dir}/${MARK}`) === null) {
    return { store: create(1, []), records: [], voterId: null };
  }
  const markBytes = readIfThere(`${dir}/${MARK}`);
  const reading = bytes === null
    ? { outcome: "lost" as const, detail: `${LOG} is missing`, records: [] }
    : readLog(bytes, markBytes === null ? null : decodeMark(markBytes));
  if (reading.outcome === "foreign") {
    throw new AgentError(
      `${dir}/${LOG}: ${reading.detail}. Use the version of bascule that wrote this file`,
    );
  }
  if (reading.outcome === "lost") return startWithEmptyState(dir, create, reading.detail);
  const records = compactRecords(reading.records);
  const copied = foreign(records);
  if (copied !== null) return startWithEmptyState(dir, create, copied);
  if (bytes!.length > reading.validLength) truncateLog(`${dir}/${LOG}`, reading.validLength);
  const identity = records.find((record) => record.kind === "identity");
  return {
    store: create(reading.state!.generation + 1, records),
    records,
    voterId: identity?.voterId ?? null,
    ...(reading.outcome === "torn" ? { torn: reading.detail } : {}),
  };
}

function startWithEmptyState(dir: string, create: Create, reason: string): VoterStoreOpening {
  const kept = moveAside(dir);
  return { store: create(1, []), records: [], voterId: null, lost: { reason, kept } };
}

/** Truncates the old log, which frees its preallocated space for the new log. */
function truncateLog(path: string, length: number): void {
  const log = Deno.openSync(path, { write: true });
  try {
    log.truncateSync(length);
  } finally {
    log.close();
  }
}

/**
 * Opens the mark file. Its directory entry is synced now, because only its content is synced later.
 */
function openMark(dir: string): Deno.FsFile {
  const mark = Deno.openSync(`${dir}/${MARK}`, { create: true, write: true, mode: 0o600 });
  try {
    if (mark.statSync().size !== MARK_BYTES) mark.truncateSync(0);
    syncDirectory(dir);
  } catch (error) {
    mark.close();
    throw error;
  }
  return mark;
}

/** Renames the unusable files with the first free number, to keep them for diagnosis. */
function moveAside(dir: string): string[] {
  for (let number = 1; number < 10_000; number++) {
    if (readIfThere(`${dir}/${LOG}.lost-${number}`) !== null) continue;
    if (readIfThere(`${dir}/${MARK}.lost-${number}`) !== null) continue;
    const kept: string[] = [];
    for (const file of [LOG, MARK]) {
      const from = `${dir}/${file}`;
      if (readIfThere(from) === null) continue;
      Deno.renameSync(from, `${from}.lost-${number}`);
      kept.push(`${from}.lost-${number}`);
    }
    syncDirectory(dir);
    return kept;
  }
  throw new AgentError(`${dir} contains too many ${LOG}.lost-N files. Review and remove them`);
}

function readIfThere(path: string): Uint8Array | null {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return null;
    throw error;
  }
}
