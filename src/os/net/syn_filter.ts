/**
 * Postpones new TCP connections to an address by dropping their first segment, which clients send
 * again. The rule is in an nftables table that belongs to a netlink socket, so the kernel removes it
 * however the process ends. The constants are from linux/netfilter/nf_tables.h.
 */
import { ipBytes } from "../../base/ip.ts";
import { cString, OsError } from "../libc.ts";
import { closeInBackground, sendBatch } from "./netlink_bulk.ts";
import { type Attribute, encodeMessage, nest, NLM_F, u32 } from "./netlink_message.ts";
import { NETLINK, openNetlink } from "./netlink_socket.ts";

const SUBSYSTEM = 10;
const MESSAGE = { BEGIN: 16, END: 17, TABLE: 0xa00, CHAIN: 0xa03, RULE: 0xa06 } as const;
const NFPROTO = { INET: 1, IPV4: 2, IPV6: 10 } as const;
const META = { IIF: 4, NFPROTO: 15, L4PROTO: 16 } as const;
const HEADER = { NETWORK: 1, TRANSPORT: 2 } as const;
const TCP = { PROTOCOL: 6, FLAGS_AT: 13, SYN: 0x02, ACK: 0x10 } as const;
const NFT_TABLE_F_OWNER = 2;
const NF_INET_LOCAL_IN = 1;
const NF_DROP = 0;
const NFT_CMP_NEQ = 1;
const LOOPBACK_INDEX = 1;

const be32 = (value: number) => u32(value).reverse();
const REGISTER = be32(1);

let tables = 0;

/** Resolves to the function that removes the rule. Rejects if the kernel has no such tables. */
export async function postponeConnections(
  addresses: readonly string[],
): Promise<() => Promise<void>> {
  const what = "postpone new connections";
  const [table, chain] = [cString(`bascule_drain_${Deno.pid}_${++tables}`), cString("input")];
  const mark = (type: number) => encodeMessage(type, NLM_F.REQUEST, 1, be32(SUBSYSTEM), []);
  const create = (type: number, ...attributes: Attribute[]) =>
    encodeMessage(type, NLM_F.REQUEST | NLM_F.CREATE, 1, u32(NFPROTO.INET), attributes);
  const hook = nest([[1, be32(NF_INET_LOCAL_IN)], [2, be32(0)]]);
  const fd = openNetlink(NETLINK.NETFILTER, what);
  try {
    const [errno] = await sendBatch(fd, [
      mark(MESSAGE.BEGIN),
      create(MESSAGE.TABLE, [1, table], [2, be32(NFT_TABLE_F_OWNER)]),
      create(MESSAGE.CHAIN, [1, table], [3, chain], [4, hook], [7, cString("filter")]),
      ...addresses.map((each) => create(MESSAGE.RULE, [1, table], [2, chain], [4, ruleFor(each)])),
      mark(MESSAGE.END),
    ], what);
    if (errno !== undefined) throw new OsError("netlink", errno, what);
  } catch (error) {
    await closeInBackground(fd);
    throw error;
  }
  return () => closeInBackground(fd);
}

/**
 * `iif != lo ip daddr ADDRESS tcp flags & (syn | ack) == syn drop`. Local connections pass, because
 * the command that stops a service may need one.
 */
function ruleFor(address: string): Uint8Array {
  const bytes = ipBytes(address);
  const [family, destinationAt] = bytes.length === 4 ? [NFPROTO.IPV4, 16] : [NFPROTO.IPV6, 24];
  const meta = (key: number) => expression("meta", REGISTER, be32(key));
  const load = (...place: number[]) => expression("payload", REGISTER, ...place.map(be32));
  const data = (...value: number[]) => nest([[1, Uint8Array.from(value)]]);
  const equals = (...value: number[]) => expression("cmp", REGISTER, be32(0), data(...value));
  return nest([
    meta(META.IIF),
    expression("cmp", REGISTER, be32(NFT_CMP_NEQ), data(...u32(LOOPBACK_INDEX))),
    meta(META.NFPROTO),
    equals(family),
    load(HEADER.NETWORK, destinationAt, bytes.length),
    equals(...bytes),
    meta(META.L4PROTO),
    equals(TCP.PROTOCOL),
    load(HEADER.TRANSPORT, TCP.FLAGS_AT, 1),
    expression("bitwise", REGISTER, REGISTER, be32(1), data(TCP.SYN | TCP.ACK), data(0)),
    equals(TCP.SYN),
    expression("immediate", be32(0), nest([[2, nest([[1, be32(NF_DROP)]])]])),
  ]);
}

/** The values are the attributes of the expression, which are numbered from 1. */
function expression(name: string, ...values: Uint8Array[]): Attribute {
  return [1, nest([[1, cString(name)], [2, nest(values.map((value, n) => [n + 1, value]))]])];
}
