/**
 * The configuration file and the other files of the demo's three nodes.
 *
 * @module
 */
import { type NodeName, NODES, type Stage } from "./stage.ts";

/** Name of the volume and of the group. */
export const VOLUME = "data";
/** Name of the group. */
export const GROUP = "web";

/** Files of the demonstration, below one temporary directory. */
export class Files {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  /** State directory of a node: the disks of different machines are different directories. */
  state(node: NodeName): string {
    return `${this.directory}/${node}/state`;
  }

  /** Directory of a node's sockets. */
  runtime(node: NodeName): string {
    return `${this.directory}/${node}/run`;
  }

  /** The one configuration, the same for every node. */
  get configuration(): string {
    return `${this.directory}/bascule.toml`;
  }

  /** Backing file of a node's replica. */
  disk(node: NodeName): string {
    return `${this.directory}/${node}.img`;
  }

  /** Where the active server has the file system. */
  get mountPoint(): string {
    return `${this.directory}/srv`;
  }

  /** The cluster's key. */
  get key(): string {
    return `${this.directory}/key`;
  }

  /** Log of a node's agent. */
  log(node: NodeName): string {
    return `${this.directory}/${node}/agent.log`;
  }
}

/** The TOML text. The service finds its node and its socket in the environment that it is given. */
export function configuration(
  stage: Stage,
  files: Files,
  self: readonly string[],
  sizeMiB: number,
): string {
  const service = [...self, "demo", "--role", "service"];
  return cluster(stage, files, { sizeMiB, deadtime: 1000 }, [
    ...(stage.virtualAddress === null ? [] : [`"ip:${stage.virtualAddress}"`]),
    `{ kind = "process", name = "records", command = ${JSON.stringify(service)} }`,
  ]);
}

/** The TOML text of a cluster that mounts its volume. Nothing dies there, so deadtime may be long. */
export function mountConfiguration(stage: Stage, files: Files): string {
  const mount = JSON.stringify(`mount:${files.mountPoint}`);
  return cluster(stage, files, { sizeMiB: 32, deadtime: 5000 }, [mount]);
}

function cluster(
  stage: Stage,
  files: Files,
  { sizeMiB, deadtime }: { readonly sizeMiB: number; readonly deadtime: number },
  resources: readonly string[],
): string {
  return [
    `[cluster]`,
    `name = "demo"`,
    `key_file = ${JSON.stringify(files.key)}`,
    `keepalive = "${deadtime / 5}ms"`,
    `deadtime = "${deadtime}ms"`,
    `quorum = "majority"`,
    ``,
    ...NODES.flatMap((name) => [
      `[nodes.${name}]`,
      ...(name === "witness" ? [`witness = true`] : []),
      `links = ${JSON.stringify(stage.links(name))}`,
      ``,
    ]),
    `[volumes.${VOLUME}]`,
    `size = "${sizeMiB}MiB"`,
    `protocol = "C"`,
    `[volumes.${VOLUME}.replicas]`,
    ...NODES.filter((name) => name !== "witness").map((name) =>
      `${name} = { disk = ${JSON.stringify(files.disk(name))}, ` +
      `address = "${stage.replicaAddress(name)}" }`
    ),
    ``,
    `[groups.${GROUP}]`,
    `prefer = ["node1"]`,
    `failback = "never"`,
    `resources = ["volume:${VOLUME}", ${resources.join(", ")}]`,
    ``,
  ].join("\n");
}
