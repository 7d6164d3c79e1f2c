/**
 * The NBD protocol (Network Block Device, doc/proto.md of the NBD project), through which clients
 * use a volume. This module parses requests and encodes replies, without sockets, clocks or
 * promises.
 *
 * A connection begins with *negotiation* (fixed newstyle): the client requests options one at a
 * time, and finally an export. If TLS is required, STARTTLS comes first, and anything negotiated
 * before it is discarded. *Transmission* follows. Each request has a header of 28 bytes (32 with
 * EXTENDED_HEADERS), and a WRITE also has a payload. Replies carry the client's cookie and may be
 * sent in any order.
 *
 * - {@link NbdSession} is the server side of one connection. It passes only valid requests to the
 *   caller's {@link NbdSink}. For anything else, it sends an error or closes the connection, as the
 *   protocol specifies. `handshake.ts` and `options.ts` implement negotiation, and `requests.ts`
 *   validates requests.
 * - {@link SerialSession} drives a session for the servers of snapshots and attached backups.
 * - `replies.ts` writes replies into the caller's buffers. Basic service needs only
 *   `encodeReadHeader` and `encodeReply`. The chunk encoders are for sparse reads and block status.
 * - {@link NbdClient} is the client side, which the command line and the tests use.
 *
 * @module
 */
export * from "./client.ts";
export type { NbdClientOptions, NbdExportInfo } from "./client_handshake.ts";
export * from "./constants.ts";
export * from "./errors.ts";
export { assertExport, exportTable, negotiatedWith, transmissionFlags } from "./exports.ts";
export * from "./replies.ts";
export {
  encodeExtendedRequest,
  encodeRequest,
  NbdRequest,
  type NbdRequestFields,
} from "./requests.ts";
export * from "./serial_session.ts";
export { NbdSession } from "./session.ts";
export * from "./sink.ts";
export * from "./types.ts";
