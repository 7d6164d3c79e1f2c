/** The types that configure an {@link NbdSession}, such as its exports and limits. */
import type { HeaderStyle } from "./constants.ts";

/** The description of an export that the data plane offers to clients. */
export interface NbdExport {
  readonly name: string;
  /** A human-readable text, which may be empty. */
  readonly description: string;
  /**
   * The size in bytes, a safe integer. It is read for every request, so it may grow while clients
   * are connected.
   */
  readonly size: number;
  /** Writes are answered with EPERM. */
  readonly readOnly: boolean;
  readonly rotational: boolean;
  readonly flush: boolean;
  readonly fua: boolean;
  readonly trim: boolean;
  readonly writeZeroes: boolean;
  /**
   * The export supports FAST_ZERO, which fails with ENOTSUP unless zeroing is faster than writing
   * zeroes.
   */
  readonly fastZero: boolean;
  readonly cache: boolean;
  /** A flush on one connection covers completed writes of all connections. */
  readonly multiConn: boolean;
  /** The required alignment of offsets and lengths, a power of two from 1 to 65536. */
  readonly minimumBlock: number;
  /** A power of two, at least 512 and at least `minimumBlock`. */
  readonly preferredBlock: number;
  /** Longest READ or WRITE, in bytes: `preferredBlock` … 32 MiB. Below 32 MiB, clients that do not
   * ask for block sizes may see errors. */
  readonly maximumPayload: number;
  /** Metadata contexts for BLOCK_STATUS, `namespace:leaf`, e.g. `base:allocation`; may be empty. */
  readonly contexts: readonly string[];
}

/** The exports that this server offers now. */
export interface ExportTable {
  /** Returns the exports in the order in which they are listed to clients. */
  list(): Iterable<NbdExport>;
  /** Looks up an export by name. The empty name selects the default export. */
  find(name: string): NbdExport | undefined;
}

/** Limits on the resources that a client can consume during the handshake. */
export interface NbdLimits {
  /**
   * The maximum length of an option's data, in bytes. Longer data is skipped, and the reply is
   * TOO_BIG.
   */
  readonly optionBytes: number;
  /** The connection is dropped if the client sends more than this number of options. */
  readonly options: number;
}

/** A metadata context that the client selected; `id` goes into its BLOCK_STATUS chunk. */
export interface NbdContext {
  readonly id: number;
  readonly name: string;
}

/** The TLS state of a connection. */
export const enum TlsStage {
  /** TLS is not configured, so STARTTLS is refused. */
  None,
  /** All options except STARTTLS and ABORT are refused until TLS is active (FORCEDTLS). */
  Required,
  /** TLS is active. */
  Running,
}

/** The outcome of a handshake. */
export interface NbdNegotiated {
  readonly export: NbdExport;
  /** Transmission flags as sent. */
  readonly flags: number;
  readonly style: HeaderStyle;
  /**
   * A BLOCK_STATUS reply has one chunk for each of these. If there are none, BLOCK_STATUS is
   * rejected.
   */
  readonly contexts: readonly NbdContext[];
}
