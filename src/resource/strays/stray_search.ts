/** Looks for stray copies of a group on a node that does not run it, without stopping them. */
import { errorMessage } from "../../base/errors.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Member, ResourceKind } from "../kind.ts";
import type { Swept } from "../sweep.ts";
import { probe } from "./probe.ts";
import { inTurn } from "../../os/process/turns.ts";

/** The kinds whose status comes from a script, which may report any copy, or always succeed. */
const SCRIPTED: readonly ResourceConfig["kind"][] = ["command", "lsb", "heartbeat", "ocf"];

/** The searches of one group, and their latest result. */
export class StraySearch {
  readonly #members: () => readonly Member[];
  #found: readonly string[] = [];
  #search = new AbortController();
  /** The resources whose status has reported "running" ever since a successful stop. */
  readonly #unreliable = new WeakSet<ResourceKind>();

  constructor(members: () => readonly Member[]) {
    this.#members = members;
  }

  /** One sentence for each copy that the latest search found. */
  get found(): readonly string[] {
    return this.#found;
  }

  /** One sentence for each mount that has hidden new files. */
  get hiddenFiles(): string[] {
    return this.#members().flatMap(({ kind }) => kind.mountPoint?.hiddenFiles?.report ?? []);
  }

  acknowledgeHiddenFiles(): void {
    for (const { kind } of this.#members()) kind.mountPoint?.hiddenFiles?.acknowledge();
  }

  /** Discards the result and any search in progress, because the resources are about to change. */
  cancel(): void {
    this.#search.abort("the search for stray copies was cancelled");
    this.#found = [];
  }

  /** Updates `found`. Never rejects. */
  async search(): Promise<void> {
    const { signal } = this.#search = new AbortController();
    const [services, writers, duplicates]: [string[], string[], string[]] = [[], [], []];
    for (const member of this.#members()) {
      const { config, kind } = member;
      const text = await kind.mountPoint?.lastingWriters(signal);
      if (text) writers.push(text);
      const duplicate = kind.duplicate && await inTurn(() => kind.duplicate!()).catch(() => null);
      if (duplicate) duplicates.push(duplicate);
      // The preflight reports a stray mount. A script without health checks has no usable status.
      const isMute = SCRIPTED.includes(config.kind) && config.monitorInterval === 0;
      if (signal.aborted || !runsPrograms(config) || isMute) continue;
      const { state } = await probe(member, signal);
      if (state === "stopped") this.#unreliable.delete(kind);
      if (state === "running" && !this.#unreliable.has(kind)) {
        services.push(`${config.id} is running`);
      }
    }
    if (signal.aborted) return;
    // The writers are usually the processes of those services.
    this.#found = [...services.length > 0 ? services : writers, ...duplicates];
  }

  /** Completes a cleanup that has stopped the resources, and returns its whole result. */
  async afterSweep(swept: Swept): Promise<Swept> {
    const [removed, failed] = [[...swept.removed], [...swept.failed]];
    for (const member of this.#members()) {
      const { config, kind } = member;
      kind.mountPoint?.hiddenFiles?.begin();
      await kind.mountPoint?.stopSeenWriters().then(
        (text) => text === null || removed.push(text),
        (error) => failed.push(`${config.id}: ${errorMessage(error)}`),
      );
      const hasStopped = swept.removed.length > 0 && swept.failed.length === 0;
      if (!hasStopped || !SCRIPTED.includes(config.kind)) continue;
      const { state } = await probe(member, new AbortController().signal);
      if (state === "running") this.#unreliable.add(kind);
    }
    return { removed, failed };
  }
}
