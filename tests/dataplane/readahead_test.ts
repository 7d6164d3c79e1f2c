/** Tests the kernel's readahead on a disk that has had read errors. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { FailingDisk, PIECE } from "./failing_disk.ts";
import { must, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

// Breaks when the kernel reads one page at a time for as long as the replica stays open.
toolTest(
  ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
  "long reads are not divided into pages after read errors",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        await must("losetup", ["--direct-io=on", disk.path]);
        const pair = await Pair.start(rig, { diskA: disk.path, timeout: 20_000 });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        const stat = `/sys/block/${disk.path.replace("/dev/", "")}/stat`;
        const requests = () => parseInt(Deno.readTextFileSync(stat));
        try {
          await must("blockdev", ["--flushbufs", disk.path]);
          disk.fail();
          for (let n = 1; n <= 8; n++) await client.read(4 * n * PIECE, 4096);
          disk.repair();
          const before = requests();
          await client.read(128 * PIECE, 8 * PIECE);
          const used = requests() - before;
          assert.ok(used > 0 && used < 256, `${used} requests for 512 pages`);
        } finally {
          await client.close();
          await pair.a.worker.close();
        }
      }, true)
    ),
);
