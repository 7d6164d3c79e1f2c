/** Finds the configured ports of a node that another program is already using. */
import dgram from "node:dgram";
import type { Config, NodeConfig } from "../../config/types.ts";
import { isTcpPortTaken } from "../../os/net/sockets.ts";
import { releaseUdp } from "../../os/net/udp.ts";
import { pause } from "../../os/process/timers.ts";

/** How often an export's port must be found in use, and the milliseconds between two probes. */
const PROBES = { count: 20, pause: 50 } as const;

interface Port {
  readonly host: string;
  readonly port: number;
}

/**
 * Describes each port that is in use, with its configuration key and advice. The ports of a running
 * agent also count as in use.
 */
export async function takenPorts(config: Config, { name, links }: NodeConfig): Promise<string[]> {
  const found: string[] = [];
  const tell = (key: string, kind: string, port: Port) => found.push(inUse(key, kind, port));
  for (const [index, link] of links.entries()) {
    if ("host" in link && await isUdpTaken(link)) {
      tell(`nodes.${name}.links[${index}]`, "UDP", link);
    }
  }
  for (const [key, port] of tcpPorts(config, name)) {
    if (isTcpPortTaken(port.host, port.port)) tell(key, "TCP", port);
  }
  return found;
}

/**
 * Describes the TCP port of a volume's export if another program has it, or returns null.
 *
 * @param mayListen whether the local agent may itself be listening for a volume
 */
export async function takenExport(
  volumes: Config["volumes"],
  volume: string,
  mayListen: (volume: string) => boolean,
): Promise<string | null> {
  const tcp = volumes.find(({ name }) => name === volume)?.export.tcp;
  if (tcp === undefined) return null;
  const users = volumes.filter((each) => each.export.tcp?.port === tcp.port);
  // The agent's own socket opens just before the change of role is reported, and closes just after.
  for (let probe = 0; probe < PROBES.count; probe++) {
    if (users.some(({ name, shared }) => shared || mayListen(name))) return null;
    if (!isTcpPortTaken(tcp.host, tcp.port)) return null;
    await pause(PROBES.pause);
  }
  return inUse(`volumes.${volume}.export`, "TCP", tcp);
}

function inUse(key: string, kind: string, { host, port }: Port): string {
  return `${key}: ${kind} port ${port} on ${host} is already in use. To find the program that ` +
    'uses it, run "ss -lntup"';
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

function isUdpTaken({ host, port }: Port): Promise<boolean> {
  const socket = dgram.createSocket(host.includes(":") ? "udp6" : "udp4");
  return new Promise((resolve) => {
    socket.on("error", (error) => {
      socket.close(() => resolve("code" in error && error.code === "EADDRINUSE"));
    });
    socket.bind(port, host, () => resolve(releaseUdp(socket).then(() => false)));
  });
}
