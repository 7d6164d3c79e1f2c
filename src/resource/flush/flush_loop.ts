/** Keeps flushing one file system. This runs in the flusher's process. */
import { errorMessage } from "../../base/errors.ts";
import { flushDevice, writtenBytes } from "../../os/disk/device_cache.ts";
import { FileEvents } from "../../os/io/file_events.ts";
import { deviceOf, mountTable, visibleOn } from "../../os/disk/mount_table.ts";
import { OpenFileSystem } from "../../os/disk/open_file_system.ts";
import { pause } from "../../os/process/timers.ts";
import { ClosedFiles } from "./closed_files.ts";
import type { FlushOrder, FlushReport } from "./messages.ts";
import { type Flush, type NextFlush, Pace } from "./pace.ts";
import { usePermit } from "./permit.ts";

/** A small file is created, closed and renamed within this many milliseconds, and needs one flush. */
const SETTLE_MS = 5;
/** Files that are constantly reopened are flushed when none was closed for this many milliseconds. */
const LULL_MS = 60;
/** Examining more closed files than this would cost more than a flush. */
const MOST_EXAMINED = 64;

type Amounts = Pick<Flush, "written" | "growth">;
const NOTHING: Amounts = { written: 0, growth: 0 };

/** The flushes of one order. They begin at once, and continue until `end`. */
export class FlushLoop {
  readonly #order: FlushOrder;
  readonly #ended = new AbortController();
  readonly #events = new FileEvents();
  readonly #closed = new ClosedFiles();
  readonly #running: Promise<void>;
  /** Ends the wait for an event. */
  #wake = () => {};
  #isTimerOnly = false;
  /** The device number that the files of the right file system have reported. */
  #verifiedNumber: number | undefined;
  /** The device's counter of written bytes before the last flush of its cache. */
  #durableBytes: number | null = null;
  #freeBytes: number | undefined;
  #succeededAt: number | undefined;
  #error: string | undefined;
  #writeErrors = 0;

  constructor(order: FlushOrder) {
    this.#order = order;
    this.#running = this.#run();
  }

  /** Resolves after the flush in progress. */
  end(): Promise<void> {
    this.#ended.abort();
    this.#wake();
    return this.#running;
  }

  takeReport(): FlushReport {
    const writeErrors = this.#writeErrors;
    this.#writeErrors = 0;
    const age = this.#succeededAt && Math.round(performance.now() - this.#succeededAt);
    return {
      id: this.#order.id,
      age,
      error: this.#error,
      writeErrors,
      isTimerOnly: this.#isTimerOnly,
    };
  }

  async #run(): Promise<void> {
    await using events = this.#events;
    const pace = new Pace();
    for (let hadEvent = false; !this.#ended.signal.aborted;) {
      // The events are discarded first, so that a change during the flush causes another one.
      events.discard();
      const began = performance.now();
      const amounts = await this.#flush(began, !hadEvent).catch((error) => {
        this.#error = errorMessage(error);
        return NOTHING;
      });
      hadEvent = await this.#waitFor(pace.after({ began, ended: performance.now(), ...amounts }));
    }
  }

  /** Returns whether an event has ended the wait. */
  async #waitFor({ earliest, latest }: NextFlush): Promise<boolean> {
    const { signal } = this.#ended;
    await pause(earliest - SETTLE_MS - performance.now(), signal);
    if (signal.aborted) return false;
    const event = new AbortController();
    this.#wake = () => event.abort();
    this.#events.onNext(this.#wake);
    await pause(latest - SETTLE_MS - performance.now(), event.signal);
    const hadEvent = event.signal.aborted;
    await pause(SETTLE_MS);
    // The flush meets the same error, and reports it.
    const canWait = () => this.#areFilesOnlyReopened().catch(() => false);
    while (hadEvent && performance.now() < latest && !signal.aborted && await canWait()) {
      await pause(LULL_MS);
    }
    return hadEvent;
  }

  /** Takes the events so far, and returns whether there are any, but none that needs a flush now. */
  async #areFilesOnlyReopened(): Promise<boolean> {
    const files = this.#events.takeClosedFiles();
    if (files === null || files.size === 0 || files.size > MOST_EXAMINED) return false;
    using permitted = usePermit(this.#order.permit);
    if (permitted === null) return false;
    await using root = await OpenFileSystem.open(this.#order.path);
    await this.#verify(root);
    const sizes = new Map<string, number>();
    for (const [file, handle] of files) {
      const size = await root.sizeOf(handle);
      if (size === null) return false;
      sizes.set(file, size);
    }
    return this.#closed.areReopened(sizes, performance.now());
  }

  async #flush(began: number, renewsWatch: boolean): Promise<Amounts> {
    const { path, device, source, permit } = this.#order;
    using permitted = usePermit(permit);
    if (permitted === null) return NOTHING;
    await using root = await OpenFileSystem.open(path);
    await this.#verify(root);
    if (renewsWatch) this.#isTimerOnly = !await this.#events.watch(root);

    const before = writtenBytes(device);
    if (!await root.sync()) {
      this.#writeErrors++;
      throw new Error("the kernel has reported a write error");
    }
    const after = writtenBytes(device);
    const isIdle = after !== null && after === this.#durableBytes;
    // If its log is clean, XFS writes overwritten data without flushing the device's cache.
    if (!isIdle) await flushDevice(device, source);
    this.#durableBytes = after;
    this.#succeededAt = began;
    this.#error = undefined;
    if (isIdle) return NOTHING;

    const freeBytes = await root.freeBytes();
    const growth = (this.#freeBytes ?? freeBytes) - freeBytes;
    this.#freeBytes = freeBytes;
    return { written: (after ?? 0) - (before ?? 0), growth };
  }

  /** If the mount is gone or covered, the path leads to a file system that is not the group's. */
  async #verify(root: OpenFileSystem): Promise<void> {
    const number = await root.deviceNumber();
    if (number === this.#verifiedNumber) return;
    const { path, device, source } = this.#order;
    const mount = visibleOn(path, await mountTable());
    const isOurs = mount?.path === path && deviceOf(mount) === device;
    if (!isOurs) throw new Error(`${source} is not mounted on ${path}, or is covered`);
    this.#verifiedNumber = number;
  }
}
