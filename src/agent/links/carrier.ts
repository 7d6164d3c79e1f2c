/** The interface that every kind of heartbeat link implements to exchange datagrams with peers. */
import type { HostPort } from "../../base/ip.ts";

/** A heartbeat link that is open or is being opened. */
export interface Carrier {
  /** Sends a datagram to each address. A serial link needs none. Delivery is not guaranteed. */
  send(to: readonly HostPort[], datagram: Uint8Array, alsoInFragments?: boolean): void;
  /** Whether long datagrams from that peer arrive only as fragments (see `fragmentation.ts`). */
  isNarrow(from: HostPort): boolean;
  /** Closes the link. No callback is called afterwards. */
  close(): void;
}

/** The callbacks of a link. They are never called synchronously by the function that opens it. */
export interface CarrierEvents {
  /** Called for each incoming datagram. Its sender has not been authenticated. */
  received(datagram: Uint8Array, source?: HostPort): void;
  /** Called when the link is ready to send. */
  opened(): void;
  /** Called when the link has become unusable and must be closed. */
  failed(error: string): void;
}
