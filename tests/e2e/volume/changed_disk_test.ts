/** Backing disks that are mounted and written while their agent is down. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

/** The first block that the ledger uses. A file system occupies the 4 MiB before it. */
const BEHIND = 1024;

/** Does what a line in fstab does at a boot, and writes a file. */
function mountAndWrite({ disk, directory }: Node): Promise<string> {
  const script = 'mkdir -p "$1" && mount -o loop "$0" "$1" && date +%N >>"$1/note" && umount "$1"';
  return must(["unshare", "--mount", "sh", "-c", script, disk, `${directory}/outside`]);
}

e2eTest(
  "a changed disk is repaired from the other replica, or waits until an operator accepts it",
  ["mkfs.ext4", "mount", "unshare", "losetup"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      // Breaks when both replicas are UpToDate although they differ.
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      const image = `${alpha.directory}/image`;
      await must(["mkfs.ext4", "-q", "-b", "1024", image, "4M"]);
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await client.write(0, Deno.readFileSync(image));
      const changes = (node: Node) => node.journal().filter(({ rule }) => rule === "disk-changed");

      await beta.kill();
      await mountAndWrite(beta);
      beta.start();
      await cluster.until("beta notices the change", () => changes(beta).length > 0);
      await cluster.waitForSameData();
      await cluster.waitInSync(alpha);

      await beta.stop();
      await ledger.writeAll(client, blocks(BEHIND, 32));
      await client.disconnect();
      await alpha.stop();
      await mountAndWrite(alpha);
      for (const node of [alpha, beta]) node.start();
      const advice =
        /on alpha was used outside bascule[^]*On alpha, run: bascule volume accept data/;
      await cluster.until("the witness shows what to do", async () => {
        const { stdout } = await witness.bascule("status");
        return advice.test(stdout);
      });
      assert.notEqual((await alpha.group())?.state, "running");
      const forced = await alpha.bascule("volume", "promote", "data", "--force", "--yes");
      assert.match(forced.stderr, /run "bascule volume accept data" on alpha first/);
      await must(alpha.command("volume", "accept", "data", "--yes"));
      await cluster.waitForOwner(alpha);
      await cluster.waitInSync(alpha);
      assert.ok(await cluster.sameData());
      const again = await alpha.nbd();
      await ledger.verify(again);
      await again.disconnect();
      assert.deepEqual([changes(alpha).length, changes(beta).length], [1, 1]);
    }),
);

long(e2eTest)(
  "a volume that is defined again does not overwrite a disk that was used without it",
  ["mkfs.ext4", "mount", "unshare", "losetup"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      // Breaks when the replica that nobody has touched counts as the newer one.
      const { alpha, configuration } = cluster;
      await cluster.start();
      const image = `${alpha.directory}/image`;
      await must(["mkfs.ext4", "-q", "-b", "1024", image, "4M"]);
      const client = await alpha.nbd();
      await client.write(0, Deno.readFileSync(image));
      await client.disconnect();

      const original = Deno.readTextFileSync(configuration);
      const without = original.replace(/^\[volumes\.[^]*?(?=^\[groups)/m, "");
      Deno.writeTextFileSync(configuration, without.replace(/"volume:data",/, ""));
      await must(alpha.command("config", "push"), 60_000);
      await cluster.until("the disk is released", async () => {
        return (await run(["flock", "--nonblock", alpha.disk, "true"])).code === 0;
      });
      await mountAndWrite(alpha);
      const dataOf = ({ disk }: Node) => Deno.readFileSync(disk).subarray(0, 4 * 1024 * 1024);
      const written = dataOf(alpha);

      Deno.writeTextFileSync(configuration, original);
      const { code, stderr } = await run(alpha.command("config", "push"), 120_000);
      assert.notEqual(code, 0);
      assert.match(stderr, /changed outside bascule/);
      assert.deepEqual(dataOf(alpha), written);
    }),
);
