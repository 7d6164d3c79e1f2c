/**
 * Lets an unrelated process reuse the id of a child's empty process group. It runs in its own pid
 * namespace, where the next pid can be chosen.
 */

import assert from "node:assert/strict";
import { identityOf, isRunning } from "../../src/os/process/process.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { Child } from "../../src/resource/process/child.ts";
import { eventually } from "./fixtures.ts";

const NEXT = "/proc/sys/kernel/ns_last_pid";

/** Registers the test for a reused pid, or marks it as ignored if this machine cannot run it. */
export function reusedPidTest(name: string): void {
  const why = Deno.uid() !== 0 ? "needs root" : exists(NEXT) ? "" : `needs ${NEXT}`;
  if (why !== "") return Deno.test.ignore(`not run here (${why}): ${name}`, () => {});
  Deno.test(name, async () => {
    const self = new URL(import.meta.url).pathname;
    // The namespace needs an init process that reaps orphans.
    const init = ["bash", "-c", '"$@"; exit', "init"];
    const { code, stderr } = await new Deno.Command("unshare", {
      args: ["--pid", "--fork", "--mount-proc", ...init, Deno.execPath(), "run", "-A", self],
      stdin: "null",
      stdout: "null",
    }).output();
    assert.equal(code, 0, new TextDecoder().decode(stderr));
  });
}

function exists(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

async function sparesTheStranger(): Promise<void> {
  const command = ["/bin/sh", "-c", "sleep 60 & exit 0"];
  const child = await Child.spawn({ command, environment: {}, onLine: () => {} });
  await child.exited;
  const left = child.members();
  assert.equal(left.length, 1);
  Deno.kill(left[0]!, "SIGKILL");
  await eventually("the pid is free", () => identityOf(left[0]!) === undefined);
  for (let tries = 0; tries < 100; tries++) {
    Deno.writeTextFileSync(NEXT, `${child.pid - 1}`);
    const stranger = new Deno.Command("setsid", { args: ["sleep", "20"] }).spawn();
    const identity = identityOf(stranger.pid)!;
    if (stranger.pid === child.pid) {
      await sleep(200);
      child.signal("SIGKILL");
      await child.kill();
      assert.ok(isRunning(identity));
    }
    stranger.kill("SIGKILL");
    await stranger.status;
    if (stranger.pid === child.pid) return;
  }
  assert.fail("the pid was not reused");
}

if (import.meta.main) await sparesTheStranger();
