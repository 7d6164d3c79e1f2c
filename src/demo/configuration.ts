/**
 * The configuration file and the other files of the demo's three nodes.
 *
 * @module
 */
import { USUAL_DEADTIME_MS } from "../config/types.ts";
import { type DemoNetwork, type NodeName, NODES } from "./network.ts";

/** The name of the demo's volume. */
export const VOLUME = "data";
/** The name of the demo's group. */
export const GROUP = "web";

/** The paths of the demo's files, which are all in one temporary directory. */
export class Files {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  /** Each node has its own state directory, as if it had its own disk. */
  state(node: NodeName): string {
    return `${this.directory}/${node}/state`;
  }

  /** Directory of a node's sockets. */
  runtime(node: NodeName): string {
    return `${this.directory}/${node}/run`;
  }

  /** The configuration file, which all nodes share. */
  get configuration(): string {
    return `${this.directory}/bascule.toml`;
  }

  /** Backing file of a node's replica. */
  disk(node: NodeName): string {
    return `${this.directory}/${node}.img`;
  }

  /** The directory on which the active node mounts the volume. */
  get mountPoint(): string {
    return `${this.directory}/srv`;
  }

  get key(): string {
    return `${this.directory}/key`;
  }

  log(node: NodeName): string {
    return `${this.directory}/${node}/agent.log`;
  }
}

/**
 * Returns the configuration for the failover demo. The service learns its node and its socket from
 * environment variables.
 */
export function configuration(
  network: DemoNetwork,
  files: Files,
  self: readonly string[],
  sizeMiB: number,
): string {
  const service = [...self, "demo", "--role", "service"];
  return cluster(network, files, sizeMiB, [
    ...(network.virtualAddress === null ? [] : [`"ip:${network.virtualAddress}"`]),
    `{ kind = "process", name = "records", command = ${JSON.stringify(service)} }`,
  ]);
}

/** Returns the configuration for the mount demo. */
export function mountConfiguration(network: DemoNetwork, files: Files): string {
  const mount = JSON.stringify(`mount:${files.mountPoint}`);
  return cluster(network, files, 32, [mount]);
}

function cluster(
  network: DemoNetwork,
  files: Files,
  sizeMiB: number,
  resources: readonly string[],
): string {
  return [
    `[cluster]`,
    `name = "demo"`,
    `key_file = ${JSON.stringify(files.key)}`,
    `deadtime = "${USUAL_DEADTIME_MS / 1000}s"`,
    `quorum = "majority"`,
    ``,
    ...NODES.flatMap((name) => [
      `[nodes.${name}]`,
      ...(name === "witness" ? [`witness = true`] : []),
      `links = ${JSON.stringify(network.links(name))}`,
      ``,
    ]),
    `[volumes.${VOLUME}]`,
    `size = "${sizeMiB}MiB"`,
    `protocol = "C"`,
    `[volumes.${VOLUME}.replicas]`,
    ...NODES.filter((name) => name !== "witness").map((name) =>
      `${name} = { disk = ${JSON.stringify(files.disk(name))}, ` +
      `address = "${network.replicaAddress(name)}" }`
    ),
    ``,
    `[groups.${GROUP}]`,
    `prefer = ["node1"]`,
    `failback = "never"`,
    `resources = ["volume:${VOLUME}", ${resources.join(", ")}]`,
    ``,
  ].join("\n");
}
