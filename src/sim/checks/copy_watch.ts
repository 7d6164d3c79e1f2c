/**
 * Checks what rollbacks write and what backups store. Both must have the content of their snapshot,
 * and no rot that a seal has exposed.
 */
import { CHUNK_BYTES } from "../../snapshot/format.ts";
import { FIRST_REQUEST } from "../../snapshot/rollback.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import { piecesOf } from "../../volume/disk/seals.ts";
import { RequestKind, type VolumeIo, type VolumeReport } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { Violation } from "../ground/violation.ts";
import { intended, rewritten } from "../hardware/block_values.ts";
import { valuesOf } from "../hardware/store_disk.ts";
import type { Opening, StoringReplica } from "../machine/plane_host.ts";
import type { Operation } from "./history.ts";
import type { IntegrityWatch } from "./integrity_watch.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import { CHUNK_BLOCKS, type Image, type StoreWatch } from "./store_watch.ts";
import { tap, tapped } from "./taps.ts";

type Watched = CheckedWorld & { readonly integrity: IntegrityWatch };

/** The newest backup of a volume. Both replicas continue it. */
export interface Repository {
  /** The id of its snapshot. */
  snapshot: string | null;
  image: Image;
}

/** A backup that is being made. */
interface Transfer {
  readonly label: SnapshotLabel;
  readonly image: Image;
  /** The mask of the blocks of a chunk that must be read. */
  readonly masks: readonly number[];
  /** They apply only if the backup succeeds. */
  readonly objections: string[];
  done(isStored: boolean): void;
}

/** The rollbacks and backups of one run of a replica. */
export class CopyWatch {
  readonly #world: Watched;
  readonly #replica: StoringReplica;
  readonly #store: StoreWatch;
  readonly #repository: Repository;
  /** Every snapshot that has been listed, by name. */
  readonly #labels = new Map<string, SnapshotLabel>();
  /** The blocks that the Primary listed as mismatched when it was asked for a snapshot, by its id. */
  readonly #mismatchedAt = new Map<string, readonly number[]>();
  /** The writes and flushes of a rollback, by request. */
  readonly #requests = new Map<number, Operation[]>();
  #report: VolumeReport | null = null;
  /** The name in the latest mark of a rollback. */
  #target = "";

  constructor(world: Watched, replica: StoringReplica, store: StoreWatch, repository: Repository) {
    this.#world = world;
    this.#replica = replica;
    this.#store = store;
    this.#repository = repository;
  }

  /** Receives the reports of the snapshot layer. */
  reported(report: VolumeReport): void {
    const { rollback, snapshots } = (this.#report = report).store!;
    this.#target = rollback ?? this.#target;
    for (const label of snapshots) this.#labels.set(label.name, label);
  }

  /** This replica is asked to take a snapshot. */
  cutting(id: string): void {
    const { role, integrity } = this.#report ?? {};
    if (role === "Primary") this.#mismatchedAt.set(id, integrity?.mismatched ?? []);
  }

  /** Opens the volume inside the snapshot layer, where the requests of a rollback arrive. */
  open(io: VolumeIo, { buffer }: Opening, open: (io: VolumeIo) => Volume): Volume {
    const volume = open(tapped(io, { answer: (id, errno) => this.#answered(id, errno) }));
    tap(volume, "request", (id, kind, offset, _length, _fua, handle) => {
      if (id < FIRST_REQUEST) return;
      const operations = kind === RequestKind.Write
        ? this.#rollingBack(offset / BLOCK_BYTES, buffer(handle) as Int32Array)
        : [this.#begin("flush", 0, 0)];
      this.#requests.set(id, operations);
    });
    return volume;
  }

  /**
   * Reads a snapshot as a backup does: only the changes, if this replica has the snapshot of the
   * previous backup. `done` is not called if the agent ends first.
   */
  backUp(label: SnapshotLabel, done: (isStored: boolean) => void): void {
    const [layer, { snapshot, image }] = [this.#store.layer!, this.#repository];
    const changes = layer.changes(snapshot ?? "", label.id);
    const masks = Array.from({ length: Math.ceil(label.size / CHUNK_BYTES) }, (_, i) => changes(i));
    this.#transfer({ label, image: new Map(image), masks, objections: [], done }, 0);
  }

  #transfer(transfer: Transfer, chunk: number): void {
    const { label, image, masks, objections } = transfer;
    if (chunk === masks.length) return this.#commit(transfer);
    const mask = masks[chunk]!;
    if (mask === 0) return this.#transfer(transfer, chunk + 1);
    const objection = this.#world.integrity.rotCheck(this.#replica, label.id, chunk, () => false);
    const [from, end] = [31 - Math.clz32(mask & -mask), 32 - Math.clz32(mask)]
      .map((index) => chunk * CHUNK_BYTES + index * BLOCK_BYTES);
    const receive = (data: Uint8Array | null) => {
      if (data === null) return transfer.done(false);
      valuesOf(data.subarray(0, label.size - chunk * CHUNK_BYTES)).forEach((value, i) => {
        if ((mask >> i & 1) === 0) return;
        const block = chunk * CHUNK_BLOCKS + i;
        image.set(block, value);
        const why = objection(block, value) ?? this.#mismatch(label.id, block, value);
        if (why !== null) objections.push(why);
      });
      const next = () => this.#replica.turn(() => this.#transfer(transfer, chunk + 1));
      this.#world.schedule.after(5, next);
    };
    this.#store.layer!.readChunk(label.id, chunk, receive, from, end);
  }

  #commit({ label, image, objections, done }: Transfer): void {
    const { volume } = this.#replica;
    const expected = this.#store.images.get(label.id)!;
    // The previous backup may have the other replica's side of a listed block.
    const stale = [...expected.keys(), ...image.keys()].find((block) =>
      block * BLOCK_BYTES < label.size && !this.#world.integrity.wasListed(volume, block) &&
      intended(image.get(block) ?? 0) !== (expected.get(block) ?? 0)
    );
    if (stale !== undefined) objections.push(`differs from its snapshot in block ${stale}`);
    if (objections.length > 0) throw this.#violation("a backup", objections[0]!);
    Object.assign(this.#repository, { snapshot: label.id, image });
    done(true);
  }

  /** The objection to rot that was already listed before the snapshot, or null. */
  #mismatch(snapshot: string, block: number, value: number): string | null {
    if (intended(value) === value) return null;
    if (!this.#world.integrity.isSealable(this.#replica.volume, block)) return null;
    const listed = piecesOf(this.#mismatchedAt.get(snapshot) ?? [], 1);
    return listed.some(({ first }) => first === block)
      ? `has rot in the mismatched block ${block}`
      : null;
  }

  /** The history needs a unique value for each write, so the checked values are replaced. */
  #rollingBack(first: number, values: Int32Array): Operation[] {
    const [{ integrity }, { id }] = [this.#world, this.#labels.get(this.#target)!];
    const objection = integrity.rotCheck(this.#replica, id, first / CHUNK_BLOCKS, () => false);
    const expected = this.#store.images.get(id)!;
    return [...values].map((value, i) => {
      const block = first + i;
      const why = intended(value) === (expected.get(block) ?? 0)
        ? objection(block, value) ?? this.#mismatch(id, block, value)
        : `differs from its snapshot in block ${block}`;
      if (why !== null) throw this.#violation("a rollback", why);
      const unique = this.#world.history(this.#replica.volume).nextValue();
      values[i] = rewritten(value, unique);
      if (values[i] !== unique) integrity.spoil(this.#replica.volume, block);
      return this.#begin("write", block, unique);
    });
  }

  #begin(what: Operation["what"], block: number, value: number): Operation {
    const [world, { volume, machine: { name } }] = [this.#world, this.#replica];
    return world.history(volume).begin(what, block, value, false, world.now, name, this.#replica);
  }

  #answered(id: number, errno: number): void {
    for (const operation of errno === 0 ? this.#requests.get(id) ?? [] : []) {
      this.#world.history(this.#replica.volume).end(operation, this.#world.now);
    }
    this.#requests.delete(id);
  }

  #violation(subject: string, what: string): Violation {
    const { volume, machine } = this.#replica;
    return new Violation("damage", `${subject} of ${volume} on ${machine.name} ${what}`);
  }
}
