/**
 * Resets the clients that answer a tickle, before the node's firewall sees their answers.
 *
 * An answer belongs to no tracked connection. A firewall would drop it as invalid with
 * `nf_conntrack_tcp_loose = 0`, drop it as a new connection without a SYN, or count it towards a limit
 * on new connections. A packet that is rejected here leaves no entry in the connection tracking.
 *
 * @module
 */
import { type ConnectionKey, remoteAddressOf, writeWords } from "../../base/connection_key.ts";
import { cString } from "../libc.ts";
import { nest, u32 } from "./netlink_message.ts";
import {
  be32,
  chain,
  data,
  differsFrom,
  expression,
  familyOf,
  HEADER,
  masked,
  NEW,
  OwnedTable,
  REGISTER,
  segmentsTo,
  type TableObject,
  TCP_FLAG,
} from "./nftables.ts";

/** Directly after the connection tracking, and before the mangle table and any translation. */
const PRIORITY = -199;
const SET = { name: cString("former"), id: be32(1), capacity: 1 << 20 } as const;
const NFT_SET_EVAL = 0x20;
const NFT_DYNSET_OP_DELETE = 2;
const NFT_REJECT_TCP_RST = 1;
const NFT_CT_STATE = 0;
const CT_STATE = { INVALID: 1, NEW: 8 } as const;
/** The first of the consecutive 32-bit registers that hold the key of the set. */
const KEY_REGISTER = 8;
/** The types with which nft(8) prints the set. Each takes six bits of the type of a key. */
const TYPE = { IPV4: 7, IPV6: 8, PORT: 13 } as const;

/** The former connections to one local address. */
export class ResetFilter {
  readonly #table: OwnedTable;

  private constructor(table: OwnedTable) {
    this.#table = table;
  }

  /** Rejects if the kernel lacks a feature. The filter turns on the tracking of its IP version. */
  static async create(address: string): Promise<ResetFilter> {
    const what = "reset the clients of former connections";
    return new ResetFilter(
      await OwnedTable.create("reset", familyOf(address), what, objectsFor(address)),
    );
  }

  /** The caller must have confirmed that these connections have ended on this node. */
  add(connections: readonly ConnectionKey[]): Promise<void> {
    const length = 2 * remoteAddressOf(connections[0] ?? "").length + 8;
    const element = nest([[1, nest([[1, data(new Uint8Array(length))]])]]);
    const elements = new Uint8Array(connections.length * element.length);
    connections.forEach((key, n) => {
      elements.set(element, n * element.length);
      // The key is the end of the element. Each port is padded to 32 bits.
      const words = `${remoteAddressOf(key)}${key[2]}\0${key[1]}\0`;
      writeWords(elements, (n + 1) * element.length - length, words);
    });
    return this.#table.add([[NEW.ELEMENT, [2, SET.name], [3, elements]]]);
  }

  remove(): Promise<void> {
    return this.#table.remove();
  }
}

/**
 * With `KEY` for `ip saddr . tcp sport . tcp dport`, the rules for segments to the address are:
 *
 *     tcp flags syn / syn,ack      delete @former { KEY }
 *     tcp flags ack / syn,rst,ack  ct state invalid,new  KEY @former  reject with tcp reset
 *
 * The first rule exempts a new connection from the same port, also if SYNPROXY hides it from the
 * connection tracking.
 */
function objectsFor(address: string): TableObject[] {
  const { SYN, RST, ACK } = TCP_FLAG;
  const [type, sourceAt, length] = address.includes(":") ? [TYPE.IPV6, 8, 16] : [TYPE.IPV4, 12, 4];
  const load = (word: number, ...place: number[]) =>
    expression("payload", be32(KEY_REGISTER + word), ...place.map(be32));
  const key = [
    load(0, HEADER.NETWORK, sourceAt, length),
    load(length / 4, HEADER.TRANSPORT, 0, 2),
    load(length / 4 + 1, HEADER.TRANSPORT, 2, 2),
  ];
  const set: TableObject = [
    NEW.SET,
    [2, SET.name],
    [3, be32(NFT_SET_EVAL)],
    [4, be32(type << 12 | TYPE.PORT << 6 | TYPE.PORT)],
    [5, be32(length + 8)],
    [9, nest([[1, be32(SET.capacity)]])],
    [10, SET.id],
  ];
  const forget = [
    ...segmentsTo(address, SYN | ACK, SYN),
    ...key,
    expression("dynset", SET.name, SET.id, be32(NFT_DYNSET_OP_DELETE), be32(KEY_REGISTER)),
  ];
  const reset = [
    ...segmentsTo(address, SYN | RST | ACK, ACK),
    expression("ct", REGISTER, be32(NFT_CT_STATE)),
    masked(u32(CT_STATE.INVALID | CT_STATE.NEW)),
    differsFrom(u32(0)),
    ...key,
    expression("lookup", SET.name, be32(KEY_REGISTER)),
    expression("reject", be32(NFT_REJECT_TCP_RST)),
  ];
  return [set, ...chain("prerouting", PRIORITY, [forget, reset])];
}
