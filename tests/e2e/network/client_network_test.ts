/** Faults of the client network and of the service, judged by what a client receives. */
import assert from "node:assert/strict";
import { metricsText } from "../../../src/status/metrics/text.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";

const URL = `http://${VIRTUAL_ADDRESS}:8080/`;
/** Answers with the name of its node. A request for /503 or /200 sets the status from then on. */
const SERVER = `
import http.server as h, os, socketserver as s
class Handler(h.BaseHTTPRequestHandler):
  status = 200
  def log_message(*_): pass
  def do_GET(self):
    Handler.status = int(self.path[1:] or Handler.status)
    self.send_response(Handler.status); self.end_headers()
    self.wfile.write(os.environ["BASCULE_NODE"].encode())
s.TCPServer.allow_reuse_address = True
s.ThreadingTCPServer(("", 8080), Handler).serve_forever()`;
const OPTIONS = {
  group: [`endpoint = "${URL}"`],
  resources: [
    `{ kind = "process", name = "www", command = ${
      JSON.stringify(["/usr/bin/python3", "-c", SERVER])
    } }`,
  ],
};

function servedBy(cluster: Cluster, node: string, path = ""): Promise<void> {
  const curl = cluster.network.on("client", ["curl", "--noproxy", "*", "-sm1", URL + path]);
  return cluster.until(`${node} serves the client`, async () => (await run(curl)).stdout === node);
}

async function allReport(cluster: Cluster, verdict: string, id?: string): Promise<void> {
  for (const node of cluster.nodes) {
    await cluster.until(`${node.name} reports ${verdict} ${id}`, async () => {
      const { health } = await node.status() ?? {};
      return health?.verdict === verdict && (!id || health.problems.some((it) => it.id === id));
    });
  }
}

e2eTest("a client is served after a pulled cable, and the outages are measured", [
  "curl",
  "python3",
], () =>
  withCluster(OPTIONS, async (cluster) => {
    const { alpha, beta, witness, network } = cluster;
    await cluster.start();
    await allReport(cluster, "OK");

    await network.plug("alpha", false, [0]);
    await servedBy(cluster, "beta");
    await allReport(cluster, "DEGRADED", "client-network-down:alpha:eth0");
    assert.match(
      (await beta.bascule("move", "web", "alpha")).stderr,
      /alpha has no carrier on eth0/,
    );
    assert.equal((await witness.status())!.health!.failover[0]!.ready, false);
    await network.plug("alpha", true, [0]);
    await allReport(cluster, "OK");

    const epoch = await cluster.epoch(beta);
    await servedBy(cluster, "beta", "503");
    await allReport(cluster, "DOWN", "endpoint-down:web");
    assert.match(await must(beta.command("status")), /HTTP\s+status\s+503[^]*web: availability \d/);
    await servedBy(cluster, "beta", "200");
    await allReport(cluster, "OK");
    assert.equal(await cluster.epoch(beta), epoch, "an endpoint moves nothing");
    await cluster.until(
      "both outages are logged",
      () => alpha.journal().filter(({ rule }) => rule === "endpoint-outage").length >= 2,
    );
    assert.match(metricsText((await alpha.status())!), /endpoint_availability_ratio\S+ 0\.\d/);
    assert.doesNotMatch(await must(witness.command("drill", "web", "--yes")), /not be measured/);

    await must(network.on("alpha", ["ip", "link", "set", "eth0", "down"]));
    await allReport(cluster, "DEGRADED", "client-network-down:alpha:eth0");
    await network.plug("beta", false, [0]);
    await allReport(cluster, "DOWN", "client-network-down:beta:eth0");
  }));
