/**
 * Stops resources that may be running under an earlier definition of their group. The group's runner
 * knows only the current definition, and only the earlier one can find and stop them.
 */
import { errorMessage } from "../../base/errors.ts";
import { firstChanged } from "../../config/changes/resource_changes.ts";
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import { identityOf } from "../../protocol/layout.ts";
import type { GroupContext } from "../../resource/runner/group_ports.ts";
import { GroupRunner } from "../../resource/runner/group_runner.ts";
import type { Swept } from "../../resource/sweep.ts";

type Resources = readonly ResourceConfig[];

/** The definition of a group on a node that may no longer run it. */
export function emptyGroup(name: string): GroupConfig {
  const lists = { prefer: [], ping: [], resources: [], candidates: [] };
  return { name, failback: "never", failureTimeout: Infinity, ...lists };
}

/** Returns the resources whose ids are not among `others`. Volumes end with their agent. */
export function servicesOutside(resources: Resources, others: Resources): ResourceConfig[] {
  return resources.filter(({ id, kind }) =>
    !providesVolume(kind) && others.every((each) => each.id !== id)
  );
}

/** The stop of such a mount would also unmount the other one. */
function shareDevice(one: ResourceConfig, other: ResourceConfig): boolean {
  return one.kind === "mount" && other.kind === "mount" && one.volume !== undefined &&
    one.volume === other.volume;
}

/** The resources of one group that no runner manages, and that are not known to have stopped. */
export class FormerResources {
  readonly #current: () => GroupConfig;
  readonly #others: () => GroupConfig[];
  readonly #context: () => GroupContext;
  /** In the order of their start. It includes unchanged resources, because others depend on them. */
  #all: Resources = [];
  #isStuck = false;

  /** @param others returns the other groups of this node */
  constructor(
    current: () => GroupConfig,
    others: () => GroupConfig[],
    context: () => GroupContext,
  ) {
    this.#others = others;
    this.#current = current;
    this.#context = context;
  }

  /** Those that the current definition does not have, so that their stop cannot disturb the group. */
  get removed(): Resources {
    return this.#all.filter((one) =>
      this.#current().resources.every((it) =>
        identityOf(it) !== identityOf(one) && !shareDevice(one, it)
      )
    );
  }

  /** Whether the last attempt to stop the removed resources has failed. */
  get isStuck(): boolean {
    return this.#isStuck && this.removed.length > 0;
  }

  /** Whether a sweep under the current definition could miss one of them. */
  get differ(): boolean {
    const { resources } = this.#current();
    return this.#all.some((one) => resources.every((it) => firstChanged([one], [it]) !== null));
  }

  add(resources: Resources): void {
    this.#all = [...this.#all, ...servicesOutside(resources, this.#all)];
  }

  /** These resources have stopped, or the group's runner is responsible for them from now on. */
  forget(resources: Resources): void {
    this.#all = servicesOutside(this.#all, resources);
  }

  /** Stops all of them in reverse order. The group must not be running. Never rejects. */
  async stopAll(instance: string, devices?: Promise<void>): Promise<Swept> {
    const all = this.#all;
    const { removed, failed } = await this.#stop(all, instance, devices);
    this.forget(failed.length === 0 ? all : this.#current().resources);
    // The failure may concern only a resource that the group still has.
    const rest = await this.stopRemoved(instance);
    return { removed: [...removed, ...rest.removed], failed: rest.failed };
  }

  /** Stops only the removed resources, so the group may be running. Never rejects. */
  async stopRemoved(instance: string): Promise<Swept> {
    const [removed, failed]: [string[], string[]] = [[], []];
    for (const resource of this.removed.toReversed()) {
      // A push may have returned it to the group in the meantime.
      if (!this.removed.includes(resource)) continue;
      const swept = await this.#stop([resource], instance);
      if (swept.failed.length === 0) this.forget([resource]);
      removed.push(...swept.removed);
      failed.push(...swept.failed);
    }
    this.#isStuck = failed.length > 0;
    return { removed, failed };
  }

  async #stop(all: Resources, instance: string, devices?: Promise<void>): Promise<Swept> {
    // A group that has gained a volume sweeps its mounts, and may be running by now.
    const foreign = this.#others().flatMap(({ resources }) => resources);
    const resources = all.filter((one) => foreign.every((it) => !shareDevice(one, it)));
    let runner: GroupRunner | undefined;
    try {
      runner = new GroupRunner({ ...this.#current(), resources }, this.#context(), NEVER_STARTED);
      return await runner.sweep(instance, devices);
    } catch (error) {
      // The definitions come from a file that another version may have written.
      return { removed: [], failed: resources.map(({ id }) => `${id}: ${errorMessage(error)}`) };
    } finally {
      runner?.close();
    }
  }
}

/** The callbacks of a runner that only sweeps. */
const NEVER_STARTED = {
  started() {},
  startFailed() {},
  stopped() {},
  failed() {},
  failureResolved() {},
  note() {},
};
