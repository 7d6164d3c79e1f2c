/**
 * Finds out whether another machine has a virtual IP address, with as little delay as possible.
 *
 * A full probe must wait for machines whose response time is unknown. Before a switchover, it runs
 * while the active node still has the address. If only one machine answers, it remains to be shown
 * after the release that this machine has fallen silent, and its response time is known by then.
 */
import { formatMac } from "../../base/ip.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { NetworkInterface } from "../../os/net/netlink.ts";
import { findHolders, type ProbeOptions } from "../../os/net/packet.ts";
import { inTurn } from "../../os/process/turns.ts";
import { ownInterfaces } from "../virtual_mac.ts";

/**
 * A failover cannot wait for the seconds that RFC 5227 specifies. A kernel replies within a
 * millisecond regardless of its agent, so further probes only cover lost frames.
 */
const FULL = { count: 3, timeoutMs: 30 } as const;
/** A known machine gets this multiple of its response time to answer again. */
const MARGIN = 3;
/** Milliseconds for which the result of a probe stays valid. */
const VALID_MS = 1_000;
/**
 * A survey replaces the full probe only if it began within this many milliseconds, which include its
 * own duration. A slow machine could otherwise acquire the address unnoticed during a long stop.
 */
const SURVEY_VALID_MS = FULL.timeoutMs + 100;

interface Begun<Result> {
  readonly at: number;
  readonly result: Promise<Result>;
}

/** Probes for one address. A result is the MAC address of another holder, or undefined. */
export class AddressProbe {
  readonly #address: string;
  readonly #findInterface: () => NetworkInterface;
  /** The probe before a switchover. It determines the options of the probe after the release. */
  #survey: Begun<ProbeOptions> | null = null;
  #early: Begun<string | undefined> | null = null;

  constructor(address: string, findInterface: () => NetworkInterface) {
    this.#address = address;
    this.#findInterface = findInterface;
  }

  /** Probes while the active node still has the address. Never rejects. */
  async survey(): Promise<void> {
    const result = inTurn(this.#findInterface)
      .then((on) => this.#holders(on, { ...FULL, findsAll: true }))
      .then((holders) => confirmationFor([...holders.values()]), () => FULL);
    [this.#survey, this.#early] = [{ at: boottimeMs(), result }, null];
    await result;
  }

  /** Begins the probe for the next start, when no other node should have the address any more. */
  begin(): void {
    if (validResult(this.#early) !== null) return;
    const surveyed = validResult(this.#survey, SURVEY_VALID_MS);
    const result = Promise.all([inTurn(this.#findInterface), surveyed ?? FULL])
      .then(([on, options]) => this.run(on, options));
    [this.#survey, this.#early] = [null, { at: boottimeMs(), result }];
    // Ignore errors here, because the start probes again and reports them.
    result.catch(() => this.#early = null);
  }

  /** Returns the result of the probe that has begun, or that of a new one. */
  take(on: NetworkInterface): Promise<string | undefined> {
    const early = validResult(this.#early);
    this.#early = null;
    return early ?? this.run(on);
  }

  /** Probes now. */
  async run(on: NetworkInterface, options: ProbeOptions = FULL): Promise<string | undefined> {
    const [holder] = (await this.#holders(on, options)).keys();
    return holder;
  }

  #holders(on: NetworkInterface, options: ProbeOptions): Promise<Map<string, number>> {
    // Linux answers on every interface for an address that this machine has on any, the loopback too.
    const ignores = (holder: string) =>
      ownInterfaces().some(({ mac }) => mac && formatMac(mac) === holder);
    return findHolders(on, this.#address, { ...options, ignores });
  }
}

/** The probe that must follow the release, given the response times of the earlier holders. */
export function confirmationFor(responseTimes: readonly number[]): ProbeOptions {
  const timeoutMs = MARGIN * (responseTimes[0] ?? Infinity);
  if (responseTimes.length > 1 || timeoutMs >= FULL.timeoutMs) return FULL;
  return { count: FULL.count, timeoutMs, spacingMs: 0 };
}

function validResult<Result>(
  begun: Begun<Result> | null,
  validMs = VALID_MS,
): Promise<Result> | null {
  return begun !== null && boottimeMs() - begun.at < validMs ? begun.result : null;
}
