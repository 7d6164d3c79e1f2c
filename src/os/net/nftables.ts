/**
 * Temporary nftables tables. Each belongs to a netlink socket, so the kernel removes it however the
 * process ends. The constants are from linux/netfilter/nf_tables.h.
 */
import { ipBytes } from "../../base/ip.ts";
import { cString, OsError } from "../libc.ts";
import { closeInBackground, sendBatch } from "./netlink_bulk.ts";
import { type Attribute, encodeMessage, nest, NLM_F, u32 } from "./netlink_message.ts";
import { NETLINK, openNetlink } from "./netlink_socket.ts";

const SUBSYSTEM = 10;
const BATCH = { BEGIN: 16, END: 17 } as const;
/** The messages that create objects. */
export const NEW = { TABLE: 0xa00, CHAIN: 0xa03, RULE: 0xa06, SET: 0xa09, ELEMENT: 0xa0c } as const;
export const HEADER = { NETWORK: 1, TRANSPORT: 2 } as const;
export const TCP_FLAG = { SYN: 0x02, RST: 0x04, ACK: 0x10 } as const;
const HOOKS = { prerouting: 0, input: 1 } as const;
const NFPROTO = { INET: 1, IPV4: 2, IPV6: 10 } as const;
const META = { IIF: 4, NFPROTO: 15, L4PROTO: 16 } as const;
const TCP = { PROTOCOL: 6, FLAGS_AT: 13 } as const;
const CMP = { EQUAL: 0, UNEQUAL: 1 } as const;
const NFT_TABLE_F_OWNER = 2;
const NLM_F_APPEND = 0x800;
const LOOPBACK_INDEX = 1;

export const be32 = (value: number) => u32(value).reverse();
/** The register through which an expression passes its value to the next. */
export const REGISTER = be32(1);

/** An object of a table: its message, and the attributes besides the name of the table. */
export type TableObject = readonly [message: number, ...attributes: Attribute[]];

type Family = keyof typeof NFPROTO;

let tables = 0;

/** A table that exists until it is removed or this process ends. */
export class OwnedTable {
  readonly #name: Uint8Array;
  readonly #family: number;
  readonly #what: string;
  readonly #fd: number;

  private constructor(purpose: string, family: Family, what: string) {
    this.#family = NFPROTO[family];
    this.#name = cString(`bascule_${purpose}_${Deno.pid}_${++tables}`);
    this.#what = what;
    this.#fd = openNetlink(NETLINK.NETFILTER, what);
  }

  /** Rejects if the kernel has no such tables, or lacks an expression. */
  static async create(
    purpose: string,
    family: Family,
    what: string,
    objects: readonly TableObject[],
  ): Promise<OwnedTable> {
    const table = new OwnedTable(purpose, family, what);
    try {
      await table.add([[NEW.TABLE, [2, be32(NFT_TABLE_F_OWNER)]], ...objects]);
    } catch (error) {
      await table.remove();
      throw error;
    }
    return table;
  }

  /** Adds all of the objects, or rejects and adds none. */
  async add(objects: readonly TableObject[]): Promise<void> {
    const mark = (type: number) => encodeMessage(type, NLM_F.REQUEST, 1, be32(SUBSYSTEM), []);
    const flags = NLM_F.REQUEST | NLM_F.CREATE | NLM_F_APPEND;
    const messages = objects.map(([type, ...attributes]) =>
      encodeMessage(type, flags, 1, u32(this.#family), [[1, this.#name], ...attributes])
    );
    const batch = [mark(BATCH.BEGIN), ...messages, mark(BATCH.END)];
    const [errno] = await sendBatch(this.#fd, batch, this.#what);
    if (errno !== undefined) throw new OsError("netlink", errno, this.#what);
  }

  remove(): Promise<void> {
    return closeInBackground(this.#fd);
  }
}

/** A chain that is named after its hook, and its rules. */
export function chain(
  hook: keyof typeof HOOKS,
  priority: number,
  rules: readonly (readonly Attribute[])[],
): TableObject[] {
  const [name, place] = [cString(hook), nest([[1, be32(HOOKS[hook])], [2, be32(priority)]])];
  return [
    [NEW.CHAIN, [3, name], [4, place], [7, cString("filter")]],
    ...rules.map((rule): TableObject => [NEW.RULE, [2, name], [4, nest(rule)]]),
  ];
}

/** The family of a table that is only for the IP version of this address. */
export function familyOf(address: string): Family {
  return address.includes(":") ? "IPV6" : "IPV4";
}

/**
 * Selects the IP version of an address in a table for both. In any other table, this would make nft(8)
 * abort when it lists the ruleset.
 */
export function versionOf(address: string): Attribute[] {
  return [meta(META.NFPROTO), equals([NFPROTO[familyOf(address)]])];
}

/** `iif != lo ip daddr ADDRESS tcp flags & MASK == FLAGS`, or the same for IPv6. */
export function segmentsTo(address: string, mask: number, flags: number): Attribute[] {
  const bytes = ipBytes(address);
  const destinationAt = bytes.length === 4 ? 16 : 24;
  const load = (...place: number[]) => expression("payload", REGISTER, ...place.map(be32));
  return [
    meta(META.IIF),
    differsFrom(u32(LOOPBACK_INDEX)),
    load(HEADER.NETWORK, destinationAt, bytes.length),
    equals(bytes),
    meta(META.L4PROTO),
    equals([TCP.PROTOCOL]),
    load(HEADER.TRANSPORT, TCP.FLAGS_AT, 1),
    masked([mask]),
    equals([flags]),
  ];
}

/** Ends the rule if the register has this value. */
export function differsFrom(value: ArrayLike<number>): Attribute {
  return expression("cmp", REGISTER, be32(CMP.UNEQUAL), data(value));
}

function meta(key: number): Attribute {
  return expression("meta", REGISTER, be32(key));
}

function equals(value: ArrayLike<number>): Attribute {
  return expression("cmp", REGISTER, be32(CMP.EQUAL), data(value));
}

/** Clears the other bits of the register. */
export function masked(mask: ArrayLike<number>): Attribute {
  const zero = data(new Uint8Array(mask.length));
  return expression("bitwise", REGISTER, REGISTER, be32(mask.length), data(mask), zero);
}

/** Encodes a constant. */
export function data(value: ArrayLike<number>): Uint8Array {
  return nest([[1, Uint8Array.from(value)]]);
}

/** The values are the attributes of the expression, which are numbered from 1. */
export function expression(name: string, ...values: Uint8Array[]): Attribute {
  return [1, nest([[1, cString(name)], [2, nest(values.map((value, n) => [n + 1, value]))]])];
}
