/**
 * Creates the sockets with which a replica connects to its peers. A `route` resource can make a
 * virtual IP address their source. Such a link would hang when that address leaves, and the peer's
 * firewall may reject it.
 */
import { ipBytes } from "../../base/ip.ts";
import { OsError } from "../../os/libc.ts";
import { hasGroupSource } from "../../os/net/routes.ts";
import { bindSource, localEndpoint, tcpSocket, type TcpTuning } from "../../os/net/sockets.ts";

/** Creates a socket for `host`, whose encoded address is `sockaddr`. Throws an OsError. */
export type OpenSocket = (host: string, sockaddr: Uint8Array, tuning: TcpTuning) => number;

/** The kernel chooses the source, unless it would follow a `route` resource in that choice. */
export function socketsFrom(listeners: readonly number[]): OpenSocket {
  const own = listeners.map((fd) => localEndpoint(fd)!.host);
  return (host, sockaddr, tuning) => {
    const fd = tcpSocket(sockaddr, tuning);
    const source = closestTo(host, own);
    try {
      if (source !== undefined && hasGroupSource(withoutZone(host))) bindSource(fd, source);
    } catch (error) {
      // The connection reports a missing route. If the own address is missing, any source is better than none.
      if (!(error instanceof OsError)) throw error;
    }
    return fd;
  };
}

/** The address of the same IP version that has the longest prefix in common with `host`. */
function closestTo(host: string, addresses: readonly string[]): string | undefined {
  const bitsOf = (address: string) =>
    [...ipBytes(withoutZone(address))].map((byte) => byte.toString(2).padStart(8, "0")).join("");
  const wanted = bitsOf(host);
  const common = (address: string) =>
    [...bitsOf(address), "end"].findIndex((bit, index) => bit !== wanted[index]);
  return addresses.filter((address) => bitsOf(address).length === wanted.length)
    .sort((a, b) => common(b) - common(a))[0];
}

function withoutZone(address: string): string {
  return address.split("%")[0]!;
}
