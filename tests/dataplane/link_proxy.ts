/** A TCP proxy that can cut, pause and corrupt connections. */

import { freePort } from "../ports.ts";

/** Relays connections to a port of this machine. */
export class LinkProxy {
  readonly port: number;
  /** The number of bytes forwarded to the target. */
  forwarded = 0;
  /** The number of bytes that the target has sent back. */
  returned = 0;
  /** The number of forwarded connections that are open. */
  active = 0;
  /** Whether the pattern `watchFor` has appeared within a single read. */
  seen = false;
  watchFor: Uint8Array | null = null;
  /** New connections are closed immediately while this is false. */
  open = true;
  /** The number of connections that were closed instead of being forwarded. */
  refused = 0;
  /** One bit is flipped in the next chunk for the target that is longer than this. */
  damageAbove = Infinity;
  /** Modifies each chunk for the target in place. */
  edit: (chunk: Uint8Array) => void = () => {};
  readonly #listener: Deno.TcpListener;
  readonly #target: number;
  readonly #connections = new Set<Deno.TcpConn>();
  readonly #tasks = new Set<Promise<void>>();
  /** Set while forwarding is paused. */
  #held: PromiseWithResolvers<void> | null = null;

  constructor(target: number) {
    this.#target = target;
    this.port = freePort();
    this.#listener = Deno.listen({ hostname: "127.0.0.1", port: this.port });
    this.#track(this.#serve());
  }

  /** Closes all current connections. */
  cut(): void {
    for (const connection of this.#connections) closeQuietly(connection);
    this.#connections.clear();
  }

  /** Pauses forwarding until `resume`, but keeps the connections open. */
  hold(): void {
    this.#held ??= Promise.withResolvers();
  }

  resume(): void {
    this.#held?.resolve();
    this.#held = null;
  }

  async close(): Promise<void> {
    this.open = false;
    closeQuietly(this.#listener);
    this.cut();
    this.resume();
    while (this.#tasks.size > 0) await Promise.all(this.#tasks);
  }

  async #serve(): Promise<void> {
    for (;;) {
      const near = await this.#listener.accept().catch(() => null);
      if (near === null) return;
      this.#connections.add(near);
      const far = this.open
        ? await Deno.connect({ hostname: "127.0.0.1", port: this.#target }).catch(() => null)
        : null;
      if (far === null) {
        this.refused++;
        closeQuietly(near);
        continue;
      }
      this.#connections.add(far);
      this.active++;
      this.#track(this.#pump(near, far, true).finally(() => this.active--));
      this.#track(this.#pump(far, near, false));
    }
  }

  async #pump(from: Deno.TcpConn, to: Deno.TcpConn, forward: boolean): Promise<void> {
    const buffer = new Uint8Array(64 * 1024);
    try {
      for (;;) {
        const count = await from.read(buffer);
        if (count === null) break;
        await this.#held?.promise;
        if (forward) this.edit(buffer.subarray(0, count));
        if (this.watchFor !== null && contains(buffer.subarray(0, count), this.watchFor)) {
          this.seen = true;
        }
        if (forward) this.forwarded += count;
        if (forward && count > this.damageAbove) {
          buffer[count - 10]! ^= 4;
          this.damageAbove = Infinity;
        }
        for (let at = 0; at < count;) at += await to.write(buffer.subarray(at, count));
        if (!forward) this.returned += count;
      }
    } catch {
      // The connection was cut or one end has closed it. Both ends are closed below.
    } finally {
      closeQuietly(from);
      closeQuietly(to);
    }
  }

  #track(task: Promise<void>): void {
    this.#tasks.add(task);
    task.finally(() => this.#tasks.delete(task));
  }
}

function closeQuietly(resource: { close(): void }): void {
  try {
    resource.close();
  } catch (error) {
    if (!(error instanceof Deno.errors.BadResource)) throw error;
  }
}

function contains(bytes: Uint8Array, pattern: Uint8Array): boolean {
  const first = pattern[0]!;
  for (let at = bytes.indexOf(first); at >= 0; at = bytes.indexOf(first, at + 1)) {
    if (pattern.every((byte, i) => bytes[at + i] === byte)) return true;
  }
  return false;
}
