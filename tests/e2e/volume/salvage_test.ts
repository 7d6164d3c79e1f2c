/** The last replica has a bad sector, and the administrator saves the rest. */
import assert from "node:assert/strict";
import { SICK_DISK_NEEDS, SickDisk } from "../../dataplane/sick_disk.ts";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { addStores, refused, waitForStores } from "../snapshots.ts";

const AT = 9 << 20;
const NAMED = new RegExp(`unreadable: ${AT} to ${AT + 4095}`);

// Breaks when a bad sector is taken for a dropped snapshot, or a command conceals the loss.
e2eTest(
  "a bad sector costs a backup one block",
  SICK_DISK_NEEDS,
  () =>
    withCluster({ sizeMiB: 16 }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      await using cleanup = new AsyncDisposableStack();
      const disk = cleanup.use(await SickDisk.attach(`${alpha.directory}/medium`, 32 << 20));
      cleanup.defer(() => alpha.discard());
      Deno.symlinkSync(disk.path, alpha.disk);
      Deno.mkdirSync(`${directory}/vault`);
      addStores(cluster, 'size = "32MiB"', "[volumes.data.backup]", `to = "${directory}/vault"`);
      await cluster.start();
      await waitForStores(cluster, alpha);
      await beta.stop();
      await cluster.until(
        "alpha is alone",
        async () => (await alpha.volume())?.upToDate.length === 1,
      );
      disk.breakSector(AT);
      disk.dropCache();
      await refused(alpha, "backup run data", NAMED);
      await refused(alpha, "backup run data --salvage", NAMED);
      await refused(alpha, `backup restore data 1 --to ${directory}/image`, NAMED);
      for (const verb of ["list", "verify"]) {
        assert.match((await alpha.bascule("backup", verb, "data")).stdout, NAMED);
      }
      const client = cleanup.adopt(await alpha.nbd(), (it) => it.close());
      await client.write(AT, new Uint8Array(4096));
      await must(alpha.command("backup", "run", "data"));
    }),
);
