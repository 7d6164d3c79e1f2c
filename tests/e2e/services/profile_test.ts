/** Tests with real agents that a service is recognized by its profile, however it was started. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { lives } from "../../resource/fixtures.ts";
import { LONG_DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, run } from "../network.ts";

/** Like BIND, this server drops its privileges itself, and shares its port with any other copy. */
const SERVER = `
import os, socket, sys
server = socket.create_server(("", int(sys.argv[2])), reuse_port=True)
os.setgid(1); os.setuid(1)
print(flush=True)
while True:
    with server.accept()[0] as client: client.send(sys.argv[1].encode())
`;
const server = (
  answer: string,
  port = 53,
) => ["/usr/bin/python3", "-Sc", SERVER, answer, `${port}`];

e2eTest(
  "a copy that was started by hand never serves, and another instance is left alone",
  ["python3"],
  () =>
    withCluster({
      sizeMiB: 8,
      deadtime: LONG_DEADTIME,
      resources: [
        `{ kind = "process", name = "dns", command = ${JSON.stringify(server("current"))} }`,
      ],
    }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      await using started = new AsyncDisposableStack();
      const byHand = async (...words: Parameters<typeof server>) => {
        const [program = "", ...args] = network.on("beta", server(...words));
        const child = started.use(new Deno.Command(program, { args, stdout: "piped" }).spawn());
        const reader = child.stdout.getReader();
        await reader.read();
        await reader.cancel();
        return child.pid;
      };
      const ask = `for i in {1..20}; do cat </dev/tcp/${VIRTUAL_ADDRESS}/53; echo; done | sort -u`;
      const answers = async () => (await run(network.on("client", ["bash", "-c", ask]))).stdout;
      const explain = async () => (await beta.bascule("explain", "--verbose")).stdout;
      await cluster.start();
      await cluster.until("beta has the profile", async () => /tcp \*:53/.test(await explain()));
      assert.match(await explain(), /observed on alpha[^]*users +daemon\n/);

      await cluster.until("beta stores it", () => existsSync(`${beta.state}/profiles.json`));

      // Breaks when only the status of the resource recognizes a copy.
      const [copy, instance] = [await byHand("outdated"), await byHand("local", 5353)];
      await cluster.until(
        "the copy is reported",
        async () => (await alpha.bascule("health")).stdout.includes(`pid ${copy} `),
      );
      assert.ok(lives(copy));
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      assert.ok(!lives(copy));
      await cluster.until("the service answers", async () => await answers() === "current\n");

      // Breaks when only a start looks for copies, or the real service is taken for one.
      const late = await byHand("outdated");
      await cluster.until("the copy beside the service is killed", () => !lives(late));
      assert.equal(await answers(), "current\n");
      assert.ok(lives(instance));
      assert.ok(beta.journal().every(({ text }) => !/dns.*(exited|failed)/.test(text)));
    }),
);
