import assert from "node:assert/strict";
import {
  groupMembers,
  identityOf,
  isRunning,
  killGroup,
  killProcess,
} from "../../src/os/process/process.ts";
import {
  killMarked,
  markedProcesses,
  serviceProcesses,
} from "../../src/resource/process/marked.ts";
import { eventually } from "./fixtures.ts";

/** Starts a shell, and waits until it has run `script`. It exits when its input is closed. */
async function shell(script: string, env = {}): Promise<Deno.ChildProcess> {
  const args = ["-c", `${script}; exec >&-; read -r _`];
  const pipes = { stdin: "piped", stdout: "piped" } as const;
  const child = new Deno.Command("sh", { args, env, detached: true, ...pipes }).spawn();
  await new Response(child.stdout).text();
  return child;
}

function marks() {
  const [id, instance] = ["command:job", crypto.randomUUID()];
  return { id, instance, env: { BASCULE_RESOURCE: id, BASCULE_INSTANCE: instance } };
}

/** Terminates a process after the survey, at the moment when the search asks for its name. */
function exitsWhenNamed(pid: number): Disposable {
  const [read, identity] = [Deno.readTextFileSync, identityOf(pid)!];
  Deno.readTextFileSync = (path) => {
    if (path !== `/proc/${pid}/comm`) return read(path);
    killProcess(identity, "SIGTERM");
    for (const end = Date.now() + 30_000; isRunning(identity) && Date.now() < end;);
    throw new Deno.errors.NotFound();
  };
  return { [Symbol.dispose]: () => void (Deno.readTextFileSync = read) };
}

const AS_REAPER = "printf service-reaper >/proc/$$/comm";

// Breaks when a failed stop counts as clean, because "the service's processes have exited".
Deno.test("a reaper that exits during a search is not taken for a process of the service", async () => {
  const { id, instance, env } = marks();
  await using reaper = await shell(AS_REAPER, env);
  using _exit = exitsWhenNamed(reaper.pid);
  assert.equal((await markedProcesses(id, instance)).length, 1);
  assert.deepEqual(await serviceProcesses(id, instance), []);
  await reaper.stdin.close();
});

Deno.test("a daemon that forks and exits during a search is found in its child", async () => {
  const { id, instance, env } = marks();
  await using reaper = await shell(AS_REAPER, env);
  await using daemon = await shell("exec 3<&0; trap 'read -r _ <&3 & exit' TERM", env);
  using _exit = exitsWhenNamed(daemon.pid);
  try {
    const found = await serviceProcesses(id, instance);
    assert.deepEqual(found.map(({ pid }) => pid), [groupMembers(daemon.pid)[0]]);
  } finally {
    killGroup(daemon.pid, "SIGKILL");
    await Promise.all([reaper.stdin.close(), daemon.stdin.close()]);
  }
});

Deno.test("leftovers are found by their mark or their parent, in any process group", async () => {
  const { id, instance, env } = marks();
  const child = await shell("setsid sleep 60 >&- & env -i sleep 60 >&- & :", env);
  try {
    await eventually("one has left the group", () => groupMembers(child.pid).length === 2);
    assert.deepEqual(await serviceProcesses("command:jo", instance), []);
    assert.equal((await killMarked(id, instance)).length, 3);
    assert.deepEqual(await markedProcesses(null, instance), []);
  } finally {
    await killMarked(id, instance);
    await child.stdin.close();
    await child.status;
  }
});

Deno.test("a search among many processes lets timers run", async () => {
  // Breaks when reading thousands of processes delays the heartbeats, and the node is declared
  // down.
  const crowd = await shell("for i in $(seq 200); do sleep 60 >&- & done");
  try {
    let turns = 0;
    const timer = setInterval(() => turns++);
    await markedProcesses(null, "nobody");
    clearInterval(timer);
    assert.ok(turns >= 3, `${turns} turns`);
  } finally {
    killGroup(crowd.pid, "SIGKILL");
    await crowd.stdin.close();
    await crowd.status;
  }
});
