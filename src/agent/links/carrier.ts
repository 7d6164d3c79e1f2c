/** The interface that every kind of heartbeat link implements to exchange datagrams with peers. */
import type { LinkConfig } from "../../config/types.ts";

/** One link that was opened, or is about to be. */
export interface Carrier {
  /** Sends to the other end of the link, or loses it. */
  send(to: LinkConfig, datagram: Uint8Array): void;
  /** Whether long datagrams of that end come in pieces only: see `pieces.ts`. */
  isNarrow(to: LinkConfig): boolean;
  /** Ends it; nothing is told afterwards. */
  close(): void;
}

/** Sends a datagram back to where one came from. */
export type Reply = (datagram: Uint8Array) => void;

/** What a carrier tells; never from within its opening. */
export interface CarrierEvents {
  /** From the other end, or from anybody. */
  received(datagram: Uint8Array, reply?: Reply): void;
  /** It can send from now on. */
  opened(): void;
  /** It is of no use any more, and is to be closed. */
  failed(error: string): void;
}
