/** Tests the common practice of replacing a dead server with a clone of the surviving one. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

const RECORD = 4096;

e2eTest(
  "a cloned server cannot take over until its disk has been made a separate replica",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      const record = new Uint8Array(RECORD).fill(7);
      const write = async (at: number) => {
        const client = await alpha.nbd();
        await client.write(at, record);
        await client.flush();
        await client.disconnect();
      };
      await cluster.start();
      await cluster.waitForOwner(alpha);
      await cluster.waitInSync(alpha);
      await beta.kill();
      // This write completes once beta has left the in-sync set, so the clone is made from the
      // state after that.
      await write(0);
      await Deno.remove(beta.state, { recursive: true });
      await must(["cp", "-a", alpha.state, beta.state]);
      await must(["cp", "--sparse=always", alpha.disk, beta.disk]);
      await write(RECORD);
      beta.start();
      await cluster.until(
        "beta says what its disk holds",
        async () => /a copy of the replica of alpha/.test((await beta.volume())?.failure ?? ""),
      );

      // beta cannot form a majority with the witness until it has stored the group's record.
      await cluster.until("beta votes", () => {
        const votes = Deno.readTextFileSync(`${beta.state}/voter.log`);
        return Promise.resolve(/"accept","register":"group:web"/.test(votes));
      });

      await alpha.kill();
      await cluster.until(
        "beta says that it cannot take over",
        async () => /beta has no replica of volume data/.test((await beta.group())?.reason ?? ""),
      );
      alpha.start();
      await cluster.waitForOwner(alpha);

      const made = await beta.bascule("volume", "create", "data", "--keep-data");
      assert.equal(made.code, 0, made.stderr);
      assert.match(made.stdout, /a copy of the other replica; only differing blocks are resynced/);
      await cluster.waitInSync(alpha);
      await alpha.kill();
      await cluster.waitForOwner(beta);
      const client = await beta.nbd();
      assert.deepEqual(await client.read(RECORD, RECORD), record);
      await client.disconnect();
    }),
);
