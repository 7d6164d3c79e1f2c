/** The way to one peer over one UDP link. A host name is resolved in the background. */
import { errorMessage } from "../../base/errors.ts";
import type { HostPort } from "../../base/ip.ts";
import { publicEndOf } from "../../config/constraints/link_addresses.ts";
import type { UdpLinkConfig } from "../../config/types.ts";
import { parseIp, whyNoHost } from "../../config/values/address.ts";
import { resolver } from "../../os/net/resolver.ts";
import { PeerAddresses } from "./peer_addresses.ts";

/** The milliseconds between two lookups of the name of a silent peer. */
const LOOKUP_INTERVAL = 3000;
/** The most addresses of a name that are used. */
const MAX_ANSWERS = 4;

/** Times are monotonic milliseconds. */
export class PeerPath {
  readonly addresses: PeerAddresses;
  /** The peer is silent after this long without a heartbeat. */
  silence = 0;
  /** Why the last lookup failed, or null. */
  lookupError: string | null = null;
  readonly #name: HostPort | null = null;
  readonly #family: 4 | 6;
  #nextLookup = -Infinity;
  #probedAt = -Infinity;

  /** @param link the peer's end of the link */
  constructor(link: UdpLinkConfig, proven: HostPort | null) {
    this.addresses = new PeerAddresses(proven);
    this.#family = parseIp(link.host)!.family;
    const end = publicEndOf(link);
    if (end !== null && parseIp(end.host)) this.addresses.configure([end]);
    else this.#name = end;
  }

  /** The addresses to send to. A link that works causes no lookups. */
  destinations(now: number): readonly HostPort[] {
    if (this.#name !== null && now >= this.#nextLookup && this.#isSilent(now)) {
      this.#nextLookup = Infinity;
      void this.#resolve(this.#name).then(() => this.#nextLookup = now + LOOKUP_INTERVAL);
    }
    return this.addresses.destinations(now);
  }

  /**
   * Whether to send a long datagram also in fragments, although the peer has not requested them. It
   * cannot do so before it has learned this node's address from a heartbeat.
   */
  takeFragmentProbe(now: number): boolean {
    if (!this.#isSilent(now) || now - this.#probedAt < this.silence) return false;
    this.#probedAt = now;
    return true;
  }

  #isSilent(now: number): boolean {
    return now - this.addresses.heardAt > this.silence;
  }

  async #resolve({ host, port }: HostPort): Promise<void> {
    try {
      const found = (await resolver.current(host, this.#family))
        .flatMap((address) => parseIp(address) ?? [])
        .filter((ip) => ip.family === this.#family && whyNoHost(ip) === undefined);
      if (found.length === 0) {
        throw new Error(`${host} cannot be resolved (it has no usable IPv${this.#family} address)`);
      }
      this.addresses.configure(
        found.slice(0, MAX_ANSWERS).map(({ text }) => ({ host: text, port })),
      );
      this.lookupError = null;
    } catch (error) {
      this.lookupError = errorMessage(error);
    }
  }
}
