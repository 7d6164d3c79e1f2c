/** Lists the sockets that wait for clients in a network namespace. */
import { formatIp } from "../../base/ip.ts";
import { identityOf } from "../process/process.ts";
import { socketInodesOf } from "../process/open_sockets.ts";
import { inSlices } from "../process/turns.ts";
import { decodeAttributes } from "./netlink_message.ts";
import { dumpOf, NETLINK } from "./netlink_socket.ts";

/** A socket that waits for clients. Profiles store it, so the property names are a format. */
export interface Listener {
  readonly protocol: "tcp" | "udp" | "unix";
  /** An IP address, `*` for all addresses of its family, or the absolute path of a Unix socket. */
  readonly address: string;
  /** 0 for a Unix socket. */
  readonly port: number;
  /** Present if the address is `*`, and is known to cover only one family. */
  readonly family?: "ipv4" | "ipv6";
}

type Entry = [inode: number, listener: Listener];

const PROTOCOLS = ["tcp", "udp", "unix"] as const;
const TCPDIAG_GETSOCK = 18;
const SOCK_DIAG_BY_FAMILY = 20;
const AF_INET = 2;
const AF_INET6 = 10;
const PROTOCOL_NUMBERS = { tcp: 6, udp: 17 } as const;
const INET_DIAG_SKV6ONLY = 11;
const DIAG_MESSAGE_LENGTH = 72;
/** The state of a socket that has no peer. */
const WAITING = { tcp: 10, udp: 7 } as const;
/** Offsets in `struct inet_diag_req` and `struct inet_diag_msg`. */
const OFFSETS = { states: 52, port: 4, address: 8, inode: 68 } as const;
const SETTINGS = "/proc/sys/net/ipv4";

/**
 * The listening sockets by inode, in this network namespace or in that of a process. A UDP client has
 * no peer either, and is recognized by a port that the kernel has assigned.
 */
export async function listeningSockets(
  protocols: Iterable<Listener["protocol"]> = PROTOCOLS,
  pid: number | "self" = "self",
): Promise<Map<number, Listener>> {
  const found: Entry[][] = [];
  for (const protocol of protocols) {
    if (protocol === "unix") found.push(await unixSockets(pid));
    else if (protocol === "udp") found.push(await withChosenPorts(await inTables("udp", pid)));
    else found.push(pid === "self" && askKernel() || await inTables("tcp", pid));
  }
  return new Map(found.flat());
}

/** Adds `family` to sockets of this network namespace, as far as the kernel reports it. */
export function withFamilies(
  sockets: Iterable<readonly [number, Listener]>,
): Map<number, Listener> {
  const found = new Map(sockets);
  for (const protocol of ["tcp", "udp"] as const) {
    if (!found.values().some((it) => it.protocol === protocol && it.address === "*")) continue;
    for (const body of [AF_INET, AF_INET6].flatMap((family) => dumpFamily(family, protocol))) {
      const inode = new DataView(body.buffer, body.byteOffset).getUint32(OFFSETS.inode, true);
      const listener = found.get(inode);
      if (listener?.address !== "*") continue;
      // The only other wildcard of an IPv6 socket is ::ffff:0.0.0.0.
      const isIpv4 = body[0] === AF_INET || body[OFFSETS.address + 10] !== 0;
      const isIpv6 = decodeAttributes(body, DIAG_MESSAGE_LENGTH).get(INET_DIAG_SKV6ONLY)?.[0] === 1;
      if (isIpv4 || isIpv6) found.set(inode, { ...listener, family: isIpv4 ? "ipv4" : "ipv6" });
    }
  }
  return found;
}

function dumpFamily(family: number, protocol: "tcp" | "udp"): Uint8Array<ArrayBuffer>[] {
  // struct inet_diag_req_v2: the family, the protocol, two further bytes, and the states.
  const request = new Uint8Array(56);
  request.set([family, PROTOCOL_NUMBERS[protocol]]);
  new DataView(request.buffer).setUint32(4, 1 << WAITING[protocol], true);
  try {
    return dumpOf(NETLINK.SOCK_DIAG, SOCK_DIAG_BY_FAMILY, request, "listening sockets");
  } catch {
    return []; // The kernel lacks IPv6, tcp_diag or udp_diag.
  }
}

/** The inodes of the sockets that a process has open. */
export async function socketsOf(pid: number): Promise<number[]> {
  const identity = identityOf(pid);
  return identity === undefined ? [] : [...await socketInodesOf([identity])];
}

/** Unlike /proc/net/tcp, this does not visit all connections. Null if the kernel lacks tcp_diag. */
function askKernel(): Entry[] | null {
  const request = new Uint8Array(60);
  new DataView(request.buffer).setUint32(OFFSETS.states, 1 << WAITING.tcp, true);
  try {
    return dumpOf(NETLINK.SOCK_DIAG, TCPDIAG_GETSOCK, request, "listening sockets").map((body) => {
      const view = new DataView(body.buffer, body.byteOffset);
      const bytes = body.subarray(OFFSETS.address).subarray(0, body[0] === AF_INET ? 4 : 16);
      const [address, port] = [addressOf(bytes), view.getUint16(OFFSETS.port)];
      return [view.getUint32(OFFSETS.inode, true), { protocol: "tcp", address, port }];
    });
  } catch {
    return null;
  }
}

async function inTables(protocol: "tcp" | "udp", pid: number | "self"): Promise<Entry[]> {
  const found: Entry[] = [];
  const text = await read(`/proc/${pid}/net/${protocol}`) +
    await read(`/proc/${pid}/net/${protocol}6`);
  await inSlices(text.split("\n"), (line) => {
    const [, local = "", , state = "", , , , , , inode] = line.trim().split(/ +/);
    const [words, port] = local.split(":");
    if (port === undefined || parseInt(state, 16) !== WAITING[protocol]) return;
    // The kernel prints each word of the address in the byte order of the machine.
    const numbers = Uint32Array.from(words!.match(/.{8}/g)!, (word) => parseInt(word, 16));
    const address = addressOf(new Uint8Array(numbers.buffer));
    found.push([Number(inode), { protocol, address, port: parseInt(port, 16) }]);
  });
  return found;
}

async function unixSockets(pid: number | "self"): Promise<Entry[]> {
  // An example line: `0000000000000000: 00000002 00000000 00010000 0001 01 652004 /srv/socket`
  const lines = (await read(`/proc/${pid}/net/unix`)).matchAll(/ 00010000 \S+ \S+ +(\d+) (\/.*)/g);
  return [...lines].map(([, inode, path]) => [Number(inode), {
    protocol: "unix",
    address: path!,
    port: 0,
  }]);
}

async function withChosenPorts(entries: readonly Entry[]): Promise<Entry[]> {
  if (entries.length === 0) return [];
  const assigned = await read(`${SETTINGS}/ip_local_port_range`);
  const reserved = (await read(`${SETTINGS}/ip_local_reserved_ports`)).split(",");
  return entries.filter(([, { port }]) =>
    !contains(assigned, port) || reserved.some((range) => contains(range, port))
  );
}

function contains(range: string, port: number): boolean {
  const [first = NaN, last = first] = range.match(/\d+/g)?.map(Number) ?? [];
  return first <= port && port <= last;
}

function addressOf(bytes: Uint8Array): string {
  const isMapped = bytes.length === 16 && bytes[10] === 0xff && bytes[11] === 0xff &&
    bytes.subarray(0, 10).every((byte) => byte === 0);
  const address = isMapped ? bytes.subarray(12) : bytes;
  return address.every((byte) => byte === 0) ? "*" : formatIp(address);
}

/** A table is missing if the process has exited, or if IPv6 is disabled. */
function read(path: string): Promise<string> {
  return Deno.readTextFile(path).catch(() => "");
}
