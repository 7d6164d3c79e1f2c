/**
 * Stream sockets as raw file descriptors, because Deno's sockets cannot be passed to the I/O
 * engine.
 *
 * @module
 */
import { dirname } from "node:path";
import { formatIp, ipBytes } from "../../base/ip.ts";
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, cString, lastErrno, libc, OsError, throwErrno } from "../libc.ts";

const AF_UNIX = 1;
const AF_INET = 2;
const AF_INET6 = 10;
const SOCK_STREAM = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const SOL_SOCKET = 1;
const SO_REUSEADDR = 2;
const SO_KEEPALIVE = 9;
const SO_SNDBUF = 7;
const SO_LINGER = 13;
const IPPROTO_TCP = 6;
const TCP_NODELAY = 1;
const TCP_MAXSEG = 2;
const TCP_KEEPIDLE = 4;
const TCP_KEEPINTVL = 5;
const TCP_KEEPCNT = 6;
const TCP_USER_TIMEOUT = 18;
const TCP_RTO_MAX_MS = 44;
/** The smallest maximum retransmission timeout that the kernel accepts, in milliseconds. */
const LEAST_RTO_MAX = 1000;
const IPPROTO_IPV6 = 41;
const IPV6_V6ONLY = 26;
const IPPROTO_IP = 0;
const IP_FREEBIND = 15;
const IPV6_FREEBIND = 78;
const SHUT_WR = 1;
const SHUT_RDWR = 2;
const POLLHUP = 0x10;
const F_DUPFD_CLOEXEC = 1030;
const SUN_PATH_MAX = 107;
const F_GETFL = 3;
const F_SETFL = 4;
const O_NONBLOCK = 0o4000;

/** One end of an IP connection. */
export interface InetEndpoint {
  readonly host: string;
  readonly port: number;
}

/** An IP connection. */
export interface ConnectionEnds {
  readonly local: InetEndpoint;
  readonly peer: InetEndpoint;
}

/** `struct sockaddr_un` of a path of at most 107 bytes. */
export function encodeUnixSockaddr(path: string): Uint8Array<ArrayBuffer> {
  const bytes = cString(path);
  if (bytes.length - 1 > SUN_PATH_MAX) {
    throw new RangeError(
      `the socket path ${path} has ${bytes.length - 1} bytes, but the limit is ${SUN_PATH_MAX}`,
    );
  }
  const sockaddr = new Uint8Array(2 + bytes.length);
  sockaddr[0] = AF_UNIX;
  sockaddr.set(bytes, 2);
  return sockaddr;
}

/**
 * `struct sockaddr_in` or `sockaddr_in6`. A link-local IPv6 address takes its interface as
 * `fe80::1%eth0`. Throws a RangeError for a bad address, an OsError for an unknown interface.
 */
export function encodeInetSockaddr(host: string, port: number): Uint8Array<ArrayBuffer> {
  if (!Number.isInteger(port) || port < 0 || port > 65535) {
    throw new RangeError(`${port} is not a port number`);
  }
  const [text, zone] = host.split("%", 2) as [string, string | undefined];
  const ip = ipBytes(text);
  const sockaddr = new Uint8Array(ip.length === 4 ? 16 : 28);
  const view = new DataView(sockaddr.buffer);
  view.setUint16(0, ip.length === 4 ? AF_INET : AF_INET6, true);
  view.setUint16(2, port);
  sockaddr.set(ip, ip.length === 4 ? 4 : 8);
  if (zone !== undefined && ip.length === 16) view.setUint32(24, zoneIndex(zone), true);
  return sockaddr;
}

function zoneIndex(zone: string): number {
  if (/^[0-9]+$/.test(zone)) return Number(zone);
  const index = libc.if_nametoindex(cString(zone));
  if (index === 0) throwErrno("if_nametoindex", zone);
  return index;
}

/** Read a `sockaddr_in` or `sockaddr_in6`; undefined for another family. */
export function decodeInetSockaddr(sockaddr: Uint8Array<ArrayBuffer>): InetEndpoint | undefined {
  const view = new DataView(sockaddr.buffer, sockaddr.byteOffset, sockaddr.byteLength);
  const family = view.getUint16(0, true);
  if (family !== AF_INET && family !== AF_INET6) return undefined;
  const ip = family === AF_INET ? sockaddr.subarray(4, 8) : sockaddr.subarray(8, 24);
  return { host: formatIp(ip), port: view.getUint16(2) };
}

/** Sets an integer socket option. `what` identifies it in error messages. */
function setOption(fd: number, level: number, option: number, value: number, what: string): void {
  check(libc.setsockopt(fd, level, option, new Int32Array([value]), 4), "setsockopt", what);
}

/**
 * The settings with which a TCP connection detects an unreachable peer. All times are in
 * milliseconds.
 */
export interface TcpTuning {
  /**
   * The connection fails if sent data stays unacknowledged for this long (TCP_USER_TIMEOUT). On
   * Linux 6.15 and later, retransmissions are also kept at most a second apart. With the usual
   * exponential backoff, an outage of 7 s stalls a connection for 13 s.
   */
  readonly userTimeout?: number;
  /**
   * The idle time before keepalive probes and between them, rounded up to seconds. Three unanswered
   * probes end the connection.
   */
  readonly keepalive?: number;
  /**
   * The maximum segment size in both directions, in bytes (TCP_MAXSEG). It must be set before
   * connecting.
   */
  readonly segment?: number;
}

/** Sets TCP_NODELAY and applies the given options. */
export function tuneTcp(fd: number, tuning: TcpTuning = {}): void {
  setOption(fd, IPPROTO_TCP, TCP_NODELAY, 1, "TCP_NODELAY");
  if (tuning.segment !== undefined) {
    setOption(fd, IPPROTO_TCP, TCP_MAXSEG, tuning.segment, "TCP_MAXSEG");
  }
  if (tuning.userTimeout !== undefined) {
    setOption(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, tuning.userTimeout, "TCP_USER_TIMEOUT");
    libc.setsockopt(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, new Int32Array([LEAST_RTO_MAX]), 4);
  }
  if (tuning.keepalive !== undefined) {
    const seconds = Math.max(1, Math.ceil(tuning.keepalive / 1000));
    setOption(fd, SOL_SOCKET, SO_KEEPALIVE, 1, "SO_KEEPALIVE");
    setOption(fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds, "TCP_KEEPIDLE");
    setOption(fd, IPPROTO_TCP, TCP_KEEPINTVL, seconds, "TCP_KEEPINTVL");
    setOption(fd, IPPROTO_TCP, TCP_KEEPCNT, 3, "TCP_KEEPCNT");
  }
}

/** Sets the size of a socket's send buffer, within the system's limit. */
export function setSendBuffer(fd: number, bytes: number): void {
  // The kernel doubles the value to allow for its own overhead.
  setOption(fd, SOL_SOCKET, SO_SNDBUF, bytes, "SO_SNDBUF");
}

/** Creates a socket and passes it to `prepare`. The socket is closed if `prepare` throws. */
function withSocket(family: number, what: string, prepare: (fd: number) => void): number {
  const fd = check(libc.socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0), "socket", what);
  try {
    prepare(fd);
  } catch (error) {
    closeQuietly(fd);
    throw error;
  }
  return fd;
}

/** Creates a tuned, unconnected TCP socket for the family of this address. */
export function tcpSocket(sockaddr: Uint8Array, tuning: TcpTuning = {}): number {
  return withSocket(sockaddr[0]!, "tcp", (fd) => tuneTcp(fd, tuning));
}

/** Sets the source address of an unconnected socket. Throws an OsError. */
export function bindSource(fd: number, host: string): void {
  const sockaddr = encodeInetSockaddr(host, 0);
  check(libc.bind(fd, sockaddr, sockaddr.length), "bind", host);
}

/** An unconnected unix stream socket. */
export function unixSocket(): number {
  return withSocket(AF_UNIX, "unix", () => {});
}

export interface TcpListening {
  readonly backlog?: number;
  /**
   * Allows an address that the machine does not have yet (IP_FREEBIND), such as a virtual IP
   * address.
   */
  readonly foreign?: boolean;
}

/** Listen on an IP address; port 0 takes any free one (see {@link localEndpoint}). */
export function listenTcp(
  host: string,
  port: number,
  { backlog = 128, foreign = false }: TcpListening = {},
): number {
  return bindTcp(host, port, foreign, backlog);
}

/**
 * Whether `listenTcp` would find the port in use. The probe never listens, so it cannot block a
 * server.
 */
export function isTcpPortTaken(host: string, port: number): boolean {
  try {
    closeQuietly(bindTcp(host, port, true, null));
    return false;
  } catch (error) {
    return error instanceof OsError && error.errno === ERRNO.EADDRINUSE;
  }
}

/** Whether a UDP port is in use by a socket that does not permit others to share it. */
export function isUdpPortExclusive(host: string, port: number): boolean {
  const sockaddr = encodeInetSockaddr(host, port);
  const fd = check(libc.socket(sockaddr[0]!, SOCK_DGRAM | SOCK_CLOEXEC, 0), "socket", host);
  try {
    setOption(fd, SOL_SOCKET, SO_REUSEADDR, 1, "SO_REUSEADDR");
    if (sockaddr[0] === AF_INET6) setOption(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1, "IPV6_V6ONLY");
    check(libc.bind(fd, sockaddr, sockaddr.length), "bind", host);
    return false;
  } catch (error) {
    return error instanceof OsError && error.errno === ERRNO.EADDRINUSE;
  } finally {
    closeQuietly(fd);
  }
}

function bindTcp(host: string, port: number, foreign: boolean, backlog: number | null): number {
  const sockaddr = encodeInetSockaddr(host, port);
  const where = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  return withSocket(sockaddr[0]!, where, (fd) => {
    // A restarted agent takes its port back while old connections are in TIME_WAIT.
    setOption(fd, SOL_SOCKET, SO_REUSEADDR, 1, "SO_REUSEADDR");
    if (sockaddr[0] === AF_INET6) setOption(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1, "IPV6_V6ONLY");
    if (foreign) {
      const [level, option] = sockaddr[0] === AF_INET6
        ? [IPPROTO_IPV6, IPV6_FREEBIND]
        : [IPPROTO_IP, IP_FREEBIND];
      setOption(fd, level, option, 1, "IP_FREEBIND");
    }
    check(libc.bind(fd, sockaddr, sockaddr.length), "bind", where);
    if (backlog !== null) check(libc.listen(fd, backlog), "listen", where);
  });
}

/**
 * Listens on a Unix socket that only this user may connect to (mode 0600).
 *
 * A missing directory is created, because /run is empty after a boot. A socket left by a dead
 * process is removed. If the path is a live socket or another kind of file, an OsError (EADDRINUSE)
 * is thrown. The lock on the state directory prevents two processes from racing here.
 */
export function listenUnix(path: string, backlog = 128): number {
  const sockaddr = encodeUnixSockaddr(path);
  try {
    Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
  } catch {
    // bind(2) will report the problem.
  }
  removeStaleSocket(path, sockaddr);
  return withSocket(AF_UNIX, path, (fd) => {
    check(libc.bind(fd, sockaddr, sockaddr.length), "bind", path);
    try {
      // There is no race, because clients cannot connect before listen(2).
      check(libc.chmod(cString(path), 0o600), "chmod", path);
      check(libc.listen(fd, backlog), "listen", path);
    } catch (error) {
      libc.unlink(cString(path));
      throw error;
    }
  });
}

function removeStaleSocket(path: string, sockaddr: Uint8Array<ArrayBuffer>): void {
  let isSocket: boolean;
  try {
    isSocket = Deno.lstatSync(path).isSocket === true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return;
    throw error;
  }
  if (!isSocket) {
    throw new OsError("bind", ERRNO.EADDRINUSE, `${path} (the file exists and is not a socket)`);
  }
  const fd = unixSocket();
  try {
    // A blocking connect would hang if the listener's backlog is full.
    setNonblocking(fd, true);
    const refused = libc.connect(fd, sockaddr, sockaddr.length) < 0 &&
      lastErrno() === ERRNO.ECONNREFUSED;
    if (!refused) {
      throw new OsError("bind", ERRNO.EADDRINUSE, `${path} (another process is listening on it)`);
    }
  } finally {
    closeQuietly(fd);
  }
  if (libc.unlink(cString(path)) < 0 && lastErrno() !== ERRNO.ENOENT) throwErrno("unlink", path);
}

/** Two connected unix stream sockets. */
export function socketPair(): [number, number] {
  const pair = new Int32Array(2);
  check(libc.socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), "socketpair");
  return [pair[0]!, pair[1]!];
}

/** Shuts down the sending direction. The peer reads the remaining data and then EOF. */
export function endSending(fd: number): void {
  // Errors are ignored, because the connection may already be closed.
  libc.shutdown(fd, SHUT_WR);
}

/**
 * Shuts down a connection for all holders of its descriptor, and wakes any that are blocked on it.
 */
export function endConnection(fd: number): void {
  libc.shutdown(fd, SHUT_RDWR);
}

/** Checks without blocking whether the connection has been closed by the peer or shut down. */
export function hasHungUp(fd: number): boolean {
  // struct pollfd: the descriptor, then 16 bits each of requested and returned events. POLLHUP need
  // not be requested.
  const polled = Int32Array.of(fd, 0);
  return libc.poll(polled, 1, 0) > 0 && ((polled[1]! >> 16) & POLLHUP) !== 0;
}

/** Makes close(2) send a TCP reset, which reaches even a client that is not reading. */
export function resetAtClose(fd: number): void {
  // Enable lingering with a timeout of zero. This has no effect on a Unix socket.
  libc.setsockopt(fd, SOL_SOCKET, SO_LINGER, Int32Array.of(1, 0), 8);
}

/** A second descriptor of the same open file or socket. */
export function duplicate(fd: number): number {
  return check(libc.fcntl(fd, F_DUPFD_CLOEXEC, 0), "fcntl", `descriptor ${fd}`);
}

/**
 * Sets or clears O_NONBLOCK. Do not use this on a descriptor of an engine, which manages the flag
 * itself.
 */
export function setNonblocking(fd: number, on: boolean): void {
  const flags = check(libc.fcntl(fd, F_GETFL, 0), "fcntl", `descriptor ${fd}`);
  const wanted = on ? flags | O_NONBLOCK : flags & ~O_NONBLOCK;
  check(libc.fcntl(fd, F_SETFL, wanted), "fcntl", `descriptor ${fd}`);
}

function endpoint(fd: number, which: "getsockname" | "getpeername"): InetEndpoint | undefined {
  const sockaddr = new Uint8Array(128);
  const length = new Uint32Array([sockaddr.length]);
  check(libc[which](fd, sockaddr, length), which, `descriptor ${fd}`);
  return decodeInetSockaddr(sockaddr.subarray(0, length[0]!));
}

/** Address and port that an IP socket is bound to; undefined for a unix socket. */
export function localEndpoint(fd: number): InetEndpoint | undefined {
  return endpoint(fd, "getsockname");
}

/** The other end of an IP connection; undefined for a unix socket. */
export function peerEndpoint(fd: number): InetEndpoint | undefined {
  return endpoint(fd, "getpeername");
}

/** Both ends of an IP connection; undefined for a unix socket, and for a connection that is gone. */
export function connectionEnds(fd: number): ConnectionEnds | undefined {
  try {
    const [local, peer] = [localEndpoint(fd), peerEndpoint(fd)];
    return local && peer && { local, peer };
  } catch (error) {
    if (error instanceof OsError) return undefined;
    throw error;
  }
}
