/**
 * Returns the volume to a snapshot. The Primary writes the changed chunks as an ordinary client
 * would, so they are replicated, and all other snapshots stay valid.
 *
 * From before the first write until the last one is durable, the superblocks of both replicas carry
 * a mark, which keeps the group from being started on a mixture of two states.
 */
import type { LayerCommand, RollbackProgress, RollbackStage } from "../volume/layer_types.ts";
import { diskErrorText } from "../volume/disk/disk_error.ts";
import { RequestKind, type VolumeIo } from "../volume/types.ts";
import type { Volume } from "../volume/volume.ts";
import type { Coordinator } from "./coordinator.ts";
import { CHUNK_BYTES } from "./format.ts";
import type { Keeper } from "./keeper.ts";
import type { Step, Steps } from "./medium.ts";
import { RESTORE_MARK } from "./names.ts";
import { RestoreAccess, type Submit } from "./restore_access.ts";
import { isSuspect, suspectText } from "./provenance.ts";
import type { Snapshot, Store } from "./store.ts";
import type { Outcome } from "./types.ts";

/** The requests of a rollback have numbers from this one on, which no client reaches. */
export const FIRST_REQUEST = 2 ** 29;
const CHUNKS_AT_ONCE = 64;

interface Run {
  readonly store: Store;
  readonly snapshot: Snapshot;
  readonly stage: RollbackStage | undefined;
  /** Waits until the rollback has begun or was refused. */
  waiter: Outcome | null;
  problem: string | null;
  done: number;
  total: number;
}

/** The rollbacks of one volume. */
export class Rollback {
  /** The reads and writes of a restore. */
  readonly restore: RestoreAccess;
  readonly #keeper: Keeper;
  readonly #coordinator: Coordinator;
  readonly #io: Pick<VolumeIo, "acquire" | "release">;
  readonly #request: Volume["request"];
  readonly #requests = new Map<number, (errno: number) => void>();
  /** The volume must not be entered again while it answers, so answers wait for `review`. */
  readonly #answered: (() => void)[] = [];
  #nextRequest = FIRST_REQUEST;
  #run: Run | null = null;
  #failure: string | null = null;
  #reportedAt = 0;

  constructor(keeper: Keeper, coordinator: Coordinator, io: VolumeIo, request: Volume["request"]) {
    this.#keeper = keeper;
    this.#coordinator = coordinator;
    this.#io = io;
    this.#request = request;
    this.restore = new RestoreAccess(keeper, io, (...all) => this.#pass(...all));
  }

  /** Whether clients must not write, because a rollback or restore has begun and not finished. */
  get excludesClients(): boolean {
    return this.#run !== null || this.#keeper.port.rollback() !== undefined;
  }

  /** Whether a rollback is writing to the volume, or is about to. */
  get isRunning(): boolean {
    return this.#run !== null;
  }

  /** Whether the volume has requests of a rollback or a restore. */
  get hasRequests(): boolean {
    return this.#requests.size + this.#answered.length > 0;
  }

  /** The part of the report that describes the latest rollback. */
  get report(): RollbackProgress {
    const run = this.#run;
    if (run === null) return this.#failure === null ? {} : { rollbackFailure: this.#failure };
    return {
      rollingBack: { doneBytes: run.done * CHUNK_BYTES, totalBytes: run.total * CHUNK_BYTES },
    };
  }

  /**
   * Starts a rollback, and calls `begun` just before the first write. If `undo` is true, the
   * current state is preserved so that the rollback can be undone.
   */
  begin(name: string, undo: boolean, begun: Outcome, stage?: RollbackStage): void {
    const { store, node } = this.#keeper;
    const snapshot = store.ready.find(({ label }) => label.name === name);
    if (this.#refusal !== null) return begun(this.#refusal);
    if (snapshot === undefined) return begun(`${node} has no snapshot ${name}`);
    if (isSuspect(snapshot.label, this.#keeper.port.history())) {
      return begun(suspectText(name, node));
    }
    this.restore.revoke();
    this.#run = { store, snapshot, stage, waiter: begun, problem: null, done: 0, total: 0 };
    store.medium.run(this.#running(this.#run, undo));
  }

  /** Marks the volume for a client that restores a backup, even if no store works. */
  beginRestore({ name }: LayerCommand & { what: "restore" }, done: Outcome): void {
    if (this.#refusal !== null) return done(this.#refusal);
    const isIntact = this.#keeper.port.rollback() === undefined;
    const admit = () => {
      this.restore.admit(RESTORE_MARK + name);
      done(null);
    };
    this.restore.revoke();
    // The mark comes first, because the group could be started while the snapshot is taken.
    this.#coordinator.mark(RESTORE_MARK + name, () => {
      if (!isIntact) return admit();
      this.#answered.push(() => this.#keepPresent("before-restore", admit));
    });
  }

  /** Ends a running rollback, which must not continue after the next promotion. */
  interrupt(): void {
    if (this.#run !== null) this.#end(this.#run, "the group was started or moved");
  }

  /** Accepts the volume as an unfinished rollback has left it. */
  abandon(done: Outcome): void {
    if (this.#refusal !== null) return done(this.#refusal);
    if (this.#keeper.port.rollback() === undefined) return done("no rollback is unfinished");
    this.#failure = null;
    this.#coordinator.mark(undefined, () => done(null));
  }

  /** The volume has answered a request of the rollback. */
  answer(request: number, errno: number): void {
    const done = this.#requests.get(request)!;
    this.#requests.delete(request);
    this.#answered.push(() => done(errno));
  }

  /** Continues after answers. It must not be called from within the volume. */
  review(): void {
    do {
      while (this.#answered.length > 0) this.#answered.shift()!();
      this.restore.review();
    } while (this.#answered.length > 0);
    const run = this.#run;
    if (run === null) return;
    if (run.store.failure !== null) this.#end(run, run.store.failure);
    else if (this.#keeper.clock - this.#reportedAt >= 1000) {
      this.#reportedAt = this.#keeper.clock;
      this.#keeper.changed();
    }
  }

  get #refusal(): string | null {
    const { port, node } = this.#keeper;
    if (!port.isServing() || port.hasFailed()) {
      return `${node} is not serving the volume from its disk`;
    }
    return this.#run === null ? null : "a rollback is already running";
  }

  *#running(run: Run, undo: boolean): Steps {
    const { port } = this.#keeper;
    const { name } = run.snapshot.label;
    // Take no undo snapshot after an unfinished rollback, because the volume then holds a mixture
    // of two states.
    yield* this.#preparing(run, undo && port.rollback() === undefined);
    if (run.problem !== null || run.stage === "check") return this.#end(run, run.problem);
    yield (next) => this.#coordinator.mark(name, next);
    if (run.problem !== null) return;
    if (run.stage === "mark") return this.#end(run, null);
    port.note("info", "rollback", `rolling back to snapshot ${name}`);
    run.waiter!(null);
    run.waiter = null;
    for (const chunks of changedChunks(run)) {
      yield run.store.medium.pause();
      while (chunks.length > 0 && run.problem === null) {
        yield chunks.splice(0, CHUNKS_AT_ONCE).map((chunk) => this.#copy(run, chunk));
      }
    }
    if (run.problem !== null) return this.#end(run, run.problem);
    yield (next) => this.#submit(run, RequestKind.Flush, 0, 0, -1, next);
    if (run.snapshot.state !== "ready") run.problem ??= "the snapshot is gone";
    if (run.problem === null) yield (next) => this.#coordinator.mark(undefined, next);
    this.#end(run, run.problem);
  }

  /**
   * Prepares a rollback. It first checks that the store has enough space, because an overflow could
   * drop the snapshot that is being restored.
   */
  *#preparing(run: Run, undo: boolean): Steps {
    const { store } = run;
    const { node } = this.#keeper;
    const isUnsaved = (chunk: number) =>
      undo || store.firstUnsaved(chunk * CHUNK_BYTES, (chunk + 1) * CHUNK_BYTES) >= 0;
    let needed = 0;
    for (const chunks of changedChunks(run)) {
      run.total += chunks.length;
      needed += chunks.filter(isUnsaved).length;
      yield store.medium.pause();
    }
    if (run.problem !== null) return;
    const missing = (needed + store.table.used - store.table.slots) * CHUNK_BYTES;
    if (missing > 0) {
      run.problem =
        `the store on ${node} needs ${Math.ceil(missing / 2 ** 20)} MiB more for this ` +
        `rollback. Delete other snapshots${undo ? ", or add --no-undo" : ""}`;
    } else if (undo && run.stage !== "check") {
      yield (next) =>
        this.#keepPresent("before-rollback", (problem) => {
          run.problem ??= problem;
          next();
        });
    }
  }

  #keepPresent(kind: string, done: Outcome): void {
    const { io, port } = this.#keeper;
    const id = io.randomId();
    const label = { id, name: `${kind}-${id.slice(-6)}`, kind, at: port.wall(), frozen: false };
    this.#coordinator.handleCommand({ what: "cut", label }, done);
  }

  #copy(run: Run, chunk: number): Step {
    const { id, size } = run.snapshot.label;
    const offset = chunk * CHUNK_BYTES;
    const length = Math.min(CHUNK_BYTES, size - offset);
    return (next) =>
      this.#keeper.reader.read(id, chunk, (data) => {
        if (run.snapshot.label.suspect) run.problem ??= "the snapshot is damaged";
        if (data === null || run.problem !== null) {
          run.problem ??= "the snapshot cannot be read";
          return next();
        }
        const buffer = this.#io.acquire(length);
        // Reading the chunk again gives other requests time to return their buffers.
        if (buffer < 0) return this.#copy(run, chunk)(next);
        this.#keeper.io.fill(buffer, data.subarray(0, length));
        run.done++;
        this.#submit(run, RequestKind.Write, offset, length, buffer, next);
      });
  }

  #submit(
    run: Run,
    kind: RequestKind,
    offset: number,
    length: number,
    buffer: number,
    next: () => void,
  ): void {
    this.#pass(kind, offset, length, buffer, (errno) => {
      if (buffer >= 0) this.#io.release(buffer);
      if (errno !== 0) run.problem ??= `writing to the volume failed: ${diskErrorText(errno)}`;
      next();
    });
  }

  #pass(...[kind, offset, length, buffer, done]: Parameters<Submit>): void {
    const id = this.#nextRequest;
    this.#nextRequest = FIRST_REQUEST + (id + 1) % FIRST_REQUEST;
    this.#requests.set(id, done);
    this.#request(id, kind, offset, length, false, buffer, 0);
  }

  #end(run: Run, problem: string | null): void {
    if (run !== this.#run) return;
    run.problem = problem;
    const { waiter, snapshot } = run;
    const { port } = this.#keeper;
    const what = `the rollback to snapshot ${snapshot.label.name}`;
    this.#run = null;
    this.#failure = waiter === null ? problem : null;
    this.#keeper.changed();
    if (waiter !== null) waiter(problem);
    else if (problem === null) port.note("info", "rollback", `${what} has finished`);
    else port.note("error", "rollback-failed", `${what} failed: ${problem}`);
  }
}

/** The chunks that were written since the snapshot, in portions that are quick to find. */
function* changedChunks(
  { store: { table }, snapshot: { serial, label } }: Run,
): Generator<number[]> {
  for (let first = 0; first < table.slots;) {
    const chunks: number[] = [];
    first = table.scan(first, (slot) => {
      const chunk = table.chunkFor(serial, slot);
      if (chunk >= 0 && chunk * CHUNK_BYTES < label.size) chunks.push(chunk);
    });
    yield chunks.sort((one, other) => one - other);
  }
}
