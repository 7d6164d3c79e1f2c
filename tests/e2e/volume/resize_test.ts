/** Tests growing a volume with clients connected, and while one node is down. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";

const MIB = 1 << 20;

e2eTest(
  "a volume grows on both nodes while clients write, and nothing that was acknowledged is lost",
  ["cmp"],
  () =>
    withCluster({ sizeMiB: 64 }, async (cluster) => {
      // Breaks when relocating the metadata loses information, or a replica is written beyond its
      // end.
      const { alpha, beta } = cluster;
      await cluster.start();
      const ledger = new Ledger();
      const before = await alpha.nbd();
      const load = ledger.load(before, blocks(15_000, 1384));
      cluster.reconfigure(["64MiB", "96MiB"]);
      const said = await must(alpha.command("volume", "resize", "data"));
      assert.match(said, /data: the size is now 96MiB\. .* see the new size when they reconnect/);
      await cluster.until("beta says so", async () => (await beta.volume())?.size === 96 * MIB);
      const after = await alpha.nbd();
      assert.deepEqual([before.info.size, after.info.size], [64 * MIB, 96 * MIB]);
      await ledger.writeAll(after, blocks(24_000, 100));
      await cluster.until("the first client has written much", () => ledger.acknowledged > 1000);
      await before.disconnect();
      await load;

      // The next resize is requested while beta is down, so it must wait. When beta restarts, its
      // replica is smaller than the configured size.
      assert.equal(await beta.stop(), 0);
      cluster.reconfigure(["96MiB", "128MiB"]);
      const waits = await alpha.bascule("volume", "resize", "data");
      assert.equal(waits.code, 1);
      assert.match(waits.stderr, /will grow when beta is connected/);
      await ledger.writeAll(after, blocks(100, 50));
      beta.start();
      await cluster.until("both have grown", async () => {
        const sizes = [(await alpha.volume())?.size, (await beta.volume())?.size];
        return sizes.every((size) => size === 128 * MIB);
      });
      await after.disconnect();
      await cluster.waitInSync(alpha);

      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      const last = await beta.nbd();
      assert.equal(last.info.size, 128 * MIB);
      await ledger.verify(last);
      await ledger.writeAll(last, blocks(32_000, 100));
      await alpha.powerOn();
      await cluster.waitInSync(beta);
      await last.flush();
      await last.disconnect();
      await must(["cmp", `--bytes=${128 * MIB}`, alpha.disk, beta.disk]);

      cluster.reconfigure(["128MiB", "64MiB"]);
      const shrinks = await beta.bascule("volume", "resize", "data");
      assert.equal(shrinks.code, 1);
      assert.match(shrinks.stderr, /a volume cannot shrink/);
    }),
);
