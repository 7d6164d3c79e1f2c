/** The types that configure an {@link NbdSession}, such as its exports and limits. */
import type { HeaderStyle } from "./constants.ts";

/** One export, as the data plane offers it. */
export interface NbdExport {
  readonly name: string;
  /** For people; may be empty. */
  readonly description: string;
  /** Bytes; a safe integer. Read at every request, so it may grow while clients are connected. */
  readonly size: number;
  /** Writes are answered with EPERM. */
  readonly readOnly: boolean;
  readonly rotational: boolean;
  readonly flush: boolean;
  readonly fua: boolean;
  readonly trim: boolean;
  readonly writeZeroes: boolean;
  /** FAST_ZERO is judged honestly: ENOTSUP unless zeroing is quicker than writing zeroes. */
  readonly fastZero: boolean;
  readonly cache: boolean;
  /** A flush on one connection covers completed writes of all connections. */
  readonly multiConn: boolean;
  /** Requests must be multiples of this: a power of two, 1 … 65536. */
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
  /** In the order that clients see. */
  list(): Iterable<NbdExport>;
  /** The export of that name; `""` asks for the default one. */
  find(name: string): NbdExport | undefined;
}

/** Bounds on what a client may cost during the handshake. */
export interface NbdLimits {
  /** Longest option data that is kept, in bytes; longer ones are skipped and answered TOO_BIG. */
  readonly optionBytes: number;
  /** After so many options without a choice of export the connection is dropped. */
  readonly options: number;
}

/** A metadata context that the client selected; `id` goes into its BLOCK_STATUS chunk. */
export interface NbdContext {
  readonly id: number;
  readonly name: string;
}

/** What a connection knows of TLS. */
export const enum TlsStage {
  /** There is none: STARTTLS is refused. */
  None,
  /** Every option but STARTTLS and ABORT is refused until TLS runs (FORCEDTLS). */
  Required,
  /** It runs. */
  Running,
}

/** The outcome of a handshake. */
export interface NbdNegotiated {
  readonly export: NbdExport;
  /** Transmission flags as sent. */
  readonly flags: number;
  /** How requests and replies look. */
  readonly style: HeaderStyle;
  /** Empty: BLOCK_STATUS is refused. A BLOCK_STATUS reply has one chunk for each. */
  readonly contexts: readonly NbdContext[];
}
