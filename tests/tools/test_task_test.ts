import assert from "node:assert/strict";
import { filesUnder, textOf } from "../../tools/source_tree.ts";
import { LONG_SECONDS, SECONDS } from "../../tools/test/durations.ts";
import { minimalSystem } from "../../tools/test/hiding.ts";
import { parseOptions } from "../../tools/test/options.ts";
import { PACKAGES } from "../../tools/test/packages.ts";
import {
  ALWAYS_QUICK,
  type Job,
  jobsOf,
  runInOrder,
  select,
  shardOf,
} from "../../tools/test/plan.ts";
import { Report } from "../../tools/test/report.ts";
import { filterFor, followUps } from "../../tools/test/skipped.ts";

const FILES = filesUnder("tests");
const JOB: Job = { files: ["a_test.ts"], computes: false, width: 1 };

Deno.test("every test file, including a new one, is run by exactly one of the three sets", () => {
  const files = [...FILES, "tests/new_test.ts", "tests/new/a/b_test.ts", "tests/e2e/new_test.ts"];
  const run = (["quick", "simulations", "rest"] as const).flatMap((set) =>
    jobsOf(select(files, set), set)
  );
  const expected = files.filter((file) => file.endsWith("_test.ts")).sort();
  assert.deepEqual(run.flatMap((job) => job.files).sort(), expected);
  assert.deepEqual(select(files, "all").sort(), expected);
});

Deno.test("no test file has a name or a place that the runner would overlook", () => {
  const isTestForDeno = (file: string) => /(^|[/._])test\.[cm]?[jt]sx?$/.test(file);
  const found = filesUnder().filter((file) => isTestForDeno(file) && file !== "tools/test.ts");
  assert.deepEqual(found, select(FILES, "all"));
});

Deno.test("the quick set has tests for every part of the program", () => {
  const quick = select(FILES, "quick");
  const parts = new Set(
    filesUnder("src").filter((file) => file.endsWith(".ts")).map((file) => {
      return file.split("/")[1];
    }),
  );
  const isCovered = (part = "") => quick.some((file) => file.startsWith(`tests/${part}/`));
  assert.deepEqual([...parts].filter((part) => !isCovered(part)), []);
});

Deno.test("the files that the plan lists exist", () => {
  const listed = [...Object.keys({ ...SECONDS, ...LONG_SECONDS }), ...ALWAYS_QUICK];
  assert.deepEqual(listed.filter((file) => !FILES.includes(file)), []);
});

Deno.test("paths limit a set to files and folders", () => {
  const files = ["tests/os/a_test.ts", "tests/ost/a_test.ts", "tests/b_test.ts"];
  assert.deepEqual(select(files, "all", ["./tests/os/", "tests/b_test.ts"]), [files[0], files[2]]);
});

Deno.test("jobs start in order and never exceed the capacity", async () => {
  const jobs: Job[] = [2, 1, 1, 1, 4].map((width) => ({ files: [], computes: false, width }));
  const loads: number[] = [];
  let load = 0;
  await runInOrder(jobs, 3, async ({ width }) => {
    loads.push(load += width);
    await new Promise((resolve) => setTimeout(resolve));
    load -= width;
  });
  // A job that is wider than the capacity runs alone.
  assert.deepEqual(loads, [2, 3, 2, 3, 4]);
  assert.equal(load, 0);
});

Deno.test("the summary adds up all processes and gives one installation command", () => {
  const report = new Report();
  const output = (needs: string) =>
    `one ... ok (1ms)\nnot run here (needs ${needs}): two ... \x1b[33mignored\x1b[0m (0ms)\n\n` +
    "\x1b[32mok\x1b[0m | 1 passed (2 steps) | 0 failed | 1 ignored (5ms)\n\n";
  for (const needs of ["cc", "root, /usr/sbin/sshd", "cc"]) {
    assert.equal(report.add(JOB, output(needs), 0), "");
  }
  assert.ok(report.passes);
  assert.deepEqual(report.summary(61).trim().split("\n"), [
    "Tests that did not run: 3. They need the following (number of tests):",
    "  cc (2), root (1), /usr/sbin/sshd (1)",
    "To install the missing programs on Debian, run as root:",
    "  apt-get install --no-install-recommends gcc libc6-dev openssh-server",
    "",
    "ok | 3 passed | 0 failed | 3 ignored (1m1s)",
  ]);
});

Deno.test("a failed test, a crash and an unexplained exit code each fail the run", () => {
  for (
    const [output, code] of [
      ["one ... FAILED (1ms)\n ERRORS \nthe cause\nFAILED | 0 passed | 1 failed (1ms)\n", 1],
      ["one ...the cause", 0],
      ["the cause\nok | 0 passed | 0 failed (1ms)\n", 139],
    ] as const
  ) {
    const report = new Report();
    assert.match(report.add(JOB, output, code), /the cause/);
    assert.ok(!report.passes);
    assert.match(report.summary(1), /the cause\n.*\nFAILED \| 0 passed \| 1 failed \(0m1s\)\n$/s);
  }
});

Deno.test("a test that was skipped for a hidden program is rerun with its package visible, and counted once", () => {
  const output = [
    "one ... ok (1ms)",
    "not run here (needs lvm): two ... ignored (0ms)",
    "not run here (needs pvcreate): three ... ignored (0ms)",
    "not run here (needs xz): four ... ignored (0ms)",
    "five ...",
    "  not run here (needs network namespaces): a step ... ignored (0ms)",
    "five ... ok (1ms)",
    "ok | 2 passed | 0 failed | 3 ignored (1 step) (5ms)",
  ].join("\n");
  const job = { ...JOB, visible: ["xz-utils"] };
  assert.deepEqual(followUps(job, output), [
    { ...JOB, tests: ["two", "three"], visible: ["xz-utils", "lvm2"] },
    { ...JOB, tests: ["four", "five"] },
  ]);
  assert.deepEqual(followUps(JOB, output), []);
  const report = new Report();
  report.add(job, output, 0);
  assert.equal(report.summary(1).trim(), "ok | 1 passed | 0 failed (0m1s)");
});

// Breaks when a skipped test can drop out of CI because the filter does not match it.
Deno.test("a skipped test is selected by its exact name, and the run fails if it is not found", () => {
  const filter = new RegExp(filterFor(["a (b) [c]", "d.*"]).slice(1, -1));
  const names = ["a (b) [c]", "not run here (needs root): d.*", "de", "a (b) [c] d"];
  assert.deepEqual(names.map((name) => filter.test(name)), [true, true, false, false]);
  const report = new Report();
  report.add({ ...JOB, tests: ["one", "two"] }, "ok | 1 passed | 0 failed (1ms)", 0);
  assert.ok(!report.passes);
});

Deno.test("a minimal system has the required packages, the wanted ones and their dependencies", () => {
  const listing = [
    "installed\tbase\trequired no\t\tawk,",
    "installed\tmawk\toptional no\tawk\t,",
    "installed\tdb-15\toptional no\t\t,gone | lib:any (>= 2), extra | base",
    "installed\tlib:amd64\toptional no\t\t,db-15",
    "installed\textra\toptional no\t\t,",
    "config-files\tgone\trequired no\t\t,",
  ].join("\n");
  assert.deepEqual(minimalSystem(listing, []), ["base", "mawk"]);
  assert.deepEqual(minimalSystem(listing, ["db"]), ["base", "db-15", "mawk", "lib:amd64"]);
});

Deno.test("CI installs every package that the summary can recommend", () => {
  const installed = textOf(".ci/run").replace(/# .*/g, "").match(/(?<=packages\+?=\()[^)]*/g)!.join(
    " ",
  );
  const names = installed.split(/\s+/).map((name) => name.replace(/-\d+$/, ""));
  assert.deepEqual(Object.keys(PACKAGES).filter((name) => !names.includes(name)), []);
});

Deno.test("the summary counts long tests apart from those that lack a program", () => {
  const output = "not run here (long): two ... ignored (0ms)\nok | 1 passed | 0 failed | 1 ignored";
  const job = { ...JOB, visible: [] };
  assert.deepEqual(followUps(job, output), []);
  const report = new Report(3);
  for (const each of [job, JOB]) report.add(each, output, 0);
  assert.match(report.summary(1), /^\nLong tests left out: 2\. .*: 3\.\n/);
  assert.match(report.summary(1), /\nok \| 2 passed \| 0 failed \| 2 long left out \(0m1s\)\n$/);
});

Deno.test("the long set runs shortened files whole, and only the long tests of other files", () => {
  const files = [
    "tests/e2e/volume/kill_test.ts",
    "tests/e2e/situations/part_1_test.ts",
    "tests/e2e/host/start_test.ts",
  ];
  const jobs = jobsOf(select(files, "long"), "long");
  const found = jobs.map(({ files, onlyLong }) => [files[0], onlyLong]).sort();
  assert.deepEqual(found, [[files[1], true], [files[0], false]]);
});

Deno.test("the shards of a set run each of its files once", () => {
  for (const set of ["long", "full"] as const) {
    const files = select(FILES, set);
    const shards = [1, 2, 3].map((number) => shardOf(files, set, { number, count: 3 }));
    const jobs = shards.flatMap((shard) => jobsOf(shard, set));
    assert.deepEqual(jobs.flatMap((job) => job.files).sort(), files);
  }
});

Deno.test("the parallel jobs of CI together run each test file once", () => {
  const jobs = textOf(".github/workflows/ci.yml").match(/(?<=^ +- )--.*/gm)!;
  const files = jobs.map((job) => parseOptions(job.split(" "))!)
    .flatMap(({ set, shard }) => shardOf(select(FILES, set), set, shard));
  assert.deepEqual(files.sort(), select(FILES, "all"));
});

Deno.test("an invalid shard or an unknown option is rejected", () => {
  const { shard, paths } = parseOptions(["--long", "a", "--shard", "2/3", "b"])!;
  assert.deepEqual([shard, paths], [{ number: 2, count: 3 }, ["a", "b"]]);
  for (const rest of ["--shard", "--shard 0/2", "--shard 3/2", "--shard 1", "--filter a"]) {
    assert.throws(() => parseOptions(["--full", ...rest.split(" ")]), /usage/);
  }
});

// Breaks when a busy machine makes the runner lose the name of a test whose step was skipped.
Deno.test("the skipped step of a slow test is run again", () => {
  const notice = (time: string) => `'the demo' has been running for over (${time})\n`;
  const output = `the demo ...${notice("1m0s")}${notice("2m0s")}\n` +
    "  not run here (needs ip): the address moves ... ignored (0ms)\nthe demo ... ok (2m1s)\n";
  const job = { files: ["a_test.ts"], computes: false, width: 1, visible: [] };
  assert.deepEqual(followUps(job, output).map(({ tests }) => tests), [["the demo"]]);
});
