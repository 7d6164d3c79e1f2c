/**
 * Keeps the list of connections current, and finds the clients that have lost theirs.
 *
 * A connection leaves the list only if it ends while its group is serving, because only then has its
 * client been told. Whenever a group begins to serve, every connection that any node has listed for
 * its addresses, and that is not open on this node, is therefore lost. This one rule covers a
 * failover, a switchover, a reboot and a lease that returns.
 */
import { type AddressKey, type ConnectionKey, localAddressOf } from "../../base/connection_key.ts";
import { every } from "../../os/process/periodic.ts";
import { inSlices } from "../../os/process/turns.ts";
import { ConnectionLists } from "./connection_lists.ts";

/** The interval at which the kernel's counters are read, in milliseconds. */
const PERIOD = 250;
/**
 * A scan is followed by a rest of a multiple of the shortest of the last `scans`, up to a limit in
 * milliseconds. On a busy machine, and above all during a move, several scans in a row wait for a
 * processor, which says nothing about their cost.
 */
const REST = { factor: 80, scans: 8, longest: 10_000 } as const;
/** A list is dropped when its address has been served by another node for this many periods. */
const KEPT_PERIODS = 120;

/** `held` means that clients may be able to connect, although the group is not serving steadily. */
export type AddressState = "absent" | "held" | "serving";

export interface TrackerPorts {
  /** Reports the open connections of all addresses, and resolves to whether that has succeeded. */
  scan(visit: (key: ConnectionKey) => void): Promise<boolean>;
  /** See `connectionCounters`. */
  counters(): string | null;
  /** Whether another node serves the address, or no node ever will. */
  isElsewhere(address: AddressKey): boolean;
  lost(key: ConnectionKey): void;
  overflowed(): void;
}

/** An address in one state. A change of the state replaces the object. */
interface Tracked {
  readonly state: AddressState;
  /** The number of the first scan that begins in this state. */
  readonly firstScan: number;
  periodsElsewhere: number;
}

/** Tracks the connections of all virtual IP addresses of this node. */
export class Tracker {
  readonly lists: ConnectionLists;
  readonly #ports: TrackerPorts;
  readonly #addresses = new Map<AddressKey, Tracked>();
  /** The numbers of the last scan that has begun, and of the last one that has listed everything. */
  #begun = 0;
  #listed = 0;
  /** The counters before the last scan, or null if another scan is needed anyway. */
  #counters: string | null = null;
  #isScanning = false;
  #isUrgent = false;
  #restEnds = 0;
  #durations: readonly number[] = Array(REST.scans).fill(0);
  #endTicks: (() => void) | undefined;
  #isClosed = false;

  constructor(ports: TrackerPorts) {
    this.#ports = ports;
    this.lists = new ConnectionLists({
      copied: (key) => {
        const address = this.#addresses.get(localAddressOf(key));
        if (address?.state !== "serving") return;
        if (address.firstScan <= this.#listed) ports.lost(key);
        else if (address.firstScan > this.#begun) this.#scanSoon();
      },
      // The restarted node may serve the address again, and then learns its clients from this list.
      inherited: (key) => this.remember(key),
      overflowed: ports.overflowed,
    });
  }

  setState(address: AddressKey, state: AddressState): void {
    if ((this.#addresses.get(address)?.state ?? "absent") === state) return;
    this.#track(address, state);
    if (state !== "serving") return;
    this.#counters = null;
    if ([this.lists.own, ...this.lists.copies].some(({ size }) => size > 0)) this.#scanSoon();
  }

  /** Lists a connection that a scan may have missed. */
  remember(key: ConnectionKey): void {
    const address = localAddressOf(key);
    const tracked = this.#addresses.get(address) ?? this.#track(address, "absent");
    if (tracked.state === "serving" && tracked.firstScan <= this.#listed) return;
    tracked.periodsElsewhere = 0;
    if (!this.lists.own.has(key)) this.lists.add(key, -1);
  }

  /** Whether the last scan has found the connection. */
  isOpen(key: ConnectionKey): boolean {
    return (this.lists.own.get(key) ?? -1) >= this.#listed;
  }

  /** Whether it is certain, without a scan, that no address has a connection. */
  hasNone(): boolean {
    return this.lists.own.size === 0 && !this.#isScanning && this.#isUnchanged();
  }

  close(): void {
    this.#isClosed = true;
    this.#endTicks?.();
  }

  /** Scans if that is due. A timer calls this while any address is tracked. */
  async tick(): Promise<void> {
    let [isAnyHeld, isDue] = [false, false];
    for (const [address, tracked] of this.#addresses) {
      isDue ||= tracked.firstScan > this.#begun;
      if (tracked.state !== "absent") isAnyHeld = true;
      else if (!this.#ports.isElsewhere(address)) tracked.periodsElsewhere = 0;
      else if (++tracked.periodsElsewhere > KEPT_PERIODS && !this.#isScanning) {
        isDue = this.#addresses.delete(address);
      }
    }
    if (this.#addresses.size === 0) this.#endTicks = void this.#endTicks?.();
    isDue ||= isAnyHeld && performance.now() >= this.#restEnds && !this.#isUnchanged();
    if (isDue) await this.#scan();
  }

  #track(address: AddressKey, state: AddressState): Tracked {
    const tracked = { state, firstScan: this.#begun + 1, periodsElsewhere: 0 };
    this.#addresses.set(address, tracked);
    if (!this.#isClosed) this.#endTicks ??= every(PERIOD, () => void this.tick());
    return tracked;
  }

  #isUnchanged(): boolean {
    return this.#counters !== null && this.#counters === this.#ports.counters();
  }

  #scanSoon(): void {
    this.#isUrgent = true;
    void this.#scan();
  }

  async #scan(): Promise<void> {
    if (this.#isScanning || this.#isClosed) return;
    [this.#isScanning, this.#isUrgent] = [true, false];
    const [scan, began] = [++this.#begun, performance.now()];
    this.#counters = this.#ports.counters();
    const isComplete = await this.#ports.scan((key) => {
      const address = this.#addresses.get(localAddressOf(key));
      // Connections arrive until the moment of the removal, so one scan follows it.
      if (address === undefined || address.state === "absent" && address.firstScan < scan) return;
      this.lists.add(key, scan);
    });
    this.#listed = scan;
    await this.#compare(scan, isComplete);
    const now = performance.now();
    this.#durations = [...this.#durations.slice(1), now - began];
    this.#restEnds = now + Math.min(REST.factor * Math.min(...this.#durations), REST.longest);
    if (!isComplete) this.#counters = null;
    this.#isScanning = false;
    if (this.#isUrgent) await this.#scan();
  }

  /** Deals with the listed connections that a scan has not found. */
  async #compare(scan: number, isComplete: boolean): Promise<void> {
    const hasArrived = (it?: Tracked) => it?.state === "serving" && it.firstScan === scan;
    const missing: ConnectionKey[] = [];
    this.lists.own.forEach((found, key) => found < scan && missing.push(key));
    await inSlices(missing, (key) => {
      const address = this.#addresses.get(localAddressOf(key));
      if (address && (address.state !== "serving" || address.firstScan > scan)) return;
      if (isComplete || address === undefined) this.lists.remove(key);
      if (hasArrived(address)) this.#ports.lost(key);
    });
    if (!this.#addresses.values().some(hasArrived)) return;
    for (const copy of this.lists.copies) {
      await inSlices(copy, (key) => {
        if (hasArrived(this.#addresses.get(localAddressOf(key)))) this.#ports.lost(key);
      });
    }
  }
}
