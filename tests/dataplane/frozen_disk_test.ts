/** A replica on a frozen file system, which completes reads but no writes. */
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sh, testWhere } from "../shell.ts";
import { allowDetach, SIZE } from "./failing_disk.ts";
import { formatReplica, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

testWhere(
  "which root mkfs.ext4 fsfreeze losetup; losetup --find",
  "a disk that completes only reads is given up after disk_timeout",
  async (dir) => {
    // Breaks when the reads of any program keep a disk in use on which all writes hang.
    await sh(dir, "mkdir disk; mkfs.ext4 -q image 256M; mount -o loop image disk");
    try {
      await withRig(async (rig) => {
        const diskA = `${dir}/disk/replica`;
        formatReplica(diskA, SIZE);
        const pair = await Pair.start(rig, {
          diskA,
          io: "direct",
          diskTimeout: 3000,
          timeout: 60_000,
        });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        await client.write(0, new Uint8Array(4096).fill(1), { fua: true });
        await sh(dir, "fsfreeze -f disk");
        const reader = setInterval(() => client.read(0, 4096).catch(() => {}), 100);
        try {
          await Promise.all([
            client.write(1 << 20, new Uint8Array(4096).fill(2)),
            pair.a.until("the peer's disk is used", () => pair.a.report.throughPeer),
          ]);
        } finally {
          clearInterval(reader);
          await sh(dir, "fsfreeze -u disk");
          await client.close();
        }
      });
    } finally {
      await sh(dir, "umount -l disk");
    }
  },
);
