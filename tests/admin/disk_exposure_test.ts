/**
 * Tests the warnings of `check --host` and `volume create` about other access paths to a backing
 * disk.
 */
import assert from "node:assert/strict";
import { parseFstab, refersTo } from "../../src/admin/host_checks/fstab.ts";
import { MAIN_MODULE, must, run } from "../dataplane/fixtures.ts";
import { deviceTest, type LoopDevice } from "../resource/loop_device.ts";

const PRIVATE_ETC = 'mount -t overlay -o "lowerdir=$0/etc:/etc" overlay /etc && exec "$@"';

/** Runs a program in a mount namespace in which the files of `directory/etc` replace the machine's. */
function isolated({ directory }: LoopDevice, ...command: string[]): ReturnType<typeof run> {
  return run("unshare", ["--mount", "sh", "-c", PRIVATE_ETC, directory, ...command], 120);
}

function writeEtc({ directory }: LoopDevice, name: string, text: string): void {
  const path = `${directory}/etc/${name}`;
  Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true });
  Deno.writeTextFileSync(path, text);
}

/** The output of a command on node a, whose replica is on the loop device. */
async function bascule(loop: LoopDevice, ...args: string[]): Promise<string> {
  const { directory, device } = loop;
  const text = `
    cluster.name = "test"
    cluster.key_file = "${directory}/key"
    cluster.keepalive = "200ms"
    cluster.deadtime = "1s"
    cluster.quorum = "survivor"
    nodes.a.links = ["udp://127.0.0.1:6940"]
    nodes.b.links = ["udp://127.0.0.2:6940"]
    groups.web.resources = ["volume:data"]
    [volumes.data]
    size = "400MiB"
    replicas.a = { disk = "${device}", meta_disk = "${directory}/meta", address = "127.0.0.1:6941" }
    replicas.b = { disk = "${directory}/b", address = "127.0.0.2:6941" }
  `;
  Deno.writeTextFileSync(`${directory}/file`, text);
  const options = ["-c", `${directory}/file`, "--node", "a", "--runtime-dir", directory];
  const program = [Deno.execPath(), "run", "-A", MAIN_MODULE];
  return (await isolated(loop, ...program, ...args, ...options)).output;
}

Deno.test("fstab entries are matched by every kind of identifier", () => {
  const identifiers = {
    ID_FS_UUID_ENC: "5b46",
    ID_FS_LABEL_ENC: "my\\x20data",
    ID_PART_ENTRY_UUID: "5eea",
    ID_PART_ENTRY_NAME: "p\\x20one",
  };
  const matching = [
    'UUID="5b46"',
    "LABEL=my\\040data",
    "PARTUUID=5eea",
    "PARTLABEL='p\\040one'",
    "/dev/disk/by-uuid/5b46",
    "/dev/disk/by-label/my\\x20data",
    "/dev/disk/by-partuuid/5eea",
  ];
  const others = ["#UUID=5b46", "UUID=5eea", "UUID=5b4", "LABEL=my", "ID=", "tmpfs", "host:/srv"];
  const text = [...matching, ...others].map((source) => ` ${source}\t/srv ext4 noauto`).join("\n");
  const found = parseFstab(`${text}\n\nUUID=5b46\n`)
    .filter(({ source }) => refersTo(source, "/nowhere", identifiers));
  assert.deepEqual(found.map(({ line }) => line), [1, 2, 3, 4, 5, 6, 7]);
});

await deviceTest("ext4", "fstab lines and mounts of a backing disk are reported", async (loop) => {
  // Breaks when --keep-data takes over a file system that the next boot mounts outside the cluster.
  const { device, directory, path } = loop;
  await must("e2label", [device, "my data"]);
  const uuid = (await must("blkid", ["-p", "-o", "value", "-s", "UUID", device])).trim();
  Deno.symlinkSync(device, `${directory}/link`);
  const link = `${directory}/link`.replaceAll(" ", "\\040");
  const sources = [`UUID=${uuid}`, "LABEL=my\\040data", device, link, "/dev/nbd0", "LABEL=other"];
  writeEtc(loop, "fstab", sources.map((source) => `${source} /srv ext4 defaults 0 2\n`).join(""));
  const linesIn = (output: string) =>
    [...output.matchAll(/line (\d) of \/etc\/fstab .* Remove the line/g)].map(([, line]) => line);

  const created = await bascule(loop, "volume", "create", "data", "--keep-data");
  assert.deepEqual(linesIn(created), ["1", "2", "3", "4"], created);
  assert.match(created, /created replica \w+ on/);
  await must("mount", [device, path]);
  const checked = await bascule(loop, "check");
  assert.deepEqual(linesIn(checked), ["1", "2", "3", "4"], checked);
  assert.match(checked, /is in use outside bascule: it is mounted on .* Run "umount /);
});

await deviceTest("ext4", "the printed filter hides a backing disk from LVM", async (loop) => {
  writeEtc(loop, "lvm/lvm.conf", `devices { filter = [ "r|.*|" ] }\n`);
  await must("wipefs", ["--all", loop.device]);
  const made = await isolated(loop, "lvm", "pvcreate", "--devices", loop.device, loop.device);
  assert.equal(made.code, 0, made.output);
  const exposed = await bascule(loop, "check");
  const filter = /LVM can activate .*\n +(global_filter = .*)/.exec(exposed)?.[1];
  assert.ok(filter !== undefined, exposed);
  writeEtc(loop, "lvm/lvm.conf", `devices { ${filter} }\n`);
  const hidden = await bascule(loop, "check");
  assert.match(hidden, /: valid; /);
  assert.doesNotMatch(hidden, /LVM/);
}, ["lvm"]);

await deviceTest(
  "ext4",
  "a RAID member is reported until the printed udev rule exists",
  async (loop) => {
    await must("wipefs", ["--all", loop.device]);
    // An md superblock of version 1.2: magic, version, array UUID, its own sector, checksum.
    const words = new Uint32Array(1024);
    Object.assign(words, { 0: 0xa92b4efc, 1: 1, 4: 7, 36: 8 });
    words[54] = words.reduce((sum, word) => sum + word);
    Deno.writeFileSync(
      loop.device,
      new Uint8Array([...new Uint8Array(4096), ...new Uint8Array(words.buffer)]),
    );
    writeEtc(loop, "fstab", "");
    const exposed = await bascule(loop, "check");
    const [, file, rule] = /Add this line to \/etc\/(\S+):\n +(.*"07000000-.*)/.exec(exposed) ?? [];
    assert.ok(file !== undefined && rule !== undefined, exposed);
    writeEtc(loop, file, rule);
    const hidden = await bascule(loop, "check");
    assert.match(hidden, /: valid; /);
    assert.doesNotMatch(hidden, /RAID/);
  },
);
