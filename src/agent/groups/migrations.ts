/** Carries out the core's orders for the live migrations of one group. */
import { pause } from "../../os/process/timers.ts";
import type { MigrationEffect, MigrationEvent } from "../../protocol/migration.ts";
import type { GroupConfig, VmResource } from "../../config/types.ts";
import type { MigrationControl, VolumeControl } from "../../resource/kind.ts";
import { POLL_MS } from "../../resource/process/process_group.ts";
import type { ResourceGuard } from "../../resource/resource_guard.ts";
import { attachedVolumes } from "../../config/constraints/shared.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import { checkLibvirt, readDefinition } from "../../resource/vm/definition.ts";
import { destroy } from "../../resource/vm/domain.ts";
import { Archive, guestDirectory } from "../../resource/vm/firmware/archive.ts";
import { hostFilesOf } from "../../resource/vm/firmware_paths.ts";
import { adoptionOf } from "../../resource/vm/marks.ts";
import { transfer } from "../../resource/vm/transfer.ts";

/** The parts of the agent that migrations use. */
export interface MigrationPorts {
  /** The attachment of a shared volume on this node. */
  volumes(name: string): VolumeControl;
  /** Reports to the cluster core. */
  event(event: MigrationEvent): void;
}

/** The group as it is configured now. */
export interface MigratingGroup {
  readonly config: GroupConfig;
  readonly runner: GroupRunner;
  readonly guard: ResourceGuard | undefined;
}

/** The migrations of one group, to and from this node. */
export class Migrations implements MigrationControl {
  readonly #ports: MigrationPorts;
  readonly #stateDirectory: string;
  #order = new AbortController();
  #sending: Promise<void> = Promise.resolve();
  #isLeaving = false;
  #isAccepted = false;
  /** The configuration under which a guest is expected. A push may change the group meanwhile. */
  #expected: GroupConfig | null = null;

  constructor(ports: MigrationPorts, stateDirectory: string) {
    this.#stateDirectory = stateDirectory;
    this.#ports = ports;
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /** Whether a paused copy on this node is expected, and so is no stray copy. */
  get isReceiving(): boolean {
    return this.#expected !== null;
  }

  claimArrival(): boolean {
    const isAccepted = this.#isAccepted;
    this.#isAccepted = this.#isLeaving = false;
    this.#expected = null;
    return isAccepted;
  }

  cancel(): Promise<void> {
    this.#order.abort("the migration was cancelled");
    return this.#sending;
  }

  /** Begins to carry out an order. Each order cancels the previous one. */
  carryOut(effect: MigrationEffect, group: MigratingGroup): void {
    void this.cancel();
    const { signal } = this.#order = new AbortController();
    this.#isAccepted = effect.action === "accept";
    const answer = (work: Promise<void>) =>
      work.then(() => effect, ({ message }: Error) => ({ ...effect, error: message }))
        .then((event) => this.#ports.event(event));
    if (effect.action === "send") this.#sending = answer(this.#send(group, effect.to, signal));
    else if (effect.action === "prepare") void answer(this.#prepare(group, signal));
    else if (effect.action === "discard") void answer(this.#discard(group, signal));
  }

  async #send({ config, runner, guard }: MigratingGroup, to: string, cancel: AbortSignal) {
    const { name, migration: settings } = vmOf(config);
    if (settings === undefined || runner.resources().some(({ state }) => state !== "running")) {
      throw new Error("the guest is being restarted");
    }
    this.#isLeaving = true;
    try {
      await transfer({ name, to, settings, enclosure: guard?.enclosure() }, cancel);
    } catch (error) {
      this.#isLeaving = false;
      throw error;
    }
  }

  async #prepare({ config, runner }: MigratingGroup, signal: AbortSignal): Promise<void> {
    const vm = vmOf(config);
    this.#expected = config;
    // A search for stray copies that has already begun would destroy the guest.
    while (!runner.isIdle && !signal.aborted) await pause(POLL_MS, signal);
    const domain = await readDefinition(vm);
    const paths = (await hostFilesOf(domain, [])).map(({ path }) => path);
    await checkLibvirt(vm, signal);
    signal.throwIfAborted();
    await destroy(vm.name);
    signal.throwIfAborted();
    const directory = guestDirectory(this.#stateDirectory, vm.name);
    const archive = new Archive(directory, undefined, adoptionOf(domain));
    if (paths.length > 0) await archive.expectMigration(paths, signal);
    signal.throwIfAborted();
    await Promise.all(this.#volumesOf(config).map((volume) => volume.openReadOnly!(signal)));
  }

  /** The volumes go first, so that QEMU does not wait for them and no further copy can open them. */
  async #discard(group: MigratingGroup, signal: AbortSignal): Promise<void> {
    const config = this.#expected ?? group.config;
    this.#expected = null;
    await Promise.allSettled(this.#volumesOf(config).map((volume) => volume.demote(true, signal)));
    await destroy(vmOf(config).name);
  }

  #volumesOf(config: GroupConfig): VolumeControl[] {
    return attachedVolumes(config).map((name) => this.#ports.volumes(name));
  }
}

function vmOf({ name, resources }: GroupConfig): VmResource {
  const vm = resources.find((each) => each.kind === "vm");
  if (vm === undefined) throw new Error(`group ${name} has no virtual machine any more`);
  return vm;
}
