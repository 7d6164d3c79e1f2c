/** `bascule update` with real agents and ssh. Reboots are tested in the lab. */
import assert from "node:assert/strict";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import { withOwnFiles } from "../own_files.ts";

e2eTest(
  "an update stops where its command fails, continues there, and has one switchover",
  ["ssh", "sshd"],
  () =>
    withCluster({ deadtime: LONG_DEADTIME }, async (cluster) => {
      const { alpha, beta, witness, network: { directory } } = cluster;
      const ssh = await withOwnFiles(cluster);
      for (const { name, directory } of cluster.nodes) {
        Deno.writeTextFileSync(`${directory}/etc/name`, `${name}\n`);
      }
      await cluster.start();
      await cluster.until("all is healthy", async () =>
        (await alpha.status())?.health?.verdict === "OK");
      const command = `cd ${directory}; tee -a order <etc/name; test ! -e etc/broken`;
      const update = (...more: string[]) =>
        alpha.bascule("update", "--run", command, "--watch=1s", ssh, ...more);
      const order = () =>
        Deno.readTextFileSync(`${directory}/order`).trim().split("\n");

      assert.equal(
        (await update("--dry-run")).stdout,
        "witness (witness): run the command\nbeta (passive node): run the command\n" +
          "alpha (active node): switch its groups over, run the command\n",
      );
      Deno.writeTextFileSync(`${beta.directory}/etc/broken`, "");
      const failed = await update("--yes");
      assert.equal(failed.code, 1);
      assert.match(failed.stdout, /^witness\| witness$/m);
      assert.match(failed.stderr, /exited with code 1 on beta\.\n.* the step "run" of beta/);
      await cluster.waitForOwner(alpha);
      const second = await witness.bascule("update", "--run", "true", ssh, "--yes");
      assert.match(second.stderr, /nothing was changed:\n.*beta is in standby/s);

      Deno.removeSync(`${beta.directory}/etc/broken`);
      const { code, stdout, stderr } = await update("--yes");
      assert.equal(code, 0, stdout + stderr);
      assert.match(stdout, /Watching the groups on beta for 1 s/);
      assert.deepEqual(order(), ["witness", "beta", "beta", "alpha"]);
      const { health, groups: [web] } = (await alpha.status())!;
      assert.deepEqual([health?.verdict, web?.owner, web?.epoch], ["OK", "beta", 2]);
      assert.doesNotMatch((await update("--dry-run")).stdout, /already updated/);
    }),
);
