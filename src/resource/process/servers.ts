/** Determines whether a process waits for clients on the network. */

/** The state of a socket that has no peer, in each table of /proc/net. */
const WAITING = { tcp: "0A", tcp6: "0A", udp: "07", udp6: "07" } as const;
const SETTINGS = "/proc/sys/net/ipv4";

/**
 * Whether the process listens on a TCP port, or receives on a UDP port that it has chosen. A UDP
 * client has no peer either, but has a port that the kernel has assigned.
 */
export async function isServer(pid: number): Promise<boolean> {
  const sockets = new Set<string>();
  for (const { name } of await Array.fromAsync(Deno.readDir(`/proc/${pid}/fd`)).catch(() => [])) {
    const target = await Deno.readLink(`/proc/${pid}/fd/${name}`).catch(() => "");
    if (target.startsWith("socket:")) sockets.add(target);
  }
  for (const [table, state] of sockets.size === 0 ? [] : Object.entries(WAITING)) {
    for (const line of (await read(`/proc/${pid}/net/${table}`)).split("\n")) {
      const [, local = "", , found, , , , , , inode] = line.trim().split(/ +/);
      if (found !== state || !sockets.has(`socket:[${inode}]`)) continue;
      const port = parseInt(local.split(":")[1]!, 16);
      if (table.startsWith("tcp") || !await isEphemeral(port)) return true;
    }
  }
  return false;
}

async function isEphemeral(port: number): Promise<boolean> {
  const contains = (range: string) => {
    const [first = NaN, last = first] = range.match(/\d+/g)?.map(Number) ?? [];
    return first <= port && port <= last;
  };
  return contains(await read(`${SETTINGS}/ip_local_port_range`)) &&
    !(await read(`${SETTINGS}/ip_local_reserved_ports`)).split(",").some(contains);
}

function read(path: string): Promise<string> {
  return Deno.readTextFile(path).catch(() => "");
}
