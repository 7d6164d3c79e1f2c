/**
 * The clients of a shared volume, which behave like a cluster file system. A block is locked while a
 * write to it has no answer. Each instance writes a heartbeat to a block of its own and counts how often
 * those of the others stand still. The locks of a dead or replaced mount are broken.
 */
import type { World } from "./world.ts";
import type { SeededRandom } from "./ground/seeded_random.ts";
import type { Mount } from "./machine/mount.ts";
import { isInstance } from "../config/constraints/instances.ts";
import type { Operation } from "./checks/history.ts";
import { RequestKind } from "../volume/types.ts";

/** A mount is dead when this many reads in a row, half a deadtime apart, find the same heartbeat. */
const DEAD_AFTER = 6;
/** A mount has at most this many requests in progress, apart from its heartbeats. */
const DEPTH = 12;

/** Reads and writes through all mounts of one volume. */
export class SharedClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #volume: string;
  readonly #blocks: readonly number[];
  readonly #locks = new Map<number, Mount>();
  readonly #beating = new Set<Mount>();
  #isStopped = false;

  constructor(world: World, random: SeededRandom, volume: string, blocks: readonly number[]) {
    this.#world = world;
    this.#random = random;
    this.#volume = volume;
    this.#blocks = blocks;
  }

  /** Begins to send requests. */
  start(): void {
    this.#after(this.#random.around(this.#world.options.think), () => {
      for (const mount of this.#mounts) this.#use(mount);
      this.start();
    });
  }

  /** Sends no further requests. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Reads a block, and tells `done` when that has succeeded. */
  read(block: number, done: (answered: boolean) => void): void {
    const [mount] = this.#mounts;
    if (mount === undefined) done(false);
    else this.#record(mount, "read", block, () => done(true));
  }

  get #mounts(): Mount[] {
    return [...this.#world.sharing.mounts].filter(({ volume, submit }) =>
      volume === this.#volume && submit !== null
    );
  }

  #use(mount: Mount): void {
    const { sharing, options } = this.#world;
    if (options.shared && isInstance(mount.group) && !this.#beating.has(mount)) this.#join(mount);
    if (mount.pending.size >= DEPTH) return;
    const block = this.#random.pick(this.#blocks);
    const holder = this.#locks.get(block);
    const isFree = holder === undefined || sharing.dead.has(holder) || sharing.isReplaced(holder);
    if (!isFree || !this.#random.is(options.writes)) {
      return this.#record(mount, this.#random.is(0.9) ? "read" : "flush", block, () => {});
    }
    this.#locks.set(block, mount);
    this.#record(mount, "write", block, () => {
      if (this.#locks.get(block) === mount) this.#locks.delete(block);
    });
  }

  /** Sends a request that becomes part of the volume's history. */
  #record(mount: Mount, what: Operation["what"], block: number, done: () => void): void {
    const world = this.#world;
    const history = world.history(this.#volume);
    const value = what === "write" ? history.nextValue() : 0;
    const fua = what === "write" && this.#random.is(0.1);
    const operation = history.begin(what, block, value, fua, world.now, mount.node);
    this.#send(mount, operation, (found) => {
      done();
      if (found === null) return;
      if (what === "read") operation.value = found;
      history.end(operation, world.now);
      world.say(
        mount.node,
        () =>
          `${what} block ${block} = ${operation.value} done, asked ${operation.began.toFixed(1)}`,
      );
    });
  }

  /** `done` follows a success. It gets null if a Primary whose clock stood still may have answered. */
  #send(
    mount: Mount,
    { what, block, value, fua }: Pick<Operation, "what" | "block" | "value" | "fua">,
    done: (found: number | null) => void,
  ): void {
    const { sharing, machines, now: began } = this.#world;
    const kind =
      { read: RequestKind.Read, write: RequestKind.Write, flush: RequestKind.Flush }[what];
    if (what === "write") sharing.writes(mount, value);
    const answered = (errno: number, values: Int32Array) => {
      if (errno !== 0) return;
      if (what !== "write" && machines.some(({ staleUntil }) => staleUntil > began)) {
        return done(null);
      }
      sharing.answered(mount, value, began);
      done(values[0] ?? 0);
    };
    mount.submit?.({ kind, first: block, blocks: what === "flush" ? 0 : 1, value, fua, answered });
  }

  #join(mount: Mount): void {
    this.#beating.add(mount);
    let block = 0;
    for (const { name } of this.#world.machines.filter(({ witness }) => !witness)) {
      do block++; while (this.#blocks.includes(block));
      if (name === mount.node) this.#beat(mount, block);
      else this.#observe(mount, block, 0, 0);
    }
  }

  #beat(mount: Mount, block: number): void {
    const world = this.#world;
    if (!world.sharing.mounts.has(mount)) return;
    const value = world.history(this.#volume).nextValue();
    this.#send(mount, { what: "write", block, value, fua: false }, () => {});
    this.#after(world.options.deadtime / 2, () => this.#beat(mount, block));
  }

  #observe(mount: Mount, block: number, last: number, count: number): void {
    const { sharing, options: { deadtime } } = this.#world;
    if (!sharing.mounts.has(mount)) return;
    const writer = sharing.writerOf(this.#volume, last);
    if (writer !== undefined && count >= DEAD_AFTER) sharing.dead.add(writer);
    const again = (found: number | null) =>
      this.#after(
        deadtime / 2,
        () => this.#observe(mount, block, found ?? 0, found === last ? count + 1 : 0),
      );
    if (mount.submit === null) again(null);
    else this.#send(mount, { what: "read", block, value: 0, fua: false }, again);
  }

  #after(delay: number, action: () => void): void {
    this.#world.schedule.after(delay, () => this.#isStopped || action());
  }
}
