/**
 * Distributes the volumes of a node that has many of them over a few Workers.
 *
 * Volumes share a Worker only if they are of the same *kind*. Backing files must be in the same file
 * system, because the kernel serializes some operations on files, and has no asynchronous form of others.
 * Volumes with a kernel device stay among themselves, because their threads are exempt from writeback.
 */
import type { VolumeConfig } from "../../config/types.ts";
import { createEvent, signalEvent } from "../../os/io/eventfd.ts";
import { createSharingEngine } from "../../os/io/io_uring_engine.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import { descriptorsOf } from "../../disk/replica_disk.ts";
import { DiskJobs } from "./disk_jobs.ts";
import type { SharedMessage, SharedStart, WorkerInit, WorkerMessage } from "./messages.ts";
import { Thread } from "./thread.ts";

/** Up to this many volumes always have a thread each, which is the fastest arrangement. */
const FEW_VOLUMES = 4;
/** The most threads for one kind of volumes, however many processors the machine has. */
const MAX_THREADS = 8;

interface Tenant {
  readonly init: WorkerInit;
  readonly hear: (message: WorkerMessage) => void;
  isAbandoned: boolean;
}

interface Host {
  readonly thread: Thread<SharedStart, SharedMessage>;
  readonly posted: Int32Array;
  readonly event: number;
  readonly tenants: Map<number, Tenant>;
  /** The kind of volumes that this thread serves, or null until it gets its first volume. */
  kind: string | null;
}

/** Returns the threads that the volumes of a node share, or undefined if each gets its own. */
export function threadsFor(volumes: readonly VolumeConfig[]): SharedThreads | undefined {
  // A volume with snapshots gets its own thread, so that faults of its store cannot affect other
  // volumes.
  const names = volumes.filter(({ ownThread, snapshots }) => !ownThread && !snapshots).map((
    { name },
  ) => name);
  const count = Math.min(navigator.hardwareConcurrency, MAX_THREADS);
  if (names.length <= Math.max(count, FEW_VOLUMES) || !canShareThreads()) return undefined;
  return new SharedThreads(names, count);
}

/** Without io_uring, a thread waits for its disk, and would stall the other volumes. */
export function canShareThreads(): boolean {
  try {
    createSharingEngine().destroy(0, () => {});
    return true;
  } catch (error) {
    if (error instanceof OsError) return false;
    throw error;
  }
}

/** The shared Workers of one agent. */
export class SharedThreads {
  readonly #volumes: Set<string>;
  readonly #count: number;
  readonly #moduleUrl: string | undefined;
  readonly #jobs: DiskJobs;
  readonly #hosts = new Set<Host>();
  #lastId = 0;

  /** Starts `count` Workers immediately, because starting one later would delay heartbeats. */
  constructor(volumes: Iterable<string>, count: number, moduleUrl?: string) {
    this.#volumes = new Set(volumes);
    this.#count = count;
    this.#moduleUrl = moduleUrl;
    this.#jobs = new DiskJobs(moduleUrl);
    while (this.#hosts.size < count) this.#addHost();
  }

  /**
   * Opens and serves a volume, or returns null if the volume needs a thread of its own. The
   * returned function must be called when the volume has ended or is given up.
   */
  start(init: WorkerInit, hear: Tenant["hear"]): (() => void) | null {
    if (!this.#volumes.has(init.volume)) return null;
    const tenant = { init, hear, isAbandoned: false };
    void this.#open(tenant);
    return () => tenant.isAbandoned = true;
  }

  /** Ends all Workers. The volumes must have been closed. */
  close(): void {
    this.#jobs.close();
    for (const host of this.#hosts) this.#remove(host);
  }

  async #open(tenant: Tenant): Promise<void> {
    const { init } = tenant;
    const result = await this.#jobs.run({ type: "lock", init });
    if (result.type !== "locked" || tenant.isAbandoned) closeQuietly(init.orders);
    if (result.type === "fatal") tenant.hear(result);
    if (result.type !== "locked") return;
    const { replica, fileSystems } = result;
    if (tenant.isAbandoned) {
      const release = { fds: descriptorsOf(replica), head: null };
      return void this.#jobs.run({ type: "release", init, release });
    }
    const { thread, tenants, posted, event } = this.#hostFor(`${init.device} ${fileSystems}`);
    const id = ++this.#lastId;
    tenants.set(id, tenant);
    thread.post({ type: "share", id, init, replica, posted, event });
    Atomics.add(posted, 0, 1);
    signalEvent(event);
  }

  #hostFor(kind: string): Host {
    const fitting = [...this.#hosts].filter((host) => (host.kind ?? kind) === kind);
    const [least] = fitting.sort((one, other) => one.tenants.size - other.tenants.size);
    const needsAnother = least === undefined ||
      least.tenants.size >= FEW_VOLUMES && fitting.length < this.#count;
    const host = needsAnother ? this.#addHost() : least;
    host.kind = kind;
    return host;
  }

  #addHost(): Host {
    const host: Host = {
      thread: new Thread("volumes", this.#moduleUrl),
      posted: new Int32Array(new SharedArrayBuffer(4)),
      event: createEvent(),
      tenants: new Map(),
      kind: null,
    };
    host.thread.onMessage = (said) => {
      if ("id" in said) return this.#heard(host, said);
      this.#remove(host);
      for (const { hear } of host.tenants.values()) hear(said);
    };
    this.#hosts.add(host);
    return host;
  }

  #heard({ tenants }: Host, { id, message, release }: SharedMessage): void {
    const { init, hear } = tenants.get(id)!;
    if (release === undefined) return hear(message);
    tenants.delete(id);
    const released = this.#jobs.run({ type: "release", init, release });
    // Report a clean end only after the disk is released, because the caller may reopen it
    // immediately. Report a failure without waiting, because the disk may hang.
    if (message.type === "ended") return void released.then(() => hear(message));
    // The kernel may refuse further rings for lack of locked memory. A thread of its own uses epoll then.
    if (message.type === "fatal" && message.ringFailed) {
      this.#volumes.delete(init.volume);
    }
    hear(message);
  }

  #remove(host: Host): void {
    this.#hosts.delete(host);
    host.thread.end();
    // Leave the eventfd open if the thread still has volumes, because it may be blocked and read
    // the descriptor later.
    if (host.tenants.size === 0) closeQuietly(host.event);
  }
}
