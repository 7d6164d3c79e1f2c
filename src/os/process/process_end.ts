/**
 * Waits for the exit of processes that this program did not start, with pidfd_open(2). After a
 * restart in place, the processes that the previous program started are still children of this
 * process, but the runtime does not know them. This module reaps them.
 *
 * @module
 */
import { closeQuietly, libc } from "../libc.ts";
import {
  childrenOf,
  identityOf,
  isRunning,
  openPidfd,
  processExists,
  type ProcessIdentity,
  zombieStatus,
} from "./process.ts";

const POLLIN = 1;
const WNOHANG = 1;
/**
 * The timeout of the shared poll, in milliseconds. After each poll, new watches are added and
 * processes without a pidfd are checked.
 */
const POLL_TIMEOUT_MS = 250;

const calls = Deno.dlopen("libc.so.6", {
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
  waitpid: { parameters: ["i32", "buffer", "i32"], result: "i32" },
}).symbols;

/** The exit status of a process, or null if it is unknown because another parent has reaped it. */
export type ProcessEnd = { readonly code: number } | { readonly signal: number } | null;

interface Watch extends PromiseWithResolvers<ProcessEnd> {
  readonly identity: ProcessIdentity;
  /** The pidfd. It is negative if the kernel is older than 5.3 or refused the call. */
  readonly fd: number;
}

const watches = new Map<string, Watch>();

/**
 * Resolves when the process has exited. Do not use it for children of `Deno.Command`, which the
 * runtime reaps.
 */
export function endOf(identity: ProcessIdentity): Promise<ProcessEnd> {
  const key = `${identity.pid} ${identity.startTime}`;
  const known = watches.get(key);
  if (known !== undefined) return known.promise;
  const fd = openPidfd(identity.pid);
  const watch = { identity, fd, ...Promise.withResolvers<ProcessEnd>() };
  // Check the identity after opening the pidfd, because the pid could have been reused before.
  if (!processExists(identity) || hasEnded(watch)) finish(watch);
  else if (watches.set(key, watch).size === 1) void watchAll();
  return watch.promise;
}

/**
 * Reaps the children inherited through a restart in place when they exit. Call this before starting
 * any child.
 */
export function reapInherited(): void {
  for (const pid of childrenOf(Deno.pid)) {
    const identity = identityOf(pid);
    if (identity !== undefined) void endOf(identity);
  }
}

async function watchAll(): Promise<void> {
  while (watches.size > 0) {
    const polled = new Int32Array([...watches.values()].flatMap(({ fd }) => [fd, POLLIN]));
    await calls.poll(polled, BigInt(watches.size), POLL_TIMEOUT_MS);
    for (const [key, watch] of watches) {
      if (!hasEnded(watch)) continue;
      watches.delete(key);
      finish(watch);
    }
  }
}

function hasEnded({ fd, identity }: Watch): boolean {
  return fd < 0 ? !isRunning(identity) : libc.poll(new Int32Array([fd, POLLIN]), 1, 0) > 0;
}

function finish({ fd, identity, resolve }: Watch): void {
  if (fd >= 0) closeQuietly(fd);
  const status = new Int32Array(1);
  if (!processExists(identity)) return resolve(null);
  const isChild = calls.waitpid(identity.pid, status, WNOHANG) > 0;
  const found = isChild ? status[0] : zombieStatus(identity);
  resolve(found === undefined ? null : endOfStatus(found));
}

/** Decodes a status of wait(2). */
export function endOfStatus(status: number): ProcessEnd {
  const signal = status & 0x7f;
  return signal === 0 ? { code: status >> 8 & 0xff } : { signal };
}
