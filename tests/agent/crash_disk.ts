/**
 * Simulates disk failures and power losses. It records the operations of production code on the
 * files of one directory, can make any one of them fail, and rebuilds every state that a power loss
 * could leave.
 *
 * Only synced changes are durable: a file's content after its own sync, and a creation or rename
 * after a sync of the directory. Any prefix of the later operations may have reached the disk. The
 * last write may be cut off at any byte, or be replaced by zeros. Only an overwrite within a single
 * sector is atomic.
 */
import { setImmediate } from "node:timers";
import { writeInBackground } from "../../src/os/disk/durable_file.ts";
import { UrgentFile } from "../../src/os/disk/urgent_file.ts";

/** The unit that is written atomically during a power loss, in bytes. */
const SECTOR = 512;

/** A recorded file operation. */
type Operation =
  | { readonly what: "create"; readonly path: string; readonly file: number }
  | { readonly what: "truncate"; readonly file: number; readonly length: number }
  | {
    readonly what: "write";
    readonly file: number;
    readonly at: number;
    readonly bytes: Uint8Array;
  }
  | { readonly what: "sync"; readonly file: number }
  | { readonly what: "rename"; readonly from: string; readonly to: string }
  | { readonly what: "syncDirectory" };

/** A directory's files by path. */
export type Contents = ReadonlyMap<string, Uint8Array>;

interface Opened {
  readonly file: number;
  position: number;
}

/** Records the file operations in one directory. Files outside `dir` are not affected. */
export class CrashDisk {
  readonly #dir: string;
  readonly operations: Operation[] = [];
  readonly #opened = new WeakMap<Deno.FsFile, Opened>();
  readonly #directories = new WeakSet<Deno.FsFile>();
  readonly #names = new Map<string, number>();
  #files = 0;
  readonly #sizes = new Map<number, number>();
  /** The index of the operation that fails, or -1 for none. */
  #failing = -1;
  #short = false;

  constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * Runs `body` and records its operations. The operation at index `failing` throws. With `short`,
   * it first writes half of its data.
   */
  async watch(body: () => void | Promise<void>, failing = -1, short = false): Promise<void> {
    this.#failing = failing;
    this.#short = short;
    const real = { openSync: Deno.openSync, renameSync: Deno.renameSync };
    const file = Deno.FsFile.prototype;
    const { writeSync, seekSync, sync, syncSync, syncDataSync, syncData, truncateSync } = file;
    const begin = this.#begin.bind(this);
    const opened = this.#opened;
    const directories = this.#directories;
    const files = Object.assign(Deno, {
      openSync: (path: string, options: Deno.OpenOptions = {}) => this.#open(real, path, options),
      renameSync: (from: string, to: string) => {
        if (from.startsWith(this.#dir)) begin({ what: "rename", from, to });
        real.renameSync(from, to);
        const moved = this.#names.get(from);
        if (moved === undefined) return;
        this.#names.delete(from);
        this.#names.set(to, moved);
      },
    });
    file.seekSync = function (offset, whence) {
      const entry = opened.get(this);
      if (entry !== undefined) entry.position = Number(offset);
      return seekSync.call(this, offset, whence);
    };
    file.writeSync = function (bytes) {
      const entry = opened.get(this);
      if (entry === undefined) return writeSync.call(this, bytes);
      const half = (part: Uint8Array) => void writeSync.call(this, part);
      begin({ what: "write", file: entry.file, at: entry.position, bytes: bytes.slice() }, half);
      const written = writeSync.call(this, bytes);
      entry.position += written;
      return written;
    };
    const watched = <T>(perform: () => T) =>
      function (this: Deno.FsFile) {
        const entry = opened.get(this);
        if (entry !== undefined) begin({ what: "sync", file: entry.file });
        else if (directories.has(this)) begin({ what: "syncDirectory" });
        return perform.call(this);
      };
    file.syncSync = watched(syncSync);
    file.syncDataSync = watched(syncDataSync);
    file.syncData = watched(syncData);
    file.sync = watched(sync);
    file.truncateSync = function (length = 0) {
      const entry = opened.get(this);
      if (entry !== undefined) begin({ what: "truncate", file: entry.file, length });
      truncateSync.call(this, length);
    };
    using _watched = throughSynchronousCalls();
    using _urgent = throughRuntimeFiles();
    try {
      await body();
    } finally {
      Object.assign(files, real);
      Object.assign(file, { writeSync, seekSync, truncateSync });
      Object.assign(file, { sync, syncSync, syncDataSync, syncData });
    }
  }

  #open(
    real: { readonly openSync: typeof Deno.openSync },
    path: string,
    options: Deno.OpenOptions,
  ): Deno.FsFile {
    const inside = path.startsWith(this.#dir) && !path.endsWith(".lock");
    if (!inside) return real.openSync(path, options);
    if (path === this.#dir) {
      const handle = real.openSync(path, options);
      this.#directories.add(handle);
      return handle;
    }
    let file = this.#names.get(path);
    if (file === undefined) {
      file = ++this.#files;
      this.#begin({ what: "create", path, file });
      this.#names.set(path, file);
    } else if (options.truncate === true) this.#begin({ what: "truncate", file, length: 0 });
    const handle = real.openSync(path, options);
    this.#opened.set(handle, { file, position: 0 });
    return handle;
  }

  /** Called before each operation, to record it or make it fail. */
  #begin(operation: Operation, half?: (part: Uint8Array) => void): void {
    if (this.operations.length === this.#failing) {
      this.#failing = -1;
      if (this.#short && operation.what === "write") {
        const size = this.#sizes.get(operation.file) ?? 0;
        // An overwrite within one sector never fails halfway.
        if (!isWithinSector(operation, size)) {
          half?.(operation.bytes.subarray(0, operation.bytes.length >> 1));
        }
      }
      throw Object.assign(new Error("No space left on device (os error 28)"), { code: "ENOSPC" });
    }
    this.operations.push(operation);
    if (operation.what === "truncate") this.#sizes.set(operation.file, operation.length);
    if (operation.what === "write") {
      const size = this.#sizes.get(operation.file) ?? 0;
      const { at, bytes } = operation;
      this.#sizes.set(operation.file, Math.max(size, at + bytes.length));
    }
  }

  /** Every state that a power loss after the first `count` operations may leave. */
  *statesAfter(count: number): Generator<Contents> {
    const done = this.operations.slice(0, count);
    const names: Operation[] = [];
    const sure = new Map<string, number>();
    const nameEvents: Operation[] = [];
    for (const operation of done) {
      if (operation.what === "create" || operation.what === "rename") nameEvents.push(operation);
      if (operation.what !== "syncDirectory") continue;
      for (const event of nameEvents.splice(0)) applyName(sure, event);
    }
    names.push(...nameEvents);
    for (let known = 0; known <= names.length; known++) {
      const entries = new Map(sure);
      for (const event of names.slice(0, known)) applyName(entries, event);
      yield* combine([...entries].map(([path, file]) => [path, [...contentsOf(done, file)]]));
    }
  }
}

/** Routes the operations of urgent files through the watched ones. */
function throughRuntimeFiles(): Disposable {
  const { open, openSync } = UrgentFile;
  UrgentFile.openSync = (path, flags) => {
    const create = flags === "w";
    const file = Deno.openSync(path, {
      read: true,
      write: flags !== "r",
      create,
      truncate: create,
    });
    const close = () => file[Symbol.dispose]();
    return {
      write: (offset, bytes) => writeInBackground(file, offset, bytes),
      sync: (_what) => file.sync(),
      truncate: (length) => file.truncate(length),
      close,
      [Symbol.dispose]: close,
    } as UrgentFile;
  };
  UrgentFile.open = (path, flags) => Promise.try(UrgentFile.openSync, path, flags);
  return { [Symbol.dispose]: () => void Object.assign(UrgentFile, { open, openSync }) };
}

/** Routes asynchronous calls through the watched ones. The delay reveals a call that is not awaited. */
function throughSynchronousCalls(): Disposable {
  const file = Deno.FsFile.prototype;
  const [{ open, rename }, { write, truncate }] = [Deno, file];
  const later = <T>(call: () => T) => new Promise((go) => setImmediate(go)).then(call);
  Deno.open = (path, options) => later(() => Deno.openSync(path, options));
  Deno.rename = (from, to) => later(() => Deno.renameSync(from, to));
  file.write = function (bytes) {
    return later(() => this.writeSync(bytes));
  };
  file.truncate = function (length) {
    return later(() => this.truncateSync(length));
  };
  return {
    [Symbol.dispose]() {
      Object.assign(Deno, { open, rename });
      Object.assign(file, { write, truncate });
    },
  };
}

function applyName(names: Map<string, number>, event: Operation): void {
  if (event.what === "create") names.set(event.path, event.file);
  if (event.what !== "rename") return;
  const file = names.get(event.from);
  if (file === undefined) return;
  names.delete(event.from);
  names.set(event.to, file);
}

/** Yields each content that a file may have after a power loss. */
function* contentsOf(done: readonly Operation[], file: number): Generator<Uint8Array> {
  const own = done.filter((each) => "file" in each && each.file === file);
  const synced = own.findLastIndex(({ what }) => what === "sync");
  let content: Uint8Array = new Uint8Array(0);
  for (const operation of own.slice(0, synced + 1)) content = applied(content, operation);
  yield content;
  for (const operation of own.slice(synced + 1)) {
    if (operation.what === "write" && !isWithinSector(operation, content.length)) {
      const { bytes } = operation;
      for (let cut = 1; cut < bytes.length; cut++) {
        yield applied(content, { ...operation, bytes: bytes.subarray(0, cut) });
      }
      yield applied(content, { ...operation, bytes: new Uint8Array(bytes.length) });
    }
    content = applied(content, operation);
    yield content;
  }
}

function isWithinSector(
  { at, bytes }: { readonly at: number; readonly bytes: Uint8Array },
  size: number,
): boolean {
  const last = at + bytes.length - 1;
  return last < size && Math.floor(at / SECTOR) === Math.floor(last / SECTOR);
}

function applied(content: Uint8Array, operation: Operation): Uint8Array {
  if (operation.what === "truncate") {
    const cut = new Uint8Array(operation.length);
    cut.set(content.subarray(0, operation.length));
    return cut;
  }
  if (operation.what !== "write") return content;
  const { at, bytes } = operation;
  const longer = new Uint8Array(Math.max(content.length, at + bytes.length));
  longer.set(content);
  longer.set(bytes, at);
  return longer;
}

/**
 * Varies one file at a time, with the others in their oldest or newest state, because all
 * combinations would be too many. Temporary files are not varied, because nothing reads them.
 */
function* combine(
  choices: readonly (readonly [path: string, contents: readonly Uint8Array[]])[],
): Generator<Contents> {
  for (const base of [0, -1]) {
    const rest = new Map(choices.map(([path, contents]) => [path, contents.at(base)!]));
    yield rest;
    for (const [path, contents] of choices) {
      if (path.endsWith(".new")) continue;
      for (const content of contents) yield new Map(rest).set(path, content);
    }
  }
}

/**
 * Recreates the directory `to` with exactly these files, replacing `from` with `to` in their paths.
 */
export function materialize(contents: Contents, from: string, to: string): void {
  Deno.removeSync(to, { recursive: true });
  Deno.mkdirSync(to);
  for (const [path, content] of contents) {
    Deno.writeFileSync(path.replace(from, to), content);
  }
}

/**
 * Runs `body` with syncs disabled, for speed. Use it when the result is only inspected and no crash
 * is simulated.
 */
export function withoutSync<Result>(body: () => Result): Result {
  const file = Deno.FsFile.prototype;
  const { syncSync, syncDataSync } = file;
  file.syncSync = file.syncDataSync = () => {};
  try {
    return body();
  } finally {
    Object.assign(file, { syncSync, syncDataSync });
  }
}
