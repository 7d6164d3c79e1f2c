/** The copy of an origin's directories and its way back, with the real rsync and real file systems. */
import assert from "node:assert/strict";
import { inspectReplica } from "../../../src/admin/apply/host/disk_facts.ts";
import { prepareDisk } from "../../../src/admin/apply/host/disk_work.ts";
import { dissolveReplica } from "../../../src/admin/apply/host/dissolution.ts";
import { inspectOriginals, openCopies } from "../../../src/admin/apply/host/origin/inspection.ts";
import { whyExported } from "../../../src/admin/apply/host/origin/nfs_exports.ts";
import {
  EarlyCopy,
  finishCopy,
  markAdoption,
  returnData,
} from "../../../src/admin/apply/host/origin/transfer.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { configOf } from "../../config/sample.ts";
import { long } from "../../long.ts";
import { sh, testWhere } from "../../shell.ts";

const NEEDS = "which rsync python3 mkfs.ext4; losetup --find && unshare --mount --pid --fork true";

/** Prints everything about the files below the current directory that a copy must preserve. */
const DESCRIBE = `python3 -SE -c '
import hashlib, os, stat
first = {}
for path in sorted(p for top in ("one", "two [2]") for d, _, names in os.walk(top)
                   for p in [d] + [os.path.join(d, name) for name in names]):
    s = os.lstat(path)
    content = stat.S_ISREG(s.st_mode) and hashlib.md5(open(path, "rb").read()).hexdigest()
    attributes = [(a, os.getxattr(path, a)) for a in sorted(os.listxattr(path, follow_symlinks=False))]
    print(ascii((path, oct(s.st_mode), s.st_uid, s.st_gid, s.st_mtime_ns, content, attributes,
                 first.setdefault(s.st_ino, path), s.st_blocks < 100)))'`;

const FILL = `mkdir -p one/inner 'two [2]'; chown 1234:567 one; chmod 2750 one; chmod 1777 two*
echo linked >one/link; ln one/link two*/; echo before >one/same; echo gone >one/gone
truncate -s 4M one/sparse; mkfifo one/fifo; ln -s /nowhere one/symlink; : >"$(printf 'one/\\377\\n*')"
python3 -SE -c '
import os, socket, struct
socket.socket(socket.AF_UNIX).bind("one/socket")
os.setxattr("one/same", "user.word", b"value")
entries = [(1, 7, -1), (2, 5, 4321), (4, 5, -1), (16, 5, -1), (32, 0, -1)]
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
os.setxattr("one", "system.posix_acl_default", acl)
os.setxattr("one/link", "system.posix_acl_access", acl)'`;

/** Overwrites a file, and restores its size and its time. */
const rewrite = (word: string) =>
  `time=$(stat -c %y one/same); echo ${word} >one/same; touch -d "$time" one/same`;

function originIn(dir: string, binds = ["one", "two [2]"], size = "16MiB") {
  const mounts = binds.map((it) =>
    `{ kind = "mount", path = "${dir}/${it}", bind = "${dir}/root/x/${it}" }`
  );
  const config = configOf(`cluster.name = "web"
    paths.state = "${dir}/state"
    nodes.a.links = ["udp://192.0.2.1:6940"]
    nodes.b.links = ["udp://192.0.2.2:6940"]
    nodes.c.links = ["udp://192.0.2.3:6940"]
    groups.web = { origin = "a", resources = ["volume:data", "mount:${dir}/root", ${mounts}] }
    [volumes.data]
    size = "${size}"
    replicas.a = { disk = "${dir}/disk", address = "192.0.2.1:6941" }`);
  const [volume, transfer] = [config.volumes[0]!, { config, node: "a", volume: "data" }];
  const bare = { ...config, volumes: [], groups: [] };
  const facts = async () => {
    const replica = await inspectReplica(config, volume, volume.replicas[0]!);
    return (await inspectOriginals(config, "a", [replica], null))[0]!;
  };
  return {
    format: () => prepareDisk(config, volume, "a", { action: "format", files: 10 }),
    adopt: () => prepareDisk(config, volume, "a", { action: "adopt" }),
    dissolve: () => dissolveReplica(config, volume, "a"),
    mark: (isAdopted: boolean) => markAdoption(transfer, isAdopted),
    resume: () => returnData({ ...transfer, config: bare }, () => {}),
    finish: () => finishCopy(transfer, () => {}),
    giveBack: () => returnData(transfer, () => {}),
    begin: () => new EarlyCopy(transfer),
    async copy() {
      const copy = new EarlyCopy(transfer);
      while (copy.progress() !== null) await pause(20);
    },
    facts,
    flaws: async () => (await facts()).flaws.join("\n"),
    open: () => openCopies(bare),
    onVolume: (script: string) =>
      sh(
        dir,
        `mkdir -p view; unshare -m sh -e <<'END'\nmount disk view; (cd view/x; ${script})\numount view\nEND
        while losetup -j disk | grep -q .; do sleep 0.02; done`,
      ),
  };
}

function copyTest(name: string, body: (dir: string) => Promise<void>): void {
  testWhere(NEEDS, name, async (dir) => {
    await sh(dir, `mkdir root; ${FILL}`);
    await body(dir).finally(() => sh(dir, "chattr -fi one two* root || :"));
  });
}

// Breaks when a pass trusts sizes and times, or when the way back restores the originals as they were.
copyTest("a copy and its way back preserve every property and every write", async (dir) => {
  const origin = originIn(dir);
  await origin.format();
  await origin.copy();
  await assert.rejects(origin.adopt(), /has changed since the plan/);
  await sh(dir, `${rewrite("change")}; rm one/gone; ln one/same two*/`);
  const before = await sh(dir, DESCRIBE);
  await origin.finish();
  assert.equal(await origin.onVolume(DESCRIBE), before);
  assert.equal(await sh(dir, "ls -A one; stat -c %a one.before-bascule"), "700\n");
  await assert.rejects(origin.finish(), /has changed since the plan/);
  await assert.rejects(origin.copy(), /has changed since the plan/);

  assert.deepEqual((await origin.open()).map((it) => [it.disk, it.layout.length]), [[
    `${dir}/disk`,
    3,
  ]]);
  await assert.rejects(origin.format(), /has changed since the plan/);

  await origin.adopt();
  await assert.rejects(origin.giveBack(), /the originals stay aside/);
  origin.dissolve();
  await origin.onVolume(`rm two*/same; ${rewrite("served")}; rm one/fifo; echo new >../top`);
  const served = await origin.onVolume(DESCRIBE);
  await origin.giveBack();
  assert.equal(await sh(dir, DESCRIBE), served);
  assert.equal(await sh(dir, "ls root; ls -d *.before-bascule || :"), "top\n");
  assert.deepEqual(await origin.open(), []);
});

// Breaks when the return needs the rejected configuration, or overwrites data that may be newer.
copyTest("a copy returns without the configuration of its volume", async (dir) => {
  const origin = originIn(dir);
  await origin.format();
  await origin.finish();
  origin.mark(true);
  await assert.rejects(origin.resume(), /cannot be returned/);
  origin.mark(false);
  await sh(dir, "chattr -fi one || :; mv -T one.before-bascule/one one");
  await assert.rejects(origin.resume(), /cannot be returned/);
  await assert.rejects(origin.giveBack(), /may be newer than the volume/);
  await sh(dir, "mv -T one one.before-bascule/one");
  await origin.onVolume(rewrite("served"));
  await origin.resume();
  assert.equal(await sh(dir, "cat one/same"), "served\n");
});

// Breaks when a page that is already dirty takes further writes without a new ctime.
long(copyTest)("a write through a memory mapping reaches the copy", async (dir) => {
  const origin = originIn(dir);
  const script = `import mmap, os
file = os.open("one/same", os.O_RDWR); pages = mmap.mmap(file, 0); pages[0] = 49
print(flush=True); input(); pages[0] = 50`;
  const options = { cwd: dir, stdin: "piped", stdout: "piped" } as const;
  const writer = new Deno.Command("python3", { args: ["-SEc", script], ...options }).spawn();
  const input = writer.stdin.getWriter();
  try {
    for await (const _ of writer.stdout) break;
    await origin.format();
    await origin.copy();
    await assert.rejects(origin.finish(), /\(python3\) would keep using the original files/);
    await input.write(Uint8Array.of(10));
  } finally {
    await input.close();
    await writer.status;
  }
  await origin.finish();
  assert.equal(await origin.onVolume("cat one/same"), "2efore\n");
});

// Breaks when an empty mount point is copied in place of an original that is missing.
long(copyTest)("an interrupted copy continues only with the same originals", async (dir) => {
  const origin = originIn(dir);
  await sh(dir, "echo own >root/file");
  await origin.format();
  const early = origin.begin();
  await sh(dir, "until losetup -j disk | grep -q .; do sleep 0.01; done");
  await early.end();
  await origin.copy();
  await sh(dir, "head -c 20M /dev/urandom >one/large");
  await assert.rejects(origin.finish(), /Increase the size of the volume/);
  await sh(dir, "rm one.before-bascule/one/large; mv one.before-bascule away");
  await assert.rejects(origin.finish(), /is neither there nor in/);
  await sh(dir, "mv -T away one.before-bascule; chattr -fi one || :; touch one/stray");
  assert.match(await origin.flaws(), /one has files again/);
  await sh(dir, "rm one/stray");
  await origin.finish();
  assert.equal(await origin.onVolume("cat ../file one/same"), "own\nbefore\n");
  assert.equal(await origin.flaws(), "");
  await sh(dir, "chattr -fi one || :; mv -T one.before-bascule/one one");
  assert.match(await origin.flaws(), /may be newer than the volume/);
});

copyTest("a directory that cannot move is refused", async (dir) => {
  await sh(dir, "ln -s one alias; touch file; mkdir -p 'two [2].before-bascule/two [2]' state");
  const flaws = await originIn(dir, ["alias", "file", "missing", "state", "two [2]"]).flaws();
  for (const why of ["resolves to", "not a dir", "does not exist", "node needs", "earlier copy"]) {
    assert.ok(flaws.includes(why), `${why}: ${flaws}`);
  }
});

// Breaks when a larger size leaves the file system of a partial copy as it was.
copyTest("a partial copy is formatted again for a new size", async (dir) => {
  await originIn(dir).format();
  const larger = originIn(dir, undefined, "32MiB");
  assert.equal((await larger.facts()).isOutdated, true);
  await larger.format();
  const { copy, isOutdated } = await larger.facts();
  assert.deepEqual([copy, isOutdated], ["partial", false]);
});

// Breaks when a container that has no file open keeps its access to the originals.
copyTest("a mount in another namespace counts as a user", async (dir) => {
  for (const point of ["root", "one"]) {
    const script = `mount --bind one ${point}; cd /; echo; read line`;
    const options = { cwd: dir, stdin: "piped", stdout: "piped" } as const;
    const args = ["--mount", "sh", "-ec", script];
    const holder = new Deno.Command("unshare", { args, ...options }).spawn();
    try {
      for await (const _ of holder.stdout) break;
      const { users } = await originIn(dir).facts();
      assert.equal(users, point === "root" ? `pid ${holder.pid} (sh)` : undefined);
    } finally {
      await holder.stdin.close();
      await holder.status;
    }
  }
});

// Breaks when a file that is truncated while rsync reads it ends a copy that has worked before.
long(copyTest)("a partial transfer fails the early passes only if none succeeds", async (dir) => {
  const [origin, path] = [originIn(dir), Deno.env.get("PATH")!];
  await origin.format();
  const rsync = `#!/bin/sh\n[ -e ${dir}/ran ] && exit 23; touch ${dir}/ran; sleep 3`;
  Deno.mkdirSync(`${dir}/bin`);
  Deno.writeTextFileSync(`${dir}/bin/rsync`, rsync, { mode: 0o755 });
  Deno.env.set("PATH", `${dir}/bin:${path}`);
  try {
    await origin.copy();
    await assert.rejects(origin.copy(), /the copy to \S+ failed/);
  } finally {
    Deno.env.set("PATH", path);
  }
});

// Breaks when NFS clients could keep writing to the originals, or an unrelated export prevents a copy.
Deno.test("an NFS export of a directory, of a part or of a parent prevents the copy", () => {
  const table = "/srv/our\\040files\t192.0.2.0/24(rw,sync)\n/srv/www\t*(ro)\n/srv/www\tnode2(rw)\n";
  assert.match(whyExported(["/srv/our files/2027"], table)!, /exports \/srv\/our files,/);
  assert.match(whyExported(["/srv"], table)!, /exports \/srv\/our files and \/srv\/www,/);
  assert.equal(whyExported(["/srv/www2", "/srv/our"], table), null);
  assert.equal(whyExported(["/srv"], ""), null);
});
