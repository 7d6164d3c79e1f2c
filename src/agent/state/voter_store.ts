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
import type { VoterLogRecord } from "../../protocol/messages.ts";
import {
  replaceFile,
  replaceFileInBackground,
  syncDirectory,
  writeAt,
  writeInBackground,
} from "../../os/disk/durable_file.ts";
import {
  appendRecord,
  compactRecords,
  decodeMark,
  encodeMark,
  type LogState,
  logVersionFor,
  MARK_BYTES,
  readLog,
  recordSlot,
  writeLog,
} from "../../wire/voter_log.ts";
import { lockAfterExit } from "../../os/process/blocked_exit.ts";
import { AgentError } from "../agent_error.ts";

const LOG = "voter.log";
const MARK = "voter.mark";
const LOCK = "voter.lock";
/** Bytes of a log beyond which it is rewritten while running; so many zeros it gets to grow into. */
const REWRITE_ABOVE = 1024 * 1024;

/** The id of a voter without a state: 64 random bits, hex. */
export function freshVoterId(): string {
  return crypto.getRandomValues(new Uint8Array(8)).toHex();
}

/** How a state is opened. */
export interface VoterStoreOptions {
  /** Bytes; for tests. */
  readonly rewriteAbove?: number;
  /** Why these records are not this node's; null: they are. */
  readonly foreign?: (records: readonly VoterLogRecord[]) => string | null;
}

/** What was found at the opening. */
export interface VoterStoreOpening {
  readonly store: VoterStore;
  /** In order, already compacted. Empty for a new or a lost state. */
  readonly records: readonly VoterLogRecord[];
  /** The id in the identity record; null: this voter has no state and needs a new id. */
  readonly voterId: string | null;
  /** Why an earlier state could not be read. The files were moved aside under the given names. */
  readonly lost?: { readonly reason: string; readonly kept: readonly string[] };
  /** A record that was never answered for was cut. For the log. */
  readonly torn?: string;
}

/** The voter's log of one node run. One process at a time holds it. */
export class VoterStore {
  readonly #dir: string;
  readonly #lock: Deno.FsFile;
  readonly #live = new Map<string, VoterLogRecord>();
  readonly #rewriteAbove: number;
  #log: Deno.FsFile;
  readonly #mark: Deno.FsFile;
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
    this.#log = replaceFile(dir, LOG, written.bytes);
    this.#state = written.state;
    try {
      this.#mark = openMark(dir);
    } catch (error) {
      this.#log.close();
      throw error;
    }
    try {
      writeAt(this.#mark, 0, encodeMark(this.#state));
      this.#mark.syncDataSync();
    } catch (error) {
      this.#log.close();
      this.#mark.close();
      throw error;
    }
  }

  /**
   * Opens the state in `dir`, which is created if it is missing. Throws when another process holds
   * it, when the log is another version's, or when the disk refuses; the message names the way out.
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
   * Appends records; resolves when they are durable, without holding up this thread, and is not to be called
   * before. Rejects when the disk refuses: from then on every call does, because nobody knows what a failed
   * fsync left; the agent has to start again.
   */
  async append(...records: readonly VoterLogRecord[]): Promise<void> {
    if (this.#failure !== null) throw new AgentError(this.#failure);
    if (this.#isClosed) throw new AgentError(`the voter's log in ${this.#dir} is closed`);
    this.#isAppending = true;
    try {
      const version = Math.max(this.#state.version, logVersionFor(records));
      if (this.#state.length > this.#rewriteAbove || version > this.#state.version) {
        await this.#compact(version);
      }
      const offset = this.#state.length;
      const pieces: Uint8Array[] = [];
      for (const record of records) {
        const { bytes, state } = appendRecord(this.#state, record);
        pieces.push(bytes);
        this.#state = state;
        const slot = recordSlot(record);
        // Delete first: the map keeps the order of the log.
        this.#live.delete(slot);
        this.#live.set(slot, record);
      }
      await writeInBackground(this.#log, offset, Buffer.concat(pieces));
      await this.#log.syncData();
      await this.#putMark();
      if (this.#isClosed) throw new Error("it has been closed");
    } catch (error) {
      this.#failure = `cannot write the voter's log in ${this.#dir} ` +
        `(${error instanceof Error ? error.message : String(error)}). Repair the disk or free ` +
        "space on it, then start the agent again";
      throw new AgentError(this.#failure, { cause: error });
    } finally {
      this.#isAppending = false;
      if (this.#isClosed) this.close();
    }
  }

  /** What this voter knew is of the past: the state is moved away, and the next run begins another. Throws. */
  forget(reason: string): never {
    const kept = moveAside(this.#dir);
    this.#failure =
      `${reason}. Start the agent again. It can vote once the other voters have admitted it ` +
      `again. The old files were kept as ${kept.join(", ")}`;
    throw new AgentError(this.#failure);
  }

  /**
   * Gives the log its zeros. To be called when all else that a start needs is written: on a full disk that has
   * no more than the zeros of the run before.
   */
  reserve(): void {
    this.#reserves = true;
    try {
      writeAt(this.#log, this.#state.length, new Uint8Array(this.#rewriteAbove));
    } catch (error) {
      ignoreFullDisk(error);
    }
    this.#log.syncSync();
  }

  /**
   * Closes the files and lets another process open them. An append in progress keeps the lock until it
   * ends, because its writes could otherwise land in the files of the next process.
   */
  close(): void {
    this.#isClosed = true;
    if (this.#isAppending) return;
    // A failed rewrite has already closed the log.
    this.#log[Symbol.dispose]();
    this.#mark.close();
    this.#lock.close();
  }

  /** The heartbeats continue meanwhile. The sync of the next record also allocates the zeros. */
  async #compact(version: number): Promise<void> {
    await this.#log.truncate(this.#state.length);
    const { bytes, state } = writeLog(
      this.#state.generation + 1,
      [...this.#live.values()],
      version,
    );
    // Closing a file that has been replaced would free its blocks on this thread.
    this.#log.close();
    this.#log = await replaceFileInBackground(this.#dir, LOG, bytes);
    this.#state = state;
    await this.#putMark();
    if (!this.#reserves) return;
    const zeros = new Uint8Array(this.#rewriteAbove);
    await writeInBackground(this.#log, state.length, zeros).catch(ignoreFullDisk);
  }

  async #putMark(): Promise<void> {
    await writeInBackground(this.#mark, 0, encodeMark(this.#state));
    await this.#mark.syncData();
  }
}

function ignoreFullDisk(error: unknown): void {
  if (!(error instanceof Error && "code" in error && error.code === "ENOSPC")) throw error;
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
    ? { verdict: "lost" as const, detail: `${LOG} is missing`, records: [] }
    : readLog(bytes, markBytes === null ? null : decodeMark(markBytes));
  if (reading.verdict === "foreign") {
    throw new AgentError(
      `${dir}/${LOG}: ${reading.detail}. Use the version of bascule that wrote this file`,
    );
  }
  if (reading.verdict === "lost") return startAnew(dir, create, reading.detail);
  const records = compactRecords(reading.records);
  const copied = foreign(records);
  if (copied !== null) return startAnew(dir, create, copied);
  if (bytes!.length > reading.validLength) cut(`${dir}/${LOG}`, reading.validLength);
  const identity = records.find((record) => record.kind === "identity");
  return {
    store: create(reading.state!.generation + 1, records),
    records,
    voterId: identity?.voterId ?? null,
    ...(reading.verdict === "torn" ? { torn: reading.detail } : {}),
  };
}

function startAnew(dir: string, create: Create, reason: string): VoterStoreOpening {
  const kept = moveAside(dir);
  return { store: create(1, []), records: [], voterId: null, lost: { reason, kept } };
}

/** What was zeros to grow into is space for the new log. */
function cut(path: string, length: number): void {
  const log = Deno.openSync(path, { write: true });
  try {
    log.truncateSync(length);
  } finally {
    log.close();
  }
}

/** The mark's file; its name is made durable at once, since only its content is synced later. */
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

/** Keeps unreadable files for a look at what happened, under the first free number. */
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
