/**
 * TCP ports on the loopback interface for tests. A port stays unused until the test binds it, even
 * while other test processes are running: each process reserves a block of ports by listening on the
 * first one, and the blocks lie below the range from which the kernel assigns ports.
 *
 * @module
 */

const FIRST = 20_000;
const END = 32_000;
const BLOCK = 200;

function tryListen(port: number): Deno.Listener | undefined {
  try {
    return Deno.listen({ hostname: "127.0.0.1", port });
  } catch {
    return undefined;
  }
}

function reserveBlock(): Deno.Listener | undefined {
  for (let port = FIRST; port < END; port += BLOCK) {
    const listener = tryListen(port);
    if (listener !== undefined) return listener;
  }
  return undefined;
}

/**
 * The block is reserved before the first test, so the resource sanitizer does not report a leak.
 */
const reservation = reserveBlock();
let count = 0;

/** A port that is not in use. */
export function freePort(): number {
  for (let tries = 1; reservation !== undefined && tries < BLOCK; tries++) {
    const port = (reservation.addr as Deno.NetAddr).port + 1 + count++ % (BLOCK - 1);
    const listener = tryListen(port);
    listener?.close();
    if (listener !== undefined) return port;
  }
  throw new Error(`no port between ${FIRST} and ${END} is free on 127.0.0.1`);
}
