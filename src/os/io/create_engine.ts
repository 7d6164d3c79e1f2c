/** Chooses the io_uring engine or the epoll engine, depending on what the kernel supports. */
import type { Engine, EngineName } from "./engine.ts";
import { createEpollEngine } from "./epoll_engine.ts";
import { IoUring } from "./io_uring.ts";
import { createIoUringEngine } from "./io_uring_engine.ts";
import { OsError } from "../libc.ts";

export interface EngineOptions {
  /** `epoll` selects that engine even if io_uring is available. The default is io_uring. */
  readonly prefer?: EngineName;
  /** Submission queue entries of io_uring, a power of two. Default 256. */
  readonly entries?: number;
}

/**
 * An engine and the reason for choosing it, which lists io_uring's flags or says why io_uring is
 * not used.
 */
export interface EngineChoice {
  readonly engine: Engine;
  readonly reason: string;
}

/**
 * Creates an io_uring engine if possible, and otherwise an epoll engine. io_uring can be missing,
 * disabled by `kernel.io_uring_disabled` or blocked by a seccomp filter. Before Linux 5.12, the
 * ring can also exceed RLIMIT_MEMLOCK.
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
