/** Tests two data planes of which one has a really slow disk. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { long } from "../long.ts";
import { FailingDisk } from "./failing_disk.ts";
import { randomBytes, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

const TOOLS = ["nbdkit", "nbdfuse", "fusermount3", "losetup"];

long((name, test: () => Promise<void>) => toolTest(TOOLS, name, test))(
  "a slow disk is reported until it recovers, and the network is not blamed",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        // Breaks when the replicas do not exchange their times, or a finding is not reported.
        const pair = await Pair.start(rig, { diskB: disk.path, timeout: 10_000 });
        const { a, b } = pair;
        await pair.promote(a);
        await pair.connected();
        await using cleanup = new AsyncDisposableStack();
        const client = cleanup.adopt(
          await NbdConnection.open(a.socket, "data"),
          (it) => it.close(),
        );
        const deadline = performance.now() + 180_000;
        for (const isSlow of [true, false]) {
          while ((b.report.slow?.slowDisk !== undefined) !== isSlow) {
            assert.ok(performance.now() < deadline, b.describe());
            disk.hangs = isSlow;
            const written = client.write(0, randomBytes(4096)).then(() => client.flush());
            await sleep(isSlow ? 1000 : 100);
            disk.hangs = false;
            await written;
          }
        }
        const [raised, cleared] = b.notes.filter(({ rule }) => rule.startsWith("disk-slow"));
        assert.match(raised!.text, /takes \d+ ms on b \(\/dev\/loop\d+\), but [\d.]+ ms on a/);
        assert.equal(cleared?.rule, "disk-slow-cleared");
        assert.ok(a.reports.every(({ slow }) => !slow?.slowDisk && !slow?.degradedPaths));
      }, true)
    ),
);
