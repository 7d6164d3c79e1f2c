/** A heartbeat link over a network: one UDP socket that is bound to the node's own address. */
import type { UdpLinkConfig } from "../../config/types.ts";
import { formatEndpoint, formatIp, type HostPort, ipBytes } from "../../base/ip.ts";
import { monotonicMs } from "../../os/clock.ts";
import { encodeInetSockaddr } from "../../os/net/sockets.ts";
import { UdpSocket } from "../../os/net/udp.ts";
import { isExchange } from "../../wire/exchange.ts";
import type { Carrier, CarrierEvents } from "./carrier.ts";
import { Fragmenter } from "./fragmentation.ts";

/** The state of an address is dropped if nothing was sent to it for this many milliseconds. */
const UNUSED = 60_000;

interface Destination {
  readonly sockaddr: Uint8Array<ArrayBuffer>;
  readonly fragmenter: Fragmenter;
  usedAt: number;
}

/** Binds `own`, and reports the result. See {@linkcode Fragmenter} for `silence`. */
export function openUdp(own: UdpLinkConfig, silence: () => number, events: CarrierEvents): Carrier {
  const destinations = new Map<string, Destination>();
  /** Reassembles the datagrams from all other addresses. It never sends anything. */
  const strangers = new Fragmenter(Infinity, 0);
  const destinationOf = (to: HostPort, now: number): Destination => {
    const known = destinations.get(formatEndpoint(to));
    if (known !== undefined) return known;
    for (const [key, { usedAt }] of destinations) {
      if (now - usedAt > UNUSED) destinations.delete(key);
    }
    const sockaddr = encodeInetSockaddr(to.host, to.port);
    const made = { sockaddr, fragmenter: new Fragmenter(silence(), now), usedAt: now };
    destinations.set(formatEndpoint(to), made);
    return made;
  };
  const socket = new UdpSocket(own.host, own.port, {
    received(datagram, host, port): void {
      // These are always short, so their arrival must not hide the loss of long heartbeats.
      if (isExchange(datagram)) return events.received(datagram);
      const source = { host: canonical(host), port };
      const fragmenter = destinations.get(formatEndpoint(source))?.fragmenter ?? strangers;
      const whole = fragmenter.join(datagram, monotonicMs());
      if (whole !== null) events.received(whole, source);
    },
    opened: () => events.opened(),
    failed: (reason) => events.failed(reason),
  });
  return {
    send(to, datagram, alsoInFragments): void {
      const now = monotonicMs();
      for (const address of to) {
        const destination = destinationOf(address, now);
        const { fragmenter, sockaddr } = destination;
        destination.usedAt = now;
        fragmenter.silence = silence();
        if (isExchange(datagram)) socket.send(datagram, sockaddr);
        else {for (const one of fragmenter.split(datagram, now, alsoInFragments)) {
            socket.send(one, sockaddr);
          }}
      }
    },
    isNarrow: (from) =>
      destinations.get(formatEndpoint(from))?.fragmenter.isNarrow(monotonicMs()) === true,
    close: () => socket.close(),
  };
}

/** Only an IPv6 address can be written in several ways. */
function canonical(host: string): string {
  return host.includes(":") ? formatIp(ipBytes(host.split("%")[0]!)) : host;
}
