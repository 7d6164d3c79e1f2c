/**
 * The event loop of a Worker that serves several volumes.
 *
 * Each volume keeps its own engine and memory, and gets at most one turn in each round, so a busy volume
 * cannot starve the others. Kernel threads carry out all disk operations, so a hung disk cannot block
 * the loop. That includes those that the page cache could serve, although this is slower. An
 * exception ends only the volume that caused it.
 *
 * The loop still waits for the state directory when a volume opens, closes or grows, and for the
 * file system of its backing files when it looks for holes or enlarges a file.
 */
import { boottimeMs } from "../os/clock.ts";
import type { SharingEngine } from "../os/io/engine.ts";
import { EPOLL, Epoll } from "../os/io/epoll.ts";
import { drainEvent } from "../os/io/eventfd.ts";
import { createSharingEngine } from "../os/io/io_uring_engine.ts";
import { OsError } from "../os/libc.ts";
import { type DiskRelease, useReplica } from "../disk/replica_disk.ts";
import type { SharedMessage, SharedStart, WorkerMessage } from "./control/messages.ts";
import { createPlane } from "./create_plane.ts";
import type { DataPlane, OpenVolume } from "./data_plane.ts";
import { fatalOf, recordsOf } from "./volume_init.ts";
import { DRAIN_TIMEOUT_MS } from "./memory/operations.ts";

/**
 * Starting a volume takes a while, so the others are served for this many milliseconds in between.
 */
const SERVICE_BETWEEN_STARTS = 20;

interface Member {
  readonly plane: DataPlane;
  readonly engine: SharingEngine;
  /** Posts the last message about the volume. */
  readonly finish: (message: WorkerMessage) => void;
  dueAt: number;
  /** Set when the data plane has stopped, and only waits for its pending operations. */
  ending: { readonly by: number; message: WorkerMessage } | null;
}

/** The volumes of this thread. */
export class SharedLoop {
  readonly #epoll = new Epoll();
  readonly #event: number;
  readonly #open: OpenVolume;
  readonly #post: (message: SharedMessage) => void;
  /** The volumes, indexed by the descriptor of their engine. */
  readonly #members = new Map<number, Member>();
  #received = 0;

  constructor(event: number, open: OpenVolume, post: (message: SharedMessage) => void) {
    this.#event = event;
    this.#open = open;
    this.#post = post;
    this.#watch(event);
  }

  /** Adds a volume, and serves all volumes until none is left or the Worker has another message. */
  run(start: SharedStart): void {
    this.#received++;
    this.#add(start);
    const nextAt = boottimeMs() + SERVICE_BETWEEN_STARTS;
    for (let dueAt = 0; this.#members.size > 0;) {
      this.#wait(dueAt);
      dueAt = this.#round();
      if (Atomics.load(start.posted, 0) <= this.#received) continue;
      if (boottimeMs() >= nextAt) return;
      dueAt = Math.min(dueAt, nextAt);
    }
  }

  #add({ id, init, replica }: SharedStart): void {
    let release: DiskRelease = { fds: [], head: null };
    const finish = (message: WorkerMessage) => this.#post({ id, message, release });
    let member: Member | undefined;
    try {
      const { plane, engine } = createPlane(init, (message) => this.#post({ id, message }), {
        replica: () => useReplica(replica, init, ...recordsOf(init), (rest) => release = rest),
        engine: () => ({ engine: createRing(), reason: "shared thread" }),
      });
      this.#members.set(engine.fd, member = { plane, engine, finish, dueAt: 0, ending: null });
      this.#watch(engine.fd);
      plane.start(this.#open);
    } catch (error) {
      if (member === undefined) finish(failure(error));
      else stop(member, failure(error));
    }
  }

  #watch(fd: number): void {
    const result = this.#epoll.add(fd, EPOLL.IN);
    if (result < 0) throw new OsError("epoll_ctl", result);
  }

  #wait(until: number): void {
    const count = this.#epoll.wait(until === 0 ? 0 : Math.max(0, until - boottimeMs()));
    for (let index = 0; index < count; index++) {
      const fd = this.#epoll.descriptor(index);
      if (fd === this.#event) drainEvent(fd);
      else this.#members.get(fd)!.dueAt = 0;
    }
  }

  /** Runs each volume that is due. Returns the time of the next round. */
  #round(): number {
    const now = boottimeMs();
    let next = Infinity;
    for (const member of this.#members.values()) {
      if (member.dueAt <= now) {
        if (member.ending === null) turn(member);
        else this.#drain(member, now);
      }
      next = Math.min(next, member.dueAt);
    }
    return next;
  }

  #drain(member: Member, now: number): void {
    const [{ plane, engine }, ending] = [member, member.ending!];
    const works = cleanUp(member, () => engine.wait(0, plane.operations.discard));
    member.dueAt = engine.isIdle ? ending.by : 0;
    if (works && engine.pending > 0 && now < ending.by) return;
    this.#members.delete(engine.fd);
    try {
      // Remove the descriptor from epoll explicitly. Closing it is not enough, because a child
      // process that is just starting may hold a copy.
      this.#epoll.remove(engine.fd);
    } catch {
      // The descriptor is not registered if a failure to add it is what ended the volume.
    }
    cleanUp(member, () => plane.end(0));
    member.finish(ending.message);
  }
}

function turn(member: Member): void {
  const { plane, engine } = member;
  try {
    plane.turn(false);
  } catch (error) {
    return stop(member, failure(error));
  }
  if (plane.isOver) stop(member, { type: "ended" });
  else member.dueAt = engine.isIdle ? plane.dueAt : 0;
}

function stop(member: Member, message: WorkerMessage): void {
  member.ending = { by: boottimeMs() + DRAIN_TIMEOUT_MS, message };
  member.dueAt = 0;
  cleanUp(member, () => member.plane.stop());
}

/**
 * Runs one step of a volume's end, and returns whether it succeeded. The first failure is reported.
 */
function cleanUp({ ending }: Member, step: () => void): boolean {
  try {
    step();
    return true;
  } catch (error) {
    if (ending?.message.type === "ended") ending.message = failure(error);
    return false;
  }
}

/** The kernel has refused a ring. The `cause` is the original error. */
class RingRefused extends Error {}

function createRing(): ReturnType<typeof createSharingEngine> {
  try {
    return createSharingEngine();
  } catch (cause) {
    throw new RingRefused("cannot create a ring", { cause });
  }
}

function failure(error: unknown): WorkerMessage {
  if (error instanceof RingRefused) return { ...fatalOf(error.cause), ringFailed: true };
  const isRing = error instanceof OsError && error.syscall.startsWith("io_uring_");
  return { ...fatalOf(error), ...(isRing && { ringFailed: true }) };
}
