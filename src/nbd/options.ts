/** Parses the options of the handshake and builds their replies. */
import { encodeString, Reader, Writer } from "./bytes.ts";
import { MAX_PAYLOAD, NBD_INFO, NBD_MAGIC, NBD_REP } from "./constants.ts";
import { contextsOf } from "./exports.ts";
import type { NbdContext, NbdExport } from "./types.ts";

/** The data of the options INFO and GO. */
export interface InfoRequest {
  readonly name: string;
  /** The requested information types. Unknown types are included, and are ignored later. */
  readonly wanted: ReadonlySet<number>;
}

/** Data of LIST_META_CONTEXT and SET_META_CONTEXT. */
export interface ContextRequest {
  readonly name: string;
  readonly queries: readonly string[];
}

/** Read the data of INFO or GO; undefined if it is malformed. */
export function parseInfoRequest(data: Uint8Array): InfoRequest | undefined {
  const reader = new Reader(data);
  const name = reader.string(reader.uint32());
  const count = reader.uint16();
  if (!reader.intact || reader.left !== 2 * count) return undefined;
  const wanted = new Set<number>();
  for (let i = 0; i < count; i++) wanted.add(reader.uint16());
  return { name, wanted };
}

/** Read the data of LIST_META_CONTEXT or SET_META_CONTEXT; undefined if it is malformed. */
export function parseContextRequest(data: Uint8Array): ContextRequest | undefined {
  const reader = new Reader(data);
  const name = reader.string(reader.uint32());
  const count = reader.uint32();
  const queries: string[] = [];
  // Every query takes four bytes at least, so the data's length bounds this loop.
  for (let i = 0; i < count && reader.intact; i++) queries.push(reader.string(reader.uint32()));
  return reader.complete ? { name, queries } : undefined;
}

/**
 * Returns the export's contexts that match the queries, or undefined if a query has no namespace.
 * Unknown names match nothing. With `wildcard`, which applies to listing but not to selecting, the
 * query `namespace:` matches the whole namespace.
 */
export function selectContexts(
  entry: NbdExport,
  queries: readonly string[],
  wildcard: boolean,
): NbdContext[] | undefined {
  if (queries.some((query) => query.indexOf(":") < 1)) return undefined;
  return contextsOf(entry).filter(({ name }) =>
    queries.some((query) =>
      query === name || (wildcard && query.endsWith(":") && name.startsWith(query))
    )
  );
}

export function optionReply(option: number, type: number, data?: Uint8Array): Uint8Array {
  const writer = new Writer().halves(NBD_MAGIC.OPTION_REPLY)
    .uint32(option).uint32(type).uint32(data?.length ?? 0);
  if (data !== undefined) writer.bytes(data);
  return writer.takeMessage();
}

/** Encodes an error reply with a human-readable message. */
export function optionError(option: number, type: number, message: string): Uint8Array {
  return optionReply(option, type, encodeString(message));
}

/** Encodes `NBD_REP_SERVER`, which is one entry in the list of exports. */
export function serverReply(option: number, entry: NbdExport): Uint8Array {
  const name = encodeString(entry.name);
  const data = new Writer().uint32(name.length).bytes(name).bytes(encodeString(entry.description));
  return optionReply(option, NBD_REP.SERVER, data.takeMessage());
}

/** Encodes `NBD_REP_META_CONTEXT`. The ID is 0 if the client only lists the contexts. */
export function contextReply(option: number, id: number, name: string): Uint8Array {
  const data = new Writer().uint32(id).bytes(encodeString(name)).takeMessage();
  return optionReply(option, NBD_REP.META_CONTEXT, data);
}

/**
 * Yields the `NBD_REP_INFO` replies for an export. EXPORT is always sent, and the others on
 * request. Block sizes that are stricter than the protocol's defaults are sent even without a
 * request.
 */
export function* infoReplies(
  option: number,
  entry: NbdExport,
  flags: number,
  wanted: ReadonlySet<number>,
): Generator<Uint8Array> {
  const info = (data: Writer) => optionReply(option, NBD_REP.INFO, data.takeMessage());
  yield info(new Writer().uint16(NBD_INFO.EXPORT).uint64(entry.size).uint16(flags));
  if (wanted.has(NBD_INFO.NAME)) {
    yield info(new Writer().uint16(NBD_INFO.NAME).bytes(encodeString(entry.name)));
  }
  if (wanted.has(NBD_INFO.DESCRIPTION)) {
    yield info(new Writer().uint16(NBD_INFO.DESCRIPTION).bytes(encodeString(entry.description)));
  }
  const strict = entry.minimumBlock > 1 || entry.maximumPayload < MAX_PAYLOAD;
  if (strict || wanted.has(NBD_INFO.BLOCK_SIZE)) {
    yield info(
      new Writer().uint16(NBD_INFO.BLOCK_SIZE).uint32(entry.minimumBlock)
        .uint32(entry.preferredBlock).uint32(entry.maximumPayload),
    );
  }
}
