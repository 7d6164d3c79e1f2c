/** Checks that a node without its uplink keeps the replica of the node that could serve clients. */
import { Violation } from "../ground/violation.ts";
import type { Machine } from "../machine/machine.ts";
import { isClearCut } from "./contact.ts";
import { ownerOf } from "./health.ts";
import { membersOf } from "./observed.ts";
import { isEvidentlySevered, isRefuge, isWell, type Watched } from "./required_groups.ts";

export class ShrinkWatch {
  readonly #world: Watched;
  /** The Primary and the other member, and since when nothing but the Primary's uplink has failed. */
  #pair: { readonly owner: Machine; readonly peer: Machine; readonly since: number } | null = null;

  constructor(world: Watched) {
    this.#world = world;
  }

  /** Must be called several times per deadtime. */
  look(): void {
    const [world, before] = [this.#world, this.#pair];
    const { network, file: { groups, volumes: [volume] }, machines, now } = world;
    if (volume === undefined) return;
    const group = groups.find(({ resources }) => resources.some(({ kind }) => kind === "volume"))!;
    const owner = ownerOf(world, group.name);
    const peer = machines.find((each) => each !== owner && each.disks.has(volume.name));
    this.#pair = null;
    if (owner === null || peer === undefined || !isClearCut(world)) return;
    // The peer may have lost its own uplink since the last look, which justifies a SHRINK.
    if (!isWell(peer)) return;
    const isSevered = owner === before?.owner && isEvidentlySevered(world, owner);
    if (
      isSevered && !membersOf(world, volume.name).includes(peer.disks.get(volume.name)!.replicaId)
    ) {
      // An earlier fault may have caused the SHRINK.
      if (now - before.since < volume.timeout + world.options.deadtime) return;
      throw new Violation(
        "P4",
        `${owner.name} has lost its uplink, but marks the replica on ${peer.name} out of sync at ` +
          `${now.toFixed(0)} ms`,
      );
    }
    const path = network.replicationPath(volume.name);
    const replicates = network.isOpen(owner, peer, path) && network.isOpen(peer, owner, path);
    if (!(isSevered || replicates) || !isRefuge(world, owner, peer)) return;
    this.#pair = owner === before?.owner ? before : { owner, peer, since: now };
  }
}
