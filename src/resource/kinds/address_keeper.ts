/**
 * Maintains one virtual IP address on one interface. It adds the address with a lifetime, renews
 * the lifetime, announces the address to the neighbours, and removes it immediately on request. The
 * kernel removes an address that is no longer renewed, so the address disappears when the agent
 * dies.
 */

import { errorMessage } from "../../base/errors.ts";
import { formatMac } from "../../base/ip.ts";
import { boottimeMs } from "../../os/clock.ts";
import { listInterfaces, type NetworkInterface } from "../../os/net/netlink.ts";
import { announceAddress } from "../../os/net/packet.ts";
import type { ResourceLog } from "../kind.ts";
import {
  type AddressRecord,
  type Before,
  type KeptAddress,
  lifetimeWithin,
  putVirtualIp,
  removeVirtualIp,
  RESTART_LIFETIME,
} from "../service_address.ts";
import type { VirtualMac } from "../virtual_mac.ts";
import { watchRemoval } from "../../os/net/address_removals.ts";
import { untilRound } from "../../os/process/periodic.ts";
import { inTurn } from "../../os/process/turns.ts";
import { Carriers } from "../../os/net/carrier.ts";

/** The number of renewals per address lifetime, so that three can be missed. */
const RENEWALS = 4;
/** The announcements that follow a start, because frames get lost. Times are in milliseconds. */
const BURST = { count: 6, spacing: 200 } as const;
/** Two more follow at these times, because switches learn late. */
const LATE = [5_000, 10_000] as const;

/** An address, and how its neighbours learn of it. */
export interface AnnouncedAddress extends KeptAddress {
  readonly announceCount?: number | undefined;
  readonly announceInterval?: number | undefined;
  /** Present if `on` is a macvlan interface. */
  readonly link?: VirtualMac | undefined;
  /** Returns the end of the lease. Present if no guard would survive to remove the address then. */
  readonly leaseEnd?: (() => number) | undefined;
}

/** Returns the time of the next announcement, or Infinity. Times count from the first one. */
export function nextAnnouncement(
  last: number,
  count: number = BURST.count,
  interval = Infinity,
): number {
  if (last < (count - 1) * BURST.spacing) return last + BURST.spacing;
  return Math.min(last + interval, ...LATE.filter((time) => time > last));
}

/** Keeps one address on its interface from `hold` until `drop`. */
export class AddressKeeper {
  readonly #carriers = new Carriers();
  readonly #kept: AnnouncedAddress;
  #lifetime: number;
  /** The longest earlier lifetime, with which the address may still be on its interface. */
  #formerLifetime = 0;
  readonly #mayServe: () => boolean;
  readonly #log: ResourceLog;
  readonly #record: AddressRecord | undefined;
  #renewal: ReturnType<typeof setTimeout> | undefined;
  #announcement: ReturnType<typeof setTimeout> | undefined;
  /** Defined while the address is being renewed. */
  #endWatch: (() => void) | undefined;
  #renewedAt = 0;
  /** The time of the last attempt to add or renew the address, or null while it is not held. */
  #attemptedAt: number | null = null;
  /** The MAC address that was last announced to the neighbours. */
  #announcedMac = "";

  /**
   * @param lifetime whole seconds, at least 2, for which the address survives without a renewal
   * @param mayServe whether the lease is valid; the address is renewed only then
   * @param record records that the address belongs to the cluster
   */
  constructor(
    kept: AnnouncedAddress,
    lifetime: number,
    mayServe: () => boolean,
    log: ResourceLog,
    record?: AddressRecord,
  ) {
    this.#kept = kept;
    this.#lifetime = lifetime;
    this.#mayServe = mayServe;
    this.#log = log;
    this.#record = record;
  }

  /**
   * Adds and announces the address. If the lease expired while this process was paused, that is
   * deferred until the lease is regained. Throws an OsError on failure.
   */
  hold(): void {
    this.#clearTimers();
    if (!this.#mayServe()) {
      this.#renewedAt = boottimeMs();
      this.#attemptedAt = -Infinity;
      this.#renewLater(this.#interval / 2);
    } else {
      this.#put();
      this.#announce(0);
      this.#renewLater(this.#interval);
    }
    // A network manager removes all addresses at once, and heartbeats must not wait for them.
    this.#endWatch = watchRemoval(this.#kept.address, () => void inTurn(() => this.restore()));
  }

  /** Renews the address ahead of time, because something else has removed it. */
  restore(): void {
    if (this.#endWatch === undefined || this.awaitsRenewal() || !this.#mayServe()) return;
    clearTimeout(this.#renewal);
    this.#renew();
  }

  /**
   * Renews the address one last time, for long enough to cover a restart in place. Throws an
   * OsError on failure.
   */
  leave(): void {
    this.#clearTimers();
    if (this.#mayServe()) putVirtualIp(this.#kept, Math.max(this.#lifetime, RESTART_LIFETIME));
  }

  /** Changes the lifetime, and renews an address that is being held. */
  useLifetime(lifetime: number): void {
    if (lifetime === this.#lifetime) return;
    this.#formerLifetime = Math.max(this.#formerLifetime, this.#lifetime);
    this.#lifetime = lifetime;
    if (this.#attemptedAt === null) return;
    clearTimeout(this.#renewal);
    this.#renewedAt = boottimeMs();
    this.#renew();
  }

  /** Removes the address synchronously. Throws an OsError on failure. */
  drop(): void {
    this.#clearTimers();
    this.#attemptedAt = null;
    removeVirtualIp(this.#kept, this.#lifetime, this.#record);
    this.#kept.link?.lower();
  }

  /**
   * Whether the kernel or the guard was right to remove the address, because the agent was paused or
   * had no lease. That is no failure of the address: the next renewal under a lease restores it.
   */
  awaitsRenewal(guard?: { lapsedSince(time: number): boolean }): boolean {
    const since = this.#attemptedAt;
    if (since === null) return false;
    return boottimeMs() - since > 2 * this.#interval || guard?.lapsedSince(since) === true;
  }

  get #interval(): number {
    return (this.#kept.leaseEnd ? 1 : this.#lifetime) * 1_000 / RENEWALS;
  }

  #put(): Before {
    const { address, prefix } = this.#kept;
    this.#attemptedAt = boottimeMs();
    if (this.#record?.has(address) === false) this.#record.add(address);
    // While the interface was down, the switches may have learned a different port.
    if (this.#kept.link?.raise()) this.#announcedMac = "";
    const left = (this.#kept.leaseEnd?.() ?? Infinity) - boottimeMs();
    const longest = Math.max(this.#lifetime, this.#formerLifetime);
    const before = putVirtualIp(this.#kept, lifetimeWithin(left, this.#lifetime), longest);
    this.#renewedAt = boottimeMs();
    if (before.adopted.length > 0) {
      const where = before.adopted.join(", ");
      this.#log(
        "warning",
        `${address}/${prefix} was already on ${where} because of the operating system's ` +
          "network configuration. The cluster now manages it. Remove it from that " +
          "configuration, or every boot will add it again, even while the group runs on " +
          "another node",
      );
    }
    return before;
  }

  #renewLater(milliseconds: number): void {
    this.#renewal = setTimeout(() => this.#renew(), milliseconds);
  }

  /**
   * Renews the address. After this process was paused, the renewal is postponed so that the core
   * can first notice a lost lease.
   */
  #renew(): void {
    const late = boottimeMs() - this.#renewedAt > 2 * this.#interval;
    if (late) this.#renewedAt = boottimeMs() - this.#interval;
    if (late || !this.#mayServe()) return this.#renewLater(this.#interval / 2);
    const { address, prefix, on } = this.#kept;
    try {
      const { present } = this.#put();
      if (!present) {
        this.#log(
          "warning",
          `${address}/${prefix} had disappeared from ${on.name} and was added again`,
        );
      }
      const now = this.#interfaceNow();
      // Announcements without a carrier are lost, so they are repeated when it returns.
      if (!now.running) this.#announcedMac = "";
      else if (!present || macOf(now) !== this.#announcedMac) {
        clearTimeout(this.#announcement);
        this.#announce(0);
      }
    } catch (error) {
      this.#log(
        "warning",
        `cannot renew ${address}/${prefix} on ${on.name}: ${errorMessage(error)}`,
      );
    }
    this.#renewLater(untilRound(this.#interval));
  }

  /**
   * Sends one announcement and schedules the next. A network that is down does not fail the
   * resource. Repeats are skipped without a lease, because after a pause they would draw clients
   * away from the new active node.
   */
  #announce(time: number): void {
    const { address, on } = this.#kept;
    try {
      if (time === 0 || this.#mayServe()) {
        const now = this.#interfaceNow();
        this.#announcedMac = macOf(now);
        if (!announceAddress(now, address)) return;
      }
      if (time === 0) {
        this.#log("info", `announced ${address} on ${on.name} (${this.#announcedMac})`);
      }
    } catch (error) {
      const why = `cannot announce ${address} on ${on.name}: ${errorMessage(error)}`;
      this.#log(time === 0 ? "warning" : "debug", why);
    }
    const next = nextAnnouncement(time, this.#kept.announceCount, this.#kept.announceInterval);
    if (next < Infinity) this.#announcement = setTimeout(() => this.#announce(next), next - time);
  }

  /**
   * Reads the current state of the interface. A bond may change its MAC address whenever it
   * switches cards.
   */
  #interfaceNow(): NetworkInterface {
    const { on } = this.#kept;
    const all = listInterfaces();
    const now = all.find(({ index }) => index === on.index) ?? on;
    return { ...now, running: this.#carriers.has(now, all) };
  }

  #clearTimers(): void {
    this.#endWatch?.();
    this.#endWatch = undefined;
    clearTimeout(this.#renewal);
    clearTimeout(this.#announcement);
  }
}

function macOf({ mac }: NetworkInterface): string {
  return mac === undefined ? "" : formatMac(mac);
}
