/** A real Prometheus server on the client host of a test cluster, with the rules from `config/`. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { ROOT } from "../../tools/source_tree.ts";
import type { Cluster } from "./cluster.ts";
import { must, run } from "./network.ts";

const ADDRESS = "127.0.0.1:9090";

/** One series in the result of a query. */
export interface Series {
  readonly metric: Readonly<Record<string, string>>;
}

/** The server. It ends together with the cluster's network. */
export class Prometheus {
  readonly #cluster: Cluster;
  readonly #startedAt = Math.floor(Date.now() / 1000);

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Starts a server that scrapes every node. The `instance` label is the name of the node. */
  static async start(cluster: Cluster): Promise<Prometheus> {
    const { network, nodes } = cluster;
    const base = `${network.directory}/prometheus`;
    const targets = nodes.map(({ name }) => ({
      targets: [`${network.address(name, 0)}:6940`],
      labels: { instance: name },
    }));
    // JSON is valid YAML.
    const configuration = JSON.stringify({
      global: { scrape_interval: "1s", evaluation_interval: "1s" },
      rule_files: [`${ROOT}/config/prometheus-alerts.yml`],
      scrape_configs: [{ job_name: "bascule", static_configs: targets }],
    });
    await Deno.writeTextFile(`${base}.yml`, configuration);
    const server = `prometheus --config.file=${base}.yml --storage.tsdb.path=${base} ` +
      `--web.listen-address=${ADDRESS} >${base}.log 2>&1 &`;
    await must(network.on("client", ["sh", "-c", server]));
    const prometheus = new Prometheus(cluster);
    await cluster.until(
      "Prometheus is ready",
      async () => (await run(prometheus.#curl("/-/ready", ["--fail"]))).code === 0,
    );
    return prometheus;
  }

  /** The current result of a query. Fails if Prometheus rejects the query. */
  async query(query: string): Promise<Series[]> {
    return (await this.#api<{ result: Series[] }>("query", { query })).result;
  }

  /** The series that a query has returned at any time since the server started. */
  async history(query: string): Promise<Series[]> {
    const range = { start: this.#startedAt, end: Date.now() / 1000 + 1, step: 0.25 };
    return (await this.#api<{ result: Series[] }>("query_range", { query, ...range })).result;
  }

  /** Waits until each of the queries in turn has a result. */
  async sees(...queries: readonly string[]): Promise<void> {
    for (const query of queries) {
      await this.#cluster.until(query, async () => {
        if ((await this.query(query)).length > 0) return true;
        // Nothing can change before the next scrape.
        await sleep(200);
        return false;
      });
    }
  }

  async #api<T>(path: string, parameters: Record<string, string | number>): Promise<T> {
    const data = Object.entries(parameters).flatMap((pair) => ["--data-urlencode", pair.join("=")]);
    const response = JSON.parse(await must(this.#curl(`/api/v1/${path}`, data)));
    assert.equal(response.status, "success", `${parameters.query}: ${response.error}`);
    return response.data;
  }

  #curl(path: string, options: readonly string[]): string[] {
    const command = ["curl", "-sS", "--noproxy", "*", ...options, `http://${ADDRESS}${path}`];
    return this.#cluster.network.on("client", command);
  }
}
