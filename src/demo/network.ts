/**
 * The network of the demo: network namespaces if the kernel allows them, otherwise loopback.
 *
 * @module
 */
import { type Host, insidePrivateNamespaces, Namespaces } from "./namespaces.ts";

/** The names of the demo's nodes. */
export const NODES = ["node1", "node2", "witness"] as const;
export type NodeName = typeof NODES[number];

/** Port of the record service. */
export const SERVICE_PORT = 7000;

/** The network in which the two data nodes, the witness and the client run. */
export interface DemoNetwork {
  /** A one-line description that the demo prints. */
  readonly description: string;
  /** Returns the heartbeat address of each link of a node. */
  links(node: NodeName): string[];
  /** Where a node's replica listens. */
  replicaAddress(node: NodeName): string;
  /** The virtual IP address in CIDR form, or null if this network does not support one. */
  readonly virtualAddress: string | null;
  /** Addresses that the client tries in turn. */
  readonly clientTargets: readonly string[];
  /** Command line that runs `command` on a node or as the client. */
  on(host: NodeName | "client", command: readonly string[]): string[];
  /** Simulates a power failure: kills all processes of a node and disconnects its links. */
  powerCut(node: NodeName, agent: number): Promise<void>;
  /** Reconnects the links of a node. */
  powerOn(node: NodeName): Promise<void>;
  /** Deletes the network. */
  remove(): Promise<void>;
}

const NUMBER: Record<NodeName, number> = { node1: 1, node2: 2, witness: 9 };

/** Network namespaces: a LAN with a virtual address, and a second network for heartbeats and data. */
export async function namespaceNetwork(): Promise<DemoNetwork> {
  const hosts: Host[] = NODES.map((name) => ({
    name,
    addresses: [`10.77.0.${NUMBER[name]}/24`, `10.77.1.${NUMBER[name]}/24`],
  }));
  hosts.push({ name: "client", addresses: ["10.77.0.100/24", null] });
  const namespaces = await Namespaces.create(hosts, 2);
  return {
    description: "The nodes and the client run in separate network namespaces.",
    links: (node) => [`udp://10.77.0.${NUMBER[node]}:6940`, `udp://10.77.1.${NUMBER[node]}:6940`],
    replicaAddress: (node) => `10.77.1.${NUMBER[node]}:6941`,
    virtualAddress: "10.77.0.10/24",
    clientTargets: ["10.77.0.10"],
    on: (host, command) => namespaces.on(host, command),
    async powerCut(node) {
      await namespaces.plug(node, false);
      await namespaces.powerCut(node);
    },
    powerOn: (node) => namespaces.plug(node, true),
    remove: () => namespaces.remove(),
  };
}

/**
 * Returns the address on which a node's service listens: the wildcard address in a namespace, or
 * the node's own address on loopback.
 */
export function serviceHost(node: string): string {
  const number = NUMBER[node as NodeName];
  return insidePrivateNamespaces() ? "0.0.0.0" : `127.77.0.${number}`;
}

/** Uses the loopback interface, which has no virtual IP address and no links to disconnect. */
export function loopbackNetwork(): DemoNetwork {
  return {
    description: "All nodes share the loopback interface, so there is no virtual IP address.",
    links: (node) => [
      `udp://127.77.0.${NUMBER[node]}:6940`,
      `udp://127.77.1.${NUMBER[node]}:6940`,
    ],
    replicaAddress: (node) => `127.77.1.${NUMBER[node]}:6941`,
    virtualAddress: null,
    clientTargets: [`127.77.0.${NUMBER.node1}`, `127.77.0.${NUMBER.node2}`],
    on: (_host, command) => [...command],
    powerCut(_node, agent) {
      // Kill the agent first, because it would otherwise notice and restart its children.
      const family = [agent, ...descendants(agent)];
      for (const pid of family) {
        try {
          Deno.kill(pid, "SIGKILL");
        } catch {
          // The process has already exited.
        }
      }
      return Promise.resolve();
    },
    powerOn: () => Promise.resolve(),
    remove: () => Promise.resolve(),
  };
}

/** Returns the ids of all descendants of a process, from /proc. */
function descendants(pid: number): number[] {
  const found: number[] = [];
  let threads: Deno.DirEntry[];
  try {
    threads = [...Deno.readDirSync(`/proc/${pid}/task`)];
  } catch {
    return found;
  }
  for (const thread of threads) {
    try {
      const children = Deno.readTextFileSync(`/proc/${pid}/task/${thread.name}/children`);
      for (const child of children.split(" ").map(Number).filter((child) => child > 0)) {
        found.push(child, ...descendants(child));
      }
    } catch {
      // The thread has already exited.
    }
  }
  return found;
}
