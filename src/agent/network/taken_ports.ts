/** Finds the configured ports of a node that another program is already using. */
import dgram from "node:dgram";
import type { Config, NodeConfig } from "../../config/types.ts";
import { ERRNO } from "../../os/errno.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import { listenTcp } from "../../os/net/sockets.ts";

interface Port {
  readonly host: string;
  readonly port: number;
}

/** Each with its key and the mend. An agent that runs has them itself. */
export async function takenPorts(config: Config, { name, links }: NodeConfig): Promise<string[]> {
  const found: string[] = [];
  const tell = (key: string, kind: string, { host, port }: Port) =>
    found.push(
      `${key}: ${kind} port ${port} on ${host} is already in use. To find the program that ` +
        'uses it, run "ss -lntup"',
    );
  for (const [index, link] of links.entries()) {
    if ("host" in link && await isUdpTaken(link)) {
      tell(`nodes.${name}.links[${index}]`, "UDP", link);
    }
  }
  for (const [key, port] of tcpPorts(config, name)) if (isTcpTaken(port)) tell(key, "TCP", port);
  return found;
}

function* tcpPorts({ volumes, status }: Config, node: string): Generator<[string, Port]> {
  if (status !== undefined) yield ["status.listen", status];
  for (const { name, replicas, export: { tcp } } of volumes) {
    const own = replicas.find((replica) => replica.node === node);
    if (own === undefined) continue;
    for (const port of [own, ...own.more ?? []]) yield [`volumes.${name}.replicas.${node}`, port];
    if (tcp !== undefined) yield [`volumes.${name}.export`, tcp];
  }
}

/** Bound as the agent does it, also at an address that comes with a group. */
function isTcpTaken({ host, port }: Port): boolean {
  try {
    closeQuietly(listenTcp(host, port, { foreign: true }));
    return false;
  } catch (error) {
    return error instanceof OsError && error.errno === ERRNO.EADDRINUSE;
  }
}

function isUdpTaken({ host, port }: Port): Promise<boolean> {
  const socket = dgram.createSocket(host.includes(":") ? "udp6" : "udp4");
  return new Promise((resolve) => {
    const end = (isTaken: boolean) => socket.close(() => resolve(isTaken));
    socket.on("error", (error) => end("code" in error && error.code === "EADDRINUSE"));
    socket.bind(port, host, () => end(false));
  });
}
