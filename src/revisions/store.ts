/**
 * The revisions of one node. The agent and the commands that copy files both add to them. No method
 * blocks its thread, because the agent's heartbeats must not wait for the disk.
 */
import { statePath } from "../base/state_entries.ts";
import type { Config } from "../config/types.ts";
import { replaceFileInBackground, syncDirectoryInBackground } from "../os/disk/durable_file.ts";
import { count, flag, list, object, optional, ShapeError, text } from "../wire/shape.ts";
import { type Marks, RevisionIndex, type Surroundings } from "./agreement.ts";
import { readOwnFiles } from "./own_files.ts";
import { digestOf, type Provenance, type Revision, shortHash } from "./revision.ts";

/** Older revisions are deleted. */
export const REVISIONS_KEPT = 100;

/** A directory that has changed within this many milliseconds may change again unnoticed. */
const STAMP_MS = 100;

const string = text(0, Infinity);
const shape = object({
  number: count,
  time: count,
  hash: string,
  text: string,
  files: list(object({ path: string, digest: text(64, 64), isStored: flag, mode: count }, "drop")),
  isApplied: flag,
  isCompleted: optional(flag),
  author: optional(string),
  base: optional(string),
  source: optional(string),
  returnsTo: optional(count),
  undoes: optional(count),
  goal: optional(string),
}, "drop");

/** A configuration as one node has it. */
export interface NodeFile {
  readonly node: string;
  readonly config: Config;
  readonly text: string;
}

/** The directory `revisions`. It has a file for each revision, and one for each version of a script. */
export class RevisionStore {
  readonly directory: string;
  readonly #state: string;

  constructor(stateDirectory: string) {
    this.#state = stateDirectory;
    this.directory = statePath(stateDirectory, "revisions");
  }

  /** The revisions that are not damaged, the newest first. */
  async list(): Promise<Revision[]> {
    const found: Revision[] = [];
    for (const number of await this.#numbers()) {
      try {
        const path = `${this.directory}/${number}.json`;
        found.push(shape(JSON.parse(await Deno.readTextFile(path)), path));
      } catch (error) {
        const expected = [SyntaxError, ShapeError, Deno.errors.NotFound];
        if (!expected.some((kind) => error instanceof kind)) throw error;
      }
    }
    return found;
  }

  /** The stored content of a script, or null if it is missing or damaged. */
  async script(digest: string): Promise<Uint8Array | null> {
    const content = await Deno.readFile(`${this.directory}/${digest}.script`).catch(() => null);
    return content && digestOf(content) === digest ? content : null;
  }

  /** A value that stays the same while the revisions do, or undefined if that cannot be told. */
  async stamp(): Promise<number | undefined> {
    const changed = (await Deno.stat(this.directory).catch(() => null))?.mtime?.getTime();
    return changed !== undefined && Math.abs(Date.now() - changed) > STAMP_MS ? changed : undefined;
  }

  /** Records the files that the node has just received. A repeated `number` adds no revision. */
  async received(file: NodeFile, provenance: Provenance, number = 0): Promise<void> {
    using _lock = await this.#lock();
    const [all, { hash }] = [await this.list(), file.config];
    const [latest] = all;
    if (latest?.number === number && latest.hash === hash) {
      // The agent may have learned the number from another node a moment ago.
      if (latest.author === undefined) await this.#store({ ...latest, ...provenance });
      return;
    }
    // A script takes effect without the agent.
    const isApplied = all.find((each) => each.isApplied)?.hash === hash;
    await this.#add(file, { ...provenance, isApplied }, Math.max(number, await this.nextNumber()));
  }

  /** Records that `apply` has completed a configuration. */
  async completed(file: NodeFile): Promise<void> {
    using _lock = await this.#lock();
    const [{ hash }, marks] = [file.config, { isApplied: true, isCompleted: true }];
    const last = (await this.list()).find((each) => each.isApplied || each.hash === hash);
    if (last?.hash === hash) await this.#store({ ...last, ...marks });
    else await this.#add(file, marks, await this.nextNumber());
  }

  /** Makes the next change that the agent's knowledge calls for. */
  async amend(file: NodeFile, around: Surroundings, scripts: Marks): Promise<void> {
    using _lock = await this.#lock();
    const all = await this.list();
    const change = new RevisionIndex(all).amendment(around, scripts);
    if (change === null) return;
    const present = all.find(({ number }) => number === change.number);
    if (change.action === "withdraw") await this.#withdraw(present!);
    else if (present !== undefined) await this.#store({ ...present, isApplied: true });
    else await this.#add(file, { isApplied: true }, change.number);
  }

  /** Stores an earlier revision of another node. A revision that this node has keeps its own files. */
  async import(revision: Revision, scripts: readonly Uint8Array[]): Promise<void> {
    using _lock = await this.#lock();
    const checked = shape(revision, "revision");
    const present = (await this.list()).find(({ number }) => number === checked.number);
    if (present?.hash === checked.hash) {
      return await this.#store({
        ...present,
        ...checked,
        text: present.text,
        files: present.files,
      });
    }
    if (present !== undefined) await this.#withdraw(present);
    for (const content of scripts) await this.#storeScript(content);
    await this.#store(checked);
  }

  /** The number after the highest one of this node. */
  async nextNumber(): Promise<number> {
    return ((await this.#numbers())[0] ?? 0) + 1;
  }

  async #add(
    { node, config, text }: NodeFile,
    details: Provenance & Pick<Revision, "isApplied" | "isCompleted">,
    number: number,
  ): Promise<void> {
    const own = await readOwnFiles(config, node);
    for (const { isStored, content } of own) if (isStored) await this.#storeScript(content);
    const files = own.map(({ content: _, ...file }) => file);
    await this.#store({ number, time: Date.now(), hash: config.hash, ...details, files, text });
    const numbers = await this.#numbers();
    if (numbers.length > REVISIONS_KEPT) await this.#prune(numbers[REVISIONS_KEPT]!);
  }

  async #storeScript(content: Uint8Array): Promise<void> {
    const digest = digestOf(content);
    if (!await this.script(digest)) await this.#write(`${digest}.script`, content);
  }

  /** The file is kept, because this node may have the only copy of its text. */
  async #withdraw({ number, hash }: Revision): Promise<void> {
    const path = `${this.directory}/${number}`;
    await Deno.rename(`${path}.json`, `${path}.${shortHash(hash)}.withdrawn`);
    await syncDirectoryInBackground(this.directory);
  }

  /** Deletes the revisions up to a number, and the scripts that only they use. */
  async #prune(last: number): Promise<void> {
    const used = (await this.list()).filter(({ number }) => number > last)
      .flatMap(({ files }) => files).map(({ digest }) => `${digest}.script`);
    for (const name of await this.#names()) {
      const isOld = /^\d+\.(json|\w+\.withdrawn)$/.test(name) && parseInt(name) <= last;
      if (isOld || name.endsWith(".script") && !used.includes(name)) {
        await Deno.remove(`${this.directory}/${name}`);
      }
    }
  }

  #store(revision: Revision): Promise<void> {
    return this.#write(
      `${revision.number}.json`,
      new TextEncoder().encode(JSON.stringify(revision)),
    );
  }

  async #write(name: string, content: Uint8Array): Promise<void> {
    (await replaceFileInBackground(this.directory, name, content)).close();
    await this.#giveToAgent(`${this.directory}/${name}`);
  }

  /** The agent of a witness need not run as root. */
  async #giveToAgent(path: string): Promise<void> {
    const { uid, gid } = await Deno.stat(this.#state);
    if (Deno.uid() === 0 && uid !== 0) await Deno.chown(path, uid, gid);
  }

  async #lock(): Promise<Disposable> {
    if ((await this.#names()).length === 0) {
      await Deno.mkdir(this.directory, { recursive: true, mode: 0o700 });
      await this.#giveToAgent(this.directory);
      await syncDirectoryInBackground(this.#state);
    }
    using cleanup = new DisposableStack();
    await cleanup.use(await Deno.open(this.directory)).lock(true);
    return cleanup.move();
  }

  async #numbers(): Promise<number[]> {
    return (await this.#names()).filter((name) => /^\d+\.json$/.test(name))
      .map((name) => parseInt(name)).sort((one, other) => other - one);
  }

  async #names(): Promise<string[]> {
    try {
      return await Array.fromAsync(Deno.readDir(this.directory), ({ name }) => name);
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return [];
      throw error;
    }
  }
}
