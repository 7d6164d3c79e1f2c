/**
 * The revisions of one node. The agent and the commands that copy files both add to them. No method
 * blocks its thread, because the agent's heartbeats must not wait for the disk.
 */
import { statePath } from "../base/state_entries.ts";
import type { Config } from "../config/types.ts";
import { replaceFileInBackground, syncDirectoryInBackground } from "../os/disk/durable_file.ts";
import { count, flag, list, object, optional, ShapeError, text } from "../wire/shape.ts";
import { readOwnFiles } from "./own_files.ts";
import { digestOf, type Provenance, type Revision } from "./revision.ts";

/** Older revisions are deleted. */
export const REVISIONS_KEPT = 100;

const string = text(0, Infinity);
const shape = object({
  number: count,
  time: count,
  hash: string,
  text: string,
  files: list(object({ path: string, digest: text(64, 64), isStored: flag, mode: count }, "drop")),
  isApplied: flag,
  author: optional(string),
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

  /** Records the files that the node has just received. A repeated `number` adds nothing. */
  async received(file: NodeFile, provenance: Provenance, number?: number): Promise<void> {
    using _lock = await this.#lock();
    const all = await this.list();
    const { hash } = file.config;
    if (all[0]?.number === number && all[0]?.hash === hash) return;
    // A script takes effect without the agent.
    const isApplied = all.find((each) => each.isApplied)?.hash === hash;
    await this.#add(file, { ...provenance, isApplied }, number);
  }

  /** Records that the node's agent runs a configuration. Returns whether that is only a stage. */
  async applied(file: NodeFile): Promise<boolean> {
    using _lock = await this.#lock();
    const { hash } = file.config;
    const last = (await this.list()).find((each) => each.isApplied || each.hash === hash);
    if (last?.hash !== hash) await this.#add(file, { isApplied: true });
    else if (!last.isApplied) await this.#store({ ...last, isApplied: true });
    return last?.hash === hash && last.goal !== undefined;
  }

  async #add(
    { node, config, text }: NodeFile,
    details: Provenance & { isApplied: boolean },
    wanted = 0,
  ): Promise<void> {
    const own = await readOwnFiles(config, node);
    for (const { isStored, digest, content } of own) {
      if (isStored && !await this.script(digest)) await this.#write(`${digest}.script`, content);
    }
    const numbers = await this.#numbers();
    const number = Math.max(wanted, (numbers[0] ?? 0) + 1);
    const files = own.map(({ content: _, ...file }) => file);
    await this.#store({ number, time: Date.now(), hash: config.hash, ...details, files, text });
    if (numbers.length >= REVISIONS_KEPT) await this.#prune(numbers.slice(REVISIONS_KEPT - 1));
  }

  async #prune(numbers: readonly number[]): Promise<void> {
    for (const number of numbers) await Deno.remove(`${this.directory}/${number}.json`);
    const used = (await this.list()).flatMap(({ files }) => files).map(({ digest }) => digest);
    for (const name of await this.#names()) {
      const [digest = "", type] = name.split(".");
      if (type === "script" && !used.includes(digest)) {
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
