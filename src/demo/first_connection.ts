/** Connects to a service that is moving, as soon as it is back. */

/**
 * The interval between attempts, in milliseconds. They overlap, as in RFC 8305, because a SYN to a
 * moving address is lost, and the kernel retransmits it only after a second.
 */
const INTERVAL_MS = 5;
/** An attempt is abandoned after this many milliseconds. */
const TIMEOUT_MS = 250;

/** Tries the hosts in turn until one of them accepts a connection. */
export function firstConnection(hosts: readonly string[], port: number): Promise<Deno.TcpConn> {
  return new Promise((resolve) => {
    let [attempts, isConnected] = [0, false];
    const attempt = async () => {
      const hostname = hosts[attempts++ % hosts.length]!;
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const conn = await Deno.connect({ hostname, port, signal }).catch(() => null);
      if (conn === null || isConnected) return conn?.close();
      isConnected = true;
      clearInterval(timer);
      conn.setNoDelay(true);
      resolve(conn);
    };
    const timer = setInterval(attempt, INTERVAL_MS);
    void attempt();
  });
}
