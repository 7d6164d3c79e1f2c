/** Tests a Worker whose thread the kernel blocks in a buffered write to a hung disk. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { FailingDisk, writePieces } from "./failing_disk.ts";
import { MIB, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
  "a Worker that is blocked in the kernel is abandoned if the peer can take over",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        // The long timeout postpones the periodic superblock update, which comes after twice that
        // time. If it hung first, the engine would pass later writes to kernel threads, and the
        // Worker would not block.
        const times = { diskTimeout: 12_000, timeout: 120_000 };
        const pair = await Pair.start(rig, { diskA: disk.path, ...times });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        let answered = false;
        try {
          // Put all extents into the activity log first. A hung log write would likewise keep the
          // Worker from blocking.
          await writePieces(client, 0, 200);
          await client.flush();
          disk.cache = 4 * MIB;
          disk.hangs = true;
          const writes = writePieces(client, 0, 200).then(() => answered = true, () => {});
          await pair.a.until("the Worker is abandoned", () => pair.a.fatal !== null, 40_000);
          assert.ok(pair.a.report.unresponsive, "the hung disk was reported in the meantime");
          assert.match(pair.a.fatal!, /is blocked in the kernel/);
          assert.equal(answered, false);
          // When the thread resumes, it must end without acknowledging the writes.
          disk.hangs = false;
          await writes;
          assert.equal(answered, false);
        } finally {
          disk.hangs = false;
          await client.close().catch(() => {});
        }
      }, true)
    ),
);
