/**
 * The replicated pairs that `bench commit` compares, each with a delayed link and delayed disks.
 *
 * All processes run in real time and mostly sleep, so other load hardly changes their times.
 *
 * @module
 */
import { existsSync } from "node:fs";
import type { Cluster } from "../../../tests/e2e/cluster.ts";
import { must, type Network } from "../../../tests/e2e/network.ts";
import { AS_HARDWARE } from "../distance.ts";
import { compileBeside } from "../plain_copies.ts";

/** The size of a volume. */
export const SIZE_MIB = 32;
const METADATA_MIB = 16;
/** The policy and priority of an agent's main thread. */
const REAL_TIME = ["--rr", "10"] as const;
const MODEL_PORT = "6950";

/** A disk of `delayed_disk.c`. It is removed with its network. */
export class Disk {
  readonly path: string;
  readonly #control: string;

  private constructor(path: string) {
    this.path = path;
    this.#control = `${path}.control`;
  }

  static async create(network: Network, path: string, volumeMiB = SIZE_MIB): Promise<Disk> {
    const disk = new Disk(path);
    Deno.writeTextFileSync(path, "");
    Deno.writeFileSync(disk.#control, new Uint8Array(8));
    const program = await compileBeside("delayed_disk", network.directory);
    // "ip netns exec" would hide the mount from all other processes.
    const enter = ["nsenter", `--net=/run/netns/${network.namespace("client")}`];
    const words = [network.directory, path, `${(volumeMiB + METADATA_MIB) << 20}`, disk.#control];
    await must([...enter, ...AS_HARDWARE, program, ...words]);
    return disk;
  }

  /** The number of flushes so far, including writes with FUA. */
  get flushes(): number {
    return new Uint32Array(Deno.readFileSync(this.#control).buffer)[1]!;
  }

  setFlushTime(microseconds: number): void {
    using file = Deno.openSync(this.#control, { write: true });
    file.writeSync(new Uint8Array(Uint32Array.of(microseconds).buffer));
  }
}

/** Two servers that replicate an NBD export. */
export interface Pair {
  readonly name: string;
  readonly socket: string;
  /** The disks of the Primary and of the Secondary. */
  readonly disks: readonly Disk[];
}

/** Starts the agents of a cluster on delayed disks. */
export async function startAgents(name: string, cluster: Cluster): Promise<Pair> {
  const { alpha, beta, network } = cluster;
  const disks = [await Disk.create(network, alpha.disk), await Disk.create(network, beta.disk)];
  await cluster.start();
  const [policy, priority] = REAL_TIME;
  for (const { pid } of [alpha, beta]) {
    await must(["chrt", "--all-tasks", policy, "--pid", priority, `${pid}`]);
  }
  return { name, socket: alpha.socket, disks };
}

/** Starts `plain_replica.c` on the data nodes of a cluster. */
export async function startModel(cluster: Cluster): Promise<Pair> {
  const { network } = cluster;
  const program = await compileBeside("plain_replica", network.directory);
  const socket = `${network.directory}/model.sock`;
  const disks: Disk[] = [];
  for (const [role, host] of [["second", "beta"], ["first", "alpha"]] as const) {
    const disk = await Disk.create(network, `${network.directory}/${role}.img`);
    disks.unshift(disk);
    const words = [role, network.address("beta", 1), MODEL_PORT, disk.path];
    if (role === "first") words.push(socket, `${SIZE_MIB << 20}`);
    const background = ["sh", "-c", '"$@" >/dev/null 2>&1 &', "sh"];
    await must(network.on(host, [...background, "chrt", ...REAL_TIME, program, ...words]));
  }
  await cluster.until("the model listens", () => existsSync(socket));
  return { name: "model", socket, disks };
}

/** Runs `client.py` on the first data node, and returns the milliseconds of each operation. */
export async function runClient(network: Network, ...words: string[]): Promise<number[]> {
  const client = ["/usr/bin/python3", `${import.meta.dirname}/client.py`, ...words];
  return JSON.parse(await must(network.on("alpha", ["chrt", ...REAL_TIME, ...client])));
}
