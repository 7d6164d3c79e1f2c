/**
 * A client of the volume's export. It finds the serving machine and sends requests. It receives an
 * error if no answer arrives within `freeze_limit`, but the volume keeps processing the request, so
 * a write may still take effect.
 */

import { BLOCK_BYTES } from "../volume/disk/layout.ts";
import { RequestKind } from "../volume/types.ts";
import { checkDurable } from "./checks/flush_watch.ts";
import type { Operation } from "./checks/history.ts";
import type { SeededRandom } from "./ground/seeded_random.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { World } from "./world.ts";
import { intended } from "./hardware/block_values.ts";

/** One client that reads and writes a simulated volume. */
export class Client {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #name: string;
  readonly #volume: string;
  /** The blocks to access. All clients of the volume share this array. */
  readonly #blocks: number[];
  #inFlight = 0;
  #stopped = false;
  #commits = 0;

  constructor(
    world: World,
    random: SeededRandom,
    name: string,
    volume: string,
    blocks: number[],
  ) {
    this.#world = world;
    this.#random = random;
    this.#name = name;
    this.#volume = volume;
    this.#blocks = blocks;
  }

  /** Starts sending requests. */
  start(): void {
    this.#stopped = false;
    const { commits, depth } = this.#world.options;
    for (let i = 0; i < (commits === "" ? depth : 1); i++) this.#next();
  }

  /** Stops sending new requests. */
  stop(): void {
    this.#stopped = true;
  }

  /** True if no request is outstanding. */
  get idle(): boolean {
    return this.#inFlight === 0;
  }

  /** Reads a block, and calls `done` with true if the reply arrived in time or false otherwise. */
  read(block: number, done: (answered: boolean) => void): void {
    const plane = this.#serving();
    if (plane === null) return done(false);
    this.#submit(plane, RequestKind.Read, block, done);
  }

  #next(): void {
    if (this.#stopped) return;
    this.#world.schedule.after(this.#random.around(this.#world.options.think), () => {
      if (this.#stopped) return;
      const plane = this.#serving();
      if (plane === null) return this.#next();
      if (this.#world.options.commits !== "") return this.#commit(plane);
      const { now, options: { writes, seals, lasting, duration } } = this.#world;
      // Seals need rare writes, but the checks under lasting faults need frequent ones.
      const kind = this.#random.is(seals && lasting && now > duration ? 0.5 : writes)
        ? RequestKind.Write
        : this.#random.is(0.8)
        ? RequestKind.Read
        : RequestKind.Flush;
      const block = this.#random.pick(this.#blocks);
      // A deposed Primary may still have the volume's old, smaller size.
      if (block * BLOCK_BYTES >= plane.state.size) return this.#next();
      this.#submit(plane, kind, block, () => this.#next());
    });
  }

  /** Sends the next commit of `Options.commits`. A few commits are longer, so that guesses fail. */
  #commit(plane: DataPlane): void {
    const [world, random] = [this.#world, this.#random];
    const lengths = world.options.commits.split(",").map(Number);
    let bursts = lengths[this.#commits++ % lengths.length]! + (random.is(0.03) ? 1 : 0);
    const written: Operation[] = [];
    const flush = () =>
      this.#submit(plane, RequestKind.Flush, 0, () => {
        if (random.is(0.3)) this.read(random.pick(this.#blocks), () => this.#next());
        else this.#next();
      }, () => checkDurable(world, plane, written));
    const proceed = (answered: boolean) => {
      if (!answered) return this.#next();
      if (bursts-- > 0) return this.#burst(plane, written, proceed);
      // A pause lets faults fall between the early flush and the FLUSH.
      this.#after(random.is(0.1) ? random.around(world.options.deadtime / 8) : 0.01, flush);
    };
    proceed(true);
  }

  /** Sends writes in quick succession, and reports whether all were answered in time. */
  #burst(plane: DataPlane, written: Operation[], done: (answered: boolean) => void): void {
    const random = this.#random;
    let [left, isAnswered] = [1 + random.below(this.#world.options.depth), true];
    const ended = (answered: boolean) => {
      isAnswered &&= answered;
      if (--left === 0) done(isAnswered);
    };
    for (let i = 0; i < left; i++) {
      const block = random.pick(this.#blocks);
      const write = () =>
        this.#submit(plane, RequestKind.Write, block, ended, (it) => written.push(it));
      this.#after(i * random.between(0, 0.02), write);
    }
  }

  /** Delays a request, during which the client does not count as idle. */
  #after(delay: number, send: () => void): void {
    this.#inFlight++;
    this.#world.schedule.after(delay, () => {
      this.#inFlight--;
      send();
    });
  }

  /**
   * Records the volume's size, which was `before` when the request began. If it has grown, the
   * clients also use the new range.
   */
  #observeSize(size: number, before: number, where: string): void {
    // During a split brain, one Primary may not know yet that the volume has grown.
    if (size < before && this.#world.survivors?.servedTwice.has(this.#volume)) return;
    const history = this.#world.history(this.#volume);
    const { size: known } = history;
    history.sized(size, before, where);
    if (known > 0 && known < size) this.#blocks.push(known / BLOCK_BYTES, size / BLOCK_BYTES - 1);
  }

  /**
   * Picks a data plane that serves the volume. If several do, the choice is random, because a
   * client cannot tell which is current.
   */
  #serving(): DataPlane | null {
    const planes: DataPlane[] = [];
    for (const { agent } of this.#world.machines) {
      const plane = agent?.volumes.get(this.#volume)?.plane;
      if (plane?.serving) planes.push(plane);
    }
    return planes.length === 0 ? null : this.#random.pick(planes);
  }

  #submit(
    plane: DataPlane,
    kind: RequestKind,
    block: number,
    done: (answered: boolean) => void,
    succeeded?: (operation: Operation) => void,
  ): void {
    const world = this.#world;
    const history = world.history(this.#volume);
    const write = kind === RequestKind.Write;
    const value = write ? history.nextValue() : 0;
    const fua = write && this.#random.is(world.options.commits === "" ? 0.1 : 0.01);
    const what = write ? "write" : kind === RequestKind.Read ? "read" : "flush";
    const sizeBefore = history.size;
    this.#inFlight++;
    let over = false;
    const end = (answered: boolean) => {
      if (over) return;
      over = true;
      this.#inFlight--;
      done(answered);
    };
    const where = plane.machine.name;
    const { patience, deadtime } = world.options;
    world.schedule.after(patience * deadtime, () => end(false));
    plane.turn(() => {
      const operation = history.begin(what, block, value, fua, world.now, where, plane);
      plane.submit({
        kind,
        first: block,
        blocks: 1,
        value,
        fua,
        answered: (errno, values) => {
          // A machine whose clock was stopped may return stale data, so its reads are ignored. Its
          // writes must still be correct.
          if (errno === 0 && !(what === "read" && plane.machine.stale)) {
            this.#observeSize(plane.state.size, sizeBefore, where);
            if (what === "read") operation.value = intended(values[0]!);
            history.end(operation, world.now);
            if (write) world.replicas.acknowledged(plane, block, value, operation.began);
            succeeded?.(operation);
          }
          world.say(
            this.#name,
            () =>
              `${what} ${
                what === "flush" ? "" : `block ${block} of ${this.#volume} = ${operation.value} `
              }at ${where}` +
              `${fua ? " FUA" : ""} ${errno === 0 ? "done" : `errno ${errno}`}, asked ` +
              `${operation.began.toFixed(1)}`,
          );
          // Continue in a separate task, outside the volume's callback.
          world.schedule.after(0, () => end(errno === 0));
        },
      });
    });
  }
}
