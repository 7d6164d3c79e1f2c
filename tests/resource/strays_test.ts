/** A service that was started outside the cluster, at each moment of its group's start. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import { must, run } from "../e2e/network.ts";
import { eventually, lives, numberIn, sh, testContext, TIMES, withDirectory } from "./fixtures.ts";
import { sized } from "../size.ts";
import { deviceTest } from "./loop_device.ts";
import { mountPointOf } from "../../src/config/constraints/kind_traits.ts";

const VOLUME = { kind: "volume", id: "volume:data", ...TIMES, volume: "data" } as const;
const read = (path: string) => Deno.readTextFileSync(path).trim();

class Group {
  readonly told: string[] = [];
  readonly runner: GroupRunner;
  inMaintenance = false;

  constructor(dir: string, resources: readonly ResourceConfig[], promote = "") {
    const context = testContext({
      storage: { volumes: [], paths: { state: dir, runtime: dir } },
      instance: dir,
      runsElsewhere: () => true,
      inMaintenance: () => this.inMaintenance,
      volumes: () => ({
        promote: async () => void await must(sh(`echo promote >>'${dir}/log'; ${promote}`)),
        demote: () => Promise.resolve({ clean: true }),
        health: () => ({ state: "running" }),
      }),
    });
    this.runner = new GroupRunner({ name: "web", resources } as GroupConfig, context, {
      started: () => this.told.push("started"),
      startFailed: (_, reason) => this.told.push("startFailed", reason),
      stopped: () => this.told.push("stopped"),
      failed: () => this.told.push("failed"),
      failureResolved() {},
      note: ({ rule }) => this.told.push(rule),
    });
  }

  until(word: string): Promise<void> {
    return eventually(word, () => this.told.includes(word));
  }

  start(outcome = "started"): Promise<void> {
    this.told.length = 0;
    this.runner.start({ version: 1, epoch: 1, owner: null, volumes: {} });
    return this.until(outcome);
  }

  stop(): Promise<void> {
    this.told.length = 0;
    this.runner.stop({ epoch: 1, forced: false });
    return this.until("stopped");
  }

  async [Symbol.asyncDispose]() {
    await this.stop();
    this.runner.close();
  }
}

/** An init script that runs while the file `up` exists, and logs its starts and stops. */
function service(dir: string, { start = ":", stop = ":" } = {}): ResourceConfig {
  const text = `#!/bin/sh\ncd '${dir}'; case $1 in
    start) ${start}; touch up; echo start >>log;;
    stop) ${stop}; rm -f up; echo stop >>log;;
    status) test -e up || exit 3;; esac`;
  Deno.writeTextFileSync(`${dir}/db`, text, { mode: 0o755 });
  return { kind: "lsb", id: "lsb:db", ...TIMES, monitorInterval: 50, script: `${dir}/db` };
}

withDirectory("a slow stray copy stops before the storage, without a timeout", async (dir) => {
  const volume = { ...VOLUME, startTimeout: 1500 };
  const stop = "[ -e log ] || sleep 1.6";
  await using group = new Group(dir, [volume, service(dir, { stop })]);
  await must(["touch", `${dir}/up`]);
  await group.start();
  assert.equal(read(`${dir}/log`), "stop\npromote\nstart");
  assert.ok(group.told.includes("stray-stopped"));
});

withDirectory("a copy that appears while the storage starts is replaced", async (dir) => {
  await using group = new Group(dir, [VOLUME, service(dir)], `touch ${dir}/up`);
  await group.start();
  assert.equal(read(`${dir}/log`), "promote\nstop\nstart");
});

withDirectory("a copy that an earlier service starts after the storage is kept", async (dir) => {
  const [start, stop] = [[`${dir}/db`, "start"], ["true"]];
  const earlier = { kind: "command", id: "command:app", ...TIMES, start, stop } as const;
  await using group = new Group(dir, [VOLUME, earlier, service(dir)]);
  await group.start();
  assert.equal(read(`${dir}/log`), "promote\nstart");
});

withDirectory("the storage does not start beside a copy that cannot be stopped", async (dir) => {
  await using group = new Group(dir, [VOLUME, service(dir, { stop: "exit 1" })]);
  await must(["touch", `${dir}/up`]);
  await group.start("startFailed");
  assert.match(group.told.at(-1)!, /a stray copy of lsb:db cannot be stopped/);
  assert.ok(!existsSync(`${dir}/log`));
});

withDirectory("nothing starts if the lease was lost while a stray copy stopped", async (dir) => {
  await using group = new Group(dir, [VOLUME, service(dir)]);
  await must(["touch", `${dir}/up`]);
  const stopped = group.start("stray-stopped");
  group.runner.suspend();
  await stopped;
  await sleep(200);
  assert.equal(read(`${dir}/log`), "stop");
  group.runner.resume();
  await group.until("started");
});

withDirectory(
  "a passive node reports a copy, but not a status that always succeeds",
  async (dir) => {
    const [start, stop, status] = [["true"], ["true"], ["true"]];
    const vague = {
      ...service(dir),
      kind: "command",
      id: "command:x",
      start,
      stop,
      status,
    } as const;
    await using group = new Group(dir, [vague, service(dir)]);
    const { runner } = group;
    await runner.sweep(dir);
    await runner.strays.search();
    await must(["touch", `${dir}/up`]);
    await runner.strays.search();
    assert.deepEqual(runner.strays.found, ["lsb:db is running"]);
    await runner.sweep(dir);
    await runner.strays.search();
    assert.deepEqual(runner.strays.found, []);
  },
);

withDirectory("a search that keeps timing out is reported until one succeeds", async (dir) => {
  await using group = new Group(dir, [{ ...service(dir), monitorTimeout: 500 }]);
  const { strays } = group.runner;
  Deno.writeTextFileSync(`${dir}/db`, "#!/bin/sh\nexec sleep 60");
  const search = () => strays.search().then(() => strays.failure);
  assert.equal(await search(), undefined);
  assert.match(await search() ?? "", /^lsb:db: .* timed out/);
  service(dir);
  await eventually("a complete search", async () => await search() === undefined);
});

interface Rig {
  readonly dir: string;
  readonly path: string;
  readonly device: string;
  readonly mount: ResourceConfig;
  /** Starts a process that runs this Python code in the mount point and then sleeps. */
  spawn(code: string, wrapper?: string[]): Promise<number>;
}

function mountTest(name: string, body: (rig: Rig) => Promise<void>): Promise<void> {
  return deviceTest("ext4", name, async ({ device, path, directory: dir }) => {
    const children: Deno.ChildProcess[] = [];
    const spawn: Rig["spawn"] = (code, wrapper = []) => {
      const file = `${dir}/pid${children.length}`;
      const script = `import os, socket, time; os.chdir("${path}"); ${code}; ` +
        `print(os.getpid(), file=open("${file}", "w"), flush=True); time.sleep(300)`;
      children.push(
        new Deno.Command("env", { args: [...wrapper, "python3", "-c", script] }).spawn(),
      );
      return numberIn(file);
    };
    const times = { ...TIMES, startTimeout: 60_000 };
    const mount = { kind: "mount", id: "mount:db", ...times, path, device, fsck: "never" } as const;
    try {
      await body({ dir, path, device, mount, spawn });
    } finally {
      for (const child of children) await child[Symbol.asyncDispose]();
    }
  }, ["python3"]);
}

const WRITES = 'f = open("data", "a"); os.chdir("/")';
const LISTENS = 's = socket.create_server(("127.0.0.1", 0))';
const UDP = "s, own = [socket.socket(type=socket.SOCK_DGRAM) for _ in 'so']; " +
  'own.bind(("127.0.0.1", 0))';
/** The port is below the range from which the kernel assigns ports to clients. */
const RECEIVES = `${UDP}; s.bind(("127.84.0.1", ${10_000 + Deno.pid % 20_000}))`;

await mountTest(
  "a mount ends the writers and servers in its mount point, and no others",
  async (rig) => {
    // Breaks when a database that was started without its unit keeps the port and its local files.
    const bind = 'mkdir "$0.other"; mount --bind "$0.other" "$0" && exec "$@"';
    const strays = [await rig.spawn(WRITES), await rig.spawn(LISTENS), await rig.spawn(RECEIVES)];
    const others = [
      await rig.spawn(`${UDP}; s.sendto(b"", ("127.0.0.1", own.getsockname()[1]))`),
      await rig.spawn('f = open("data")'),
      await rig.spawn(`${LISTENS}; os.chdir("/")`),
      await rig.spawn(WRITES, ["unshare", "--mount", ...sh(bind), rig.path]),
    ];
    await using group = new Group(rig.dir, [rig.mount]);
    await group.start();
    assert.deepEqual([...strays, ...others].filter(lives), others);
  },
);

await mountTest("a passive node reports a lasting writer, and a cleanup stops it", async (rig) => {
  await using group = new Group(rig.dir, [rig.mount]);
  const [{ strays }, pid] = [group.runner, await rig.spawn(WRITES)];
  await strays.search();
  assert.equal(strays.found.length, 0);
  await strays.search();
  assert.match(strays.found.join(), new RegExp(`in use by pid ${pid} `));
  await group.runner.sweep(rig.dir);
  assert.ok(!lives(pid));
});

await mountTest("a service is not restarted on the directory underneath its mount", async (rig) => {
  // Breaks when the service's failure is noticed before that of the mount.
  const db = service(rig.dir, { start: "echo row >>mnt/rows" });
  await using group = new Group(rig.dir, [rig.mount, db]);
  await group.start();
  await must(sh(`umount '${rig.path}' && rm '${rig.dir}/up'`));
  await eventually("the restart", () => existsSync(`${rig.dir}/up`));
  assert.equal(read(`${rig.path}/rows`), "row\nrow");
});

for (const isBind of [false, true]) {
  const kind = isBind ? "a local bind mount" : "a mount";
  await mountTest(`a service underneath ${kind} ends with maintenance mode`, async (rig) => {
    // Breaks when the unmount, the start and the mount all fall between two health checks.
    await Deno.mkdir(`${rig.dir}/source`);
    const [device, options] = isBind ? [`${rig.dir}/source`, "bind"] : [rig.device, "rw"];
    await using group = new Group(rig.dir, [{ ...rig.mount, device, options } as ResourceConfig]);
    const { strays } = group.runner;
    await group.start();
    group.inMaintenance = true;
    await must(["umount", rig.path]);
    const covered = [await rig.spawn(WRITES), await rig.spawn(LISTENS)];
    await must(["mount", "-o", options, device, rig.path]);
    const proper = await rig.spawn(`${LISTENS}; f = open("data", "a")`);
    await strays.searchBeside(false);
    const pids = strays.found.join().match(/(?<=pid )\d+/g)!.map(Number);
    assert.deepEqual(new Set(pids), new Set(covered.filter(lives)));
    assert.equal(pids.length, 2);
    group.inMaintenance = false;
    await strays.searchBeside(false);
    await eventually("their end", () => !covered.some(lives) && strays.hiddenFiles.length === 1);
    assert.ok(lives(proper));
    Deno.kill(proper);
  });
}

/** Alternates one descriptor and the working directory between the mount and the local disk. */
const ALTERNATES = `import os, socket, sys
s = socket.create_server(("127.0.0.1", 0)); path, local = sys.argv[1:]
while True:
    os.chdir(path); open("page").close(); open("new", "w").close(); os.rename("new", "page")
    os.chdir(local); open("report", "w").close()`;

for (const isBind of [false, true]) {
  const kind = isBind ? "a local bind mount" : "a mount";
  await mountTest(`a busy user of ${kind} is not taken for a stray copy`, async (rig) => {
    // Breaks when the path, the device and the mode of a descriptor come from different files.
    await Deno.mkdir(`${rig.dir}/source`);
    const [device, options] = isBind ? [`${rig.dir}/source`, "bind"] : [rig.device, "rw"];
    await using group = new Group(rig.dir, [{ ...rig.mount, device, options } as ResourceConfig]);
    await group.start();
    await must(["touch", `${rig.path}/page`]);
    const args = ["-c", ALTERNATES, rig.path, rig.dir];
    await using job = new Deno.Command("python3", { args }).spawn();
    await eventually("the job's work", () => existsSync(`${rig.dir}/report`));
    for (let round = 0; round < sized(15, 100); round++) {
      await group.runner.strays.searchBeside(false);
    }
    assert.deepEqual(group.told, ["resource-start", "started"]);
    assert.ok(lives(job.pid));
  });
}

await mountTest("in steady operation, only a copy of the service is killed", async (rig) => {
  // Breaks when every writer of hidden files counts as a copy, or every script of an interpreter.
  const { dir, path } = rig;
  const text = "import os, sys, time; os.chdir(sys.argv[1]); f = open('data', 'a')\n" +
    "print(os.getpid(), file=open(sys.argv[2], 'w'), flush=True); time.sleep(300)";
  const [db, job] = [`${dir}/db.py`, `${dir}/job.py`];
  for (const script of [db, job]) Deno.writeTextFileSync(script, text);
  const start = `python3 db.py '${path}' '${dir}/own' >/dev/null 2>&1 & :`;
  await using group = new Group(dir, [rig.mount, service(dir, { start, stop: "kill $(cat own)" })]);
  // A shell that was in the directory before the mount stays underneath it.
  const later = (script: string) => {
    const line = 'echo $$ >"$0.shell"; until [ -e "$1" ]; do sleep 0.05; done; ' +
      'exec python3 "$0" . "$0.pid"';
    return new Deno.Command("sh", { args: ["-c", line, script, `${dir}/own`], cwd: path }).spawn();
  };
  await using copy = later(db), bystander = later(job);
  for (const script of [db, job]) await numberIn(`${script}.shell`);
  await group.start();
  for (const script of [db, job]) await numberIn(`${script}.pid`);
  const { strays } = group.runner;
  await strays.searchBeside(true);
  await eventually("the end of the copy", () => !lives(copy.pid));
  await eventually("the report", () => strays.hiddenFiles.join().includes(`pid ${bystander.pid} `));
  await strays.searchBeside(true);
  assert.ok(lives(bystander.pid) && lives(await numberIn(`${dir}/own`)));
  assert.deepEqual(strays.found, []);
});

await mountTest("the script Filesystem is protected like a mount", async (rig) => {
  const text = `#!/bin/sh\ncase $3 in start) mount "$1" "$2";; stop) umount "$2" || :;;
    status) mountpoint -q "$2" && echo running;; esac`;
  Deno.writeTextFileSync(`${rig.dir}/Filesystem`, text, { mode: 0o755 });
  const script = { script: "Filesystem", directory: rig.dir, args: [rig.device, `${rig.path}/`] };
  const mount = { ...rig.mount, kind: "heartbeat", ...script, monitorInterval: 0 } as const;
  await using group = new Group(rig.dir, [mount, service(rig.dir, { start: "echo 1 >>mnt/rows" })]);
  const stray = await rig.spawn(WRITES);
  await group.start();
  assert.ok(!lives(stray));
  await must(sh(`umount '${rig.path}' && rm '${rig.dir}/up'`));
  await eventually("the restart", () => existsSync(`${rig.dir}/up`));
  assert.equal(read(`${rig.path}/rows`), "1\n1");
});

await mountTest(
  "a script's mount fails when it is covered, although its status succeeds",
  async (rig) => {
    const path = `${rig.path}/inner`;
    const text =
      '#!/bin/sh\ncase $3 in start) mount "$1" "$2"; : >"$0.up";; stop) umount "$2"; rm -f "$0.up";;\n' +
      'status) [ ! -e "$0.up" ] || echo running;; esac';
    Deno.mkdirSync(path);
    Deno.writeTextFileSync(`${rig.dir}/Filesystem`, text, { mode: 0o755 });
    const script = { script: "Filesystem", directory: rig.dir, args: [rig.device, path] };
    for (const covered of [path, rig.path]) {
      const mount = { ...rig.mount, kind: "heartbeat", ...script, monitorInterval: 50 } as const;
      await using group = new Group(rig.dir, [mount]);
      await group.start();
      group.runner.setMaintenance(true);
      await must(["mount", "-t", "tmpfs", "wrong", covered]);
      await group.until("failed-held").finally(() => must(["umount", covered]));
      await sleep(300);
      assert.match(group.runner.resources()[0]!.failure!, /was covered by the mount of wrong/);
    }
  },
);

Deno.test("the mount point of a mount unit follows from its name", () => {
  const pathOf = (unit: string) => mountPointOf({ kind: "systemd", id: unit, ...TIMES, unit });
  assert.equal(pathOf("srv-caf\\xc3\\xa9\\x2ddb.mount"), "/srv/café-db");
  assert.equal(pathOf("srv.service") ?? pathOf("-.mount"), undefined);
});

await mountTest("a file system that was mounted by hand is mounted again", async (rig) => {
  // Breaks when the cache of a shared disk outlives the writes of the other node.
  await must(["mount", "-o", "ro", rig.device, rig.path]);
  await using group = new Group(rig.dir, [rig.mount]);
  await group.start();
  assert.equal((await run(["touch", `${rig.path}/file`])).code, 0);
});

await mountTest("new hidden files are reported until they are acknowledged", async (rig) => {
  const { dir, path, mount } = rig;
  const has = (record: string) =>
    [...Deno.readDirSync(dir)].some((it) => it.name.startsWith(record));
  await must(["touch", `${path}/packaged`]);
  await using group = new Group(dir, [mount]);
  await group.start();
  await eventually("the time of the mount", () => has("mounted."));
  await group.stop();
  assert.deepEqual(group.runner.strays.hiddenFiles, []);
  await must(sh(`sleep 0.05; mkdir '${path}/a'; touch -d 2001-01-01 '${path}/a/copied file'`));
  await group.start();
  await eventually("the record", () => has("hidden."));
  await group.stop();

  await using restarted = new Group(dir, [mount]);
  const { strays } = restarted.runner;
  await eventually("the report", () => strays.hiddenFiles.length > 0);
  assert.match(strays.hiddenFiles.join(), /hides 1 new or changed file: "a\/copied file"$/);
  strays.acknowledgeHiddenFiles();
  await eventually("the acknowledgement", () => !has("hidden."));
  assert.deepEqual(strays.hiddenFiles, []);
});
