/** The measurement of the tests' processor time, and the comparison of two runs. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { identityOf, isRunning } from "../../src/os/process/process.ts";
import { timeTable } from "../../tools/test/compare_times.ts";
import { ProcessorMeter, timeText } from "../../tools/test/processor_time.ts";
import { skippedFor, whyNot } from "../needs.ts";
import { until } from "../wait.ts";

const cgroupTest = skippedFor(whyNot(["root"], [
  `own=$(findmnt -fnt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
  new=$(mktemp -dp "$own"); trap 'rmdir "$new"' EXIT
  test -e "$new/cgroup.kill"; ! grep -qw cpu "$new/cgroup.controllers"`,
  "the cgroups of Linux 5.14",
]));

/** Computes until it has used 0.2 s, however busy the machine is. */
const BUSY = `sh -c 'until read -r _ _ _ _ _ _ _ _ _ _ _ _ _ user system _ </proc/$$/stat &&
  [ $((user + system)) -ge 20 ]; do :; done'`;
/** Prints the id of a process that outlives the command, in a session of its own. */
const DAEMON = "setsid sleep 60 >/dev/null 2>&1 & echo $!";

async function run({ wrapper }: ProcessorMeter, script: string): Promise<string> {
  const [program = "", ...args] = [...wrapper, "sh", "-c", script];
  return new TextDecoder().decode((await new Deno.Command(program, { args }).output()).stdout);
}

// Breaks when the time of killed agents is lost, or is charged to a concurrent test.
cgroupTest("the processor time includes a process that no parent waits for", async () => {
  await using busy = new ProcessorMeter();
  await using idle = new ProcessorMeter();
  // The orphan keeps the output open, so the command is complete only when the orphan has ended.
  await Promise.all([run(busy, `${BUSY} &`), run(idle, ":")]);
  const [used, other] = [busy.read(), idle.read()];
  assert.deepEqual([used.isPartial, other.isPartial], [false, false]);
  assert.ok(used.seconds >= 0.18 && other.seconds < 0.18, `${used.seconds}, ${other.seconds}`);
});

for (const isInterrupted of [false, true]) {
  const name = isInterrupted ? "an interruption kills a daemon" : "a normal end spares a daemon";
  // Breaks when cgroups pile up, an interrupted run leaves agents, or a cleanup is cut short.
  cgroupTest(`${name}, and removes the cgroup of the test`, async () => {
    await using meter = new ProcessorMeter();
    const pid = Number(await run(meter, DAEMON));
    const daemon = identityOf(pid)!;
    try {
      await (isInterrupted ? meter.killRemains(0) : meter[Symbol.asyncDispose]());
      assert.ok(!existsSync(meter.wrapper.at(-1)!));
      if (isInterrupted) await until("the daemon has ended", () => !isRunning(daemon));
      else assert.ok(isRunning(daemon));
    } finally {
      if (isRunning(daemon)) Deno.kill(pid, "SIGKILL");
    }
  });
}

// Breaks when the tests cannot run without root, or a partial time passes for a complete one.
Deno.test("without a usable cgroup, the time of the children is reported as partial", async () => {
  for (const cgroup of [null, "/nonexistent"]) {
    await using meter = new ProcessorMeter(cgroup);
    meter.read();
    await run(meter, BUSY);
    const { seconds, isPartial } = meter.read();
    assert.ok(isPartial && seconds >= 0.18, `${seconds}`);
  }
});

const entry = (files: string, seconds: number, isPartial = false) =>
  `# 9.0 s: ${files}\n# ${timeText({ seconds, isPartial })}\nok | 1 passed\n`;

// Breaks when a new file or a regrouping of files hides what a change adds.
Deno.test("two logs are compared by file, and by family for files that share a process", () => {
  const before = entry("tests/a_test.ts", 5) + entry("tests/wire/a_test.ts", 1) +
    entry("tests/gone_test.ts", 1);
  const after = entry("tests/a_test.ts", 4) + entry("tests/a_test.ts", 1.5) +
    entry("tests/volume/b_test.ts tests/wire/a_test.ts", 3) + entry("tests/new_test.ts", 7);
  assert.deepEqual(timeTable([before, after]).split("\n"), [
    "  before   after   added  processor time in seconds",
    "     0.0     7.0     7.0  tests/new_test.ts",
    "     1.0     3.0     2.0  tests/(volume|wire)/",
    "     5.0     5.5     0.5  tests/a_test.ts",
    "     1.0     0.0    -1.0  tests/gone_test.ts",
    "     7.0    15.5     8.5  total",
    "",
  ]);
});

Deno.test("the table of one log reports partial times, and another file is rejected", () => {
  assert.match(
    timeTable([entry("tests/wire/a_test.ts", 2, true)]),
    /2\.0 {2}tests\/wire\/a_test\.ts\n +2\.0 {2}total\nSome of these times omit daemons/,
  );
  assert.throws(() => timeTable(["ok | 1 passed\n"]), /not the log/);
});
