/** Runs a copy of `.ci/run` with stand-ins for its tasks and for the installers. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { textOf } from "../../tools/source_tree.ts";

const PASSES = 'echo "ok | 2 passed | 0 failed (0m1s)"';
const FAILS = 'echo "FAILED | 2 passed | 1 failed (0m1s)"; exit 1';
/** Takes a moment to clean up after a signal, as the test runner does. */
const HANGS = `trap 'sleep 0.2; exit 1' TERM; : >"hangs$task"
  for _ in $(seq 600); do sleep 0.1; done; : >expired`;
const after = (file: string) =>
  `for _ in $(seq 1200); do [ -e ${file} ] && break; sleep 0.05; done`;

type Task = "install" | "tidy" | "--minimal" | "--simulations" | "--rest" | "--long";

/** Runs the script, checks that it has left nothing behind, and returns the tasks that it started. */
async function runCi(tasks: Partial<Record<Task, string>>, ...args: string[]) {
  const directory = await Deno.makeTempDir({ prefix: "bascule-ci-" });
  const cases = Object.entries(tasks).map(([task, script]) => `${task}) ${script} ;;`).join("\n");
  const standIns = {
    "tools/deno": `task=\${3:-$2}; [ $1 = task ] || task=$1; echo "$task $$" >>started
      case $task in\n${cases}\n--*) ${PASSES} ;; esac`,
    "bin/dpkg-query": "echo installed",
    "bin/micromamba": "",
  };
  try {
    for (const name of [".ci", "tools", "bin", "tmp"]) Deno.mkdirSync(`${directory}/${name}`);
    Deno.writeTextFileSync(`${directory}/.ci/run`, textOf(".ci/run"));
    for (const [name, script] of Object.entries(standIns)) {
      Deno.writeTextFileSync(`${directory}/${name}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    const { code } = await new Deno.Command("bash", {
      args: ["-c", 'echo $$ >pid; exec bash .ci/run "$@" >output 2>&1', "bash", ...args],
      cwd: directory,
      env: { PATH: `${directory}/bin:${Deno.env.get("PATH")}`, TMPDIR: `${directory}/tmp` },
    }).output();
    const started = Deno.readTextFileSync(`${directory}/started`).trim().split("\n")
      .map((line) => line.split(" "));
    assert.deepEqual(started.filter(([, pid]) => existsSync(`/proc/${pid}`)), []);
    assert.ok(!existsSync(`${directory}/expired`), "a task was not ended");
    assert.deepEqual([...Deno.readDirSync(`${directory}/tmp`)], []);
    const output = Deno.readTextFileSync(`${directory}/output`);
    const end = [output.trimEnd().split("\n").at(-1), code];
    return { output, end, started: started.map(([task]) => task).sort() };
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

// Breaks when a passing run omits a set, or waits for the static checks before it starts one.
Deno.test("a passing run of CI runs every set beside the static checks", async () => {
  const { end, started } = await runCi({
    "tidy": `${after("rest")}; test -e rest`,
    "--rest": `: >rest; ${PASSES}`,
  });
  assert.deepEqual(end, ["6 passed, 0 failed", 0]);
  assert.deepEqual(started, ["--minimal", "--rest", "--simulations", "install", "tidy"]);
});

// Breaks when the verdict on a failed quick set takes an hour, or leaves the simulations running.
Deno.test("CI ends when the quick set has failed", async () => {
  const { output, end, started } = await runCi({
    "tidy": HANGS,
    "--simulations": HANGS,
    "--minimal": `${after("hangstidy")}; ${after("hangs--simulations")}; ${FAILS}`,
  });
  assert.deepEqual(end, ["2 passed, 1 failed", 1]);
  assert.match(output, /not completed, because the quick set has failed/);
  assert.ok(!started.includes("--rest"));
});

for (const [set, passed] of [["--minimal", 0], ["--rest", 2], ["--long", 0]] as const) {
  // Breaks when a late failure of the static checks is overlooked, or is counted twice.
  Deno.test(`CI ends when the static checks fail during test ${set}`, async () => {
    const tidy = `${after(`hangs${set}`)}; echo "a file is not formatted"; exit 1`;
    const args = set === "--long" ? [set] : [];
    const { output, end } = await runCi({ tidy, "--simulations": HANGS, [set]: HANGS }, ...args);
    assert.deepEqual(end, [`${passed} passed, 1 failed`, 1]);
    assert.match(output, /a file is not formatted\n.*because the static checks have failed/);
  });
}

// Breaks when the tests run with other dependencies than the locked ones.
Deno.test("CI starts nothing if the lock file is outdated", async () => {
  const { end, started } = await runCi({ install: "exit 1" });
  assert.deepEqual([end, started], [["0 passed, 1 failed", 1], ["install"]]);
});

// Breaks when a late failure hides the results of the other sets.
Deno.test("CI counts all sets if a later one has failed", async () => {
  const { end } = await runCi({ "--rest": FAILS, "--simulations": FAILS });
  assert.deepEqual(end, ["6 passed, 2 failed", 1]);
});

// Breaks when a cancelled run leaves its tests running.
Deno.test("CI ends its tasks before it exits on a signal", async () => {
  const { end } = await runCi({
    "tidy": `${after("hangs--minimal")}; kill $(cat pid)`,
    "--minimal": HANGS,
  });
  assert.equal(end[1], 128 + 15);
});
