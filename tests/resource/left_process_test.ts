import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { identityOf } from "../../src/os/process/process.ts";
import { leaveOutlets, resumeReading } from "../../src/resource/process/output/outlet.ts";
import { PidFile } from "../../src/resource/process/pid_file.ts";
import { afterAgentRestart, ID } from "./previous_agent.ts";
import { eventually, lives, never, numberIn, withDirectory } from "./fixtures.ts";
import { installLauncher } from "./guarded_group.ts";

const test: typeof withDirectory = (name, body) => withDirectory(name, body, { needs: ["cc"] });

/** Runs a fake agent until it ends, and returns the pid of the service that it left. */
async function leftBy(dir: string, what: string, end: "kill" | "throw" | "exec"): Promise<number> {
  await installLauncher(dir);
  const args = ["run", "-A", `${import.meta.dirname}/previous_agent.ts`, dir, what, end];
  const { code, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert.equal(code, { kill: 137, throw: 1, exec: 0 }[end], new TextDecoder().decode(stderr));
  return await numberIn(`${dir}/pids`);
}

async function say(dir: string, text: string): Promise<void> {
  await Deno.writeTextFile(`${dir}/draft`, text);
  await Deno.rename(`${dir}/draft`, `${dir}/say`);
  await eventually("it has printed", () => !existsSync(`${dir}/say`));
}

function copies(dir: string): number {
  return Deno.readTextFileSync(`${dir}/pids`).trim().split("\n").length;
}

for (const end of ["kill", "throw"] as const) {
  test(`a process outlives its agent (${end}) and is adopted`, async (dir, ends) => {
    // Breaks when SIGPIPE or the runtime kills the process, or a second copy is started.
    const pid = ends(await leftBy(dir, "process", end));
    await say(dir, "to nobody");
    const { kind, context } = afterAgentRestart(dir);
    await kind.start(never());
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    assert.ok(lives(pid));
    await Deno.writeTextFile(`${dir}/end`, "");
    assert.equal(await context.death(), "exited with code 3: no space");
    const said = ["to nobody", "aside", "no space"];
    assert.deepEqual(context.lines, said.map((line) => `output ${ID}: ${line}`));
    await kind.stop(never(), false);
    assert.equal(copies(dir), 1);
    assert.deepEqual([...Deno.readDirSync(`${dir}/output.web`)], []);
    assert.equal(new PidFile(ID, context).read(), null);
  });
}

test(
  "after a restart in place, the agent gets a service's exit code and reaps all children",
  async (dir, ends) => {
    ends(await leftBy(dir, "process", "exec"));
    assert.equal(await Deno.readTextFile(`${dir}/death`), "exited with code 3: no space");
    assert.equal(copies(dir), 1);
  },
);

test("a stop shuts down a leftover process gracefully, even without a start", async (dir, ends) => {
  const pid = ends(await leftBy(dir, "process", "kill"));
  const { kind, context } = afterAgentRestart(dir);
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  assert.equal(lives(pid), false);
  assert.equal(context.lines.at(-1), `output ${ID}: bye`);
  assert.deepEqual(context.deaths, []);
});

test(
  "a leftover process whose pid was never recorded is killed before the next start",
  async (dir, ends) => {
    const pid = ends(await leftBy(dir, "process", "kill"));
    const { kind, context } = afterAgentRestart(dir);
    new PidFile(ID, context).write("unknown");
    await kind.start(never());
    assert.equal(lives(pid), false);
    await eventually("the next process has started", () => copies(dir) === 2);
    await kind.stop(never(), true);
  },
);

test("an unrelated process with the recorded pid is neither adopted nor killed", async (dir) => {
  await using stranger = new Deno.Command("sleep", { args: ["60"], detached: true }).spawn();
  for (const other of [{ startTime: "1" }, { bootId: "another" }]) {
    const { kind, context } = afterAgentRestart(dir);
    new PidFile(ID, context).write({ ...identityOf(stranger.pid)!, ...other });
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.stop(never(), false);
    assert.ok(lives(stranger.pid));
  }
});

test(
  "a daemon's output is kept while no agent runs, and the next agent reads all of it",
  async (dir, ends) => {
    ends(await leftBy(dir, "script", "kill"));
    // This output exceeds the default capacity of a pipe.
    const said = Array.from({ length: 2000 }, (_, index) => `${index}`.padEnd(100, "."));
    await say(dir, said.join("\n"));
    const { context } = afterAgentRestart(dir);
    assert.deepEqual(resumeReading(context, ID), resumeReading(context, ID));
    await resumeReading(context, ID)[0]!.drained();
    leaveOutlets();
    await say(dir, "between two runs");
    assert.equal(context.lines.length, said.length + 1);
    resumeReading(context, ID);
    await Deno.writeTextFile(`${dir}/end`, "");
    await eventually("its outlet is gone", () => resumeReading(context, ID).length === 0);
    const all = [...said, "aside", "between two runs", "aside", "no space"];
    assert.deepEqual(context.lines, all.map((line) => `output ${ID}: ${line}`));
  },
);
