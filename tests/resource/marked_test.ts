import assert from "node:assert/strict";
import { killGroup } from "../../src/os/process/process.ts";
import { markedProcesses, serviceProcesses } from "../../src/resource/process/marked.ts";

/** Starts a shell, and waits until it has run `script`. It exits when its input is closed. */
async function shell(script: string, env = {}): Promise<Deno.ChildProcess> {
  const args = ["-c", `${script}; exec >&-; read -r _`];
  const pipes = { stdin: "piped", stdout: "piped" } as const;
  const child = new Deno.Command("sh", { args, env, detached: true, ...pipes }).spawn();
  await new Response(child.stdout).text();
  return child;
}

// Breaks when a failed stop counts as clean, because "the service's processes have exited".
Deno.test("a reaper that exits during a search is not taken for a process of the service", async () => {
  // With this many processes, the search for descendants pauses several times.
  const crowd = await shell("for i in $(seq 200); do sleep 60 >&- & done");
  try {
    const [id, instance] = ["command:job", crypto.randomUUID()];
    const env = { BASCULE_RESOURCE: id, BASCULE_INSTANCE: instance };
    const reaper = await shell("printf service-reaper >/proc/$$/comm", env);
    const found = serviceProcesses(id, instance);
    const marked = await markedProcesses(id, instance);
    await reaper.stdin.close();
    await reaper.status;
    assert.deepEqual([marked.length, await found], [1, []]);
  } finally {
    killGroup(crowd.pid, "SIGKILL");
    await crowd.stdin.close();
    await crowd.status;
  }
});
