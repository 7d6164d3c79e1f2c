/** The interface that every kind of heartbeat link implements to exchange datagrams with peers. */
import type { LinkConfig } from "../../config/types.ts";

/** A heartbeat link that is open or is being opened. */
export interface Carrier {
  /** Sends a datagram to the other end of the link. Delivery is not guaranteed. */
  send(to: LinkConfig, datagram: Uint8Array): void;
  /** Whether long datagrams from that peer arrive only as fragments (see `fragmentation.ts`). */
  isNarrow(to: LinkConfig): boolean;
  /** Closes the link. No callback is called afterwards. */
  close(): void;
}

/** Sends a datagram back to the sender of a received one. */
export type Reply = (datagram: Uint8Array) => void;

/** The callbacks of a link. They are never called synchronously by the function that opens it. */
export interface CarrierEvents {
  /** Called for each incoming datagram. Its sender has not been authenticated. */
  received(datagram: Uint8Array, reply?: Reply): void;
  /** Called when the link is ready to send. */
  opened(): void;
  /** Called when the link has become unusable and must be closed. */
  failed(error: string): void;
}
