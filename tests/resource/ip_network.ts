/** Inspects and changes the addresses on the veth pair `v0`–`v1` of `ip_scenarios.ts`. */
import { formatIp } from "../../src/base/ip.ts";
import {
  addAddress,
  deleteAddress,
  interfaceByName,
  listAddresses,
} from "../../src/os/net/netlink.ts";
import { PacketSocket } from "../../src/os/net/packet.ts";

/**
 * Returns an address's interface and remaining lifetime, such as `v0 2`. Empty if the address is
 * absent, or is not on the interface `on`.
 */
export function where(address: string, on?: string): string {
  const index = on === undefined ? undefined : interfaceByName(on)!.index;
  const entry = listAddresses().find((candidate) =>
    candidate.address === address &&
    (index ?? candidate.interfaceIndex) === candidate.interfaceIndex
  );
  if (entry === undefined) return "";
  const name = ["v0", "v1", "lo"].find((one) =>
    interfaceByName(one)?.index === entry.interfaceIndex
  );
  return `${name} ${entry.validLifetime}`;
}

/** Sets an address as an administrator does. */
export function set(address: string, prefix: number, on: string): void {
  addAddress(interfaceByName(on)!.index, address, prefix);
}

/** Removes an address from all interfaces, as an administrator would. */
export function removeAddress(address: string): void {
  for (const entry of listAddresses()) {
    if (entry.address === address) deleteAddress(entry.interfaceIndex, address, entry.prefix);
  }
}

/** A record of the cluster's addresses that lasts as long as the test. */
export function record(...addresses: string[]) {
  const known = new Set(addresses);
  return { has: (one: string) => known.has(one), add: (one: string) => void known.add(one) };
}

/**
 * Captures the frames of this EtherType that arrive at v1 while `during` runs. `during` can inspect
 * those received so far.
 */
export async function heard(
  etherType: number,
  during: (soFar: () => readonly Uint8Array[]) => Promise<void>,
): Promise<readonly Uint8Array[]> {
  using socket = new PacketSocket(interfaceByName("v1")!, etherType);
  const frames: Uint8Array[] = [];
  const soFar = () => {
    for (let frame = socket.receive(); frame !== undefined; frame = socket.receive()) {
      const isProbe = etherType === 0x0806 && formatIp(frame.subarray(28, 32)) === "0.0.0.0";
      if (!isProbe) frames.push(frame.slice());
    }
    return frames;
  };
  await during(soFar);
  return soFar();
}
