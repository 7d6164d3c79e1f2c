/** Attaches, tests and restores encrypted backups with the executable, without any cluster. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { runTrial } from "../../src/backup/attach/trial.ts";
import { BackupView } from "../../src/backup/attach/view.ts";
import { RANGE_BYTES, sumOf } from "../../src/backup/patch.ts";
import { readKey } from "../../src/backup/secrets.ts";
import { formatReplica } from "../dataplane/fixtures.ts";
import { basculeExecutable } from "../executable.ts";
import { testWith } from "../needs.ts";
import { randomImage, test } from "./images.ts";
import { expectBackup, open, save } from "./repositories.ts";

const MOUNTS = ["root", "/dev/fuse", "/dev/loop-control", "mkfs.ext4"];
/** Leaves an image whose only file has been committed to the journal, as after a power failure. */
const CRASHED = `truncate -s 12M live; mkfs.ext4 -q live; mkdir mnt
  unshare -m sh -ec 'mount live mnt; echo precious >mnt/file; sync mnt/file; cp live image'
  dumpe2fs -h image | grep -q needs_recovery`;

interface Machine {
  readonly root: string;
  /** Runs a script in which `backup` names the repository, and returns all of its output. */
  sh(script: string, code?: number): Promise<string>;
  /** Backs up the file `image`. */
  backUp(): Promise<void>;
}

function onMachine(needs: string[], name: string, body: (machine: Machine) => Promise<void>): void {
  testWith("cc", ...needs)(name, async () => {
    const [B, root] = [await basculeExecutable(), await Deno.makeTempDir()];
    const env = { B, FROM: `--from ${root} --key-file key --config none --runtime-dir ${root}` };
    const prelude = `exec 2>&1; backup() { $B backup "$@" $FROM; }
      detach() { $B backup detach data 1 --runtime-dir ${root}; }`;
    const sh = async (script: string, expected = 0) => {
      const args = ["-ec", `${prelude}\n${script}`];
      const { code, stdout } = await new Deno.Command("sh", { args, env, cwd: root }).output();
      const output = new TextDecoder().decode(stdout);
      assert.equal(code, expected, `${script}\n${output}`);
      return output;
    };
    const backUp = async () => {
      await using repository = await open(root, "write", readKey(`${root}/key`));
      await save(repository, await Deno.readFile(`${root}/image`));
    };
    try {
      await sh("$B backup key key");
      await body({ root, sh, backUp });
    } finally {
      await sh(`set +e; umount mnt; [ -L disk ] && losetup -d $(readlink disk)
        [ -d bascule-backup-data-1 ] && detach; rm -r ${root}`);
    }
  });
}

// Breaks when a write reaches the backup, is lost with the cache, or can fill the local disk.
test("a view fetches only what is read, and keeps writes in a bounded overlay", async (root) => {
  await using repository = await open(root);
  const original = randomImage();
  await save(repository, original);
  let fetched = 0;
  const counting = { get: (sum: string) => (fetched++, repository.get(sum)) };
  const limits = { rangesInMemory: 1, rangesInFile: 0, overlayBytes: 4 * 4096 };
  using view = new BackupView(counting, await repository.manifest(1), limits);
  for (const [offset, expected] of [[0, 1], [9000, 1], [RANGE_BYTES, 2], [0, 3]] as const) {
    await view.read(offset, 10);
    assert.equal(fetched, expected);
  }
  const model = original.slice();
  await Promise.all([RANGE_BYTES - 7, 4000, 4050].map((offset) => {
    model.set(randomBytes(100), offset);
    return view.write(offset, model.slice(offset, offset + 100));
  }));
  await assert.rejects(view.write(65536, new Uint8Array(1)), /accepts only 16384 bytes/);
  assert.equal(sumOf(await view.read(0, view.size)), sumOf(model));
  await expectBackup(repository, 1, original);
});

// Breaks when a file cannot be fetched with an ordinary mount, or a detach leaves something behind.
onMachine(
  [...MOUNTS, "nbdcopy", "qemu-io"],
  "an attached backup can be mounted",
  async (machine) => {
    const { sh, backUp } = machine;
    await sh(CRASHED).then(backUp);
    assert.match(await sh("backup attach data 2", 1), /backup 2/);
    assert.match(await sh("mount $(backup attach data 1 --as file) mnt; cat mnt/file"), /precious/);
    assert.match(await sh("detach", 1), /not detached.*busy/);
    await sh(`umount mnt; detach; uri=$(backup attach data 1 --as socket)
    nbdcopy "$uri" - | cmp - image
    qemu-io -f raw -c 'write -P 7 100 1M' -c 'read -P 7 100 1M' "$uri"; detach`);
    assert.doesNotMatch(await sh("ls"), /bascule-backup/);
  },
);

// Breaks when a useless backup passes, or when a check outlives the command.
onMachine(
  MOUNTS,
  "a restore test finds damage, and cleans up when it is killed",
  async (machine) => {
    const { sh, backUp } = machine;
    await sh(CRASHED).then(backUp);
    assert.match(await sh("backup test data"), /recovering journal[^]*backup 1 passed/);
    // The check must not inherit the FUSE connection, or it could never exit after the command is
    // killed.
    assert.doesNotMatch(await sh("backup test data --command 'ls -l /proc/1/fd'"), /fuse/);
    const daemon = 'cp "$BASCULE_MOUNT/file" found; setsid flock lock sh -c "echo >up; sleep 600"';
    await sh(`mkfifo up; $B backup test data --command '${daemon}' $FROM &
    timeout 60 cat up; kill -9 $!; flock -w 60 lock grep precious found`);
    await abortIdleCheck(machine);
    await sh("e2fsck -p image; debugfs -w -R 'clri file' image").then(backUp);
    assert.match(await sh("backup test data", 1), /backup 2 did not pass.*exited with code 4/);
    await sh("head -c 1M /dev/urandom >>image").then(backUp);
    await sh("find data/objects -type f -size +900k -exec truncate -s 99 {} +");
    assert.match(await sh("backup test data --command true", 1), /missing or damaged/);
  },
);

// Breaks when a restore overwrites a disk that is needed, or leaves old data in the holes.
onMachine(MOUNTS, "a restore overwrites only a suitable block device", async (machine) => {
  const { root, sh, backUp } = machine;
  await sh(CRASHED).then(backUp);
  const restore = "backup restore data 1 --to disk";
  await sh("truncate -s 8M backing; ln -s $(losetup -f --show backing) disk");
  assert.match(await sh(`${restore} --yes`, 1), /has 8388608 bytes, but the backup needs/);
  formatReplica(`${root}/backing`, 16 << 20, "0123456789abcdef");
  assert.match(
    await sh(`losetup -c $(readlink disk); ${restore} --yes`, 1),
    /replica of volume data/,
  );
  await sh("blkdiscard -fz disk; mkfs.ext4 -q disk; mount disk mnt; yes | head -c 9M >mnt/old");
  assert.match(await sh(`${restore} --yes`, 1), /is in use/);
  assert.match(await sh(`umount mnt; ${restore} </dev/null`, 2), /nothing was changed/);
  await sh(`${restore} --yes; cmp -n 12M backing image`);
});

// Breaks when the wait for a FUSE request blocks the thread, so that no timeout can expire.
async function abortIdleCheck({ root }: Machine): Promise<void> {
  await using repository = await open(root, "read", readKey(`${root}/key`));
  using view = new BackupView(repository, await repository.manifest(1));
  const limit = new AbortController();
  const failure = await runTrial([{ volume: "data", view, fileSystem: undefined }], {
    command: ["sh", "-c", "echo idle; sleep 60"],
    environment: {},
    onLine: () => setTimeout(() => limit.abort(), 500),
    signal: limit.signal,
  });
  assert.match(failure!, /exited with code 137/);
}
