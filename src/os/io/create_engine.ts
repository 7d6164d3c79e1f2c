/** Chooses the io_uring engine or the epoll engine, depending on what the kernel supports. */
import type { Engine, EngineName } from "./engine.ts";
import { createEpollEngine } from "./epoll_engine.ts";
import { IoUring } from "./io_uring.ts";
import { createIoUringEngine } from "./io_uring_engine.ts";
import { OsError } from "../libc.ts";

/** How to make an engine. */
export interface EngineOptions {
  /** `epoll` asks for the plain engine even where io_uring works. Default: io_uring. */
  readonly prefer?: EngineName;
  /** Submission queue entries of io_uring, a power of two. Default 256. */
  readonly entries?: number;
}

/** An engine, and why it is this one: the flags of io_uring, or what speaks against it. */
export interface EngineChoice {
  readonly engine: Engine;
  readonly reason: string;
}

/**
 * Make the best engine that this kernel offers. io_uring may be missing, switched off by
 * `kernel.io_uring_disabled`, forbidden by a container's seccomp filter, or have no memory left for a
 * ring of this size (before Linux 5.12 it counts towards RLIMIT_MEMLOCK): then epoll it is.
 */
export function createEngine(options: EngineOptions = {}): EngineChoice {
  if (options.prefer === "epoll") {
    return { engine: createEpollEngine(), reason: "epoll was requested" };
  }
  const { usable, reason } = IoUring.probe();
  if (!usable) return { engine: createEpollEngine(), reason };
  try {
    return { engine: createIoUringEngine(options.entries ?? 256), reason };
  } catch (error) {
    if (!(error instanceof OsError)) throw error;
    return { engine: createEpollEngine(), reason: error.message };
  }
}
