/**
 * A virtual MAC address: a macvlan interface on top of the node's own interface. The addresses of a
 * group that have the same MAC address and parent share one. It is up only while it has an address.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { addMacvlan, deleteLink, setLink } from "../os/net/macvlan.ts";
import {
  interfaceByName,
  listAddresses,
  listInterfaces,
  type NetworkInterface,
} from "../os/net/netlink.ts";

const deletions = new Set<Promise<void>>();

/** Resolves when no interface is being deleted. A new address would be lost with its interface. */
export async function deletionsEnded(): Promise<void> {
  while (deletions.size > 0) await Promise.allSettled(deletions);
}

/** Whether an agent has created this interface. */
export function isVirtualMac({ name }: NetworkInterface): boolean {
  return /^vmac[\da-f]{6}[\da-z]+$/.test(name);
}

/** The index of the parent completes the name, so that a sweep does not need to know the parent. */
function prefixOf(group: string, mac: string): string {
  return `vmac${createHash("sha256").update(`${group} ${mac}`).digest("hex").slice(0, 6)}`;
}

/** Deletes the interfaces that a previous agent process left, and returns their names. */
export async function sweepVirtualMac(group: string, mac: string): Promise<string[]> {
  await deletionsEnded();
  const prefix = prefixOf(group, mac);
  const names = listInterfaces().map(({ name }) => name).filter((name) => name.startsWith(prefix));
  for (const name of names) await deleteLink(name);
  return names;
}

/** The macvlan interface of one virtual IP address. All methods throw if the kernel refuses. */
export class VirtualMac {
  readonly on: NetworkInterface;
  readonly #parent: string;
  readonly #family: 4 | 6;

  /** Creates the interface, unless another address or the previous agent process has done so. */
  constructor(group: string, mac: string, parent: NetworkInterface, family: 4 | 6) {
    const name = prefixOf(group, mac) + parent.index.toString(36);
    if (interfaceByName(name) === undefined) {
      addMacvlan(name, parent.index, mac);
      // Without IPv6, an interface whose addresses have expired sends nothing that misleads a switch.
      tune(6, name, { disable_ipv6: 1, accept_ra: 0, accept_dad: 0 });
    }
    [this.on, this.#parent, this.#family] = [interfaceByName(name)!, parent.name, family];
  }

  /** Returns whether it was down. The settings are checked each time, because udev overwrites some. */
  raise(): boolean {
    const [{ name }, parent, family] = [this.on, this.#parent, this.#family];
    // Replies leave through the parent, so a strict reverse path filter would drop the requests.
    tune(4, name, { arp_ignore: 1, arp_filter: 0, rp_filter: 2 });
    tune(family, name, { forwarding: settingOf(family, parent, "forwarding") ?? 0 });
    if (family === 6) tune(6, name, { disable_ipv6: 0 });
    else {
      // The parent must not pair the virtual IP address with its own MAC address in any ARP packet.
      tune(4, parent, { arp_ignore: settingOf(4, parent, "arp_ignore") || 1, arp_announce: 2 });
    }
    if (interfaceByName(name)?.up) return false;
    setLink(name, true);
    return true;
  }

  /** Sets the interface down, unless another virtual IP address uses it. */
  lower(): void {
    if (!this.#isUsed) setLink(this.on.name, false);
  }

  /** Deletes the interface, unless another virtual IP address uses it. */
  async remove(): Promise<void> {
    if (this.#isUsed) return;
    const deletion = deleteLink(this.on.name);
    deletions.add(deletion);
    await deletion.finally(() => deletions.delete(deletion));
  }

  get #isUsed(): boolean {
    return listAddresses().some(({ interfaceIndex, validLifetime }) =>
      interfaceIndex === this.on.index && validLifetime !== Infinity
    );
  }
}

function settingOf(family: 4 | 6, device: string, key: string): number | undefined {
  try {
    return Number(Deno.readTextFileSync(`/proc/sys/net/ipv${family}/conf/${device}/${key}`));
  } catch {
    return undefined; // The kernel has no IPv6, or the interface is gone.
  }
}

function tune(family: 4 | 6, device: string, settings: Readonly<Record<string, number>>): void {
  for (const [key, value] of Object.entries(settings)) {
    if ((settingOf(family, device, key) ?? value) === value) continue;
    Deno.writeTextFileSync(`/proc/sys/net/ipv${family}/conf/${device}/${key}`, String(value));
  }
}

/** The interfaces that do not move with a group. */
export function ownInterfaces(): NetworkInterface[] {
  return listInterfaces().filter((each) => !isVirtualMac(each));
}
