/**
 * Tests the refusal of a second agent, a missing disk, a disk with existing data, and an old copy
 * of a disk.
 */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must, run } from "../network.ts";

e2eTest(
  "a second agent on the same state directory is refused, and the first does not notice",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when two agents can write to the same voter log.
      const { alpha } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      const second = await alpha.bascule("run");
      assert.equal(second.code, 1);
      const [first = ""] = second.stderr.split("\n");
      assert.match(first, /Only one agent can use a state directory\. Stop the other agent/);
      assert.ok(first.includes(alpha.state), first);
      const elsewhere = `${alpha.directory}/other`;
      const third = await run(
        alpha.command("run").map((word) => word === alpha.state ? elsewhere : word),
      );
      assert.equal(third.code, 1);
      assert.match(third.stderr, /agent\.sock/);
      assert.ok(!third.stderr.includes("volume data"), "it touches no disk");
      const client = await alpha.nbd();
      const ledger = new Ledger();
      await ledger.writeAll(client, blocks(0, 32));
      await ledger.verify(client);
      await client.disconnect();
      await cluster.waitForOwner(alpha);
      assert.equal(await cluster.epoch(alpha), epoch);
    }),
);

e2eTest(
  "unsuitable disks are refused with a reason, and a running agent opens a valid one when it appears",
  ["mkfs.ext4", "losetup"],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when existing data is overwritten, or a disk that appears later needs a restart.
      const { alpha, beta, nodes } = cluster;
      for (const node of nodes) node.start();
      await cluster.until("the agents say what to do", () =>
        [alpha, beta].every((node) =>
          node.journal().some(({ rule, text }) =>
            rule === "volume-failed" && text.includes("bascule volume create")
          )
        ));
      const status = await alpha.volume();
      assert.equal(status?.disk, "Diskless");
      assert.match(status?.failure ?? "", /does not exist/);

      const refused = async (words: RegExp) => {
        const outcome = await alpha.bascule("volume", "create", "data");
        assert.equal(outcome.code, 1, outcome.stdout);
        assert.match(outcome.stderr, words);
      };
      // A disk with an existing file system.
      await must(["truncate", "-s", "128M", alpha.disk]);
      await must(["mkfs.ext4", "-q", "-F", alpha.disk]);
      const untouched = await must(["sha256sum", alpha.disk]);
      await refused(/ext4.*--keep-data.*--force/);
      assert.equal(await must(["sha256sum", alpha.disk]), untouched);
      Deno.removeSync(alpha.disk);

      // A device that is too small.
      const small = `${alpha.directory}/small`;
      await must(["truncate", "-s", "8M", small]);
      const device = (await must(["losetup", "--find", "--show", small])).trim();
      try {
        Deno.symlinkSync(device, alpha.disk);
        await refused(/has 8388608 bytes, but volume data needs \d+/);
      } finally {
        await must(["losetup", "--detach", device]);
      }
      Deno.removeSync(alpha.disk);

      for (const node of nodes) {
        assert.ok(await node.alive());
      }
      await cluster.createVolumes();
      const owner = await cluster.waitForAnyOwner();
      await cluster.waitInSync(owner);
      const again = await alpha.bascule("volume", "create", "data");
      assert.equal(again.code, 1, "never over a replica in use");
      assert.match(again.stderr, /in use|locked|another/);
      await cluster.waitInSync(owner);
    }),
);

e2eTest(
  "an old copy of a disk is refused until an administrator forces its promotion",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when the advice in the status destroys the last copy, or does not work.
      const { alpha, beta } = cluster;
      await cluster.start();
      const ledger = new Ledger();
      const early = await alpha.nbd();
      await ledger.writeAll(early, blocks(0, 32));
      await early.disconnect();
      assert.equal(await beta.stop(), 0);
      const copy = `${beta.directory}/copy`;
      Deno.copyFileSync(beta.disk, copy);
      beta.start();
      await cluster.waitInSync(alpha);
      const late = await alpha.nbd();
      await late.write(cluster.size / 2, new Uint8Array(4096).fill(1));
      await late.disconnect();

      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      assert.equal(await beta.stop(), 0);
      Deno.copyFileSync(copy, beta.disk);
      beta.start();
      const failure = async () => (await beta.volume())?.failure ?? "";
      await cluster.until(
        "the copy is refused",
        async () => (await failure()).includes("old copy"),
      );
      assert.match(
        await failure(),
        /"bascule health" for the remedies.*"Continuing from old copies of both disks"/,
      );
      const promote = ["volume", "promote", "data", "--force", "--yes"];
      const closed = await beta.bascule(...promote);
      assert.match(closed.stderr, /data on \w+ is not open\. Run "bascule status"/);
      await must(beta.command("volume", "create", "data", "--keep-data", "--force"));
      await cluster.until("it is open", async () => (await beta.volume())?.disk === "Outdated");
      await must(beta.command(...promote));
      await cluster.waitForOwner(beta);
      const client = await beta.nbd();
      await ledger.verify(client);
      await client.disconnect();
    }),
);
