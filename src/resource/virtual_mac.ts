/**
 * A virtual MAC address: a macvlan interface on top of the node's own interface. The addresses of a
 * group that have the same MAC address and parent share one. It is up only while it has an address.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { addMacvlan, deleteLink, setAlias, setLink } from "../os/net/macvlan.ts";
import {
  interfaceByName,
  listAddresses,
  listInterfaces,
  type NetworkInterface,
} from "../os/net/netlink.ts";

/** The deletions in progress, and the names of their interfaces. */
const deletions = new Map<Promise<void>, string>();

/** The parent must not pair a virtual IP address with its own MAC address in any ARP packet. */
const PARENT_SETTINGS = { arp_ignore: 1, arp_announce: 2 } as const;

type Settings = Readonly<Record<string, number>>;

/** Resolves when no interface is being deleted. A new address would be lost with its interface. */
export async function deletionsEnded(): Promise<void> {
  while (deletions.size > 0) await Promise.allSettled(deletions.keys());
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
  for (const name of names) await deleteInterface(name);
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
    else tuneParent(name, parent);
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
    if (!this.#isUsed) await deleteInterface(this.on.name);
  }

  get #isUsed(): boolean {
    return listAddresses().some(({ interfaceIndex, validLifetime }) =>
      interfaceIndex === this.on.index && validLifetime !== Infinity
    );
  }
}

async function deleteInterface(name: string): Promise<void> {
  restoreParent(name);
  const deletion = deleteLink(name);
  deletions.set(deletion, name);
  await deletion.finally(() => deletions.delete(deletion));
}

/** Any `arp_ignore` other than 0 is the administrator's choice, and is kept. */
function tuneParent(name: string, parent: string): void {
  for (const [key, value] of Object.entries(PARENT_SETTINGS)) {
    const before = settingOf(4, parent, key) ?? value;
    if (before >= value) continue;
    record(interfaceByName(name), { [key]: before });
    tune(4, parent, { [key]: value });
  }
}

/**
 * The parent's settings also keep it from answering for the node's other addresses, so they are
 * undone with its last macvlan interface, unless somebody has changed them since.
 */
function restoreParent(name: string): void {
  const all = listInterfaces();
  const link = all.find((each) => each.name === name);
  const parent = all.find(({ index }) => index === link?.parent);
  if (link?.alias === undefined || parent === undefined) return;
  const leaving = [name, ...deletions.values()];
  const heir = all.find((each) =>
    isVirtualMac(each) && each.parent === parent.index && !leaving.includes(each.name)
  );
  const former = recordOf(link);
  if (heir !== undefined) return record(heir, former);
  for (const [key, value] of Object.entries(PARENT_SETTINGS)) {
    if (settingOf(4, parent.name, key) !== value) continue;
    tune(4, parent.name, { [key]: former[key] ?? value });
  }
}

/** The parent's former settings are kept in the alias of a macvlan, which outlives a killed agent. */
function record(link: NetworkInterface | undefined, former: Settings): void {
  if (link === undefined) return;
  const entries = Object.entries({ ...recordOf(link), ...former });
  setAlias(link.name, entries.map(([key, value]) => `parent.${key}=${value}`).join(" "));
}

function recordOf({ alias = "" }: NetworkInterface): Settings {
  const entries = alias.matchAll(/parent\.(\w+)=(\d+)/g);
  return Object.fromEntries(entries.map(([, key, value]) => [key!, Number(value)]));
}

function settingOf(family: 4 | 6, device: string, key: string): number | undefined {
  try {
    return Number(Deno.readTextFileSync(`/proc/sys/net/ipv${family}/conf/${device}/${key}`));
  } catch {
    return undefined; // The kernel has no IPv6, or the interface is gone.
  }
}

function tune(family: 4 | 6, device: string, settings: Settings): void {
  for (const [key, value] of Object.entries(settings)) {
    if ((settingOf(family, device, key) ?? value) === value) continue;
    Deno.writeTextFileSync(`/proc/sys/net/ipv${family}/conf/${device}/${key}`, String(value));
  }
}

/** The interfaces that do not move with a group. */
export function ownInterfaces(): NetworkInterface[] {
  return listInterfaces().filter((each) => !isVirtualMac(each));
}
