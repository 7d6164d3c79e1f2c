/** The revisions of the local node as commands read them, with errors for the administrator. */
import { resolve } from "node:path";
import { CommandError, EXIT } from "../base/exit.ts";
import { parseConfig } from "../config/parse.ts";
import { type ConfigSelection, findLocalNode, openText } from "../config/selection.ts";
import { reasonOf } from "../os/disk/file_errors.ts";
import { splitDraft } from "./drafts.ts";
import { readOwnFiles } from "./own_files.ts";
import type { Revision, RevisionFile } from "./revision.ts";
import { stateDirectory } from "./running_config.ts";
import { RevisionStore } from "./store.ts";

/** Finds a revision by its number, or throws a usage error. */
export function findRevision(revisions: readonly Revision[], wanted: number): Revision {
  const found = revisions.find(({ number }) => number === wanted);
  if (found !== undefined) return found;
  const text = `revision ${wanted} was not found. Run "bascule config history" on a node`;
  throw new CommandError(text, EXIT.usage);
}

/** It has at least one revision. */
export class History {
  /** The revision that the agent has applied last. */
  readonly current: Revision | undefined;
  readonly #store: RevisionStore;
  readonly #options: ConfigSelection;

  private constructor(
    readonly revisions: readonly Revision[],
    store: RevisionStore,
    options: ConfigSelection,
  ) {
    this.current = revisions.find(({ isApplied }) => isApplied);
    this.#store = store;
    this.#options = options;
  }

  static async open(options: ConfigSelection): Promise<History> {
    const store = new RevisionStore(stateDirectory(options));
    const revisions = await store.list().catch((error) => {
      const text = `${store.directory} cannot be read: ${reasonOf(error)}`;
      throw new CommandError(Deno.uid() === 0 ? text : `${text}. Run this command as root`);
    });
    if (revisions.length > 0) return new History(revisions, store, options);
    throw new CommandError(
      `${store.directory} has no revisions. Run this command on a node. The first revision is ` +
        "recorded when its agent has joined the cluster",
    );
  }

  /** Without a number, returns the current revision. */
  find(number?: number): Revision {
    if (number !== undefined) return findRevision(this.revisions, number);
    return this.current ?? this.revisions[0]!;
  }

  /** The content of a stored script. */
  async script({ path, digest }: RevisionFile): Promise<Uint8Array> {
    const content = await this.#store.script(digest);
    if (content !== null) return content;
    throw new CommandError(`the stored copy of ${path} is missing or damaged. Try another node`);
  }

  /** The texts of a revision, or of a configuration file and the present scripts, by their paths. */
  async texts(version: number | string): Promise<Map<string, string>> {
    const { text, files } = typeof version === "number"
      ? this.find(version)
      : await this.#present(version);
    const texts = new Map([[resolve(this.#options.config), splitDraft(text).text]]);
    for (const file of files) {
      const content = file.isStored &&
        ("content" in file ? file.content as Uint8Array : await this.script(file));
      const hidden = `(a certificate or secret with the checksum ${file.digest.slice(0, 12)})\n`;
      texts.set(file.path, content ? new TextDecoder().decode(content) : hidden);
    }
    return texts;
  }

  async #present(file: string): Promise<{ text: string; files: readonly RevisionFile[] }> {
    const text = openText(file);
    // A comparison is most useful when the file has become invalid.
    const config = parseConfig(text, file).config ?? parseConfig(this.find().text, file).config;
    const node = config && findLocalNode(config, this.#options);
    return { text, files: config ? await readOwnFiles(config, node?.name) : [] };
  }
}
