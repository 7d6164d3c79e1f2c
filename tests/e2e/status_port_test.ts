/** Tests the responses to load balancers and browsers before, during and after a failover. */
import assert from "node:assert/strict";
import { withCluster } from "./cluster.ts";
import { e2eTest, must, type Network } from "./network.ts";

const STATUS = `[status]\nlisten = "0.0.0.0:6940"\nallow = ["10.88.0.100"]\n[groups.web]\n`;
const ASK = `
const answer = await fetch(Deno.args[0], { signal: AbortSignal.timeout(2000) }).then(
  async (response) => response.status + " " + await response.text(),
  () => "no answer",
);
console.log(answer.trim());
`;

/** Requests a URL from `host`, and returns the status code and the body. */
async function ask(network: Network, host: string, url: string): Promise<string> {
  const command = [Deno.execPath(), "eval", "--quiet", ASK, url];
  return (await must(network.on(host, command))).trim();
}

e2eTest(
  "pushing [status] opens the status port, and only one node at a time reports that it runs the group",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a load balancer is directed to a passive node, or cannot find the active node.
      const { alpha, beta, witness, network } = cluster;
      const web = (node: { readonly name: string }) =>
        ask(network, "client", `http://${network.address(node.name, 0)}:6940/health/groups/web`);
      await cluster.start();
      assert.equal(await web(alpha), "no answer");

      cluster.reconfigure(["[groups.web]\n", STATUS]);
      const pushed = await must(alpha.command("config", "push"));
      assert.match(pushed, /^ {2}status\.listen was not set, becomes "0\.0\.0\.0:6940"$/m);
      await cluster.until("alpha answers", async () => await web(alpha) !== "no answer");
      assert.equal(await web(alpha), "200 web is running on alpha");
      await cluster.until("beta answers", async () => await web(beta) !== "no answer");
      assert.equal(await web(beta), "503 web is running on alpha, not on beta");
      const own = `http://${network.address("alpha", 0)}:6940/health`;
      await cluster.until(
        "alpha is healthy",
        async () => await ask(network, "client", own) === "200 alpha is healthy (3 of 3 votes)",
      );
      assert.equal(await ask(network, "witness", own), "no answer", "it is not in allow");

      await alpha.powerCut();
      const heard: string[] = [];
      await cluster.until("beta says that it runs the group", async () => {
        heard.push(await web(beta));
        return heard.at(-1) === "200 web is running on beta";
      });
      assert.ok(heard.slice(0, -1).every((answer) => answer.startsWith("503 ")), heard.join("\n"));
      assert.equal(await web(alpha), "no answer");
      const page = `http://${network.address("witness", 0)}:6940/`;
      await cluster.until(
        "the witness's page says that alpha is unreachable",
        async () => /alpha is unreachable/.test(await ask(network, "client", page)),
      );

      await alpha.powerOn();
      await cluster.waitInSync(beta);
      const back = "503 web is running on beta, not on alpha";
      await cluster.until("alpha knows who runs it", async () => await web(alpha) === back);
      assert.equal(await witness.stop(), 0, "an open port does not keep an agent from ending");
    }),
);
