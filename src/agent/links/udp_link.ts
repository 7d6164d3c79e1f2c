/** A heartbeat link over a network: one UDP socket that is bound to the node's own address. */
import dgram from "node:dgram";
import type { LinkConfig, UdpLinkConfig } from "../../config/types.ts";
import { formatIp, parseIp } from "../../os/net/address.ts";
import { monotonicMs } from "../../os/clock.ts";
import { isExchange } from "../../wire/exchange.ts";
import type { Carrier, CarrierEvents } from "./carrier.ts";
import { isPiece, Pieces } from "./pieces.ts";

/** Binds `own`; what becomes of it is told. See {@linkcode Pieces} for `silence`. */
export function openUdp(own: UdpLinkConfig, silence: number, events: CarrierEvents): Carrier {
  const family = own.host.includes(":") ? 6 : 4;
  /** By the address of the other end, which sends from where it listens. */
  const paths = new Map<string, Pieces>();
  const socket = dgram.createSocket({
    type: `udp${family}`,
    // Addresses are literals. Node's own lookup of one answers a turn later: a request for a vote would
    // leave only after the fsync that is to follow it.
    lookup: (literal, _options, found) => found(null, literal, family),
  });
  socket.on("message", (datagram, { address, port }) => {
    // These are always short, so their arrival must not hide the loss of long heartbeats.
    if (isExchange(datagram)) return events.received(datagram);
    const path = paths.get(placeOf(address, port));
    // One that asks for pieces may have started before this node has sent anything.
    if (path === undefined && isPiece(datagram)) return;
    const whole = path === undefined ? datagram : path.join(datagram, monotonicMs());
    if (whole === null) return;
    events.received(whole, (answer) => {
      // Port 0 means that no answer is expected (RFC 768).
      if (port !== 0) socket.send(answer, port, address, () => {});
    });
  });
  // With this lookup a bind has its answer at once: too early for who has no carrier yet.
  socket.on("error", (error) => queueMicrotask(() => events.failed(error.message)));
  socket.bind(own.port, own.host, () => queueMicrotask(() => events.opened()));
  return {
    send(to: LinkConfig, datagram: Uint8Array): void {
      if ("device" in to) return;
      if (isExchange(datagram)) return socket.send(datagram, to.port, to.host, () => {});
      const now = monotonicMs();
      const place = placeOf(to.host, to.port);
      const path = paths.get(place) ?? new Pieces(silence, now);
      paths.set(place, path);
      for (const one of path.split(datagram, now)) {
        // A link that is down loses frames, as any network may: the protocol expects it.
        socket.send(one, to.port, to.host, () => {});
      }
    },
    isNarrow: (to) =>
      !("device" in to) && paths.get(placeOf(to.host, to.port))?.isNarrow(monotonicMs()) === true,
    close: () => void socket.close(),
  };
}

function placeOf(host: string, port: number): string {
  const [address = ""] = host.split("%");
  return `${formatIp(parseIp(address))} ${port}`;
}
