/**
 * Finds the files that were written to a mount point while it was not mounted, and remembers them
 * until an administrator has acknowledged them. Older files are usual, because packages create them.
 */
import { statePath } from "../../base/state_entries.ts";
import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import { count } from "../../base/format.ts";
import { quote } from "../../base/quote.ts";
import { DEFAULT_SENDMAIL } from "../../config/sections/notify.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { isWithin, mountTable } from "../../os/disk/mount_table.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { transportOf } from "../mail/transport.ts";
import { fileNameOf } from "../process/output/file_name.ts";
import { listFiles, type Listing } from "./file_listing.ts";
import { type Baseline, localPackages, withoutPackageWrites } from "./package_writes.ts";

/** The time limits for entering the directory, which delays the mount, and for the whole search. */
const TIMEOUTS_MS = { enter: 2_000, search: 600_000 } as const;

/** The records of one mount point in the state directory. */
export class HiddenFiles {
  readonly #path: string;
  readonly #context: ResourceContext;
  /** An empty file that has the time of the last mount. */
  readonly #stamp: string;
  /** The sizes of the files at that time. */
  readonly #sizes: string;
  readonly #record: string;
  readonly #mailRecord: string;
  #hasBegun = false;
  /** The directory of the mail queue, if the hidden files include messages in it. */
  #intake: string | null = null;
  #report: string | null = null;
  /** Changes of the records take turns, and nothing waits for them, because their disk may hang. */
  #work: Promise<unknown> | null = null;

  constructor(path: string, state: string, context: ResourceContext) {
    this.#path = path;
    this.#context = context;
    this.#stamp = statePath(state, `mounted.${fileNameOf(path)}`);
    this.#sizes = statePath(state, `sizes.${fileNameOf(path)}`);
    this.#mailRecord = statePath(state, `hidden-mail.${fileNameOf(path)}`);
    this.#record = statePath(state, `hidden.${fileNameOf(path)}`);
  }

  /** Describes the hidden files that have not been acknowledged, or is null. */
  get report(): string | null {
    this.#work ??= this.#load();
    return this.#report;
  }

  /** The mount point and the directory in it, if the hidden files include unsent mail. */
  get mail(): readonly [string, string] | null {
    return this.report === null || this.#intake === null ? null : [this.#path, this.#intake];
  }

  /** Reports hidden files. The mount is the subject of `predicate`. */
  add(predicate: string): void {
    void this.#inTurn(() => {
      this.#report = `the mount on ${this.#path} ${predicate}`;
      this.#context.note?.("hidden-files", `On ${this.#context.node}, ${this.#report}`);
      return Deno.writeTextFile(this.#record, this.#report);
    });
  }

  acknowledge(): void {
    void this.#inTurn(() => {
      this.#report = this.#intake = null;
      return Promise.all(
        [this.#record, this.#mailRecord].map((it) => Deno.remove(it).catch(ignoreMissing)),
      );
    });
  }

  /** On a node that has never mounted the path, files count as new from the first call onwards. */
  begin(): void {
    void this.#inTurn(() => Deno.writeTextFile(this.#stamp, "", { createNew: true }));
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    void this.#inTurn(async () => {
      if (await Deno.stat(this.#sizes).catch(ignoreMissing)) return;
      if ((await mountTable()).some(({ path }) => path === this.#path)) return;
      const { sizes, changed } = await this.#list(() => {});
      for (const { path } of changed) sizes.delete(path);
      await this.#keepSizes(sizes);
    });
  }

  /** Begins the search, and resolves as soon as the path may be mounted. Never rejects. */
  async search(): Promise<void> {
    const entered = Promise.withResolvers<void>();
    const found = this.#list(entered.resolve).finally(entered.resolve);
    void this.#inTurn(async () => {
      const listing = await found;
      const report = await withTimeout(TIMEOUTS_MS.search, (it) => this.#describe(listing, it));
      if (report !== null) this.add(report);
      await Deno.writeTextFile(this.#stamp, "");
      await this.#keepSizes(listing.sizes);
    });
    await waitAtMost(TIMEOUTS_MS.enter, entered.promise);
  }

  async #list(entered: () => void): Promise<Listing> {
    const listing: Listing = { changed: [], unlisted: 0, sizes: new Map() };
    try {
      if (!await hasEntries(this.#path)) return listing;
      const order = { directory: this.#path, stamp: this.#stamp, entered };
      await withTimeout(TIMEOUTS_MS.search, (signal) => listFiles(order, listing, signal));
    } catch (error) {
      const why = errorMessage(error);
      this.#context.log("warning", `cannot list the local files in ${this.#path}: ${why}`);
    }
    return listing;
  }

  async #describe({ changed, unlisted }: Listing, signal: AbortSignal): Promise<string | null> {
    if (changed.length === 0) return null;
    const packages = localPackages(this.#path, signal);
    const data = await withoutPackageWrites(this.#path, changed, await this.#baseline(), packages);
    const files = data.length + unlisted;
    if (files === 0) return null;
    const intake = (await transportOf(DEFAULT_SENDMAIL, signal).catch(() => null))?.intake;
    if (intake && data.some(({ path }) => isWithin(`${this.#path}/${path}`, intake))) {
      this.#intake = intake;
      await Deno.writeTextFile(this.#mailRecord, intake).catch((error) => this.#warn(error));
    }
    return `hides ${count(files, "new or changed file")}${files > 1 ? ", such as" : ":"} ${
      quote((data[0] ?? changed[0]!).path)
    }`;
  }

  /** Without the records, no file counts as unchanged. */
  async #baseline(): Promise<Baseline> {
    try {
      const sizes = new Map<string, number>(JSON.parse(await Deno.readTextFile(this.#sizes)));
      return { time: (await Deno.stat(this.#stamp)).mtime!.getTime(), sizes };
    } catch {
      return { time: 0, sizes: new Map() };
    }
  }

  #keepSizes(sizes: Listing["sizes"]): Promise<void> {
    return Deno.writeTextFile(this.#sizes, JSON.stringify([...sizes]), { mode: 0o600 });
  }

  async #load(): Promise<void> {
    const read = (path: string) =>
      Deno.readTextFile(path).catch(ignoreMissing).catch((error) => this.#warn(error));
    this.#intake = await read(this.#mailRecord) || null;
    this.#report = await read(this.#record) || null;
  }

  #inTurn(work: () => Promise<unknown>): Promise<unknown> {
    return this.#work = (this.#work ?? this.#load()).then(work).catch((error) => {
      // `begin` creates the stamp only once.
      if (!hasErrorCode(error, "EEXIST")) this.#warn(error);
    });
  }

  #warn(error: unknown): undefined {
    const why = errorMessage(error);
    this.#context.log("warning", `cannot record the local files in ${this.#path}: ${why}`);
  }
}

async function hasEntries(path: string): Promise<boolean> {
  if (!(await Deno.stat(path).catch(ignoreMissing))?.isDirectory) return false;
  for await (const _ of Deno.readDir(path)) return true;
  return false;
}
