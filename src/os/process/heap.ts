/**
 * Returns the free memory of the C library's heaps to the kernel. V8's parser and compilers use
 * megabytes for a moment, and glibc releases only the end of a heap on its own.
 */
import { every } from "./periodic.ts";

const PERIOD = 10_000;

const calls = Deno.dlopen("libc.so.6", {
  // It waits for the lock of each heap, which a thread without real-time priority may be holding.
  malloc_trim: { parameters: ["usize"], result: "i32", nonblocking: true },
}).symbols;

/** Trims the heaps periodically until the result is disposed of. */
export function trimHeaps(): Disposable {
  return { [Symbol.dispose]: every(PERIOD, () => void calls.malloc_trim(0n)) };
}
