/**
 * The addresses to which one link sends the packets for one peer. A peer behind NAT can be reached
 * only at the source address of its own packets, and that address may change at any time.
 *
 * The MAC does not cover the source address. A new source therefore only adds a destination: it
 * displaces neither the configured address nor a source that still delivers heartbeats.
 */
import { formatEndpoint, type HostPort } from "../../base/ip.ts";

/** The most sources that are answered at the same time. */
const MAX_SOURCES = 4;

/** An authentic heartbeat from the agent process that the core accepts as the peer. */
export interface Arrival {
  readonly source: HostPort;
  readonly incarnation: number;
  readonly seq: number;
  /** Whether it echoes the local agent, and so was not recorded before that agent started. */
  readonly isConfirmed: boolean;
}

/** Times are monotonic milliseconds. */
export class PeerAddresses {
  /** A source is answered for this long after its last heartbeat. */
  lifetime = 0;
  #configured: readonly HostPort[] = [];
  #proven: HostPort | null;
  /** The last heartbeat from each source. */
  readonly #sources = new Map<string, Arrival & { readonly at: number }>();
  #newest: Arrival | undefined;
  #heardAt = -Infinity;
  #destinations: readonly HostPort[] | null = null;

  /** @param proven the address that worked for the previous agent process */
  constructor(proven: HostPort | null) {
    this.#proven = proven;
  }

  /** The address that worked last. It never expires, so that a failure of DNS costs no link. */
  get proven(): HostPort | null {
    return this.#proven;
  }

  /** When the last new heartbeat arrived. */
  get heardAt(): number {
    return this.#heardAt;
  }

  /** Sets the address in the file, or those to which its host name resolves. */
  configure(addresses: readonly HostPort[]): void {
    this.#configured = addresses;
    this.#destinations = null;
  }

  /** Learns from a heartbeat. Only its first copy can introduce a source. */
  hear(arrival: Arrival, now: number): void {
    this.#expire(now);
    const key = formatEndpoint(arrival.source);
    const previous = this.#sources.get(key);
    const isProven = this.#proven !== null && key === formatEndpoint(this.#proven);
    if (isNewer(arrival, this.#newest)) [this.#newest, this.#heardAt] = [arrival, now];
    else if (previous === undefined ? !isProven : !isNewer(arrival, previous)) return;
    if (previous === undefined) {
      if (this.#sources.size >= MAX_SOURCES) return;
      this.#destinations = null;
    }
    this.#sources.set(key, { ...arrival, at: now });
    const isVacant = this.#proven === null || !this.#sources.has(formatEndpoint(this.#proven));
    if (isVacant && arrival.isConfirmed) {
      [this.#proven, this.#destinations] = [arrival.source, null];
    }
  }

  /** The distinct addresses to send to. On a LAN, this is only the configured address. */
  destinations(now: number): readonly HostPort[] {
    this.#expire(now);
    if (this.#destinations !== null) return this.#destinations;
    const sources = this.#sources.values().map(({ source }) => source);
    const all = [...this.#configured, ...this.#proven ? [this.#proven] : [], ...sources];
    return this.#destinations = [...new Map(all.map((it) => [formatEndpoint(it), it])).values()];
  }

  #expire(now: number): void {
    for (const [key, { at }] of this.#sources) {
      if (now - at < this.lifetime) continue;
      this.#sources.delete(key);
      this.#destinations = null;
    }
  }
}

function isNewer({ incarnation, seq }: Arrival, than: Arrival | undefined): boolean {
  return than === undefined || incarnation > than.incarnation ||
    incarnation === than.incarnation && seq > than.seq;
}
