/** A heartbeat link over a network: one UDP socket that is bound to the node's own address. */
import type { LinkConfig, UdpLinkConfig } from "../../config/types.ts";
import { formatIp, ipBytes } from "../../base/ip.ts";
import { monotonicMs } from "../../os/clock.ts";
import { encodeInetSockaddr } from "../../os/net/sockets.ts";
import { UdpSocket } from "../../os/net/udp.ts";
import { isExchange } from "../../wire/exchange.ts";
import type { Carrier, CarrierEvents } from "./carrier.ts";
import { Fragmenter, isFragment } from "./fragmentation.ts";

/** Binds `own`, and reports the result. See {@linkcode Fragmenter} for `silence`. */
export function openUdp(own: UdpLinkConfig, silence: () => number, events: CarrierEvents): Carrier {
  /** The fragmentation state by peer address. A peer sends from the address on which it listens. */
  const paths = new Map<string, Fragmenter>();
  const sockaddrs = new WeakMap<object, Uint8Array<ArrayBuffer>>();
  const send = (datagram: Uint8Array, to: Pick<UdpLinkConfig, "host" | "port">) => {
    if (!sockaddrs.has(to)) sockaddrs.set(to, encodeInetSockaddr(to.host.split("%")[0]!, to.port));
    socket.send(datagram, sockaddrs.get(to)!);
  };
  const socket = new UdpSocket(own.host, own.port, {
    received(datagram, host, port): void {
      // These are always short, so their arrival must not hide the loss of long heartbeats.
      if (isExchange(datagram)) return events.received(datagram);
      const path = paths.get(addressKey(host, port));
      // A peer may request fragments before this node has sent it anything.
      if (path === undefined && isFragment(datagram)) return;
      const whole = path === undefined ? datagram : path.join(datagram, monotonicMs());
      if (whole !== null) events.received(whole, (answer) => send(answer, { host, port }));
    },
    opened: () => events.opened(),
    failed: (reason) => events.failed(reason),
  });
  return {
    send(to: LinkConfig, datagram: Uint8Array): void {
      if ("device" in to) return;
      if (isExchange(datagram)) return send(datagram, to);
      const now = monotonicMs();
      const place = addressKey(to.host, to.port);
      const path = paths.get(place) ?? new Fragmenter(silence(), now);
      path.silence = silence();
      paths.set(place, path);
      for (const one of path.split(datagram, now)) send(one, to);
    },
    isNarrow: (to) =>
      !("device" in to) &&
      paths.get(addressKey(to.host, to.port))?.isNarrow(monotonicMs()) === true,
    close: () => socket.close(),
  };
}

/** Only an IPv6 address can be written in several ways. */
function addressKey(host: string, port: number): string {
  return `${host.includes(":") ? formatIp(ipBytes(host.split("%")[0]!)) : host} ${port}`;
}
