/** The addresses of a peer in order of preference, and the choice of the next one to try. */
import type { ReplicationAddress } from "../../config/types.ts";

/** An address over which a connection was lost or not made is tried last for so long, milliseconds. */
const TROUBLE = 20_000;
/**
 * While another address is in use, the most wanted one is tried so often, milliseconds: twice as long with
 * each time that a connection over it stood still, since it may answer and yet not carry what is long.
 */
const PAUSE = 5000;
const LONGEST_PAUSE = 600_000;
/** That it stood still is forgotten after so long, milliseconds. */
const FORGOTTEN = 3_600_000;

/** The addresses of one peer, and how each has done. */
export class PeerPaths {
  readonly #addresses: readonly ReplicationAddress[];
  /** When each was last in trouble, milliseconds. */
  readonly #trouble: number[];
  /** How often connections over each stood still, and when they did last. */
  readonly #stalls: number[];
  readonly #stalledAt: number[];
  #left: number[] = [];
  #current: number;

  /** Most wanted first; at least one. `used`: the one that a link is made over already. */
  constructor(addresses: readonly ReplicationAddress[], used?: ReplicationAddress) {
    const at = addresses.findIndex(({ host, port }) => host === used?.host && port === used.port);
    this.#current = Math.max(0, at);
    this.#addresses = addresses;
    this.#trouble = addresses.map(() => -Infinity);
    this.#stalls = addresses.map(() => 0);
    this.#stalledAt = addresses.map(() => -Infinity);
  }

  /** All of them. */
  get all(): readonly ReplicationAddress[] {
    return this.#addresses;
  }

  /** How many there are. */
  get count(): number {
    return this.#addresses.length;
  }

  /** The one in use, or tried last. */
  get current(): ReplicationAddress {
    return this.#addresses[this.#current]!;
  }

  /** In words, for the log. */
  get text(): string {
    const { host, port } = this.current;
    const place = this.count > 1 ? `, address ${this.#current + 1} of ${this.count}` : "";
    return `${host}:${port}${place}`;
  }

  /** A more wanted one than that in use; null: there is none. */
  get better(): ReplicationAddress | null {
    return this.#current > 0 ? this.#addresses[0]! : null;
  }

  /** How long to wait before the better one is tried again, milliseconds. */
  get pause(): number {
    return Math.min(PAUSE * 2 ** Math.max(0, this.#stalls[0]! - 1), LONGEST_PAUSE);
  }

  /** A new attempt over all of them: those that were in trouble of late come last. */
  begin(now: number): void {
    const late = (index: number) => now - this.#trouble[index]! < TROUBLE ? 1 : 0;
    this.#left = this.#addresses.map((_, index) => index).sort((a, b) =>
      late(a) - late(b) || a - b
    );
  }

  /** The next one of the attempt, from now on the current one; null: all have been tried. */
  next(): ReplicationAddress | null {
    const index = this.#left.shift();
    if (index === undefined) return null;
    this.#current = index;
    return this.current;
  }

  /** Whether some of the attempt are left. */
  get hasNext(): boolean {
    return this.#left.length > 0;
  }

  /** The current one did not do. */
  troubled(now: number): void {
    this.#trouble[this.#current] = now;
  }

  /** The connection over the current one carries nothing any more. */
  stoodStill(now: number): void {
    const index = this.#current;
    if (now - this.#stalledAt[index]! > FORGOTTEN) this.#stalls[index] = 0;
    this.#stalls[index]!++;
    this.#stalledAt[index] = now;
    this.troubled(now);
  }

  /** This one does, whatever was known of it. */
  answers(address: ReplicationAddress): void {
    this.#trouble[this.#addresses.indexOf(address)] = -Infinity;
  }
}
