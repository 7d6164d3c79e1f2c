/** The shared volumes of this node: its own attachments, and those that its Primaries serve. */
import type { VolumeEvents, VolumesInit } from "./volume_ports.ts";
import { createDevice, type ManagedVolume } from "./managed.ts";
import { Attachment } from "./attachment.ts";
import type { VolumeControl } from "../../resource/kind.ts";
import type { Config } from "../../config/types.ts";
import { usersOf } from "../../config/constraints/shared.ts";
import type { SharingEffect } from "../../protocol/shared.ts";
import type { AttachmentStatus } from "../../attachment/types.ts";

/** Has an attachment for each shared volume that a group can use on this node. */
export class Attachments {
  readonly #init: VolumesInit;
  readonly #events: VolumeEvents;
  readonly #replicas: ReadonlyMap<string, ManagedVolume>;
  readonly #own = new Map<string, { readonly group: string; readonly attachment: Attachment }>();

  /** A volume has one device on a node, so an attachment uses that of a local replica. */
  constructor(
    init: VolumesInit,
    events: VolumeEvents,
    replicas: ReadonlyMap<string, ManagedVolume>,
  ) {
    this.#init = init;
    this.#events = events;
    this.#replicas = replicas;
    this.follow(init.config);
  }

  /** The node's attachment to a volume, if it can have one. */
  of(volume: string): Attachment | undefined {
    return this.#own.get(volume)?.attachment;
  }

  /** Controls the attachment outside a group, for read-only use. */
  control(volume: string): VolumeControl {
    return this.of(volume)!.control(() => 0);
  }

  /** Applies a configuration. A group that no longer uses a volume must have stopped. */
  follow(config: Config): void {
    const [init, events] = [{ ...this.#init, config }, this.#events];
    const userOf = (volume: string) =>
      usersOf(config.groups, volume).find(({ candidates }) => candidates.includes(init.node))?.name;
    for (const [name, { group, attachment }] of this.#own) {
      if (userOf(name) === group) continue;
      this.#own.delete(name);
      if (!this.#replicas.has(name)) void attachment.device?.close();
      void attachment.end();
    }
    for (const volume of config.volumes.filter(({ shared }) => shared)) {
      const { name } = volume;
      const [group, replica, existing] = [userOf(name), this.#replicas.get(name), this.of(name)];
      if (group === undefined) continue;
      const device = replica?.device ??
        createDevice(init, volume, (note) => events.note(note), existing?.device);
      existing?.tune(config.cluster, volume, device);
      const attachment = existing ?? new Attachment(volume, { ...init, device, events, replica });
      this.#own.set(name, { group, attachment });
    }
  }

  /** Applies `encrypt = false` of a file that is otherwise the running one. */
  followUnhashed({ volumes }: Config): void {
    for (const volume of volumes) this.of(volume.name)?.followUnhashed(volume);
  }

  /** Passes the cluster's changed keys to the attachments. */
  rekey(): void {
    for (const { attachment } of this.#own.values()) attachment.follow();
  }

  /** Carries out an effect of the cluster core. */
  share(effect: SharingEffect): void {
    if (effect.type === "assign") this.of(effect.volume)?.assign(effect.assignment);
    else this.#replicas.get(effect.roster.volume)?.worker?.roster(effect.roster);
  }

  /** Passes the lease of a group to its attachments. */
  lease(group: string, epoch: number, until: number): void {
    for (const own of this.#own.values()) {
      if (own.group === group) own.attachment.lease(epoch, until);
    }
  }

  /** The attachments to a volume that this node knows of. */
  status(volume: string): AttachmentStatus[] {
    const { node } = this.#init;
    const served = this.#replicas.get(volume)?.worker?.attachments ?? [];
    const { group = "", attachment } = this.#own.get(volume) ?? {};
    if (!attachment?.status) return [...served];
    const own = { group, node, ...attachment.status };
    if (served.every((each) => each.node !== node)) return [...served, own];
    return served.map((each) => each.node === node && each.state !== "unresponsive" ? own : each);
  }

  /** Disconnects the devices that the previous agent process left for volumes without a local replica. */
  async sweepDevices(spared: readonly string[]): Promise<void> {
    for (const [name, { attachment }] of this.#own) {
      if (!spared.includes(name) && !this.#replicas.has(name)) await attachment.device?.sweep();
    }
  }

  /** Ends all Workers. With `park`, the requests of the devices wait for the restarted agent. */
  async end(devices: "park" | "close"): Promise<void> {
    await Promise.all(
      this.#own.values().map(async ({ attachment }) => {
        await attachment.device?.[devices]();
        await attachment.end();
      }),
    );
  }
}
