/** Tests the detection of disks that look intact but were replaced or restored from an old copy. */
import assert from "node:assert/strict";
import { ChangeDetector } from "../../src/disk/change_detector.ts";
import { openReplicaDisk } from "../../src/disk/replica_disk.ts";
import { ReplicaStateFile } from "../../src/disk/replica_state_file.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { isCachedRange } from "../../src/os/disk/files.ts";
import { formatMetadata } from "../../src/volume/disk/format.ts";
import { MIB, randomBytes, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

Deno.test("an old copy of a replica's disk is refused", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig);
    await pair.promote(pair.a);
    await pair.connected();
    const client = await NbdConnection.open(pair.a.socket, "data");
    await client.write(0, randomBytes(MIB));
    const copy = `${pair.b.disk}.copy`;
    Deno.copyFileSync(pair.b.disk, copy);
    await client.write(0, randomBytes(MIB));
    await client.disconnect();
    await pair.b.worker.close();
    const present = `${pair.b.disk}.present`;
    Deno.renameSync(pair.b.disk, present);
    Deno.renameSync(copy, pair.b.disk);

    pair.startB(true);
    await pair.b.until("it is refused", () => pair.b.fatal !== null);
    assert.match(pair.b.fatal!, /old copy .* volume data .* "bascule health"/);
    assert.equal(pair.b.reports.length, 0);

    Deno.renameSync(present, pair.b.disk);
    pair.startB(true);
    await pair.reported();
    await pair.connected();
    pair.assertSame();
  }));

Deno.test("a replaced data disk with separate metadata is refused until the right one returns", () =>
  withRig((rig) => {
    const size = 4 * MIB;
    const [disk, metaDisk] = [`${rig.directory}/data`, `${rig.directory}/meta`];
    const meta = Deno.openSync(metaDisk, { create: true, write: true });
    const ids = { replicaId: "r", storage: "s", generation: "g", bootId: "b" };
    const made = { volume: "data", size, alExtents: 67, blank: "zero", ...ids } as const;
    for (const { offset, bytes } of formatMetadata(made)) {
      meta.seekSync(offset, Deno.SeekMode.Start);
      meta.writeSync(bytes);
    }
    meta.close();
    const places = { volume: "data", size, alExtents: 67, disk, metaDisk };
    const directories = { state: rig.directory, runtime: rig.directory };
    const detector = new ChangeDetector({ ...places, ...directories, bootId: "b" });
    const open = () =>
      openReplicaDisk(
        places,
        "buffered",
        new ReplicaStateFile(rig.directory, places, false),
        detector,
      );
    const begin = () => {
      const replica = open();
      assert.equal(replica.lostCache, false);
      replica.opened();
      replica.close();
    };
    Deno.writeFileSync(disk, new Uint8Array(size));
    begin();
    begin();

    const memory = new ReplicaStateFile(rig.directory, places, false);
    memory.growing(2 * size);
    assert.deepEqual(memory.sizes, [size, 2 * size], "a crash may leave either size");
    begin();
    assert.deepEqual(memory.sizes, [size]);

    // Keep the old file, so that the new one cannot reuse its inode number.
    const replaced = open();
    Deno.renameSync(disk, `${disk}.old`);
    assert.match(
      replaced.ensureSpace(2 * size, 0)!,
      /data cannot be enlarged to 8388608 bytes: No such/,
    );
    Deno.writeFileSync(disk, new Uint8Array(size));
    replaced.closed(size);
    replaced.close();
    assert.throws(open, /data is not the disk that .*meta describes/);
    Deno.renameSync(`${disk}.old`, disk);
    begin();
    begin();

    const failing = open();
    failing.cacheLost();
    failing.close();
    Deno.readFileSync(disk);
    const again = open();
    assert.equal(again.lostCache, true, "the lost cache must be remembered");
    const { fd } = again.disk;
    assert.ok(!isCachedRange(fd, 0, size), "stale cached pages must be dropped");
    again.opened();
    again.close();
    begin();
    return Promise.resolve();
  }));
