/**
 * Preserves a guest's firmware state, which is its TPM state and its UEFI variables.
 *
 * libvirt keeps both in files on the host. They cannot be on a mount of a migrating guest, and libvirt
 * deletes the TPM state on the source of a migration and on the target of a failed one. The agent
 * therefore copies each change to its state directory and to the replicated store that `state`
 * specifies, and restores the files before a boot. It overwrites no file without keeping a copy.
 *
 * @module
 */
import { basename } from "node:path";
import { statePath } from "../../../base/state_entries.ts";
import { flushFile, ifMissing, putFile } from "./files.ts";
import { hasOutrun, isSubstitute, type Lineage } from "./lineage.ts";
import { bytesOf, type Memory, ownState, readState, type State, versionOf } from "./record.ts";
import { fileStore, type Store } from "./store.ts";

/** The directory in which a node keeps the copies of a guest's files. */
export function guestDirectory(stateDirectory: string, name: string): string {
  return `${statePath(stateDirectory, "guests")}/${name}`;
}

/** The guest whose files are saved. */
export interface RunningGuest {
  readonly epoch?: number | undefined;
  readonly lineage?: Lineage | undefined;
}

/** A guest has migrated to the node with a state that must not replace the node's own. */
export class SubstituteState extends Error {
  override readonly name = "SubstituteState";
}

/** The copies of one guest's firmware state. Its methods must not run concurrently. */
export class Archive {
  readonly #directory: string;
  readonly #local: Store;
  readonly #replicated: Store | undefined;
  readonly #adoption: string | undefined;

  /**
   * If `adoption` is set, records without that adoption ID are outdated. They are copied to the
   * history but never restored.
   */
  constructor(directory: string, replicated?: Store, adoption?: string) {
    this.#adoption = adoption;
    this.#directory = directory;
    this.#local = fileStore(`${directory}/firmware.json`);
    this.#replicated = replicated;
  }

  /** Whether the cluster has saved any state. Files alone may be those of an old copy of the domain. */
  async hasRecord(signal: AbortSignal): Promise<boolean> {
    const [memory, record] = [await this.#recall(signal), await recordIn(this.#replicated, signal)];
    return [memory, record].some((each) =>
      (each.saved || !each.isOverwritten) && versionOf(this.#unlessOutdated(each).state) !== ""
    );
  }

  /** Whether this node has the content of any of these files. */
  async hasLocally(paths: readonly string[], signal: AbortSignal): Promise<boolean> {
    const own = ownState(await readState(paths), this.#unlessOutdated(await this.#recall(signal)));
    return paths.some((path) => own[path] !== undefined);
  }

  /**
   * Restores the newest known content of these files, and returns its lineage.
   *
   * @param isBlank whether libvirt must create some state if only the files `known` exist
   */
  async restore(
    paths: readonly string[],
    signal: AbortSignal,
    isBlank = (known: readonly string[]) => known.length < paths.length,
  ): Promise<Lineage> {
    const [files, local] = [await readState(paths), await this.#recall(signal)];
    const record = await recordIn(this.#replicated, signal);
    const [memory, replicated] = [this.#unlessOutdated(local), this.#unlessOutdated(record)];
    const own = { ...memory, state: ownState(files, memory) };
    const [older, newer] = this.#isBehind(own, replicated) ? [own, replicated] : [replicated, own];
    const state = { ...older.state, ...newer.state };
    await this.#addToHistory(files, local.state, record.state);
    // The paths come from the definition, so a record cannot name other files of the host.
    const known = paths.filter((path) => state[path] !== undefined);
    for (const path of known) {
      const content = state[path]!;
      if (content.sha256 !== files[path]?.sha256) await putFile(path, await bytesOf(content));
    }
    const { saved } = newer;
    // A boot that failed may have left blank files, but it has not made them the guest's state.
    const lineage = saved && newer.lineage ||
      { since: Date.now(), wasBlank: newer.lineage?.wasBlank ?? isBlank(known) };
    const agreed = this.#replicated && { agreed: versionOf(replicated.state) };
    const isOverwritten = known.length === 0 && memory.isOverwritten === true;
    await this.#remember({ ...memory, ...agreed, state, lineage, saved, isOverwritten }, signal);
    return lineage;
  }

  /** Copies the files of a guest that runs on this node, or has just stopped on it. */
  async save(
    paths: readonly string[],
    signal: AbortSignal,
    guest: RunningGuest = {},
  ): Promise<void> {
    const [memory, adoption] = [this.#unlessOutdated(await this.#recall(signal)), this.#adoption];
    const { epoch = 0, lineage = memory.lineage } = guest;
    const isOnlyCopy = !this.#replicated && paths.some((path) => memory.state[path]);
    if (isOnlyCopy && isSubstitute(lineage, memory)) {
      throw new SubstituteState("they were created blank on another node");
    }
    const state = { ...memory.state, ...await readState(paths) };
    const saved = { epoch, time: Date.now(), store: this.#replicated?.title };
    const record = { adoption, lineage, saved, state };
    let next: Memory = { ...memory, ...record, isOverwritten: false };
    // Flush the files first. Otherwise a power failure could leave a file older than its copy, and
    // the next boot would prefer the file.
    await Promise.all(paths.map(flushFile));
    try {
      if (this.#replicated === undefined) return;
      const agreed = versionOf(state);
      if (agreed === memory.agreed && !memory.isOverwritten) return;
      await this.#replicated.write(JSON.stringify(record), signal);
      next = { ...next, agreed };
    } finally {
      await this.#remember(next, signal);
    }
  }

  /** Saves a copy of the files before an incoming migration overwrites or deletes them. */
  async expectMigration(paths: readonly string[], signal: AbortSignal): Promise<void> {
    const [files, local] = [await readState(paths), await this.#recall(signal)];
    const memory = this.#unlessOutdated(local);
    const state = ownState(files, memory);
    await this.#addToHistory(files, local.state);
    await this.#remember(
      { ...memory, state, adoption: this.#adoption, isOverwritten: true },
      signal,
    );
  }

  /** Whether another node has changed the replicated state since this node had the guest. */
  #isBehind(own: Memory, replicated: Memory): boolean {
    return !["", own.agreed].includes(versionOf(replicated.state)) &&
      !hasOutrun(own, replicated, this.#replicated!.title);
  }

  #unlessOutdated(record: Memory): Memory {
    const isOther = this.#adoption && record.adoption !== this.#adoption;
    return isOther ? { state: {} } : record;
  }

  /**
   * Reads the local record. Errors are ignored if there is a replicated store, so that a damaged
   * local record does not prevent a failover.
   */
  #recall(signal: AbortSignal): Promise<Memory> {
    const record = recordIn(this.#local, signal);
    return this.#replicated ? record.catch(() => ({ state: {} })) : record;
  }

  #remember(memory: Memory, signal: AbortSignal): Promise<void> {
    return this.#local.write(JSON.stringify(memory), signal);
  }

  async #addToHistory(...states: State[]): Promise<void> {
    for (const [path, { sha256, gzip }] of states.flatMap((state) => Object.entries(state))) {
      const copy = `${this.#directory}/history/${basename(path)}.${sha256.slice(0, 16)}.gz`;
      if (!await Deno.stat(copy).catch(ifMissing)) await putFile(copy, Uint8Array.fromBase64(gzip));
    }
  }
}

async function recordIn(store: Store | undefined, signal: AbortSignal): Promise<Memory> {
  const text = await store?.read(signal);
  if (!text) return { state: {} };
  try {
    const record: Memory = JSON.parse(text);
    const contents = Object.values(record.state);
    if (contents.every(({ sha256, gzip }) => /^[\da-f]{64}$/.test(sha256) && gzip)) return record;
  } catch {
    // The message of the parser would quote the secret content.
  }
  throw new Error(`${store!.title} is damaged. Restore it from a backup, or move it away`);
}
