/** Pushes changes of the heartbeat times and of the quorum mode while a client writes. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { longIf } from "../../long.ts";
import { type Cluster, DEADTIME, withCluster } from "../cluster.ts";
import { Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";

function waitForOk(cluster: Cluster): Promise<void> {
  return cluster.until(
    "no problem remains",
    async () => (await cluster.beta.status())?.health?.verdict === "OK",
  );
}

async function addWitness(cluster: Cluster, mode: string): Promise<void> {
  const { beta, witness, network, configuration } = cluster;
  const links = ([0, 1] as const).map((n) => `udp://${network.address("witness", n)}:6940`);
  const pair = Deno.readTextFileSync(configuration).replace(/^(quorum|fence).*\n/gm, "");
  Deno.writeTextFileSync(
    configuration,
    `${pair}[nodes.witness]\nwitness = true\nlinks = ${JSON.stringify(links)}\n`,
  );
  // The command waits only briefly for a new node, so the test must not race the witness against it.
  assert.match((await beta.bascule("config", "push")).stdout, /still waiting for witness/);
  assert.equal((await beta.status())!.quorum.mode, mode);
  witness.start();
  for (const node of [...cluster.nodes, witness]) {
    await cluster.until(`${node.name} counts three votes`, async () => {
      const { mode, votes, have } = (await node.status())?.quorum ?? {};
      return mode === "majority" && votes === 3 && have === true;
    });
  }
}

async function changeDeadtime(cluster: Cluster, from: number, to: number): Promise<void> {
  const { alpha, beta, witness } = cluster;
  cluster.reconfigure([`deadtime = "${from}ms"`, `deadtime = "${to}ms"`]);
  assert.doesNotMatch(await must(alpha.command("config", "push")), /restart/);
  await cluster.until(
    "all voters have stored the time",
    () =>
      [alpha, beta, witness].every(({ state }) =>
        Deno.readTextFileSync(`${state}/hold`) === `${to}\n`
      ),
  );
}

for (const pair of ["fencing", "survivor"] as const) {
  longIf(pair === "survivor", e2eTest)(
    `${pair}: a pair gains a witness and changes deadtime without an interruption`,
    [],
    () =>
      withCluster({ pair, sizeMiB: 8 }, async (cluster) => {
        const { alpha, beta, witness } = cluster;
        await using _cleanup = { [Symbol.asyncDispose]: () => witness.discard() };
        await cluster.createVolumes();
        for (const node of cluster.nodes) node.start();
        await cluster.waitForOwner(alpha);
        await cluster.waitInSync(alpha);
        const [ledger, client, logged] = [new Ledger(), await alpha.nbd(), alpha.log.length];
        let isOver = false;
        const write = async () => {
          for (let block = 0; !isOver; await sleep(20)) await ledger.write(client, block++ % 1024);
        };
        const change = async () => {
          await addWitness(cluster, pair);
          await changeDeadtime(cluster, DEADTIME, 4000);
          await changeDeadtime(cluster, 4000, 3000);
          await waitForOk(cluster);
        };
        await Promise.all([write(), change().finally(() => isOver = true)]).finally(() =>
          client.close()
        );
        assert.doesNotMatch(alpha.log.slice(logged), /lease-lost|resource-stop|agent-started/);

        await alpha.powerCut();
        await cluster.waitForOwner(beta);
        const reader = await beta.nbd();
        await ledger.verify(reader).finally(() => reader.close());
        assert.deepEqual(cluster.fences, []);
      }),
  );
}
