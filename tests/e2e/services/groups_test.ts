/** Tests groups that are added or changed by a push, or stopped by an administrator. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";

const sleeper = (name: string, seconds: number) =>
  `{ kind = "process", name = "${name}", command = ["/bin/sleep", "${seconds}"] }`;

e2eTest(
  "a push adds a group and changes a resource, and a stopped group serves only its volume on either node",
  [],
  () =>
    withCluster({ resources: [sleeper("app", 86400)] }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      const say = async (...words: string[]) => {
        const { code, stdout, stderr } = await witness.bascule(...words);
        assert.equal(code, 0, stderr);
        return stdout;
      };
      await cluster.start();
      const { epoch } = (await alpha.group())!;
      Deno.writeTextFileSync(
        cluster.configuration,
        Deno.readTextFileSync(cluster.configuration).replace("86400", "86399") +
          `\n[groups.batch]\nnever_with = ["web"]\nresources = [${sleeper("batch", 86398)}]\n`,
      );
      const told = await say("config", "push");
      assert.match(told, /web: alpha keeps volume:data.*; restarts process:app/);
      assert.match(told, /batch is new: process:batch will start/);
      const batch = async () => (await beta.status())?.groups[1]?.resources[0]?.state;
      await cluster.until("batch runs on beta", async () => await batch() === "running");
      assert.equal((await alpha.group())!.epoch, epoch);

      assert.match(
        await say("stop", "web"),
        /web is stopped.*\nThe volumes of web remain available on alpha/,
      );
      cluster.reconfigure(["86399", "86397"]);
      assert.match(await say("config", "push"), /web is not running and will use the new/);
      const up = (await alpha.group())!.resources.filter(({ state }) => state !== "stopped");
      assert.deepEqual(up.map(({ id }) => id), ["volume:data"]);
      assert.match(await say("status"), /An administrator stopped the group/);
      await cluster.waitInSync(alpha);
      await alpha.stop();
      await cluster.until("beta serves the volume", async () =>
        (await beta.volume())?.role === "Primary");
      assert.equal(await batch(), "running");
      assert.match(
        (await beta.bascule("start", "web")).stderr,
        /batch would be left without a node/,
      );
      assert.equal(await say("start", "web", "--force"), "web is running on beta\n");
      assert.equal(await batch(), "stopped");
    }),
);
