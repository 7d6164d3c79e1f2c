/** A real cluster with a status port, whose nodes have the names that the manual uses. */
import { errorMessage } from "../../../src/base/errors.ts";
import { createKeyFile } from "../../../src/config/secrets/key_file.ts";
import { USUAL_DEADTIME_MS } from "../../../src/config/types.ts";
import { must, Network } from "../../e2e/network.ts";
import { Node } from "../../e2e/node.ts";
import { basculeExecutable } from "../../executable.ts";
import { keepLogs } from "../../failure_logs.ts";
import { until as poll } from "../../wait.ts";
import { type Open, withBrowser } from "./browser.ts";

const HOSTS = [
  { name: "node1", number: 1, networks: [0, 1] },
  { name: "node2", number: 2, networks: [0, 1] },
  { name: "witness", number: 9, networks: [0, 1] },
  { name: "client", number: 100, networks: [0] },
] as const;
const TIMEOUT_MS = 60_000;
/** The service of a site with an endpoint. It needs Python. */
const WEB_SERVER = `exec /usr/bin/python3 -c '
import http.server as h, socketserver as s
class Handler(h.BaseHTTPRequestHandler):
  def log_message(*_): pass
  def do_GET(self): self.send_response(200); self.end_headers()
s.TCPServer.allow_reuse_address = True
s.ThreadingTCPServer(("", 8080), Handler).serve_forever()'
`;

/** The running cluster, and a browser on a client machine. */
export interface Site {
  readonly node1: Node;
  readonly node2: Node;
  readonly witness: Node;
  readonly network: Network;
  readonly open: Open;
  /** The path of the shell script that is the service. */
  readonly script: string;
  /** The address of a node's dashboard. */
  url(node: Node): string;
}

/** Starts the cluster, and runs `body` when node1 is active and both replicas are in sync. */
export async function withSite(
  body: (site: Site) => Promise<void>,
  { size = "128MiB", hasEndpoint = false } = {},
): Promise<void> {
  const executable = await basculeExecutable();
  const network = await Network.create(HOSTS);
  const states = await network.inMemory("memory");
  const nodes = HOSTS.slice(0, 3).map(({ name }) => new Node(name, network, executable, states));
  const [node1, node2, witness] = nodes as [Node, Node, Node];
  const script = `${network.directory}/app`;
  try {
    Deno.writeTextFileSync(script, hasEndpoint ? WEB_SERVER : "exec sleep 3600\n");
    createKeyFile(`${network.directory}/key`);
    Deno.writeTextFileSync(node1.file, configuration(network, nodes, size, hasEndpoint));
    for (const node of [node1, node2]) await must(node.command("volume", "create", "data"));
    for (const node of nodes) node.start();
    await until("the cluster is healthy", async () => {
      const documents = await Promise.all(nodes.map((node) => node.status()));
      return documents.every((document) => document?.health?.verdict === "OK") &&
        nodes.every(({ log }) => log.includes("The status port is listening"));
    });
    const url = ({ name }: Node) => `http://${network.address(name, 0)}:6940/`;
    const client = network.on("client", []);
    await withBrowser(
      (open) => body({ node1, node2, witness, network, open, url, script }),
      client,
    );
  } catch (cause) {
    const kept = keepLogs(nodes.flatMap(({ logFiles }) => logFiles));
    throw new Error(`${errorMessage(cause)}\n${kept}`, { cause });
  } finally {
    for (const node of nodes) await node.discard();
    await network.remove();
  }
}

/** Waits for a condition, with the limits that suit these tests. */
export function until(what: string, condition: () => unknown): Promise<void> {
  return poll(what, condition, { timeout: TIMEOUT_MS, interval: 100 });
}

function configuration(
  network: Network,
  nodes: readonly Node[],
  size: string,
  hasEndpoint: boolean,
): string {
  const links = ({ name }: Node) =>
    JSON.stringify(([0, 1] as const).map((link) => `udp://${network.address(name, link)}:6940`));
  const replica = ({ name, disk }: Node) =>
    `${name} = { disk = "${disk}", address = "${network.address(name, 1)}:6941" }`;
  return `[cluster]
name = "shop"
key_file = "${network.directory}/key"
keepalive = "200ms"
deadtime = "${USUAL_DEADTIME_MS}ms"
quorum = "majority"
[status]
listen = "0.0.0.0:6940"
allow = ["${network.address("client", 0)}"]
${nodes.map((node) => `[nodes.${node.name}]\nlinks = ${links(node)}`).join("\n")}
witness = true
[volumes.data]
size = "${size}"
resync = { rate_max = "4MiB" }
[volumes.data.replicas]
${nodes.slice(0, 2).map(replica).join("\n")}
[groups.web]
prefer = ["node1"]
failback = "never"
${hasEndpoint ? 'endpoint = "http://10.88.0.10:8080/"' : ""}
resources = [
  "volume:data",
  { kind = "process", name = "app", command = ["/bin/sh", "${network.directory}/app"] },
  "ip:10.88.0.10/24",
]
`;
}
