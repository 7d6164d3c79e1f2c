/** Scripts that hang must not hang the cluster. */
import assert from "node:assert/strict";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";

/** A command that hangs if the file `hang-start` or `hang-stop` exists in the runtime directory. */
function script(verb: "start" | "stop"): string[] {
  const line = `[ ! -e "$BASCULE_RUNTIME_DIR/hang-${verb}" ] || sleep 7654321`;
  return ["sh", "-c", line];
}

const RESOURCE = `{ kind = "command", name = "app", start = ${JSON.stringify(script("start"))}, ` +
  `stop = ${JSON.stringify(script("stop"))}, start_timeout = "3s", stop_timeout = "3s", ` +
  `restarts = 0 }`;

function hang(node: Node, verb: "start" | "stop"): void {
  Deno.mkdirSync(`${node.directory}/run`, { recursive: true });
  Deno.writeTextFileSync(`${node.directory}/run/hang-${verb}`, "");
}

e2eTest(
  "a hung start script moves the group to the other node, and is reported if it hangs on both",
  [],
  () =>
    withCluster({ deadtime: LONG_DEADTIME, resources: [RESOURCE] }, async (cluster) => {
      // Breaks when a timeout does not kill a script, or a failed group is retried forever or not
      // reported.
      const { alpha, beta, nodes } = cluster;
      hang(alpha, "start");
      await cluster.createVolumes();
      for (const node of nodes) node.start();
      await cluster.waitForOwner(beta);
      await cluster.until(
        "beta says why alpha does not",
        async () => /command:app/.test((await beta.group())?.failed?.alpha ?? ""),
      );
      assert.ok(await alpha.alive());
      await cluster.waitInSync(beta);

      hang(beta, "start");
      await cluster.until("a move to the banned node is refused", async () => {
        return (await beta.bascule("move", "web", "alpha")).code === 1;
      });
      const cleanup = await beta.bascule("cleanup", "web");
      assert.equal(cleanup.code, 0, cleanup.stderr);
      // Once the group leaves beta, no node can start it.
      await beta.bascule("move", "web", "alpha");
      await cluster.until("both nodes say why they cannot run it", async () => {
        const group = await alpha.group();
        return group !== null && group.state !== "running" &&
          /command:app/.test(group.failed?.alpha ?? "") &&
          /command:app/.test(group.failed?.beta ?? "");
      });
      for (const node of nodes) assert.ok(await node.alive());

      for (const node of [alpha, beta]) Deno.removeSync(`${node.directory}/run/hang-start`);
      assert.equal((await alpha.bascule("cleanup", "web")).code, 0);
      await cluster.waitForAnyOwner();
    }),
);

e2eTest(
  "a hung stop script is killed, and the group still moves",
  [],
  () =>
    withCluster({ deadtime: LONG_DEADTIME, resources: [RESOURCE] }, async (cluster) => {
      // Breaks when the stop gives up before the volume is demoted, so that no node can take over.
      const { alpha, beta } = cluster;
      await cluster.start();
      hang(alpha, "stop");
      const epoch = await cluster.epoch(alpha);
      assert.equal((await beta.bascule("standby", "alpha")).code, 0);
      await cluster.waitForOwner(beta);
      assert.ok(await cluster.epoch(beta) > epoch);
      assert.ok(await alpha.alive());
      await cluster.until("alpha is Secondary", async () => {
        return (await alpha.volume())?.role === "Secondary";
      });
      await cluster.waitInSync(beta);
    }),
);
