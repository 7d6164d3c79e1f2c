/** A pair of simulated replicas whose flushes take as long as their cached writes need. */
import { RequestKind, type VolumeIo } from "../../src/volume/types.ts";
import { openVolume } from "../../src/volume/volume.ts";
import { BLOCK } from "./fake_disk.ts";
import type { Request, WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

export const HARD_DISK = { requestsPerSecond: 150, mibPerSecond: 100, latency: 0 };
export const SSD = { requestsPerSecond: 20_000, mibPerSecond: 400, latency: 0 };

/** The speed and the cache of one disk. Times are milliseconds. */
export class TimedDisk {
  speed = { requestsPerSecond: Infinity, mibPerSecond: Infinity, latency: 0 };
  /** The flushes from this time on never end. */
  hangsAt = Infinity;
  /** `never` is a disk whose progress is invisible, and `always` a device that other programs keep busy. */
  showsWork: "never" | "truly" | "always" = "truly";
  readonly flushTimes: number[] = [];
  readonly #cached = new Set<number>();
  #busyUntil = 0;

  wrap(io: VolumeIo, pair: () => Pair, node: number): VolumeIo {
    return {
      ...io,
      write: (tag, offset, length, buffer, at, durable) => {
        for (let n = 0; !durable && n < length / BLOCK; n++) this.#cached.add(offset / BLOCK + n);
        io.write(tag, offset, length, buffer, at, durable);
      },
      // Like a hard disk, it must write zeroes, whereas a discard leaves nothing to flush.
      zero: (tag, offset, length, keepAllocated) => {
        for (let n = 0; n < length / BLOCK; n++) this.#cached.add(offset / BLOCK + n);
        io.zero(tag, offset, length, keepAllocated);
      },
      flush: (tag) => {
        const { now, pending } = pair().world;
        this.#busyUntil = Math.max(now, this.#busyUntil) + this.#takeCache();
        this.flushTimes.push(this.#busyUntil - now);
        io.flush(tag);
        const flush = pending.pop()!;
        const [end, hangs] = [this.#busyUntil, () => end >= this.hangsAt];
        pending.push({
          ...flush,
          node,
          get dueAt() {
            return hangs() ? Infinity : end;
          },
        });
      },
      diskWork: () => {
        const { now } = pair().world;
        if (this.showsWork === "never") return 0;
        if (this.showsWork === "always") return now;
        return Math.floor(Math.min(now, this.#busyUntil, this.hangsAt));
      },
    };
  }

  #takeCache(): number {
    const [cached, { requestsPerSecond, mibPerSecond, latency }] = [this.#cached, this.speed];
    const ranges = [...cached].filter((block) => !cached.has(block - 1)).length;
    const seconds = ranges / requestsPerSecond + cached.size * BLOCK / 2 ** 20 / mibPerSecond;
    cached.clear();
    return latency + 1000 * seconds;
  }
}

/** A settled pair with 160 MiB, whose disks are infinitely fast until their `speed` is set. */
export class TimedPair {
  readonly disks = [new TimedDisk(), new TimedDisk()] as const;
  readonly pair: Pair;
  /** The kind of the requests that `write` sends. */
  kind = RequestKind.Write;
  #known = 0;

  constructor(options: WorldOptions = {}) {
    const open: WorldOptions["open"] = (io, init, metadata) => {
      const node = init.node === "alpha" ? 0 : 1;
      return openVolume(this.disks[node].wrap(io, () => this.pair, node), init, metadata);
    };
    this.pair = new Pair({ extents: 40, logSlots: 48, volatileCache: true, open, ...options });
    this.pair.world.start(0);
    this.pair.world.start(1);
    this.pair.settle(20);
    this.pair.take(0);
    this.pair.settle(500);
    this.forgetEvents();
  }

  get now(): number {
    return this.pair.world.now;
  }

  /** The state of beta's disk, as alpha reports it. */
  get peerDisk(): string {
    return this.pair.world.nodes[0].report!.peers[0]!.disk;
  }

  /** The messages about lost sessions since `forgetEvents`. */
  get lostSessions(): string[] {
    const notes = this.pair.world.nodes[0].notes.slice(this.#known);
    return notes.filter(({ rule }) => rule === "session-lost").map(({ text }) => text);
  }

  forgetEvents(): void {
    this.#known = this.pair.world.nodes[0].notes.length;
  }

  write(first: number, blocks = 1): Request {
    return this.pair.world.request(0, this.kind, first, blocks);
  }

  /** Advances the time until the condition holds, and returns how long that took. */
  until(condition: () => boolean, limit = 120_000, step = () => {}): number {
    const began = this.now;
    while (!condition()) {
      if (this.now - began > limit) throw new Error(`${condition} did not hold in ${limit} ms`);
      step();
      this.pair.settle(10);
    }
    return this.now - began;
  }

  /** Sends a FLUSH, and returns its duration. */
  flush(): number {
    const request = this.pair.world.request(0, RequestKind.Flush);
    return this.until(() => request.answered === 0);
  }

  /** Returns a step for `until` that keeps `depth` writes outstanding. `place` gives their blocks. */
  client(depth: number, place: (n: number) => [number, number], count = Infinity) {
    let open: Request[] = [];
    const client = {
      done: 0,
      step: () => {
        const before = open.length;
        open = open.filter(({ answered }) => answered !== 0);
        client.done += before - open.length;
        while (open.length < depth && client.done + open.length < count) {
          open.push(this.write(...place(client.done + open.length)));
        }
      },
    };
    return client;
  }

  /** Writes `count` ranges as fast as the volume allows, and returns the duration. */
  burst(count: number, place: (n: number) => [number, number], depth = 64): number {
    const client = this.client(depth, place, count);
    return this.until(() => client.done === count, 600_000, client.step);
  }
}

/** Single blocks, no two of which are adjacent. */
export function scattered(n: number): [number, number] {
  return [2 * (n * 7919 % 20_000), 1];
}

/** Consecutive ranges of 1 MiB. */
export function consecutive(n: number): [number, number] {
  return [256 * (n % 160), 256];
}
