/**
 * The messages between the main thread and the TLS Worker. The Worker receives its end of a socket
 * pair through `postMessage`, and then {@linkcode TlsRelayOrder}s through that socket.
 */
import type { LogEvent } from "../../protocol/messages.ts";
import type { TlsConfig } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";

/** The Worker's name, from which the main module recognizes that it must run the TLS relay. */
export const TLS_RELAY = "bascule tls";

/** The only message that the Worker receives through `postMessage`. */
export interface TlsRelayInit {
  /**
   * The socket from which the Worker reads orders. When the main thread closes the other end, the
   * Worker closes it and exits.
   */
  readonly orders: number;
}

/**
 * Tells the Worker to start TLS on the connection `fd`, and to relay the plain data through
 * `plain`.
 */
export interface TlsRelayOrder {
  readonly type: "begin";
  readonly fd: number;
  readonly plain: number;
  readonly tls: TlsConfig;
}

/** A message from the Worker to the main thread. */
export type TlsRelayMessage =
  /** The Worker is ready to receive its first message. */
  | { readonly type: "loaded" }
  | {
    readonly type: "note";
    readonly level: LogEvent["level"];
    readonly rule: Rule;
    readonly text: string;
  }
  /** The Worker has closed all its descriptors. */
  | { readonly type: "ended" };
