/** Tests the failure of a disk while its group is running. */
import { withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";

e2eTest(
  'with on_io_error = "hand-over", the group leaves a failed disk and can return after its repair',
  ["losetup", "blockdev"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      // Breaks when the group stays on a node whose volume serves no requests.
      const { alpha, beta } = cluster;
      cluster.reconfigure([`protocol = "C"`, `on_io_error = "hand-over"`]);
      const file = `${alpha.directory}/below`;
      await must(["truncate", "-s", "64M", file]);
      const device = (await must(["losetup", "--find", "--show", file])).trim();
      try {
        Deno.symlinkSync(device, alpha.disk);
        await cluster.start();
        const ledger = new Ledger();
        const client = await alpha.nbd();
        await ledger.writeAll(client, blocks(0, 32));
        await must(["blockdev", "--setro", device]);
        await ledger.load(client, blocks(0, 32));
        await client.close();
        await cluster.waitForOwner(beta);
        await must(["blockdev", "--setrw", device]);
        await cluster.waitInSync(beta);
        await must(alpha.command("move", "web", "alpha"));
        const again = await alpha.nbd();
        await ledger.verify(again);
        await again.disconnect();
      } finally {
        await must(["blockdev", "--setrw", device]);
        await must(["losetup", "--detach", device]);
      }
    }),
);
