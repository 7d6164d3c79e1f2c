/** Restores a guest's firmware state before its boot, and saves each change while it runs. */
import type { XmlElement } from "@rgrove/parse-xml";
import type { Fault } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import type { VmResource } from "../../config/types.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { orAborted } from "../kinds/volume.ts";
import { AdoptedState } from "./adopted_state.ts";
import { runningDefinition } from "./domain.ts";
import { Archive, guestDirectory, SubstituteState } from "./firmware/archive.ts";
import { contentText, hostFilesOf } from "./firmware_paths.ts";
import { fileStore, type Store, volumeStore } from "./firmware/store.ts";
import { adoptionOf, lineageOf, withLineage } from "./marks.ts";
import { parseRoot } from "./xml.ts";

/** How often the files are checked for changes, and a failed copy is repeated. In milliseconds. */
const INTERVALS = { check: 200, retry: 1_000 } as const;
/** How long a change may remain without a copy before it is reported, in milliseconds. */
const SAVE_PATIENCE = 15_000;
/** How long a stop waits for the last copy, in milliseconds. A forced stop may have no volume. */
const STOP_PATIENCE = { orderly: 20_000, forced: 2_000 } as const;

/** The firmware state of one guest on this node. */
export class FirmwareKeeper {
  readonly #config: VmResource;
  readonly #context: ResourceContext;
  #watch: { last: AbortController; cancel: AbortController; done: Promise<void> } | undefined;
  #unsaved: { readonly since: number; why: string; isSubstitute?: boolean } | undefined;

  constructor(config: VmResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  /**
   * A warning if the guest uses blank firmware state, or a change has remained unsaved for too
   * long.
   */
  get risk(): Fault | undefined {
    if (this.#unsaved?.isSubstitute) {
      const text =
        "blank firmware state from another node is in use; the next boot restores the original";
      return { cause: "firmware-blank", text };
    }
    if (!this.#unsaved || runningMs() - this.#unsaved.since < SAVE_PATIENCE) return undefined;
    const text = `its TPM state or UEFI variables cannot be saved: ${this.#unsaved.why}`;
    return { cause: "firmware-unsaved", text };
  }

  /**
   * Prepares the files for a boot, and returns the definition to boot. Rejects if the guest would
   * not get its own state.
   */
  async restore(definition: string, signal: AbortSignal): Promise<string> {
    const domain = await parseRoot(definition);
    const files = await hostFilesOf(domain, this.#context.mounts ?? []);
    if (files.length === 0) return definition;
    const archive = this.#archiveOf(domain);
    await new AdoptedState(this.#config, this.#context).check(domain, archive, signal);
    const isBlank = (known: readonly string[]) =>
      contentText(files.filter(({ path }) => known.includes(path))) !== contentText(files);
    const lineage = await archive.restore(files.map(({ path }) => path), signal, isBlank);
    return await withLineage(definition, lineage);
  }

  /** Begins to copy changes. QEMU writes the variables of a migrated guest only when it resumes. */
  begin(): void {
    if (this.#watch !== undefined) return;
    const [last, cancel] = [new AbortController(), new AbortController()];
    this.#watch = { last, cancel, done: this.#follow(last.signal, cancel.signal) };
  }

  /** Copies the last changes after QEMU has exited. A failure is logged, and the files remain. */
  async end(forced: boolean): Promise<void> {
    if (this.#watch === undefined) return;
    const { last, cancel, done } = this.#watch;
    this.#watch = undefined;
    last.abort();
    await withTimeout(
      STOP_PATIENCE[forced ? "forced" : "orderly"],
      (limit) => orAborted(limit, done),
    )
      .catch(() => cancel.abort("the guest has stopped"));
    if (this.#unsaved === undefined) return;
    this.#context.log(
      "warning",
      `${this.#config.id}: the last changes of the TPM state or the UEFI variables may be only ` +
        `on ${this.#context.node}: ${this.#unsaved.why}`,
    );
    this.#unsaved = undefined;
  }

  async #follow(last: AbortSignal, cancel: AbortSignal): Promise<void> {
    let domain: XmlElement | undefined;
    let paths: string[] | undefined;
    // Each version is read twice, because a write in the same clock tick leaves the time unchanged.
    let saved = ["", ""];
    while (!cancel.aborted) {
      const isLast = last.aborted;
      try {
        // The XML file may have been edited since the boot.
        domain ??= await runningDefinition(this.#config.name);
        paths ??= (await hostFilesOf(domain, this.#context.mounts ?? [])).map(({ path }) => path);
        const stamp = (await Promise.all(paths.map(stampOf))).join();
        if (saved.some((each) => each !== stamp)) {
          this.#unsaved ??= { since: runningMs(), why: "the storage does not respond" };
          const guest = { epoch: this.#context.epoch?.(), lineage: lineageOf(domain) };
          await this.#archiveOf(domain).save(paths, cancel, guest);
          saved = [saved[1]!, stamp];
        }
        this.#unsaved = undefined;
      } catch (error) {
        if (cancel.aborted) return;
        this.#unsaved = { since: runningMs(), ...this.#unsaved, why: errorMessage(error) };
        this.#unsaved.isSubstitute = error instanceof SubstituteState;
      }
      if (isLast || paths?.length === 0) return;
      await pause(this.#unsaved ? INTERVALS.retry : INTERVALS.check, last);
    }
  }

  #archiveOf(domain: XmlElement): Archive {
    const directory = guestDirectory(this.#context.storage!.paths.state, this.#config.name);
    return new Archive(directory, replicatedStore(this.#config, this.#context), adoptionOf(domain));
  }
}

function stampOf(path: string): Promise<string> {
  return Deno.stat(path).then(({ ino, size, mtime }) => `${ino} ${size} ${Number(mtime)}`, String);
}

function replicatedStore({ name, state }: VmResource, context: ResourceContext): Store | undefined {
  if (state === undefined) return undefined;
  if ("volume" in state) {
    const { path } = context.storage!.volumes.find(({ name }) => name === state.volume)!.export;
    return volumeStore(
      state.volume,
      async (signal) =>
        (await import("./firmware/export_blocks.ts")).openExport(path, state.volume, signal),
    );
  }
  const store = fileStore(`${state.directory}/${name}.firmware.json`);
  return {
    ...store,
    async write(text, signal) {
      // Unlike a volume, a file server accepts writes from a node that has lost the group.
      if (context.leaseHolds?.() === false) throw new Error("the group's lease has expired");
      await store.write(text, signal);
    },
  };
}
