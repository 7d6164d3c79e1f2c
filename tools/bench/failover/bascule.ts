/** bascule as a contender: two data nodes, a witness, and a group with an address and a process. */
import { createKeyFile } from "../../../src/config/secrets/key_file.ts";
import { request } from "../../../src/api/client.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { basculeExecutable } from "../../../tests/executable.ts";
import { AGENTS, runProgram, runtimeOf } from "./agents.ts";
import type { Cluster, Contender } from "./contender.ts";
import { responder } from "./responder.ts";
import { type HostName, type NodeName, otherNode, type Site } from "./site.ts";

/**
 * bascule with this deadtime and the default keepalive, which init also writes. Without `movesService`, the group
 * has only the address, as with the other contenders. `other` is the executable of another version.
 */
export function bascule(deadtime: number, movesService = true, other?: string): Contender {
  return {
    name: `${other === undefined ? "bascule" : "other"}${movesService ? "" : "-address"}`,
    deadtime,
    movesService,
    needs: ["perl"],
    version: () => Promise.resolve(other ?? `from this repository, Deno ${Deno.version.deno}`),
    async prepare(site, directory) {
      createKeyFile(`${directory}/key`);
      Deno.writeTextFileSync(
        `${directory}/bascule.toml`,
        toml(site, directory, deadtime, movesService),
      );
      return new BasculeCluster(site, directory, other ?? await basculeExecutable());
    },
  };
}

function toml(
  site: Site,
  directory: string,
  deadtime: number,
  movesService: boolean,
): string {
  const command = JSON.stringify(responder("", site.virtualAddress));
  const service = `{ kind = "process", name = "web", command = ${command} },`;
  return `
[cluster]
name = "bench"
key_file = "${directory}/key"
deadtime = "${deadtime}ms"
quorum = "majority"

${
    AGENTS.map((name) =>
      `[nodes.${name}]
${name === "witness" ? "witness = true\n" : ""}links = ["udp://${site.address(name)}:6940"]
`
    ).join("\n")
  }
[groups.web]
failback = "never"
resources = [
  "ip:${site.virtualAddress}/24",
  ${movesService ? service : ""}
]
`;
}

class BasculeCluster implements Cluster {
  readonly #site: Site;
  readonly #directory: string;
  /** The compiled executable is used because it includes the guard. */
  readonly #executable: string;

  constructor(site: Site, directory: string, executable: string) {
    this.#executable = executable;
    this.#site = site;
    this.#directory = directory;
  }

  start(node: NodeName): Promise<void> {
    runProgram(this.#site, node, this.#directory, [this.#executable]);
    return Promise.resolve();
  }

  startRest(): Promise<void> {
    runProgram(this.#site, "witness", this.#directory, [this.#executable]);
    return Promise.resolve();
  }

  async ready(active: NodeName, standby: NodeName): Promise<boolean> {
    for (const node of [active, standby]) {
      const status = await this.#status(node);
      const group = status?.groups.find(({ name }) => name === "web");
      if (group?.owner !== active || (node === active && group.state !== "running")) return false;
      if (status!.nodes.some(({ state }) => state !== "online")) return false;
    }
    return true;
  }

  async handOver(active: NodeName): Promise<void> {
    const command = { type: "move", group: "web", to: otherNode(active) };
    await request(runtimeOf(this.#directory, active), "POST", "/v1/command", command);
  }

  rejoin(): Promise<void> {
    return Promise.resolve();
  }

  async upgrade(node: NodeName): Promise<void> {
    await request(runtimeOf(this.#directory, node), "POST", "/v1/command", { type: "restart" });
  }

  async agents(node: NodeName): Promise<number[]> {
    const pids = await this.#site.pids(node);
    return pids.filter((pid) => {
      const command = Deno.readTextFileSync(`/proc/${pid}/cmdline`).split("\0");
      return command.includes(this.#executable) && command.includes("run");
    });
  }

  async #status(node: HostName): Promise<StatusDocument | null> {
    try {
      return await request(runtimeOf(this.#directory, node), "GET", "/v1/status") as StatusDocument;
    } catch {
      return null;
    }
  }
}
