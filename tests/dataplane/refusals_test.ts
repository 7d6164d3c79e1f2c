/** Tests the errors for disks and addresses that cannot be used. */
import assert from "node:assert/strict";
import { metadataSize } from "../../src/volume/disk/layout.ts";
import { formatReplica, MIB, must, type ReplicaOptions, Rig, run, withRig } from "./fixtures.ts";
import { testUnless, whyNot } from "../needs.ts";

async function refusal(rig: Rig, options: ReplicaOptions): Promise<string> {
  const replica = rig.start({ keepDisk: true, ...options });
  await replica.until("an answer", () => replica.fatal !== null || replica.ready !== null);
  assert.equal(replica.ready, null, "the Worker started although it should have failed");
  return replica.fatal!;
}

function sparse(path: string, size: number, content: [number, Uint8Array][] = []): string {
  const file = Deno.openSync(path, { create: true, write: true });
  file.truncateSync(size);
  for (const [offset, bytes] of content) {
    file.seekSync(offset, Deno.SeekMode.Start);
    file.writeSync(bytes);
  }
  file.close();
  return path;
}

const WHOLE = 64 * MIB + metadataSize(64 * MIB, "auto");
const text = (value: string) => new TextEncoder().encode(value);

Deno.test("a missing disk is refused with the command that creates it", () =>
  withRig(async (rig) => {
    assert.match(await refusal(rig, {}), /a\.img does not exist\. .*bascule volume create/);
  }));

Deno.test("a directory is refused as a disk", () =>
  withRig(async (rig) => {
    const said = await refusal(rig, { disk: rig.directory });
    assert.match(said, /neither a regular file nor a block device/);
  }));

Deno.test("a disk that is too small is refused with the required size", () =>
  withRig(async (rig) => {
    const disk = sparse(`${rig.directory}/small`, 64 * MIB);
    const said = await refusal(rig, { disk });
    assert.match(
      said,
      new RegExp(`has ${64 * MIB} bytes, but volume data needs ${WHOLE}.*Enlarge`),
    );
  }));

/** Kernels before 6.15 cannot create such a loop device. */
const LARGE_SECTORS = 'f=$(mktemp); trap \'rm "$f"\' EXIT; truncate -s 1M "$f"; ' +
  'losetup -d "$(losetup --find --show --sector-size 16384 "$f")"';

testUnless(
  whyNot(["root", "losetup"], [LARGE_SECTORS, "loop devices with sectors of 16 KiB"]),
  "direct I/O is refused on a disk whose sectors are larger than 4 KiB",
  () =>
    withRig(async (rig) => {
      const image = `${rig.directory}/large.img`;
      formatReplica(image, 64 * MIB);
      const args = ["--find", "--show", "--sector-size", "16384", image];
      const { code, stdout } = await run("losetup", args);
      assert.equal(code, 0);
      const disk = stdout.trim();
      try {
        const said = await refusal(rig, { disk, io: "direct" });
        assert.match(said, /has sectors of 16384 bytes, .* Set io = "buffered"/);
      } finally {
        await must("losetup", ["--detach", disk]);
      }
    }),
);

Deno.test("a disk without metadata is refused with the command that creates it", () =>
  withRig(async (rig) => {
    const disk = sparse(`${rig.directory}/empty`, WHOLE);
    assert.match(await refusal(rig, { disk }), /no metadata.*volume create/);
  }));

Deno.test("a disk with foreign content is refused, and the content is named", () =>
  withRig(async (rig) => {
    const ext4 = sparse(`${rig.directory}/ext4`, WHOLE, [[0x438, Uint8Array.of(0x53, 0xef)]]);
    assert.match(
      await refusal(rig, { disk: ext4 }),
      /ext4 holds an ext2, ext3 or ext4 file system/,
    );
    const luks = sparse(`${rig.directory}/luks`, WHOLE, [[0, Uint8Array.fromHex("4c554b53babe")]]);
    assert.match(await refusal(rig, { disk: luks }), /a LUKS container.*Correct the disk/);
  }));

Deno.test("a replica whose metadata is not at the configured size is refused", () =>
  withRig(async (rig) => {
    const disk = `${rig.directory}/other`;
    formatReplica(disk, 64 * MIB);
    Deno.truncateSync(disk, 4 * WHOLE);
    const said = await refusal(rig, { disk, size: 128 * MIB });
    assert.match(said, /no metadata|was made for/);
  }));

Deno.test("a disk that another Worker has locked is refused until that Worker ends", () =>
  withRig(async (rig) => {
    const first = await rig.serve();
    const said = await refusal(rig, { node: "b", disk: first.disk });
    assert.match(said, /a\.img is in use by another process/);
    // The first Worker is unaffected, and unlocks the disk when it ends.
    assert.equal(first.fatal, null);
    await first.worker.close();
    const second = rig.start({ node: "b", disk: first.disk, keepDisk: true });
    await second.until("ready", () => second.ready !== null);
  }));

Deno.test("a Worker whose replication port is in use fails and releases its disk", () =>
  withRig(async (rig) => {
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    try {
      const { port } = listener.addr as Deno.NetAddr;
      formatReplica(`${rig.directory}/a.img`, 64 * MIB);
      const said = await refusal(rig, { port });
      assert.match(said, new RegExp(`bind 127.0.0.1:${port}: EADDRINUSE`));
      // The failed Worker must have unlocked the disk.
      const again = rig.start({ keepDisk: true });
      await again.until("ready", () => again.ready !== null);
    } finally {
      listener.close();
    }
  }));

Deno.test("a regular file at the export's path causes an error and is not replaced", () =>
  withRig(async (rig) => {
    Deno.writeTextFileSync(`${rig.directory}/a.sock`, text("mine").toHex());
    const replica = rig.start();
    await replica.until("ready", () => replica.ready !== null);
    replica.worker.sendCommand({
      type: "promote",
      epoch: 1,
      version: 1,
      lineage: "l",
      record: { generation: "g", upToDate: ["r"] },
    });
    await replica.until("a refusal", () => replica.fatal !== null);
    assert.match(replica.fatal!, /a\.sock.*not a socket/);
    assert.equal(Deno.readTextFileSync(`${rig.directory}/a.sock`), text("mine").toHex());
  }));
