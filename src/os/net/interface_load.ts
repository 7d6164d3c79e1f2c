/** Measures the traffic of network interfaces. */
import { localEndpoint } from "./sockets.ts";

/** Returns the interface that has the local address of a socket, or "" if it is unknown. */
export function interfaceOf(fd: number): string {
  try {
    const host = localEndpoint(fd)?.host;
    // An address with a label, such as eth0:1, is listed under that label.
    return Deno.networkInterfaces().find((it) => it.address === host)?.name.split(":")[0] ?? "";
  } catch {
    return "";
  }
}

/** The byte counters of all interfaces at one moment. */
export class InterfaceCounters {
  readonly #at: number;
  readonly #bytes = new Map<string, readonly number[]>();

  /** `now` is in milliseconds, and `table` has the format of /proc/net/dev. */
  constructor(now: number, table: string = readTable()) {
    this.#at = now;
    for (const [, name, received, sent] of table.matchAll(/(\S+): *(\d+)(?: +\d+){7} +(\d+)/g)) {
      this.#bytes.set(name!, [Number(received), Number(sent)]);
    }
  }

  /** The bytes a second in the busier direction of an interface, or 0 if that is unknown. */
  rateSince(earlier: InterfaceCounters, name: string): number {
    const [from, to] = [earlier.#bytes.get(name), this.#bytes.get(name)];
    if (!from || !to || this.#at <= earlier.#at) return 0;
    const bytes = Math.max(0, ...to.map((count, direction) => count - from[direction]!));
    return 1000 * bytes / (this.#at - earlier.#at);
  }
}

function readTable(): string {
  try {
    return Deno.readTextFileSync("/proc/self/net/dev");
  } catch {
    return "";
  }
}
