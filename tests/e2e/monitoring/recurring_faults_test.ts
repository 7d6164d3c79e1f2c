/** Faults that a running group hides are reported by real agents, and their remedies end them. */
import assert from "node:assert/strict";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

/** Waits until the witness reports a problem, and runs the command of its remedy. */
async function clear(cluster: Cluster, id: string): Promise<void> {
  const reported = async () =>
    (await cluster.witness.status())!.health!.problems.find((each) => each.id === id);
  await cluster.until(`${id} is reported`, async () => await reported() !== undefined);
  const { node, command } = (await reported())!.remedies[0]!.steps.at(-1)!;
  const [program, ...args] = command!.split(" ");
  assert.equal(program, "bascule");
  await must(cluster.nodes.find(({ name }) => name === node)!.command(...args));
  await cluster.until(`${id} has ended`, async () => await reported() === undefined);
}

const SERVICE = `{ kind = "process", name = "serve", command = ["sh", "-c", ` +
  `"until rm TRIGGER 2>/dev/null; do sleep 0.1; done; exit 1"] }`;

e2eTest(
  "repeated crashes of a service and of an agent are problems until their remedies are run",
  [],
  () =>
    withCluster({ sizeMiB: 16, resources: [SERVICE] }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const trigger = `${network.directory}/crash`;
      cluster.reconfigure(["TRIGGER", trigger]);
      await cluster.start();
      for (const crashes of [1, 2, 3]) {
        await Deno.writeTextFile(trigger, "");
        await beta.kill();
        beta.start();
        await cluster.until("the service and the agent are running again", async () => {
          const service = (await alpha.group())!.resources.find(({ kind }) => kind === "process")!;
          return service.state === "running" && service.recentRestarts === crashes &&
            (await beta.status())?.crashes === crashes;
        });
      }
      await cluster.waitInSync(alpha);
      await clear(cluster, "agent-unstable:beta");
      await clear(cluster, "resource-unstable:web:alpha:process:serve");
    }),
);
