/** Bindings to the C library's asynchronous I/O (aio(7)), which uses one thread for each busy file. */

/** The field offsets and the size of `struct aiocb`. */
export const AIOCB = {
  fd: 0,
  buffer: 16,
  length: 24,
  argument: 32,
  signal: 40,
  notify: 44,
  position: 128,
  bytes: 168,
} as const;
/** How the end of a request is announced. */
export const SIGEV = { signal: 0, none: 1 } as const;

const SYMBOLS = {
  aio_init: { parameters: ["buffer"], result: "void" },
  aio_write: { parameters: ["buffer"], result: "i32" },
  aio_fsync: { parameters: ["i32", "buffer"], result: "i32" },
  aio_error: { parameters: ["buffer"], result: "i32" },
  aio_return: { parameters: ["buffer"], result: "i32" },
  aio_suspend: { parameters: ["buffer", "i32", "buffer"], result: "i32" },
} as const;

/** The functions, as in their manual pages. */
export const aio: Deno.DynamicLibrary<typeof SYMBOLS>["symbols"] =
  Deno.dlopen("librt.so.1", SYMBOLS).symbols;

// With the default limit of 20 threads, that many hung files would stop all others.
aio.aio_init(Int32Array.of(1024, 64, 0, 0, 0, 0, 1, 0));
