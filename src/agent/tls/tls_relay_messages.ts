/**
 * The messages between the main thread and the TLS Worker. The Worker receives its end of a socket
 * pair through `postMessage`, and then {@linkcode TlsRelayOrder}s through that socket.
 */
import type { Note } from "../../protocol/messages.ts";
import type { TlsConfig } from "../../config/types.ts";
import type { Rule } from "../../journal/rules.ts";

/** Name of the Worker, by which the program's main module knows what it is to be. */
export const TLS_RELAY = "bascule tls";

/** The first and only message to the Worker. */
export interface TlsRelayInit {
  /** Where orders come from; the Worker closes it, and ends when the main thread has closed its end. */
  readonly orders: number;
}

/** A connection on which TLS begins, and the socket that takes what is within. */
export interface TlsRelayOrder {
  readonly type: "begin";
  readonly fd: number;
  readonly plain: number;
  readonly tls: TlsConfig;
}

/** What the Worker posts. */
export type TlsRelayMessage =
  /** It listens. */
  | { readonly type: "loaded" }
  | {
    readonly type: "note";
    readonly level: Note["level"];
    readonly rule: Rule;
    readonly text: string;
  }
  /** Everything is closed. */
  | { readonly type: "ended" };
