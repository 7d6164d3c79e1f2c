/**
 * A cluster of two data nodes and a witness at its own test site, with one replicated volume under
 * write load.
 */
import { printError } from "../../src/cli/base/output.ts";
import { createKeyFile } from "../../src/config/secrets/key_file.ts";
import { request } from "../../src/api/client.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { JournalEntry } from "../../src/status/journal_entries.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { AGENTS, MAIN, runAgent, runtimeOf } from "./failover/agents.ts";
import { createSites, type HostName, type Site } from "./failover/site.ts";
import { installed, output } from "./processes.ts";
import { inNamespaces } from "./run.ts";

const TIMEOUT_MS = 60_000;

/** The cluster settings that vary between measurements. */
export interface LoadedClusterOptions {
  readonly name: string;
  /** The deadtime in milliseconds. The keepalive interval is a fifth of it. */
  readonly deadtime: number;
  /** The volume's size in the syntax of the configuration, such as `256MiB`. */
  readonly size: string;
  /** Flags of Deno for the agents. */
  readonly flags?: readonly string[];
}

/** The agents are not stopped explicitly. They end with the site's namespaces. */
export class LoadedCluster {
  readonly #site: Site;
  readonly #home: string;
  readonly #options: LoadedClusterOptions;

  /** @param home directory for everything that the agents keep */
  constructor(site: Site, home: string, options: LoadedClusterOptions) {
    this.#site = site;
    this.#home = home;
    this.#options = options;
  }

  /**
   * Starts the agents, waits until both replicas are up to date, and returns the node that serves
   * the volume.
   */
  async start(): Promise<HostName> {
    createKeyFile(`${this.#home}/key`);
    Deno.writeTextFileSync(`${this.#home}/bascule.toml`, this.#toml());
    for (const node of ["a", "b"] as const) await this.#create(node);
    for (const host of AGENTS) runAgent(this.#site, host, this.#home, this.#options.flags);
    return await this.#ready();
  }

  status(host: HostName): Promise<StatusDocument> {
    return request(runtimeOf(this.#home, host), "GET", "/v1/status") as Promise<StatusDocument>;
  }

  /** Reads the complete entries of an agent's event log. */
  journal(host: HostName): JournalEntry[] {
    const text = Deno.readTextFileSync(`${this.#home}/${host}/state/journal.jsonl`);
    const whole = text.slice(0, text.lastIndexOf("\n") + 1).split("\n").filter((line) => line);
    return whole.map((line) => JSON.parse(line));
  }

  /** Returns the standard output of an agent, which contains V8's traces. */
  stdout(host: HostName): string {
    return Deno.readTextFileSync(`${this.#home}/${host}/agent.out`);
  }

  /**
   * Runs random 4 KiB writes at a queue depth of 16 for `seconds`. Returns the number of writes per
   * second.
   */
  async write(owner: HostName, seconds: number, more: readonly string[] = []): Promise<number> {
    const uri = `nbd+unix:///data?socket=${runtimeOf(this.#home, owner)}/data.sock`;
    const said = await output("fio", [
      "--name=load",
      "--ioengine=nbd",
      `--uri=${uri}`,
      "--rw=randwrite",
      "--bs=4k",
      "--iodepth=16",
      "--norandommap",
      "--time_based",
      `--runtime=${seconds}`,
      "--output-format=json",
      ...more,
    ]);
    const { jobs } = JSON.parse(said.slice(said.indexOf("{")));
    return Math.round(jobs[0].write.iops);
  }

  async #create(node: HostName): Promise<void> {
    const home = `${this.#home}/${node}`;
    Deno.mkdirSync(home, { recursive: true });
    const create = ["run", "-A", "--quiet", MAIN, "volume", "create", "data"];
    const paths = ["--state-dir", `${home}/state`, "--runtime-dir", runtimeOf(this.#home, node)];
    const where = ["-c", `${this.#home}/bascule.toml`, "--node", node, ...paths];
    const [program = "", ...args] = this.#site.on(node, [Deno.execPath(), ...create, ...where]);
    await output(program, args);
  }

  async #ready(): Promise<HostName> {
    const deadline = performance.now() + TIMEOUT_MS;
    for (;;) {
      for (const host of ["a", "b"] as const) {
        try {
          const { groups, volumes, nodes } = await this.status(host);
          const served = groups[0]?.owner === host && groups[0].state === "running";
          const whole = volumes[0]?.upToDate.length === 2;
          if (served && whole && nodes.every(({ state }) => state === "online")) return host;
        } catch {
          // The agent is still starting.
        }
      }
      if (performance.now() > deadline) throw new Error("the cluster did not start");
      await sleep(100);
    }
  }

  #toml(): string {
    const { name, deadtime, size } = this.#options;
    const nodes = AGENTS.map((host) =>
      `[nodes.${host}]
${host === "witness" ? "witness = true\n" : ""}links = ["udp://${this.#site.address(host)}:6940"]
`
    );
    return `[cluster]
name = "${name}"
key_file = "${this.#home}/key"
keepalive = "${deadtime / 5}ms"
deadtime = "${deadtime}ms"
quorum = "majority"

${nodes.join("\n")}
[volumes.data]
size = "${size}"
protocol = "C"
[volumes.data.replicas]
a = { disk = "${this.#home}/a.img", address = "${this.#site.address("a")}:6941" }
b = { disk = "${this.#home}/b.img", address = "${this.#site.address("b")}:6941" }

[groups.web]
failback = "never"
resources = ["volume:data", "ip:${this.#site.virtualAddress}/24"]
`;
  }
}

/**
 * Runs a measurement at a temporary site, with private namespaces and a temporary directory under
 * `directory`. Returns the exit code.
 */
export async function atSite(
  directory: string,
  measure: (home: string, site: Site) => Promise<number>,
): Promise<number> {
  if (!installed("fio")) {
    printError("fio is required to generate the load: apt install fio");
    return 1;
  }
  return await inNamespaces(async () => {
    const home = Deno.makeTempDirSync({ dir: directory, prefix: "bsc-" });
    try {
      const [site] = await createSites(1);
      return await measure(home, site!);
    } finally {
      Deno.removeSync(home, { recursive: true });
    }
  });
}
