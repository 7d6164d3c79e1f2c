/** The addresses of a peer in order of preference, and the choice of the next one to try. */
import type { ReplicationAddress } from "../../config/types.ts";

/** After a failure, an address is tried last for this many milliseconds. */
const FAILURE_PENALTY_MS = 20_000;
/**
 * While a fallback address is in use, the preferred one is probed at this interval, in
 * milliseconds. The interval doubles with each stall on that address, because it may accept
 * connections but drop long packets.
 */
const PAUSE = 5000;
const MAX_PAUSE = 600_000;
/** The stall count of an address is reset after this many milliseconds without a stall. */
const STALL_EXPIRY_MS = 3_600_000;

export function addressText({ host, port }: ReplicationAddress): string {
  return `${host}:${port}`;
}

/** The addresses of one peer, with their recent failures. */
export class PeerPaths {
  readonly #addresses: readonly ReplicationAddress[];
  /** For each address, the time of its last failure in milliseconds. */
  readonly #failedAt: number[];
  /**
   * For each address, the number of stalled connections. `#stalledAt` has the time of the last one.
   */
  readonly #stalls: number[];
  readonly #stalledAt: number[];
  #untried: number[] = [];
  #current: number;
  #chosen: ReplicationAddress | undefined;

  /**
   * `addresses` is in order of preference and not empty. `used` is the address of an existing link.
   */
  constructor(addresses: readonly ReplicationAddress[], used?: ReplicationAddress) {
    const at = addresses.findIndex(({ host, port }) => host === used?.host && port === used.port);
    this.#current = Math.max(0, at);
    this.#addresses = addresses;
    this.#failedAt = addresses.map(() => -Infinity);
    this.#stalls = addresses.map(() => 0);
    this.#stalledAt = addresses.map(() => -Infinity);
  }

  get all(): readonly ReplicationAddress[] {
    return this.#addresses;
  }

  get count(): number {
    return this.#addresses.length;
  }

  /** The address that is in use or was tried last. */
  get current(): ReplicationAddress {
    return this.#addresses[this.#current]!;
  }

  /** Describes the current address for the log. */
  get text(): string {
    const place = this.count > 1 ? `, address ${this.#current + 1} of ${this.count}` : "";
    return addressText(this.current) + place;
  }

  /** The preferred address if a different one is in use, and otherwise null. */
  get better(): ReplicationAddress | null {
    return this.#current > 0 ? this.#addresses[0]! : null;
  }

  /** The interval between probes of the preferred address, in milliseconds. */
  get pause(): number {
    return Math.min(PAUSE * 2 ** Math.max(0, this.#stalls[0]! - 1), MAX_PAUSE);
  }

  /**
   * Starts a round of connection attempts. Addresses that have answered in advance come first, and
   * other addresses with a recent failure come last. Among equals, the lowest penalty comes first.
   */
  begin(
    now: number,
    hasAnswered = (_address: ReplicationAddress) => false,
    penaltyOf = (_index: number) => 0,
  ): void {
    const ranks = this.#addresses.map((address, index) =>
      address === this.#chosen || hasAnswered(address)
        ? 0
        : now - this.#failedAt[index]! < FAILURE_PENALTY_MS
        ? 2
        : 1
    );
    this.#untried = [...ranks.keys()].sort((a, b) =>
      ranks[a]! - ranks[b]! || penaltyOf(a) - penaltyOf(b) || a - b
    );
    this.#chosen = undefined;
  }

  /**
   * Makes the next address of the round the current one and returns it. Returns null if all have
   * been tried.
   */
  next(): ReplicationAddress | null {
    const index = this.#untried.shift();
    if (index === undefined) return null;
    this.#current = index;
    return this.current;
  }

  /** Makes the next round begin with this address. */
  choose(address: ReplicationAddress): void {
    this.#chosen = address;
  }

  /** Whether the round has addresses that have not been tried. */
  get hasNext(): boolean {
    return this.#untried.length > 0;
  }

  /** Records a failure of the current address. */
  recordFailure(now: number): void {
    this.#failedAt[this.#current] = now;
  }

  /** Records that the connection on the current address has stalled. */
  recordStall(now: number): void {
    const index = this.#current;
    if (now - this.#stalledAt[index]! > STALL_EXPIRY_MS) this.#stalls[index] = 0;
    this.#stalls[index]!++;
    this.#stalledAt[index] = now;
    this.recordFailure(now);
  }

  /** Forgets the last failure of an address that has proved to be reachable. */
  markReachable(address: ReplicationAddress): void {
    this.#failedAt[this.#addresses.indexOf(address)] = -Infinity;
  }
}
