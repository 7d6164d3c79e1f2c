/**
 * Linux features that Deno does not provide. This is the only folder that calls C libraries.
 *
 * - `io`: asynchronous disk and socket I/O for the data plane. `io/engine.ts` is the interface, and
 *   `io/create_engine.ts` chooses between the io_uring and epoll implementations. `io/eventfd.ts`
 *   wakes a blocked thread.
 * - `net`: sockets, interfaces and their addresses, gratuitous ARP, neighbour discovery and ping.
 * - `disk`: disks, durable files, mapped files and the lock on the state directory.
 * - `process`: process groups, cgroups, real-time scheduling, notifications to systemd and
 *   non-blocking log output.
 * - `crypto`: TLS for exports and AES-GCM, through OpenSSL.
 * - `device`: kernel NBD devices, serial lines and watchdogs.
 * - `memory.ts`: memory at fixed addresses that the kernel may fill.
 * - `clock.ts`: clocks that cannot be set.
 * - `libc.ts` and `errno.ts`: the C library bindings and their errors.
 *
 * Import the files individually, because loading `libc.ts` requires `--allow-ffi` and Linux. This
 * module re-exports only the symbols that nearly every caller needs.
 *
 * @module
 */
export { createEngine, type EngineChoice } from "./io/create_engine.ts";
export type { Engine, OnDone } from "./io/engine.ts";
export { Slab } from "./memory.ts";
export { OsError } from "./libc.ts";
export { ERRNO, errnoName, errnoText } from "./errno.ts";
