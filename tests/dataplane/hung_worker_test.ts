/** A thread of a volume that the kernel stops, as it does to who writes to a disk that hangs. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { FailingDisk, writePieces } from "./failing_disk.ts";
import { MIB, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
  "a data plane that the kernel holds is given up when another node can go on",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        // Twice `timeout` after the session began a mark goes to the superblock. Should the disk be silent by
        // then, the thread leaves its writes to others, and is not stopped.
        const times = { diskTimeout: 12_000, timeout: 120_000 };
        const pair = await Pair.start(rig, { diskA: disk.path, ...times });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        let answered = false;
        try {
          // The activity log has all extents from here on: a new one would wait for the disk, and the
          // thread, which others write for while the disk does nothing, would not be stopped itself.
          await writePieces(client, 0, 200);
          await client.flush();
          disk.cache = 4 * MIB;
          disk.silent = true;
          const writes = writePieces(client, 0, 200).then(() => answered = true, () => {});
          await pair.a.until("it is given up", () => pair.a.fatal !== null, 40_000);
          assert.ok(pair.a.report.unresponsive, "the hung disk was reported in the meantime");
          assert.match(pair.a.fatal!, /is blocked in the kernel/);
          assert.equal(answered, false);
          // When the kernel lets it go it ends, and answers nobody.
          disk.silent = false;
          await writes;
          assert.equal(answered, false);
        } finally {
          disk.silent = false;
          await client.close().catch(() => {});
        }
      }, true)
    ),
);
