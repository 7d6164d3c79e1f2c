/** Counts the work of starting and stopping a `process`, all of which prolongs a switchover. */
import assert from "node:assert/strict";
import type { ProcessResource } from "../../src/config/types.ts";
import {
  cgroupNameOf,
  freezeCgroup,
  makeCgroup,
  removeCgroup,
} from "../../src/os/process/cgroup.ts";
import { leadsGroup, parentOf } from "../../src/os/process/process.ts";
import { Cell, NEVER } from "../../src/resource/guard/cell.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import { leaveOutlets } from "../../src/resource/process/output/outlet.ts";
import { isAbsence } from "../../src/resource/process/program.ts";
import { programOf } from "../../src/resource/process/reaper.ts";
import { PidFile } from "../../src/resource/process/pid_file.ts";
import { inNamespaces, PRIVILEGE } from "../os/in_namespaces.ts";
import { ran, testWhere } from "../shell.ts";
import { eventually, never, sh, testContext, TIMES } from "./fixtures.ts";
import { GuardedGroup, installLauncher } from "./guarded_group.ts";

/** Succeeds if cgroups can be created and killed, and the kernel counts reads and writes. */
const CGROUPS =
  "which cc findmnt; test -e /proc/self/io && top=$(findmnt -fnt cgroup2 -o TARGET) && " +
  'new=$(mktemp -dp "$top") && { test -e $new/cgroup.kill; has=$?; rmdir $new; test $has = 0; }';

async function guarded(dir: string, change: Partial<ProcessResource> = {}) {
  await installLauncher(dir);
  const { guard } = new GuardedGroup(dir, []);
  const context = testContext({ instance: dir, runtimeDir: dir, guard });
  const [id, command] = ["process:app", ["sleep", "60"]];
  const config = { kind: "process", id, ...TIMES, environment: {}, command, ...change } as const;
  const kind = new ProcessKind(config, context);
  const stop = () => kind.stop(never(), false).then(() => guard.stopped(true));
  guard.lease(Infinity);
  return {
    start: () => guard.admit(never()).then(() => kind.start(never())),
    stop,
    pid: () => (new PidFile(id, context).read() as { pid: number }).pid,
    [Symbol.asyncDispose]: () => stop().then(() => guard.gone()).then(leaveOutlets),
  };
}

/**
 * Lists the expensive steps of `work`. Timers are held back until nothing else has completed it for
 * `patience` milliseconds, so only those that it really awaits are listed.
 */
async function costsOf(work: () => Promise<unknown>, patience: number): Promise<string[]> {
  const costs: string[] = [];
  using restore = new DisposableStack();
  const intercept = <T, K extends keyof T>(owner: T, name: K, see: (args: unknown[]) => void) => {
    const original = restore.adopt(owner[name], (it) => owner[name] = it);
    owner[name] = new Proxy(original as () => void, {
      apply: (target, self, args) => (see(args), Reflect.apply(target, self, args)),
      construct: (target, args) => (see(args), Reflect.construct(target, args)),
    }) as T[K];
  };
  intercept(
    Deno,
    "Command",
    ([, how]) => costs.push(`spawn ${(how as Deno.CommandOptions).args![0]}`),
  );
  intercept(Deno, "readDirSync", ([path]) => path === "/proc" && costs.push("search"));
  intercept(
    Deno,
    "readTextFileSync",
    ([path]) => /mountinfo/.test(`${path}`) && costs.push("mounts"),
  );
  intercept(Deno, "stat", () => costs.push("stat"));
  for (const name of ["sync", "syncSync", "syncData", "syncDataSync"] as const) {
    intercept(Deno.FsFile.prototype, name, () => costs.push("sync"));
  }
  intercept(globalThis, "setTimeout", (args) => {
    if (!/afterRunning/.test(new Error().stack!)) return;
    const [expire, delay] = args as [() => void, number];
    args.splice(0, 2, () => (costs.push(`wait ${delay}`), expire()), patience);
  });
  await work();
  return costs;
}

// Breaks when a switchover becomes slower by a spawn, a search of /proc, a sync or a poll.
testWhere(CGROUPS, "a start takes two spawns and one wait, and a stop takes none", async (dir) => {
  await using service = await guarded(dir);
  await service.start();
  await service.stop();
  // The program is already serving during this wait.
  assert.deepEqual(await costsOf(service.start, 100), [
    "spawn --guard",
    "spawn --reaped",
    "wait 100",
  ]);
  assert.deepEqual(await costsOf(service.stop, 10_000), []);
});

testWhere(
  "which cc",
  "the pauses between the health checks of a start begin short",
  async (dir) => {
    await using service = await guarded(dir, {
      health: sh(`echo >>${dir}/n; test $(wc -l <${dir}/n) = 7`),
    });
    const waits = (await costsOf(service.start, 50)).filter((cost) =>
      /^wait (20|40|80|160|250)$/.test(cost)
    );
    assert.deepEqual(waits, [20, 40, 80, 160, 250, 250].map((delay) => `wait ${delay}`));
  },
);

// Breaks when the program moves itself by writing to cgroup.procs, which takes about 15 ms.
testWhere(CGROUPS, "a program is created in its cgroup, and its reaper outside", async (dir) => {
  await using service = await guarded(dir);
  await service.start();
  const pid = service.pid();
  await eventually("the exec", () => Deno.readTextFileSync(`/proc/${pid}/comm`) === "sleep\n");
  assert.match(cgroupNameOf(pid), /bascule-web-/);
  assert.equal(cgroupNameOf(parentOf(pid)), cgroupNameOf("self"));
  assert.match(Deno.readTextFileSync(`/proc/${pid}/io`), /^syscw: 0$/m);
});

for (const obstacle of ["is frozen", "was killed before"]) {
  // Breaks when a start hangs, fails or runs twice, because the first child never got to run.
  testWhere(CGROUPS, `a program starts exactly once in a cgroup that ${obstacle}`, async (dir) => {
    await installLauncher(dir);
    const { name, directory } = makeCgroup(`bascule-test-${crypto.randomUUID()}`);
    using _cgroup = { [Symbol.dispose]: () => void removeCgroup(directory) };
    const cell = Cell.create(`${dir}/cell`, 0);
    cell.renew(NEVER, NEVER);
    cell.add("cgroup", directory);
    cell.close();
    Deno.writeTextFileSync(
      `${directory}/cgroup.${obstacle === "is frozen" ? "freeze" : "kill"}`,
      "1",
    );
    const args = [
      "--reaped",
      `${dir}/cell`,
      "",
      "",
      "sh",
      ...sh("grep ^0: /proc/self/cgroup >>ran"),
    ];
    const reaper = new Deno.Command(`${dir}/launcher`, { args, cwd: dir, stdout: "piped" }).spawn();
    const { pid, end } = (await programOf(reaper))!;
    assert.ok(leadsGroup(pid));
    freezeCgroup(directory, false);
    assert.deepEqual(await end, { code: 0 });
    await reaper.status;
    assert.equal(Deno.readTextFileSync(`${dir}/ran`), `0::${name}\n`);
  });
}

testWhere(
  `${CGROUPS.replace("cc", "cc chrt")} && chrt -r 1 true`,
  "neither a program nor its reaper keeps the real-time priority",
  async (dir) => {
    await installLauncher(dir);
    const { guard } = new GuardedGroup(dir, []);
    guard.lease(Infinity);
    await guard.admit(never());
    await using _guard = { [Symbol.asyncDispose]: () => (guard.stopped(true), guard.gone()) };
    const ordinary = (pid: string) => `chrt -p ${pid} | grep -q SCHED_OTHER`;
    for (const isReaped of [true, false]) {
      const script = `for i in $(seq 100); do ${ordinary("$$")} && ${ordinary("$PPID")} && ` +
        "echo ordinary >&2 && exit; sleep 0.05; done";
      const launcher = guard.enclosure()!.command(isReaped);
      const [, , said] = await ran([
        "chrt",
        "-r",
        "1",
        ...launcher,
        "",
        "",
        "/bin/sh",
        ...sh(script),
      ]);
      assert.equal(said.trim(), "ordinary");
    }
  },
);

testWhere("which cc", "a reaper searches PATH, and a failed search is explained", async (dir) => {
  const PATH = `/${"x".repeat(5000)}:${dir}/a:${dir}/b:${dir}/c`;
  await using service = await guarded(dir, { command: ["app"], environment: { PATH } });
  for (const path of ["a/app", "b", "c"]) Deno.mkdirSync(`${dir}/${path}`, { recursive: true });
  const failsWith = (text: RegExp) =>
    assert.rejects(service.start, (error) => isAbsence(error) && text.test(`${error}`));
  await failsWith(/app cannot be run: no such program/);
  Deno.writeTextFileSync(`${dir}/b/app`, "exit 1");
  await failsWith(/app cannot be run: permission denied/);
  Deno.writeTextFileSync(`${dir}/c/app`, "exec /bin/sleep 60", { mode: 0o755 });
  await service.start();
});

/** Prints the reads of a guard that kills its group, for each of 200 other processes. */
const FIRING = `import { GuardedGroup } from "${import.meta.resolve("./guarded_group.ts")}";
  import { TIMES } from "${import.meta.resolve("./fixtures.ts")}";
  const resource = { kind: "process", id: "process:app", ...TIMES, command: ["sleep", "60"] };
  const group = new GuardedGroup(Deno.cwd(), [resource]);
  await group.start();
  group.runner.close();
  const crowd = "for i in $(seq 200); do sleep 60 >&- 2>&- & done; sleep 0.2";
  new Deno.Command("sh", { args: ["-c", crowd], clearEnv: true }).outputSync();
  const reads = () => Deno.readTextFileSync("/proc/self/io").match(/syscr: (\\d+)/)[1];
  const before = reads();
  group.guard.stopping(true);
  await group.guard.gone();
  console.log(Math.floor((reads() - before) / 200));
  Deno.exit();`;

// Breaks when a hundred guards occupy the processors for seconds after their agent has died.
testWhere(
  `${CGROUPS} && test $(nproc) -gt 1 && ${PRIVILEGE}`,
  "a guard that fires examines each unrelated process only once",
  async (dir) => {
    await installLauncher(dir);
    // One examination takes four reads.
    const reads = await inNamespaces(dir, "true", FIRING) as number;
    assert.ok(reads >= 3 && reads < 7, `${reads} reads`);
  },
);
