/** Three agents on the loopback interface, with many groups. */
import { createReplica } from "../../../src/disk/volume_create.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { request } from "../../../src/api/client.ts";
import {
  childrenOf,
  identityOf,
  killProcess,
  type ProcessIdentity,
} from "../../../src/os/process/process.ts";
import { pause } from "../../../src/os/process/timers.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { output } from "../processes.ts";

/** The number of groups, and whether each has a volume of 1 GiB. */
export interface Shape {
  readonly groups: number;
  readonly hasVolumes: boolean;
  /** Whether each group has two daemons with scripts instead of a supervised process. */
  readonly hasScripts: boolean;
  /** Clusters that run at the same time need different subnets. */
  readonly subnet?: number;
}

export const NODES = ["node1", "node2", "witness"] as const;
type Node = (typeof NODES)[number];
/** Milliseconds for a start, a move or a failover of all groups. */
const PATIENCE = 30_000;
const POLL = 100;
const LOG_POLL = 20;

/** A daemon that shell commands start, stop and check. */
function daemon(name: string, runtime: string): string {
  const file = `${runtime}/$BASCULE_NODE-${name}.pid`;
  const runs = `test -e ${file} && test -e /proc/$(cat ${file})/exe`;
  const actions = Object.entries({
    start: `sleep 600 >/dev/null 2>&1 & echo $! >${file}`,
    stop: `${runs} && kill $(cat ${file}); rm -f ${file}`,
    status: `${runs} || exit 3`,
  }).map(([action, script]) => `${action} = ["/bin/sh", "-c", "${script}"]`);
  return `{ kind = "command", name = "${name}", ${actions.join(", ")} }`;
}

function configuration(
  { groups, hasVolumes, hasScripts, subnet = 0 }: Shape,
  directory: string,
  runtime: string,
): string {
  const nodes = NODES.map((node, index) =>
    `[nodes.${node}]\nwitness = ${node === "witness"}\nlinks = ["udp://127.0.${subnet}.${
      index + 1
    }:7000"]`
  );
  const tables = Array.from({ length: groups }, (_, n) => {
    const replicas = [1, 2].map((at) =>
      `replicas.node${at} = { disk = "${directory}/${at}-${n}.img", ` +
      `address = "127.0.${subnet}.${at}:${7100 + n}" }`
    );
    const process = hasScripts
      ? `${daemon(`a${n}`, runtime)}, ${daemon(`b${n}`, runtime)}`
      : `{ kind = "process", name = "p${n}", command = ["/bin/sleep", "900"] }`;
    return [
      ...hasVolumes ? [`[volumes.v${n}]`, 'size = "1GiB"', ...replicas] : [],
      `[groups.g${n}]\nprefer = ["node1"]`,
      `resources = [${hasVolumes ? `"volume:v${n}", ` : ""}${process}]`,
    ].join("\n");
  });
  const cluster = `[cluster]\nname = "scale${subnet}"\nkey_file = "${directory}/key"\n` +
    'keepalive = "200ms"\ndeadtime = "1s"\nquorum = "majority"';
  const paths = `[paths]\nruntime = "${runtime}/node1"`;
  return [cluster, paths, ...nodes, ...tables, ""].join("\n");
}

/** A cluster of one shape that runs one executable. */
export class LargeCluster implements AsyncDisposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "bsc-scale-" });
  /**
   * The agents' runtime directory. It is in the benchmark's private /run, so that it is in memory
   * like the default one.
   */
  readonly #runtime = Deno.makeTempDirSync({ dir: "/run" });
  readonly #executable: string;
  readonly #shape: Shape;
  readonly #agents = new Map<Node, Deno.ChildProcess>();
  readonly #paused: ProcessIdentity[] = [];

  constructor(executable: string, shape: Shape) {
    this.#executable = executable;
    this.#shape = shape;
  }

  /** Writes the configuration and the key, and creates the logs and the replicas. */
  async prepare(): Promise<void> {
    const [directory, shape] = [this.#directory, this.#shape];
    await Deno.writeTextFile(
      `${directory}/bascule.toml`,
      configuration(shape, directory, this.#runtime),
    );
    await output(this.#executable, ["config", "key", `${directory}/key`]);
    for (const node of NODES) await Deno.writeTextFile(this.#log(node), "");
    for (const volume of loadConfig(`${directory}/bascule.toml`).config?.volumes ?? []) {
      for (const { node } of volume.replicas) {
        createReplica(volume, node, { force: false, keepData: false });
      }
    }
  }

  /** Assigns the addresses of the nodes. Otherwise they work, but are reported as missing. */
  async addAddresses(): Promise<void> {
    for (const at of NODES.keys()) {
      const address = `127.0.${this.#shape.subnet ?? 0}.${at + 1}/32`;
      await output("ip", ["address", "replace", address, "dev", "lo"]);
    }
  }

  /** The health of the cluster according to node1. */
  async health(): Promise<StatusDocument["health"]> {
    return (await request(`${this.#runtime}/node1`, "GET", "/v1/status") as StatusDocument).health;
  }

  /** A command as a user runs it on node1: it finds the agent through the configuration file. */
  userCommand(name: string): string[] {
    return [this.#executable, name, "-c", `${this.#directory}/bascule.toml`];
  }

  #command(node: Node, ...words: string[]): string[] {
    const directory = this.#directory;
    return [
      ...[this.#executable, ...words, "-c", `${directory}/bascule.toml`, "--node", node],
      ...["--state-dir", `${directory}/${node}`, "--runtime-dir", `${this.#runtime}/${node}`],
    ];
  }

  /** Starts the three agents. */
  start(): void {
    for (const node of NODES) {
      const args = ["-c", 'exec "$@" >"$0" 2>&1', this.#log(node), ...this.#command(node, "run")];
      this.#agents.set(node, new Deno.Command("sh", { args, stdin: "null" }).spawn());
    }
  }

  /** The process ID of a running agent. */
  pid(node: Node): number {
    return this.#agents.get(node)!.pid;
  }

  /** Kills an agent. Its guards then end its services. */
  async kill(node: Node): Promise<void> {
    const agent = this.#agents.get(node);
    this.#agents.delete(node);
    try {
      agent?.kill("SIGKILL");
    } catch {
      // The agent has already exited.
    }
    await agent?.status;
  }

  /** Kills an agent and pauses its guards, because a machine without power uses no processor time. */
  async cutPower(node: Node): Promise<void> {
    const children = childrenOf(this.pid(node)).flatMap((pid) => identityOf(pid) ?? []);
    this.#paused.push(...children);
    await this.kill(node);
    for (const child of children) killProcess(child, "SIGSTOP");
  }

  /** Begins or ends the standby mode of a node. */
  async standby(node: Node, on: boolean): Promise<void> {
    const command = { type: "standby", node, on };
    await request(`${this.#runtime}/${node}`, "POST", "/v1/command", command);
  }

  /** Begins a switchover. */
  async move(group: string, to: Node): Promise<void> {
    await request(`${this.#runtime}/${to}`, "POST", "/v1/command", { type: "move", group, to });
  }

  /** Waits until all groups run on a node, and each volume has this many replicas in sync. */
  async runsOn(node: Node, replicas: 1 | 2): Promise<void> {
    for (const end = performance.now() + PATIENCE;; await pause(POLL)) {
      const status = await request(`${this.#runtime}/${node}`, "GET", "/v1/status")
        .catch(() => null) as StatusDocument | null;
      const { groups = [], volumes = [] } = status ?? {};
      const { length } = groups.filter(({ owner, state }) => owner === node && state === "running");
      const areInSync = volumes.every(({ upToDate }) => upToDate.length >= replicas);
      if (length === this.#shape.groups && areInSync) return;
      if (performance.now() < end) continue;
      throw new Error(`${length} groups run on ${node} after ${PATIENCE / 1000} s`);
    }
  }

  /**
   * Runs `cause`, and waits until a node has logged the start of every group. Polling its status would
   * take a tenth of that agent's time.
   */
  async arrivesOn(node: Node, cause: () => Promise<void>): Promise<void> {
    const read = () => Deno.readTextFileSync(this.#log(node));
    const before = read().length;
    await cause();
    for (const end = performance.now() + PATIENCE;; await pause(LOG_POLL)) {
      const starts = read().slice(before).matchAll(/^(?:\S+ +){4}running .*?\b(g\d+)\b/gm);
      const { size } = new Set(starts.map(([, group]) => group));
      if (size === this.#shape.groups) return;
      if (performance.now() < end) continue;
      throw new Error(`${size} groups have started on ${node} after ${PATIENCE / 1000} s`);
    }
  }

  /** The number of groups whose lease has expired at an agent or a guard. A killed agent logs none. */
  suspendedGroups(): number {
    const logs = NODES.map((node) => Deno.readTextFileSync(this.#log(node)));
    const events = logs.join("").matchAll(/ (?:lease-lost|guard-froze) .*?\b(g\d+)\b/g);
    return new Set(events.map(([, group]) => group)).size;
  }

  /** Copies the logs of the agents to files whose names begin with `prefix`. */
  saveLogs(prefix: string): void {
    for (const node of NODES) Deno.copyFileSync(this.#log(node), `${prefix}-${node}.log`);
  }

  /** Kills the agents, and removes their files once the guards have ended the services. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(NODES.map((node) => this.kill(node)));
    for (const child of this.#paused) killProcess(child, "SIGCONT");
    await pause(3000);
    await Deno.remove(this.#directory, { recursive: true });
  }

  #log(node: Node): string {
    return `${this.#directory}/${node}.log`;
  }
}
