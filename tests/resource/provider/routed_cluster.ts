/**
 * A cluster whose client is behind a router. The router follows a simulated cloud and offers its API.
 * No namespace has a route out of the test.
 */
import assert from "node:assert/strict";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../../e2e/cluster.ts";
import { must, run } from "../../e2e/network.ts";
import type { Node } from "../../e2e/node.ts";
import { type Cloud, SECRET } from "./cloud.ts";

/** The address that the cloud routes. */
export const ADDRESS = "203.0.113.7";
/** The keys of its `ip` resource, without the provider. */
export const LOCAL = `kind = "ip", address = "${ADDRESS}/32", interface = "eth0"`;
/** The addresses by which the cloud knows the nodes. AWS reserves the first ones of a subnet. */
export const HOSTS = { alpha: "10.88.0.21", beta: "10.88.0.22" } as const;
const ROUTER = "10.88.0.8";
/** The origin of the API. */
export const API = `http://${ROUTER}:8080`;

/** The observations of a test. */
export class Routed {
  constructor(readonly cluster: Cluster, readonly cloud: Cloud) {}

  sh(host: string, script: string): Promise<string> {
    return must(this.cluster.network.on(host, ["sh", "-ec", script]));
  }

  /** Waits until the client gets its page from this node. */
  async serves(node: Node): Promise<void> {
    await this.cluster.waitForOwner(node);
    await this.cluster.until(
      `the client reaches ${node.name}`,
      async () => (await this.get("client", `http://${ADDRESS}:8001/`)).startsWith(node.name),
    );
  }

  async get(host: string, url: string): Promise<string> {
    return (await run(this.cluster.network.on(host, ["curl", "-sm1", "--noproxy", "*", url])))
      .stdout;
  }

  /** Waits until the verdict and the problem codes of the witness match. */
  async reports(expected: RegExp): Promise<void> {
    let line = "";
    await this.cluster.until(`the witness reports ${expected}`, async () => {
      const { verdict, problems = [] } = (await this.cluster.witness.status())?.health ?? {};
      return expected.test(line = [verdict, ...problems.map(({ code }) => code)].join(" "));
    }).catch((error) => assert.fail(`${error}, but it reports ${line}`));
  }

  /** Waits until the API has received this many further requests. */
  requested(count: number): Promise<void> {
    const goal = this.cloud.requests + count;
    return this.cluster.until("the agents send requests", () => this.cloud.requests >= goal);
  }

  /** Makes alpha send a claim, which takes effect only when the result is called. */
  async withholdClaim(): Promise<() => void> {
    const [deliver, before] = [this.cloud.delay("alpha"), this.cloud.claims.length];
    await this.cloud.point("beta");
    await this.cluster.until("alpha claims", () => this.cloud.claims.length > before);
    return deliver;
  }
}

/** Configures the cluster without starting it. Afterwards, no log may contain the credentials. */
export function withRouter(
  cloud: Cloud,
  keys: { readonly provider: (directory: string) => string; readonly resource: string },
  test: (routed: Routed) => Promise<void>,
): Promise<void> {
  return withCluster({ sizeMiB: 8, spare: true }, async (cluster) => {
    const { directory } = cluster.network;
    const routed = new Routed(cluster, cloud);
    const service = [
      "/usr/bin/python3",
      "-SE",
      `${import.meta.dirname}/../../soak/service.py`,
      directory,
      "8001",
    ];
    await Deno.mkdir(`${directory}/traces`);
    cluster.reconfigure(
      [`"${DEADTIME}ms"`, '"3s"'],
      [
        "[groups.web]",
        `[providers.cloud]\ninterval = "1s"\n${keys.provider(directory)}\n[groups.web]`,
      ],
      [
        `"ip:${VIRTUAL_ADDRESS}/24"`,
        `{ ${keys.resource}, provider = "cloud" },
        { kind = "process", name = "web", command = ${JSON.stringify(service)} }`,
      ],
    );
    const end = new AbortController();
    const server = Deno.serve(
      { path: `${directory}/api`, signal: end.signal, onListen() {} },
      cloud.handle,
    );
    try {
      await connect(routed, keys.resource.includes("external"));
      await test(routed);
      for (const node of cluster.nodes) {
        assert.ok(
          !JSON.stringify([node.log, node.journal(), await node.status()]).includes(SECRET),
        );
      }
    } finally {
      cloud.route = () => {};
      end.abort();
      await server.finished;
    }
  });
}

async function connect(routed: Routed, translates: boolean): Promise<void> {
  const { cluster, cluster: { network }, cloud } = routed;
  await routed.sh(
    "spare",
    `ip link add wan type veth peer name wan netns ${network.namespace("client")}
    ip address add 10.88.5.1/24 dev wan; ip link set wan up
    echo 1 >/proc/sys/net/ipv4/ip_forward
    ${Deno.execPath()} run -A --no-config ${import.meta.dirname}/relay.ts \\
      ${ROUTER} 8080 ${network.directory}/api >/dev/null 2>&1 &`,
  );
  await routed.sh(
    "client",
    `ip link set eth0 down; ip address add 10.88.5.2/24 dev wan; ip link set wan up
    ip route add ${ADDRESS} via 10.88.5.1`,
  );
  for (const [node, address] of Object.entries(HOSTS)) {
    await routed.sh(
      node,
      `ip address add ${address}/24 dev eth0; ip route add 10.88.5.0/24 via ${ROUTER}`,
    );
  }
  cloud.route = (to) =>
    routed.sh(
      "spare",
      translates
        ? `nft 'flush ruleset; table ip nat { chain in { type nat hook prerouting priority -100
        ip daddr ${ADDRESS} dnat to ${HOSTS[to!]}; }; }'`
        : `ip route replace ${ADDRESS} via ${HOSTS[to!]}`,
    );
  await cluster.until("the relay listens", async () => await routed.sh("spare", "ss -Hltn") !== "");
}
