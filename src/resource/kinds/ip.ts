/** The `ip` resource: a virtual IP address (IPv4 or IPv6) on the interface of its network. */

import { errorMessage } from "../../base/errors.ts";
import type { IpResource } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import {
  findInterfaceFor,
  interfaceByName,
  listInterfaces,
  type NetworkInterface,
} from "../../os/net/netlink.ts";
import { hasCapability, isInContainer, mayTuneInterfaces } from "../../os/process/container.ts";
import { pause } from "../../os/process/timers.ts";
import { inTurn } from "../../os/process/turns.ts";
import { AddressKeeper } from "./address_keeper.ts";
import { AddressProbe } from "./address_probe.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { addressPresent, interfacesConfiguredWith, lifetimeOf } from "../service_address.ts";
import { MAX_LABEL_LENGTH, wholeLabel } from "../../config/groups/ip_resource.ts";
import { linkShutdown } from "../../os/net/macvlan.ts";
import { deletionsEnded, ownInterfaces, VirtualMac } from "../virtual_mac.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";
import { zoneOf } from "../../config/groups/link_local.ts";

/** Milliseconds between two rounds of probes while another machine has the address. */
const PROBE_PAUSE = 50;
/** For this many milliseconds after a boot, a bridge or a DHCP address may still appear. */
const BOOTING = 300_000;
/** The fraction of the start timeout that is spent waiting for the interface after a boot. */
const BOOT_SHARE = 1 / 3;
/** The interval at which a missing interface is polled, in milliseconds. */
const INTERFACE_PAUSE = 200;
/**
 * How often, and at which interval in milliseconds, a health check tries to add a missing address. A
 * network manager that reloads removes it several times, and may disable IPv6 for a moment. That is no
 * reason to restart the group.
 */
const RESTORE = { attempts: 10, pause: 100 } as const;
/**
 * With a virtual MAC address, the metric keeps the node's traffic on its own interface. Switches then
 * see that MAC address only in announcements, and would forget it without periodic ones.
 */
const WITH_MAC = { metric: 65_535, announceInterval: 30_000 } as const;

/**
 * `"ip:ADDRESS/PREFIX"`. Every start probes the network first and waits while another machine answers: the
 * address of a dead agent expires within seconds. A release is no reason to skip the probe, because a node
 * that found the address in use releases the group too. On the loopback nothing is probed or announced.
 */
export class IpKind implements ResourceKind {
  readonly quotesNoProgram = true;
  readonly #config: IpResource;
  #context: ResourceContext;
  #interface: NetworkInterface | null = null;
  #keeper: AddressKeeper | null = null;
  #link: VirtualMac | undefined;
  #suspended = false;
  #inherited = false;
  /** Null if probing is turned off. */
  readonly #probe: AddressProbe | null;
  readonly #sinceBoot: () => number;

  /** @param sinceBoot returns the milliseconds since the boot */
  constructor(config: IpResource, context: ResourceContext, sinceBoot = boottimeMs) {
    this.#config = config;
    this.#context = context;
    this.#sinceBoot = sinceBoot;
    this.#probe = config.probe === false
      ? null
      : new AddressProbe(config.address, () => this.#findInterface());
  }

  /** Probes for a duplicate address while the vote on the group is still in progress. */
  warmUp(): void {
    if (this.#keeper === null) this.#probe?.begin();
  }

  async prepareHandover(): Promise<void> {
    await this.#probe?.survey();
  }

  /**
   * Renews the address immediately, because it would expire while the earlier resources are being
   * adopted.
   */
  inherit(): void {
    this.#keep(this.#findInterface());
    this.#inherited = true;
    if (this.#suspended) this.#keeper?.drop();
  }

  leave(): void {
    if (!this.#suspended) this.#keeper?.leave();
  }

  preflight(before: Earlier): void {
    if (isInContainer()) checkContainer(this.#config);
    if (!before.some(mayBringAnything)) this.#findInterface();
  }

  duplicate(): string | null {
    const [{ address }, { addressLifetime, node }] = [this.#config, this.#context];
    const zone = zoneOf(this.#config, node);
    const [name] = interfacesConfiguredWith(address, lifetimeOf(addressLifetime), zone);
    return name === undefined ? null : `interface ${name} has the virtual IP address ${address}`;
  }

  async start(signal: AbortSignal): Promise<void> {
    if (this.#inherited) return;
    this.#suspended = false;
    const on = await this.#awaitInterface(signal);
    if (!on.running && !on.loopback) {
      this.#context.log("warning", `${this.#config.id}: interface ${on.name} has no carrier`);
    }
    await this.#untilFree(on, signal);
    if (this.#config.mac) await deletionsEnded();
    await inTurn(() => {
      if (signal.aborted) throw new Error(`aborted: ${signal.reason}`);
      this.#keep(on);
    });
  }

  useAddressLifetime(seconds: number | undefined): void {
    this.#context = { ...this.#context, addressLifetime: lifetimeOf(seconds) };
    this.#keeper?.useLifetime(lifetimeOf(seconds));
  }

  #keep(parent: NetworkInterface): void {
    const { id, address, prefix, mac, family } = this.#config;
    const { group, guard, node } = this.#context;
    const label = labelOf(this.#config, parent);
    this.#keeper?.drop();
    this.#interface = parent;
    const link = this.#link = mac ? new VirtualMac(group, mac, parent, family) : undefined;
    const on = link?.on ?? parent;
    if (link) guard?.addWithdrawal(id, linkShutdown(on.name));
    const zone = zoneOf(this.#config, node);
    const leaseEnd = isInContainer() ? this.#context.leaseEnd : undefined;
    this.#keeper = new AddressKeeper(
      { ...(link && WITH_MAC), ...this.#config, on, label, link, zone, leaseEnd },
      lifetimeOf(this.#context.addressLifetime),
      this.#context.leaseHolds ?? (() => true),
      this.#context.log,
      this.#context.addresses,
    );
    if (!this.#suspended) this.#keeper.hold();
    if (!link) guard?.addAddress(id, { address, prefix, on });
  }

  /** A node on which the group runs has passed its own probe, so its answer is no conflict. */
  async ready(): Promise<void> {
    const on = await inTurn(() => this.#findInterface());
    if (this.#context.runsElsewhere?.()) return;
    const holder = await this.#probe?.run(on);
    if (holder !== undefined) throw this.#conflict(holder, on);
  }

  async stop(_signal: AbortSignal, _forced: boolean): Promise<StopResult> {
    this.#inherited = false;
    const gone = this.#keeper && await this.#context.vacate?.(this.#config.address);
    try {
      this.#keeper?.drop();
      this.#keeper = null;
      // The interface is down, so the next node need not wait for its slow deletion. A suspended
      // group waits, because its other addresses create the interface again when they resume.
      const removal = this.#removeLink();
      if (this.#suspended) await removal;
      return { clean: true };
    } finally {
      gone?.();
    }
  }

  async #removeLink(): Promise<void> {
    const link = this.#link;
    this.#link = undefined;
    await link?.remove().catch((error) => {
      const text = `${this.#config.id}: the unused interface ${link.on.name} remains on ` +
        `${this.#context.node} until the next start: ${errorMessage(error)}. ` +
        `To remove it now, run "ip link delete ${link.on.name}"`;
      this.#context.log("warning", text);
    });
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    // If this waited for a turn, a suspension during an adoption would look like a failure.
    let health = this.#health();
    if (this.#suspended || this.#keeper === null) return health;
    for (let attempt = 1; health.state === "stopped" && attempt < RESTORE.attempts; attempt++) {
      await pause(RESTORE.pause, signal);
      if (this.#suspended) return { state: "running" };
      health = this.#health();
    }
    return health;
  }

  suspend(): void {
    this.#suspended = true;
    this.#keeper?.drop();
  }

  resume(): void {
    this.#suspended = false;
    // Another address that stopped during the suspension may have deleted the shared interface.
    if (this.#link && this.#interface) this.#keep(this.#interface);
    else this.#keeper?.hold();
  }

  #health(): Health {
    const { address } = this.#config;
    const known = this.#interface;
    if (this.#keeper === null || known === null) {
      return { state: "stopped", reason: "it was not started" };
    }
    const on = listInterfaces().find(({ index }) => index === known.index);
    if (on === undefined) {
      return { state: "failed", reason: `interface ${known.name} no longer exists` };
    }
    if (!on.up) return { state: "failed", reason: `interface ${on.name} is down` };
    const { index, name } = this.#link?.on ?? on;
    if (addressPresent(address, index)) return { state: "running" };
    this.#keeper.restore();
    if (!addressPresent(address, index) && !this.#keeper.awaitsRenewal(this.#context.guard)) {
      return { state: "stopped", reason: `${address} is not on ${name}` };
    }
    return { state: "running" };
  }

  /**
   * Finds the interface, and waits briefly for it if the machine has just booted. Otherwise the
   * start fails at once, so that another node can run the group while this one polls for the
   * interface.
   */
  async #awaitInterface(signal: AbortSignal): Promise<NetworkInterface> {
    const end = runningMs() + this.#config.startTimeout * BOOT_SHARE;
    for (let round = 0;; round++) {
      try {
        return await inTurn(() => this.#findInterface());
      } catch (error) {
        const isLate = this.#sinceBoot() > BOOTING || runningMs() > end;
        if (signal.aborted || isLate) throw error;
        const reason = errorMessage(error);
        const text =
          `${this.#config.id}: waiting for the network because ${this.#context.node} has just ` +
          `booted: ${reason}`;
        if (round === 0) this.#context.log("warning", text);
        await pause(INTERFACE_PAUSE, signal);
      }
    }
  }

  #findInterface(): NetworkInterface {
    return usableInterface(this.#config, this.#context.node);
  }

  /**
   * Waits until no other machine answers for the address. Rejects if the signal is aborted first.
   */
  async #untilFree(on: NetworkInterface, signal: AbortSignal): Promise<void> {
    const { id, address } = this.#config;
    for (let round = 0;; round++) {
      const owner = await this.#probe?.take(on);
      if (owner === undefined) return;
      if (signal.aborted) throw this.#conflict(owner, on);
      if (round === 0) {
        this.#context.log(
          "warning",
          `${id}: ${address} is in use by ${owner}; waiting for it to be released`,
        );
      }
      // Pause, so that immediate replies do not starve the event loop.
      await pause(PROBE_PAUSE, signal);
    }
  }

  #conflict(holder: string, on: NetworkInterface): MissingPrerequisite {
    return new MissingPrerequisite(
      `${this.#config.address} is in use by ${holder} on the network of ${on.name}. Remove ` +
        "the address from that machine, or set probe = false if the network answers for it",
    );
  }
}

/**
 * Returns the interface for an address on `node`. If there is none, throws an error that includes
 * the fix.
 */
export function interfaceOf(resource: IpResource, node: string): NetworkInterface {
  const { address, prefix } = resource;
  const found = namedInterface(resource, node) ??
    findInterfaceFor(address, prefix, ownInterfaces());
  if (found !== undefined) return found;
  throw new MissingPrerequisite(
    `no interface of ${node} has an address in the network of ${address}/${prefix}. ` +
      'Specify an interface with { kind = "ip", address = …, interface = … }',
  );
}

/** The interface that a resource specifies for `node`, if any. Throws if it does not exist. */
export function namedInterface(
  { interface: named }: Pick<IpResource, "interface">,
  node: string,
): NetworkInterface | undefined {
  const name = typeof named === "object" ? named[node] : named;
  if (name === undefined) return undefined;
  const found = interfaceByName(name);
  if (found !== undefined) return found;
  throw new MissingPrerequisite(
    `interface ${name} does not exist on ${node}. To list the interfaces, run "ip link"`,
  );
}

/** Throws if the container was created without a privilege that the address needs. */
function checkContainer({ mac }: IpResource): void {
  if (!hasCapability("NET_ADMIN") || !hasCapability("NET_RAW")) {
    throw new MissingPrerequisite(
      "the container may not manage addresses. Create it with " +
        '"--network host --user 0 --cap-add NET_ADMIN --cap-add NET_RAW"',
    );
  }
  if (mac && !mayTuneInterfaces()) {
    throw new MissingPrerequisite(
      "a virtual MAC address needs write access to /proc/sys/net. Create the container with " +
        '"--security-opt unmask=/proc/sys" (Podman) or "--security-opt systempaths=unconfined"',
    );
  }
}

/** A long interface name shortens the label, because a label is no reason to refuse a failover. */
function labelOf({ label }: IpResource, { name }: NetworkInterface): string | undefined {
  return label && wholeLabel(label, name).slice(0, MAX_LABEL_LENGTH);
}

/**
 * Returns the network interface for an address on this node. Throws if the interface is missing or
 * down.
 */
export function usableInterface(resource: IpResource, node: string): NetworkInterface {
  const found = interfaceOf(resource, node);
  if (!found.up) {
    throw new MissingPrerequisite(
      `interface ${found.name} is down. Run "ip link set ${found.name} up" on ${node}`,
    );
  }
  return found;
}
