import assert from "node:assert/strict";
import { createReplica } from "../../src/disk/volume_create.ts";
import { readReplica } from "../../src/disk/volume_inspect.ts";
import { OffsiteCopy } from "../../src/backup/offsite/copy.ts";
import { runCli } from "../../src/cli/cli.ts";
import { loadCommands } from "../../src/cli/commands.ts";
import { offsiteImageAt } from "../../src/backup/offsite/adoption.ts";
import { parseConfig } from "../../src/config/parse.ts";
import type { VolumeConfig } from "../../src/config/types.ts";
import { readMetadata } from "../../src/volume/disk/format.ts";
import { metadataSize } from "../../src/volume/disk/layout.ts";
import { encodeSuperblock } from "../../src/volume/disk/superblock.ts";

const MIB = 1 << 20;
const SIZE = 64 * MIB;
const META = metadataSize(SIZE, "auto");
const HOW = { force: false, keepData: false };

function withDirectory(test: (directory: string) => void | Promise<void>): () => Promise<void> {
  return async () => {
    const directory = Deno.makeTempDirSync({ prefix: "bascule-create-" });
    try {
      await test(directory);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  };
}

function toml(directory: string, metaDisk?: string): string {
  const meta = metaDisk === undefined ? "" : `, meta_disk = "${metaDisk}"`;
  return `
[cluster]
name = "test"
key_file = "${directory}/key"
keepalive = "200ms"
deadtime = "1s"
quorum = "majority"
[paths]
state = "${directory}/state"
runtime = "${directory}/run"
[nodes.a]
links = ["udp://127.0.0.1:6940"]
[nodes.b]
links = ["udp://127.0.0.2:6940"]
[nodes.w]
witness = true
links = ["udp://127.0.0.3:6940"]
[volumes.data]
size = "64MiB"
export = "unix:${directory}/run/data.sock"
[volumes.data.replicas]
a = { disk = "${directory}/disk", address = "127.0.0.1:6941"${meta} }
b = { disk = "${directory}/disk-b", address = "127.0.0.2:6941" }
[groups.g]
prefer = ["a"]
resources = ["volume:data"]
`;
}

function volumeIn(directory: string, metaDisk?: string): VolumeConfig {
  const { config, problems } = parseConfig(toml(directory, metaDisk), "test.toml");
  if (config === undefined) throw new Error(JSON.stringify(problems));
  return config.volumes[0]!;
}

function writeInto(path: string, offset: number, bytes: Uint8Array): void {
  const file = Deno.openSync(path, { write: true, create: true });
  file.seekSync(offset, Deno.SeekMode.Start);
  file.writeSync(bytes);
  file.close();
}

Deno.test(
  "a new backing file is sparse and has valid metadata",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    const created = createReplica(volume, "a", HOW);
    assert.equal(created.newFile, true);
    assert.equal(created.blank, "zero");
    const info = Deno.statSync(`${directory}/disk`);
    assert.equal(info.size, SIZE + META);
    assert.ok(info.blocks! * 512 < 8 * MIB, "it is not sparse");
    assert.equal(info.mode! & 0o777, 0o600);
    const region = Deno.readFileSync(`${directory}/disk`).subarray(SIZE);
    const { superblock, damage } = readMetadata(region, { volume: "data", size: SIZE });
    assert.deepEqual(damage, []);
    assert.equal(superblock.replicaId, created.replicaId);
    assert.equal(superblock.clean, true);
    const shown = readReplica(volume, "a");
    assert.equal(shown.replicaId, created.replicaId);
    assert.equal(shown.state, "Consistent");
  }),
);

Deno.test(
  "the disk may be a symbolic link to a file",
  withDirectory((directory) => {
    Deno.writeFileSync(`${directory}/elsewhere`, new Uint8Array(0));
    Deno.symlinkSync(`${directory}/elsewhere`, `${directory}/disk`);
    createReplica(volumeIn(directory), "a", HOW);
    assert.equal(Deno.statSync(`${directory}/elsewhere`).size, SIZE + META);
  }),
);

Deno.test(
  "two new replicas have the same generation but different ids",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    createReplica(volume, "a", HOW);
    createReplica(volume, "b", HOW);
    const [a, b] = [readReplica(volume, "a"), readReplica(volume, "b")];
    assert.equal(a.generation, b.generation);
    assert.notEqual(a.replicaId, b.replicaId);
  }),
);

Deno.test(
  "an existing replica is replaced only with --force, and the error identifies it",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    const first = createReplica(volume, "a", HOW);
    const again = () => createReplica(volume, "a", HOW);
    assert.throws(
      again,
      new RegExp(`already holds a replica of volume data \\(id ${first.replicaId}.*--force`),
    );
    assert.throws(
      () => createReplica(volume, "a", { ...HOW, keepData: true }),
      /already holds a replica of volume data/,
    );
    assert.equal(readReplica(volume, "a").replicaId, first.replicaId);
    const second = createReplica(volume, "a", { ...HOW, force: true });
    assert.notEqual(second.replicaId, first.replicaId);
    assert.equal(readReplica(volume, "a").replicaId, second.replicaId);
  }),
);

Deno.test(
  "existing data and file systems are not overwritten without --force",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    const disk = `${directory}/disk`;
    const cases: [string, number, Uint8Array, RegExp][] = [
      [
        "one byte far inside",
        40 * MIB + 5,
        Uint8Array.of(1),
        /holds data\. .*--keep-data.*--force/,
      ],
      ["ext4", 0x438, Uint8Array.of(0x53, 0xef), /holds an ext2, ext3 or ext4 file system/],
      ["xfs", 0, new TextEncoder().encode("XFSB"), /holds an XFS file system/],
      ["swap", 4086, new TextEncoder().encode("SWAPSPACE2"), /holds swap space/],
    ];
    for (const [what, offset, bytes, expected] of cases) {
      writeInto(disk, offset, bytes);
      const before = Deno.readFileSync(disk);
      assert.throws(() => createReplica(volume, "a", HOW), expected, what);
      assert.deepEqual(Deno.readFileSync(disk), before, what);
      Deno.removeSync(disk);
    }
  }),
);

Deno.test(
  "--force erases the previous content of a backing file",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    writeInto(`${directory}/disk`, 10 * MIB, new Uint8Array(MIB).fill(5));
    const created = createReplica(volume, "a", { ...HOW, force: true });
    assert.equal(created.blank, "zero");
    const data = Deno.readFileSync(`${directory}/disk`).subarray(0, SIZE);
    assert.ok(data.every((byte) => byte === 0));
  }),
);

Deno.test(
  "--keep-data requires an existing disk and preserves every byte of it",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    const keep = { ...HOW, keepData: true };
    assert.throws(() => createReplica(volume, "a", keep), /does not exist/);
    const data = new Uint8Array(SIZE - 5000).map((_, index) => index * 7);
    Deno.writeFileSync(`${directory}/disk`, data);
    const created = createReplica(volume, "a", keep);
    assert.equal(created.blank, "no");
    assert.equal(readReplica(volume, "a").blank, "no");
    const now = Deno.readFileSync(`${directory}/disk`);
    assert.deepEqual(now.subarray(0, data.length), data);
    assert.ok(now.subarray(data.length, SIZE).every((byte) => byte === 0));
  }),
);

Deno.test(
  "--keep-data refuses to overwrite data with metadata, but works with a meta_disk",
  withDirectory((directory) => {
    const data = new Uint8Array(SIZE + 2 * MIB).fill(9);
    Deno.writeFileSync(`${directory}/disk`, data);
    const keep = { ...HOW, keepData: true };
    assert.throws(
      () => createReplica(volumeIn(directory), "a", keep),
      /after byte 67108864, which the metadata would overwrite\. .*meta_disk/,
    );
    const volume = volumeIn(directory, `${directory}/meta`);
    createReplica(volume, "a", keep);
    assert.deepEqual(Deno.readFileSync(`${directory}/disk`), data);
    assert.equal(Deno.statSync(`${directory}/meta`).size, META);
    assert.equal(readReplica(volume, "a").blank, "no");
    assert.throws(() => createReplica(volume, "a", keep), /meta already holds a replica/);
  }),
);

Deno.test(
  "a failed creation leaves no new file and changes no existing one",
  withDirectory((directory) => {
    Deno.writeTextFileSync(`${directory}/meta`, "somebody's notes");
    const volume = volumeIn(directory, `${directory}/meta`);
    assert.throws(() => createReplica(volume, "a", HOW), /the meta_disk \S+meta holds data/);
    assert.throws(() => Deno.statSync(`${directory}/disk`), Deno.errors.NotFound);
    assert.equal(Deno.readTextFileSync(`${directory}/meta`), "somebody's notes");
    assert.throws(
      () => createReplica(volume, "w", HOW),
      /no replica on w\. Run this command on a and b/,
    );
    const nowhere = volumeIn(`${directory}/missing`);
    assert.throws(() => createReplica(nowhere, "a", HOW), /mkdir -p .*missing/);
  }),
);

// A library that is loaded during a test counts as a leak.
await loadCommands(["volume"]);

Deno.test(
  '"volume create" creates a replica only once, and "volume status" finds it',
  withDirectory(async (directory) => {
    const file = `${directory}/bascule.toml`;
    Deno.writeTextFileSync(file, toml(directory));
    const bascule = (...args: string[]) => runCli(["-c", file, "--node", "a", ...args]);
    assert.equal(await bascule("volume", "status"), 1);
    assert.equal(await bascule("volume", "create", "data"), 0);
    assert.equal(await bascule("volume", "create", "data"), 1);
    assert.equal(await bascule("volume", "create", "nothing"), 2);
    assert.equal(await bascule("volume", "status"), 0);
    assert.equal(await bascule("volume", "status", "data", "--json"), 0);
    assert.equal(await bascule("volume", "status", "nothing"), 2);

    const disk = `${directory}/disk`;
    const region = Deno.readFileSync(disk).subarray(SIZE);
    const { superblock, sequence } = readMetadata(region, { volume: "data", size: SIZE });
    const alone = { ...superblock, upToDate: [superblock.replicaId] };
    writeInto(disk, SIZE, encodeSuperblock(alone, sequence + 1));
    const { isTerminal } = Deno.stdin;
    Deno.stdin.isTerminal = () => false;
    assert.equal(await bascule("volume", "create", "data", "--force"), 2, "it cannot prompt");
    Deno.stdin.isTerminal = isTerminal;
    assert.equal(readReplica(volumeIn(directory), "a").replicaId, superblock.replicaId);
    assert.equal(await bascule("volume", "create", "data", "--force", "--yes"), 0);
    assert.equal(await bascule("volume", "create", "data", "--force"), 0, "no data is lost");
  }),
);

Deno.test(
  "--keep-data keeps a copy of the other replica's disk, but marks it Inconsistent",
  withDirectory((directory) => {
    const volume = volumeIn(directory);
    createReplica(volume, "a", HOW);
    const data = Deno.openSync(`${directory}/disk`, { write: true });
    data.writeSync(new Uint8Array(512).fill(9));
    data.close();
    Deno.copyFileSync(`${directory}/disk`, `${directory}/disk-b`);

    assert.throws(() => createReplica(volume, "b", HOW), /already holds a replica of volume data/);
    const made = createReplica(volume, "b", { force: false, keepData: true });
    assert.equal(made.copied, true);
    const { replicaId, blank, state } = readReplica(volume, "b");
    assert.deepEqual({ blank, state }, { blank: "no", state: "Inconsistent" });
    assert.notEqual(replicaId, readReplica(volume, "a").replicaId);
    assert.equal(Deno.readFileSync(`${directory}/disk-b`)[511], 9);
    // The replica now belongs to b, so it is no longer treated as a copy.
    assert.throws(
      () => createReplica(volume, "b", { force: false, keepData: true }),
      /already holds a replica of volume data/,
    );
  }),
);

for (const external of [false, true]) {
  // Breaks when a drill prevents the real recovery, or an outdated size cuts off the only copy.
  Deno.test(
    `a finished off-site image can become a replica once per update (${
      external ? "meta_disk" : "internal"
    })`,
    withDirectory((directory) => {
      const plain = volumeIn(directory, external ? `${directory}/meta` : undefined);
      const replicas = plain.replicas.map((each) => ({ ...each, disk: `${directory}/data.img` }));
      const adopt = (node: string) =>
        createReplica({ ...plain, replicas }, node, { ...HOW, keepData: true, offsiteImageAt });
      const update = (size: number) => {
        using copy = new OffsiteCopy(directory, "data", true);
        copy.reset();
        copy.begin({
          id: "0123456789abcdef",
          name: "s",
          kind: "offsite",
          at: 1,
          frozen: false,
          size,
        });
        copy.commit(0, true);
      };
      const finish = () => {
        using copy = new OffsiteCopy(directory, "data", false);
        copy.finish();
      };
      update(SIZE);
      assert.throws(() => adopt("a"), /Run "bascule offsite finish data /);
      for (const node of ["a", "a", "b"]) {
        update(SIZE);
        finish();
        assert.equal(adopt(node).copied, false);
        finish();
        assert.throws(() => adopt(node), /replace its metadata and keep the data, add --force/);
      }
      update(SIZE + MIB);
      finish();
      assert.throws(() => adopt("a"), /an off-site copy of 68157440 bytes/);
    }),
  );
}
