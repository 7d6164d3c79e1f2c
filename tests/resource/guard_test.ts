/** Tests the guard with real programs, using cgroups if this machine permits it. */
import assert from "node:assert/strict";
import type { CommandResource, GroupConfig } from "../../src/config/types.ts";
import { cgroupDirectory, cgroupNameOf } from "../../src/os/process/cgroup.ts";
import { leadsGroup, parentOf, statOf } from "../../src/os/process/process.ts";
import { boottimeMs } from "../../src/os/clock.ts";
import { pause } from "../../src/os/process/timers.ts";
import { ran } from "../shell.ts";
import { eventually, lives, numberIn, sh, TIMES } from "./fixtures.ts";
import { agentCommand, guardsOf } from "./guarded_group.ts";
import { guardTest, isFrozen, program } from "./guard_fixtures.ts";
import { FIRED, NEVER } from "../../src/resource/guard/cell.ts";
import { leftCells } from "../../src/resource/guard/left_cells.ts";

/** A double-forking daemon without a status command. Its stop fails if it is already dead. */
function daemon(dir: string, change: Partial<CommandResource> = {}): CommandResource {
  const runs = `grep -qs "^State:.[^Z]" /proc/$pid/status`;
  return {
    kind: "command",
    id: "command:daemon",
    ...TIMES,
    restarts: 0,
    start: sh(`(setsid sleep 1000 >/dev/null 2>&1 & echo $! >${dir}/pid)`),
    stop: sh(
      `echo $BASCULE_EPOCH $BASCULE_FORCED >>${dir}/stops; pid=$(cat ${dir}/pid); ${runs} && kill $pid`,
    ),
    ...change,
  };
}

/** The daemon's pid, once the agent has seen it. */
async function seenPid(dir: string): Promise<number> {
  const pid = await numberIn(`${dir}/pid`);
  const mark = () => Deno.readTextFileSync(`${dir}/started.command%3Adaemon`);
  await eventually("it is seen", () => mark().includes(`"pid":${pid},`));
  return pid;
}

guardTest(
  "a daemon is frozen without a lease and thawed when it returns, even if the guard was replaced",
  async (dir, make) => {
    // Breaks when the service is restarted merely because the lease lapsed or the guard died.
    const group = make([daemon(dir)]);
    await group.start();
    const pid = await seenPid(dir);
    group.lease(false);
    await eventually("the daemon is frozen", () => isFrozen(pid));
    Deno.kill(guardsOf(dir)[0]!, "SIGKILL");
    await group.waitFor("guard-lost");
    group.lease(true);
    await eventually("the daemon is thawed", () => !isFrozen(pid));
    await group.waitFor("guard-froze");
    assert.equal(await group.stop(), "stopped clean");
    assert.equal(Deno.readTextFileSync(`${dir}/stops`), "7 0\n");
  },
);

guardTest(
  "programs that the guard killed while the agent hung are restarted without counting a failure",
  async (dir, make) => {
    // Breaks when the service stays down unnoticed, or its node is banned.
    const group = make([program(["sleep", "1000"]), daemon(dir)], 100);
    await group.start();
    const pid = await seenPid(dir);
    group.guard.lease(boottimeMs() + 50);
    const cell = new Int32Array(new SharedArrayBuffer(4));
    for (let turn = 0; turn < 1000 && lives(pid); turn++) Atomics.wait(cell, 0, 0, 10);
    assert.ok(!lives(pid));
    group.lease(true);
    assert.match(await group.waitFor("guard-ended"), /2 processes.*the agent was unresponsive/);
    await eventually("it runs again", async () => lives(await numberIn(`${dir}/pid`)));
    await seenPid(dir);
  },
);

for (const forced of [false, true]) {
  guardTest(
    `a ${forced ? "forced" : "clean"} stop works without a lease, and does not thaw the group`,
    async (dir, make) => {
      // Breaks when the stop command is frozen too, or waits for a frozen process.
      const group = make([daemon(dir)], forced ? 60_000 : 100);
      await group.start();
      const pid = await seenPid(dir);
      group.lease(false);
      assert.equal(await group.stop(forced), "stopped clean");
      assert.ok(!lives(pid));
      await group.waitFor("guard-ended");
      assert.equal(Deno.readTextFileSync(`${dir}/stops`), forced ? "7 1\n" : "7 0\n7 1\n");
    },
  );
}

guardTest("a daemon outside its cgroup follows a lease that comes and goes", async (dir, make) => {
  const group = make([daemon(dir)]);
  await group.start();
  const pid = await seenPid(dir);
  if (cgroupNameOf(pid) !== cgroupNameOf(Deno.pid)) {
    Deno.writeTextFileSync(`${cgroupDirectory(cgroupNameOf(pid))}/../cgroup.procs`, `${pid}`);
  }
  // The lease returns at different points of the guard's search.
  for (const lapse of [0, 1, 2, 3, 5, 8]) {
    group.guard.lease(0);
    await pause(lapse);
    group.guard.lease(Infinity);
    await eventually("it runs after a short lapse", () => !isFrozen(pid));
    group.guard.lease(0);
    await eventually("it is frozen", () => isFrozen(pid));
    group.guard.lease(Infinity);
    await eventually("it is thawed", () => !isFrozen(pid));
  }
});

guardTest("the guard of a group without programs does not search /proc", async (dir, make) => {
  const group = make([]);
  await group.start();
  group.guard.setAdoptableEpoch(7);
  await eventually("it has a guard", () => guardsOf(dir).length === 1);
  const [cell] = leftCells(dir, "web");
  group.guard.lease(0);
  await eventually("it is frozen", () => cell!.get("frozenAt") > 0);
  group.guard.lease(Infinity);
  await eventually("it is thawed", () => cell!.get("frozenAt") === 0);
  // The exec and the signals take a few reads. Each search takes two for every process.
  const io = Deno.readTextFileSync(`/proc/${guardsOf(dir)[0]}/io`);
  assert.ok(Number(/syscr: (\d+)/.exec(io)![1]) < 12, io);
});

guardTest("a stop waits for the lease no longer than its stop timeout", async (dir, make) => {
  // Breaks when a long deadtime makes a stop unclean, for which a machine may be reset.
  const deaf = sh(`trap "" TERM; echo $$ >${dir}/pid; exec sleep 1000`);
  const group = make([program(deaf, { stopTimeout: 300 })]);
  await group.start();
  await numberIn(`${dir}/pid`);
  group.lease(false);
  assert.equal(await group.stop(), "stopped clean");
  await group.waitFor("guard-ended");
});

guardTest("a start that times out while the group is frozen is retried", async (dir, make) => {
  const start = sh(`[ -e ${dir}/pid ] || { echo $$ >${dir}/pid; exec sleep 1000; }`);
  const group = make([daemon(dir, { start, stop: ["true"], startTimeout: 1500 })]);
  const started = group.start();
  const pid = await numberIn(`${dir}/pid`);
  group.lease(false);
  await eventually("the start has timed out", () => !lives(pid));
  group.lease(true);
  await started;
});

/** Like an nginx worker, it has no marks, no parent and no session that ties it to its start. */
function withWorker(dir: string, worker = "exec sleep 1000"): string {
  return `(env -i setsid sh -c 'echo $$ >${dir}/worker; ${worker}' >/dev/null 2>&1 &)`;
}

guardTest("a stop waits for an exiting daemon, and ends the other leftovers", async (dir, make) => {
  const slow = `trap "sleep 0.2; echo >${dir}/flushed; exit" TERM; echo $$ >${dir}/pid`;
  const main = `setsid sh -c '${slow}; while :; do sleep 0.05; done' >/dev/null 2>&1 &`;
  const group = make([daemon(dir, { start: sh(`${withWorker(dir)}; ${main}`) })]);
  await group.start();
  const pids = [await numberIn(`${dir}/pid`), await numberIn(`${dir}/worker`)];
  assert.equal(await group.stop(), "stopped clean");
  assert.deepEqual(pids.filter(lives), []);
  Deno.statSync(`${dir}/flushed`);
});

guardTest("a process that the stop command starts keeps running", async (dir, make) => {
  // Breaks when a stop can no longer start a service in its passive role.
  const group = make([daemon(dir, { stop: sh(withWorker(dir).replace("env -i ", "")) })]);
  await group.start();
  const pid = await seenPid(dir);
  await group.stop();
  const passive = await numberIn(`${dir}/worker`);
  assert.deepEqual([lives(pid), lives(passive)], [false, true]);
  Deno.kill(passive, "SIGKILL");
});

guardTest("a failed stop is clean once all leftovers have been killed", async (dir, make) => {
  // Breaks when a node is banned although nothing of the group is left on it.
  const start = sh(withWorker(dir, 'trap "" TERM; exec sleep 1000'));
  const status = sh(`grep -qs "^State:.[^Z]" /proc/$(cat ${dir}/worker)/status || exit 3`);
  const group = make([daemon(dir, { start, status, stop: ["false"] })]);
  await group.start();
  const worker = await numberIn(`${dir}/worker`);
  assert.equal(await group.stop(), "stopped clean");
  assert.ok(!lives(worker));
});

guardTest("a restart in place ends the workers of a killed master first", async (dir, make) => {
  const master = sh(`${withWorker(dir)}; echo $$ >${dir}/pid; exec sleep 1000`);
  const group = make([program(master, { restarts: 1 })]);
  await group.start();
  await group.waitFor("resource-start");
  const worker = await numberIn(`${dir}/worker`);
  Deno.kill(await numberIn(`${dir}/pid`), "SIGKILL");
  assert.match(await group.waitFor("restart"), /terminated by SIGKILL/);
  await group.waitFor("resource-start");
  assert.ok(!lives(worker));
});

const DETACHED = "setsid sleep 1000 >/dev/null 2>&1 & echo $! >pid";
const LEAVES_DAEMON = {
  "the process": { command: sh(`${DETACHED}; exec sleep 1000`) },
  "its health command": { health: sh(`[ -e pid ] || { ${DETACHED}; }`) },
};
for (const [who, change] of Object.entries(LEAVES_DAEMON)) {
  guardTest(`the restart of a process ends a daemon that ${who} has left`, async (dir, make) => {
    // Breaks when the search is skipped. The guard does not help, because the group keeps running.
    const group = make([program(["sleep", "1000"], { directory: dir, ...change })]);
    await group.start();
    const pid = await numberIn(`${dir}/pid`);
    await eventually("it has its own session", () => leadsGroup(pid));
    group.runner.restartFrom(0);
    await eventually("the daemon has exited", () => !lives(pid));
  });
}

guardTest("a program whose main thread has exited is still stopped", async (dir, make) => {
  // Breaks when the process is mistaken for a zombie, and keeps running after a failover.
  const source = `#include <pthread.h>
    #include <unistd.h>
    static void *serve(void *none) { sleep(100); return none; }
    int main(void) { pthread_t other; pthread_create(&other, 0, serve, 0); pthread_exit(0); }`;
  Deno.writeTextFileSync(`${dir}/app.c`, source);
  assert.equal((await ran(["cc", "-pthread", "-o", "app", "app.c"], { cwd: dir }))[0], 0);
  const group = make([program(sh("echo $$ >pid; exec ./app"), { directory: dir })]);
  await group.start();
  const pid = await numberIn(`${dir}/pid`);
  await eventually("the main thread has exited", () => statOf(pid)?.state === "Z");
  assert.equal(await group.stop(), "stopped clean");
  assert.equal(statOf(pid), undefined);
});

guardTest("a start has three descriptors, and its reaper hides its command", async (dir, make) => {
  // Breaks when LVM warns about leaked descriptors, or "pgrep -f" takes the reaper for the service.
  await make([program(sh(`echo $$ >${dir}/pid; exec sleep 1000`))]).start();
  const pid = await numberIn(`${dir}/pid`);
  const open = () => [...Deno.readDirSync(`/proc/${pid}/fd`)].map(({ name }) => name).join();
  await eventually("three descriptors", () => open() === "0,1,2");
  const line = () => Deno.readTextFileSync(`/proc/${parentOf(pid)}/cmdline`).replaceAll("\0", "");
  await eventually("the reaper's name", () => line() === "service-reaper");
});

guardTest("a guarded program has its user, directory and environment", async (dir, make) => {
  await Deno.chmod(dir, 0o777);
  const script =
    `echo $(id -un) $(id -G | wc -w) $PWD $1 $WORD >seen; echo $$ >pid; exec sleep 1000`;
  Deno.writeTextFileSync(`${dir}/bare`, script, { mode: 0o755 });
  await make([
    program(["./bare", "one"], { user: "nobody", directory: dir, environment: { WORD: "two" } }),
  ]).start();
  await numberIn(`${dir}/pid`);
  assert.equal(Deno.readTextFileSync(`${dir}/seen`), `nobody 1 ${dir} one two\n`);
}, true);

for (const end of ["ends by an error", "is killed with its guard"]) {
  guardTest(
    `if an agent ${end}, the next agent stops the leftovers and logs what the guard did`,
    async (dir, make) => {
      // Breaks when the runtime kills the guard on exit, or a command without a status is never
      // stopped.
      const [deno = "", ...args] = agentCommand(dir, [daemon(dir)]);
      await using agent = new Deno.Command(deno, { args, stderr: "null" }).spawn();
      await numberIn(`${dir}/agent`);
      const pid = await seenPid(dir);
      if (end === "ends by an error") {
        agent.kill("SIGUSR2");
        await eventually("it ends with the lease", () => !lives(pid));
      } else {
        agent.kill("SIGSTOP");
        await eventually("the daemon is frozen", () => isFrozen(pid));
        Deno.kill(guardsOf(dir)[0]!, "SIGKILL");
        agent.kill("SIGKILL");
      }
      await agent.status;
      const next = make([daemon(dir)]);
      const { removed, failed } = await next.runner.sweep(dir);
      assert.deepEqual([removed.length, failed, lives(pid)], [1, [], false]);
      assert.match(await next.waitFor("guard-ended"), /1 process.*the agent was not running/);
      assert.match(Deno.readTextFileSync(`${dir}/stops`), /^7 0\n/);
      assert.deepEqual(await next.runner.sweep(dir), { removed: [], failed: [] });
    },
  );
}

guardTest(
  "a pause of the agent does not freeze a group that is sole or in maintenance mode",
  async (dir, make) => {
    const group = make([daemon(dir)], 20);
    await group.start();
    const pid = await seenPid(dir);
    for (const held of [false, true]) {
      group.runner.setMaintenance(held);
      if (held) group.guard.lease(boottimeMs() + 200);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350);
      assert.ok(lives(pid) && !isFrozen(pid));
    }
  },
);

guardTest(
  "a late lease is not extended, and a renewal cannot undo a fired guard",
  async (dir, make) => {
    const group = make([daemon(dir)]);
    await group.start();
    const cell = leftCells(dir, "web")[0]!;
    try {
      const past = Math.floor(boottimeMs()) - 1;
      group.guard.lease(past);
      assert.equal(cell.get("until"), past);
      cell.setEnd(FIRED);
      cell.renew(NEVER, NEVER);
      assert.equal(cell.get("end"), FIRED);
    } finally {
      cell.close();
    }
  },
);

guardTest(
  "the guard ignores a unit that a push has removed from the group",
  async (dir, make) => {
    const [stays, leaves] = ["stays", "leaves"].map((id) => program(["sleep", "1000"], { id }));
    const group = make([stays!, leaves!]);
    await group.start();
    const cell = leftCells(dir, "web")[0]!;
    try {
      const claims = [["stays", "part"], ["leaves", "part"], ["leaves", "own"]] as const;
      for (const [resource, unit] of claims) cell.claim(resource, "unitCgroupName", `/no/${unit}`);
      group.runner.follow({ name: "web", resources: [stays!] } as unknown as GroupConfig);
      await eventually(
        "the entry is struck out",
        () => cell.entries("unitCgroupName").join() === "/no/part",
      );
      const size = cell.get("planSize");
      cell.claim("leaves", "unitCgroupName", "/no/own");
      assert.deepEqual([cell.entries("unitCgroupName"), cell.get("planSize")], [[
        "/no/part",
        "/no/own",
      ], size]);
    } finally {
      cell.close();
    }
  },
);

guardTest("a shorter deadtime applies to the guard that is running", async (dir, make) => {
  const group = make([daemon(dir)], 600_000);
  await group.start();
  await seenPid(dir);
  group.lease(false);
  group.guard.useDeadtime(200);
  const [cell] = leftCells(dir, "web");
  assert.equal(cell!.get("grace"), 200);
  // Without a lease, the stop ends only when the guard has killed the group.
  await group.stop();
  cell!.remove();
});
