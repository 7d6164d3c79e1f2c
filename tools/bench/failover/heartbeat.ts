/** Heartbeat 3 as a contender, configured with haresources as was usual in 2005. */
import { sleep } from "../../../src/os/process/timers.ts";
import { output } from "../processes.ts";
import type { Cluster, Contender } from "./contender.ts";
import { NodeSandbox } from "./node_sandbox.ts";
import { type NodeName, NODES, otherNode, type Site } from "./site.ts";

const PROGRAM = "/usr/libexec/heartbeat/heartbeat";
const OWN = ["/etc/ha.d", "/var/lib/heartbeat", "/var/log"];

/** Returns the contender for Heartbeat. `keepalive` and `deadtime` are in milliseconds. */
export function heartbeat(keepalive: number, deadtime: number): Contender {
  return {
    name: "heartbeat",
    deadtime,
    movesService: false,
    needs: ["cl_status"],
    async version() {
      return `Heartbeat ${(await output(PROGRAM, ["-V"])).trim()}`;
    },
    prepare(site, directory) {
      return Promise.resolve(new Heartbeat(site, directory, keepalive, deadtime));
    },
  };
}

class Heartbeat implements Cluster {
  readonly #sandbox: NodeSandbox;
  readonly #site: Site;
  readonly #keepalive: number;
  readonly #deadtime: number;

  constructor(site: Site, directory: string, keepalive: number, deadtime: number) {
    this.#site = site;
    this.#sandbox = new NodeSandbox(site, directory, OWN);
    this.#keepalive = keepalive;
    this.#deadtime = deadtime;
  }

  start(node: NodeName): Promise<void> {
    this.#sandbox.createDirectories(node);
    const directory = `${this.#sandbox.root(node)}/etc/ha.d`;
    const { virtualAddress, nic } = this.#site;
    const lines = [
      "logfile /var/log/ha-log",
      `keepalive ${this.#keepalive}ms`,
      `warntime ${this.#deadtime / 2}ms`,
      `deadtime ${this.#deadtime}ms`,
      `initdead ${Math.max(5000, 2 * this.#deadtime)}ms`,
      "udpport 694",
      ...NODES.map((each) => `ucast ${nic} ${this.#site.address(each)}`),
      "auto_failback off",
      ...NODES.map((each) => `node node-${each}`),
      "",
    ];
    Deno.writeTextFileSync(`${directory}/ha.cf`, lines.join("\n"));
    const resource = `IPaddr2::${virtualAddress}/24/${nic}`;
    Deno.writeTextFileSync(`${directory}/haresources`, `node-a ${resource}\n`);
    Deno.writeTextFileSync(`${directory}/authkeys`, "auth 1\n1 sha1 secret\n");
    Deno.chmodSync(`${directory}/authkeys`, 0o600);
    this.#sandbox.run(node, [PROGRAM]);
    return Promise.resolve();
  }

  startRest(): Promise<void> {
    return Promise.resolve();
  }

  async ready(active: NodeName, standby: NodeName): Promise<boolean> {
    const held = await this.#status(standby, "rscstatus");
    if (held === null || held === "" || held === "transition" || held === "all") return false;
    for (const node of [active, standby]) {
      if (await this.#status(node, "nodestatus", `node-${otherNode(node)}`) !== "active") {
        return false;
      }
    }
    const own = await this.#status(active, "rscstatus");
    return own === "all" || own === "local";
  }

  async handOver(active: NodeName): Promise<void> {
    await this.#sandbox.ask(active, "heartbeat", ["/usr/share/heartbeat/hb_standby", "all"]);
  }

  rejoin(): Promise<void> {
    // Heartbeat refuses a standby request that follows the previous one too closely.
    return sleep(2000);
  }

  async upgrade(node: NodeName): Promise<void> {
    await this.#sandbox.stop(node, "heartbeat");
    await this.start(node);
  }

  agents(node: NodeName): Promise<number[]> {
    return this.#sandbox.processes(node);
  }

  async #status(node: NodeName, ...what: string[]): Promise<string | null> {
    const said = await this.#sandbox.ask(node, "heartbeat", ["cl_status", ...what]);
    return said?.trim() ?? null;
  }
}
