/**
 * A complete test cluster of two data nodes, a witness and a client. It runs the compiled
 * `dist/bascule` in network namespaces, with one volume `data` and one group `web`.
 *
 * A test triggers events and waits for conditions, never for a fixed time:
 *
 * ```ts
 * e2eTest("the other node takes over", [], () =>
 *   withCluster({}, async (cluster) => {
 *     await cluster.start();
 *     await cluster.alpha.powerCut();
 *     await cluster.waitForOwner(cluster.beta);
 *   }));
 * ```
 *
 * When a test fails, its error includes the last lines of every agent's log, and the path of the
 * complete logs.
 *
 * @module
 */
import assert from "node:assert/strict";
import { drillBlockers } from "../../src/status/health/drill_checks.ts";
import { errorMessage } from "../../src/base/errors.ts";
import { createKeyFile } from "../../src/config/secrets/key_file.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { basculeExecutable } from "../executable.ts";
import { BROKEN_INVARIANT } from "../../src/agent/cluster_shell.ts";
import { keepLogs } from "../failure_logs.ts";
import { unlistedEntries } from "../state_entries.ts";
import { type HostPlan, must, Network } from "./network.ts";
import { Node } from "./node.ts";

/** The virtual IP address of group web. */
export const VIRTUAL_ADDRESS = "10.88.0.10";
/**
 * The deadtime in milliseconds. It is long enough that a busy machine does not declare a live node
 * dead.
 */
export const DEADTIME = 2000;
/** The deadtime of tests that need no failure detection, which load must not trigger either. */
export const LONG_DEADTIME = 20_000;
/**
 * The deadtime of tests that need both failure detection and a restart in place. The agents of other
 * tests preempt a loading program, and the time limits of a restart grow with the deadtime.
 */
export const RESTART_DEADTIME = 10_000;
/** The timeout for any condition, in milliseconds. No test depends on the actual duration. */
const PATIENCE = 60_000;
const MIB = 1 << 20;

const HOSTS: readonly HostPlan[] = [
  { name: "alpha", number: 1, networks: [0, 1] },
  { name: "beta", number: 2, networks: [0, 1] },
  { name: "witness", number: 9, networks: [0, 1] },
  { name: "client", number: 100, networks: [0] },
];
const SPARE: HostPlan = { name: "spare", number: 8, networks: [0, 1] };
/** Address of the client. */
export const CLIENT_ADDRESS = "10.88.0.100";

/** The settings in which test clusters differ. */
export interface ClusterOptions {
  /** The size of the volume `data`. The default is 64. */
  readonly sizeMiB?: number;
  /** In milliseconds. The default is {@linkcode DEADTIME}. */
  readonly deadtime?: number;
  /** The interval of heartbeats in milliseconds. The default is 400. */
  readonly keepalive?: number;
  /** The replication protocol. The default is C. */
  readonly protocol?: "A" | "B" | "C";
  /** Returns the TOML value of `export` for all volumes. By default, the key is omitted. */
  readonly export?: (network: Network) => string;
  /** A second, small volume of the group. */
  readonly second?: string;
  /** Additional resources in TOML, which follow the volume and the address. The default is none. */
  readonly resources?: readonly string[];
  /** Additional lines for the tables `[cluster]` and `[groups.web]`. */
  readonly cluster?: readonly string[];
  readonly group?: readonly string[];
  /** Creates a two-node cluster without a witness, in this quorum mode. */
  readonly pair?: "fencing" | "survivor";
  /** Whether to add a machine named `spare`, which is not yet in the configuration. */
  readonly spare?: boolean;
  /** Whether each state directory is in its node's directory instead of on tmpfs. */
  readonly stateOnDisk?: boolean;
}

/** Creates a cluster, runs `test` with it, and cleans up. */
export async function withCluster(
  options: ClusterOptions,
  test: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const executable = await basculeExecutable();
  const network = await Network.create(options.spare ? [...HOSTS, SPARE] : HOSTS);
  let cluster: Cluster | undefined;
  try {
    const states = options.stateOnDisk ? undefined : await network.inMemory("memory");
    cluster = new Cluster(network, executable, options, states);
    await test(cluster);
    // A test that expects a failover could otherwise pass because an agent has exited.
    const broken = cluster.nodes.filter(({ log }) => log.includes(BROKEN_INVARIANT));
    assert.deepEqual(broken.map(({ name }) => name), [], BROKEN_INVARIANT);
    const unlisted = cluster.nodes.flatMap(({ state }) => unlistedEntries(state));
    assert.deepEqual(unlisted, [], "list these entries in src/base/state_entries.ts");
  } catch (error) {
    const words = cluster?.logTails() ?? "";
    const kept = keepLogs(cluster?.nodes.flatMap(({ logFiles }) => logFiles) ?? []);
    throw new Error(`${errorMessage(error)}\n${words}\n${kept}`, { cause: error });
  } finally {
    for (const node of cluster?.nodes ?? []) await node.discard();
    await network.remove();
  }
}

/** Two nodes and a witness; `client` is a host of the network without an agent. */
export class Cluster {
  readonly network: Network;
  readonly alpha: Node;
  readonly beta: Node;
  readonly witness: Node;
  readonly spare: Node | null;
  /** The size of the volume `data`, in bytes. */
  readonly size: number;
  readonly #volumes: readonly string[];
  readonly #pair: "fencing" | "survivor" | undefined;

  constructor(network: Network, executable: string, options: ClusterOptions, states?: string) {
    this.network = network;
    this.alpha = new Node("alpha", network, executable, states);
    this.beta = new Node("beta", network, executable, states);
    this.witness = new Node("witness", network, executable, states);
    this.spare = options.spare ? new Node("spare", network, executable, states) : null;
    this.size = (options.sizeMiB ?? 64) * MIB;
    this.#volumes = ["data", ...(options.second === undefined ? [] : [options.second])];
    this.#pair = options.pair;
    createKeyFile(this.key);
    if (options.pair === "fencing") this.#writeFence();
    Deno.writeTextFileSync(this.configuration, this.#toml(options));
  }

  /** The path of the configuration file that all nodes share. */
  get configuration(): string {
    return `${this.network.directory}/bascule.toml`;
  }

  /** Path of the cluster's key. */
  get key(): string {
    return `${this.network.directory}/key`;
  }

  /** The path of a file that makes the fence command fail while it exists. */
  get fenceFault(): string {
    return `${this.network.directory}/no-fence`;
  }

  /** The calls of the fence command, each as `CALLER ACTION TARGET`. */
  get fences(): string[] {
    try {
      return Deno.readTextFileSync(`${this.network.directory}/fences`).trimEnd().split("\n");
    } catch {
      return [];
    }
  }

  /**
   * Writes a fence command that kills all processes of the target host, and succeeds if none is
   * left.
   */
  #writeFence(): void {
    const { directory } = this.network;
    const script = `#!/bin/sh
ns=${this.network.namespace("")}$BASCULE_FENCE_NODE
echo "$BASCULE_NODE $BASCULE_FENCE_ACTION $BASCULE_FENCE_NODE" >>${directory}/fences
if [ -e ${this.fenceFault} ]; then echo "the switch does not answer"; exit 1; fi
for pid in $(ip netns pids "$ns"); do kill -9 "$pid"; done
sleep 0.2
[ -z "$(ip netns pids "$ns")" ]
`;
    Deno.writeTextFileSync(`${directory}/fence`, script, { mode: 0o755 });
  }

  /** All nodes that can run an agent, including the spare one. */
  get nodes(): readonly Node[] {
    if (this.#pair !== undefined) return [this.alpha, this.beta];
    const three = [this.alpha, this.beta, this.witness];
    return this.spare === null ? three : [...three, this.spare];
  }

  /**
   * Edits the configuration file. All nodes share it, so this is equivalent to copying it to each
   * node.
   */
  reconfigure(...edits: readonly (readonly [from: string, to: string])[]): void {
    let text = Deno.readTextFileSync(this.configuration);
    for (const [from, to] of edits) {
      assert.ok(text.includes(from), `the configuration does not hold ${from}`);
      text = text.replaceAll(from, () => to);
    }
    Deno.writeTextFileSync(this.configuration, text);
  }

  /** Adds the LAN as a second replication path of the volume `data`. */
  replicateOverBoth(): void {
    this.reconfigure(...[this.alpha, this.beta].map(({ name }) => {
      const [lan, own] = ([0, 1] as const).map((n) => `"${this.network.address(name, n)}:6941"`);
      return [own!, `[${own}, ${lan}]`] as const;
    }));
  }

  /** Returns the other data node. */
  other(node: Node): Node {
    return node === this.alpha ? this.beta : this.alpha;
  }

  /**
   * Creates the replicas and starts the agents. Waits until alpha runs the group and both replicas
   * are in sync.
   */
  async start(): Promise<void> {
    await this.createVolumes();
    for (const node of [this.alpha, this.beta, this.witness]) node.start();
    await this.waitForOwner(this.alpha);
    await this.waitInSync(this.alpha);
  }

  /** Runs `bascule volume create` for each volume on both data nodes. */
  async createVolumes(): Promise<void> {
    for (const node of [this.alpha, this.beta]) {
      for (const volume of this.#volumes) await must(node.command("volume", "create", volume));
    }
  }

  /** Waits until `node` reports that it is running the group. */
  waitForOwner(node: Node): Promise<void> {
    return this.until(`${node.name} runs the group`, async () => {
      const group = await node.group();
      return group?.owner === node.name && group.state === "running";
    });
  }

  /** Waits until a node runs the group in an epoch above `epoch`, and returns that node. */
  async waitForAnyOwner(epoch = 0): Promise<Node> {
    let owner: Node | undefined;
    await this.until(`a node runs the group in an epoch above ${epoch}`, async () => {
      for (const node of [this.alpha, this.beta]) {
        const group = await node.group();
        const here = group?.owner === node.name && group.state === "running";
        if (here && (group.epoch ?? 0) > epoch) owner = node;
      }
      return owner !== undefined;
    });
    return owner!;
  }

  /** Waits until Primary and Secondary both know that both replicas are up to date. */
  waitInSync(primary: Node): Promise<void> {
    return this.until("both replicas are up to date", async () => {
      const volume = await primary.volume();
      if (volume?.upToDate.length !== 2 || volume.connection !== "Connected") return false;
      if (volume.peers[0]?.disk !== "UpToDate") return false;
      return (await this.other(primary).volume())?.disk === "UpToDate";
    });
  }

  /** Waits until `node` sees nothing that would make it refuse a drill, such as a link that is not up yet. */
  waitUntilDrillable(node: Node): Promise<void> {
    return this.until(`${node.name} would accept a drill`, async () => {
      const status = await node.status();
      return !!status && drillBlockers(status, status.groups[0]!).length === 0;
    });
  }

  /** Epoch of the group as this node knows it. */
  async epoch(node: Node): Promise<number> {
    const epoch = (await node.group())?.epoch;
    assert.ok(epoch !== undefined, `${node.name} does not know the group's epoch`);
    return epoch;
  }

  /**
   * Whether both replicas have identical data. The metadata at the end of the backing files is
   * ignored.
   */
  async sameData(): Promise<boolean> {
    const { success } = await new Deno.Command("cmp", {
      args: ["--quiet", `--bytes=${this.size}`, this.alpha.disk, this.beta.disk],
    }).output();
    return success;
  }

  /** Waits for {@linkcode sameData}. */
  waitForSameData(): Promise<void> {
    return this.until("the data of both replicas are identical", () => this.sameData());
  }

  /** Waits for a condition, and fails with `what` on a timeout. */
  async until(what: string, probe: () => boolean | Promise<boolean>): Promise<void> {
    const began = performance.now();
    do {
      if (await probe()) return;
      // Most probes cost an agent processor time, so a long wait polls less often.
      await sleep(Math.min(200, 50 + (performance.now() - began) / 10));
    } while (performance.now() < began + PATIENCE);
    assert.fail(`waited ${PATIENCE / 1000} s in vain: ${what}`);
  }

  /** Returns the last lines of every agent's log. */
  logTails(): string {
    return this.nodes.map((node) => {
      return `--- log of ${node.name}\n${node.log.trimEnd().split("\n").slice(-25).join("\n")}`;
    }).join("\n");
  }

  #toml(options: ClusterOptions): string {
    const { protocol = "C", resources = [], cluster = [], group = [], export: where } = options;
    const links = (node: Node) =>
      ([0, 1] as const).map((network) => `udp://${this.network.address(node.name, network)}:6940`);
    const replica = (node: Node, index: number) =>
      `${node.name} = { disk = "${node.disk}${index === 0 ? "" : index}", ` +
      `address = "${this.network.address(node.name, 1)}:${6941 + index}" }`;
    return [
      `[cluster]`,
      `name = "e2e"`,
      `key_file = "${this.key}"`,
      `keepalive = "${options.keepalive ?? DEADTIME / 5}ms"`,
      `deadtime = "${options.deadtime ?? DEADTIME}ms"`,
      `quorum = "${options.pair ?? "majority"}"`,
      ...(options.pair === "fencing" ? [`fence_delay = "1s"`] : []),
      ...cluster,
      ...this.nodes.filter((node) => node !== this.spare).flatMap((node) => [
        `[nodes.${node.name}]`,
        `links = ${JSON.stringify(links(node))}`,
        ...(node === this.witness ? [`witness = true`] : []),
        ...(options.pair === "fencing"
          ? [`fence = { command = ["${this.network.directory}/fence"], timeout = "10s" }`]
          : []),
      ]),
      ...this.#volumes.flatMap((volume, index) => [
        `[volumes.${volume}]`,
        `size = "${index === 0 ? this.size / MIB : 8}MiB"`,
        `protocol = "${protocol}"`,
        ...(where === undefined ? [] : [`export = ${where(this.network)}`]),
        `[volumes.${volume}.replicas]`,
        replica(this.alpha, index),
        replica(this.beta, index),
      ]),
      `[groups.web]`,
      `prefer = ["alpha"]`,
      ...group,
      `resources = [`,
      ...this.#volumes.map((volume) => `  "volume:${volume}",`),
      `  "ip:${VIRTUAL_ADDRESS}/24"`,
      ...resources.map((resource) => `  , ${resource}`),
      `]`,
      ``,
    ].join("\n");
  }
}
