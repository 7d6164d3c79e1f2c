/**
 * Finds the files that were written to a mount point while it was not mounted, and remembers them
 * until an administrator has acknowledged them. Older files are usual, because packages create them.
 */
import { errorMessage } from "../../base/errors.ts";
import { count } from "../../base/format.ts";
import { quote } from "../../base/quote.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { isBusyBox } from "../process/busybox.ts";
import { runCommand } from "../process/child.ts";
import { fileNameOf } from "../process/output/file_name.ts";

/** The time limits for entering the directory, which delays the mount, and for the whole search. */
const TIMEOUTS_MS = { enter: 2_000, search: 600_000 } as const;
/** The first line shows that the search is in the directory, where it stays underneath the mount. */
const SEARCH = 'cd "$1" && echo . && exec nice find . -xdev -type f "$2" "$3"';

/** The records of one mount point in the state directory. */
export class HiddenFiles {
  readonly #path: string;
  readonly #context: ResourceContext;
  /** An empty file that has the time of the last mount. */
  readonly #stamp: string;
  readonly #record: string;
  #report: string | null = null;
  /** Changes of the records take turns, and nothing waits for them, because their disk may hang. */
  #work: Promise<unknown> | null = null;

  constructor(path: string, state: string, context: ResourceContext) {
    this.#path = path;
    this.#context = context;
    this.#stamp = `${state}/mounted.${fileNameOf(path)}`;
    this.#record = `${state}/hidden.${fileNameOf(path)}`;
  }

  /** Describes the hidden files that have not been acknowledged, or is null. */
  get report(): string | null {
    this.#work ??= this.#load();
    return this.#report;
  }

  acknowledge(): void {
    void this.#inTurn(() => {
      this.#report = null;
      return Deno.remove(this.#record);
    });
  }

  /** On a node that has never mounted the path, files count as new from the first call onwards. */
  begin(): void {
    void this.#inTurn(() => Deno.writeTextFile(this.#stamp, "", { createNew: true }));
  }

  /** Begins the search, and resolves as soon as the path may be mounted. Never rejects. */
  async search(): Promise<void> {
    const entered = Promise.withResolvers<void>();
    const found = this.#list(entered.resolve).finally(entered.resolve);
    void this.#inTurn(async () => {
      const report = await found;
      if (report !== null) {
        this.#report = report;
        this.#context.note?.("hidden-files", `On ${this.#context.node}, ${report}`);
        await Deno.writeTextFile(this.#record, report);
      }
      await Deno.writeTextFile(this.#stamp, "");
    });
    await waitAtMost(TIMEOUTS_MS.enter, entered.promise);
  }

  async #list(entered: () => void): Promise<string | null> {
    let [files, first] = [0, ""];
    const onLine = (line: string) => {
      entered();
      if (line.startsWith("./") && files++ === 0) first = line.slice(2);
    };
    try {
      if (!await hasEntries(this.#path)) return null;
      // A copy may keep the modification time of its original, but BusyBox compares no other time.
      const test = await isBusyBox("find") ? "-newer" : "-cnewer";
      const command = ["sh", "-c", SEARCH, "sh", this.#path, test, this.#stamp];
      const options = { command, environment: {}, onLine, awaitsOutput: true };
      await withTimeout(TIMEOUTS_MS.search, (signal) => runCommand(options, signal));
    } catch (error) {
      const why = errorMessage(error);
      this.#context.log("warning", `cannot list the local files in ${this.#path}: ${why}`);
    }
    return files === 0 ? null : `the mount on ${this.#path} hides ` +
      `${count(files, "new or changed file")}${files > 1 ? ", such as" : ":"} ${quote(first)}`;
  }

  async #load(): Promise<void> {
    this.#report = await Deno.readTextFile(this.#record).catch(() => "") || null;
  }

  /** A failure is ignored, because the agent reports an unusable state directory separately. */
  #inTurn(work: () => Promise<unknown>): Promise<unknown> {
    return this.#work = (this.#work ?? this.#load()).then(work).catch(() => {});
  }
}

async function hasEntries(path: string): Promise<boolean> {
  if (!(await Deno.stat(path)).isDirectory) return false;
  for await (const _ of Deno.readDir(path)) return true;
  return false;
}
