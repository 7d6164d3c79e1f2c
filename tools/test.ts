/**
 * The test runner.
 *
 * - `deno task test` runs the quick set, which covers every part of the program.
 * - `deno task test --SET [--shard NUMBER/COUNT] [PATH]...` runs one of the sets that
 *   docs/internals/testing.md describes. Files and folders limit the run.
 * - `deno task test ARGUMENT...` passes its arguments to a single `deno test` process.
 *
 * A set is run in several processes, as `test/plan.ts` describes. The runner prints its progress, the
 * failures and a summary (`test/report.ts`), and writes the complete output to `dist/test-SET.log`.
 *
 * @module
 */
import { errorMessage } from "../src/base/errors.ts";
import { writeAllSync } from "../src/os/write_all.ts";
import { filesUnder, ROOT } from "./source_tree.ts";
import { cleanCommit, FullRun } from "./test/full_runs.ts";
import { HiddenPrograms } from "./test/hiding.ts";
import { isShortened, LONG_PREFIX } from "./test/long.ts";
import { type Options, parseOptions } from "./test/options.ts";
import { type Job, jobsOf, runInOrder, select, shardOf } from "./test/plan.ts";
import { ProcessorMeter, type ProcessorTime, timeText, totalOf } from "./test/processor_time.ts";
import { Report } from "./test/report.ts";
import { filterFor, followUps, skipsIn } from "./test/skipped.ts";

/**
 * Tests run without type checking, which would delay the start of Workers. `deno task tidy` checks
 * the types.
 */
const DENO_TEST = [Deno.execPath(), "test", "-A", "--quiet", "--no-check"];
/**
 * The maximum number of cores to use. It is low because the tests also share memory, loop devices
 * and one disk.
 */
const MOST_CORES = 4;
/** After a process has ended, how long its children may keep its output open, in milliseconds. */
const OUTPUT_PATIENCE = 5000;
/** The shortest time between two lines of progress, in milliseconds. */
const PROGRESS_INTERVAL = 10_000;

/**
 * Gives a test process its own mount namespace. Many tests create private mount namespaces, which
 * would otherwise copy the mounts of concurrent tests and keep their devices in use after an unmount.
 */
const OWN_MOUNTS = ["unshare", "--mount", "--propagation", "private"];
/** Without the privilege to create the namespace, the tests cannot mount anything either. */
const CAN_UNSHARE =
  new Deno.Command("sh", { args: ["-c", '"$@" true', "sh", ...OWN_MOUNTS] }).outputSync().success;

/**
 * With automatic process groups, Linux divides the processors among sessions, and `nice` has an effect
 * only within one session (sched(7)). Each job therefore has a session of its own, and this lowers the
 * priority of the whole session.
 */
const LOW_PRIORITY = [
  ...["nice", "-n", "10", "sh", "-c"],
  ...['{ echo 15 >/proc/self/autogroup; } 2>/dev/null; exec "$@"', "sh"],
];

/** Above this load average for each core, a further job only slows the others down. */
const OVERLOAD = 4;

const SIGNALS = ["SIGTERM", "SIGINT", "SIGHUP"] as const;

const NOT_RECORDED = "The checkout has been modified, so the results from then on do not count " +
  "towards a release.\n";

/** The state shared by all jobs of a test run. */
interface Run {
  readonly report: Report;
  /** The path of the file for the complete output. */
  readonly log: string;
  readonly hidden: HiddenPrograms | undefined;
  /** Only the full set is recorded. */
  readonly record: FullRun | undefined;
  /** The processor time of each job that has ended. */
  readonly times: ProcessorTime[];
}

/** The processes that have not ended yet, with their output so far. */
const running = new Map<Deno.ChildProcess, { text: string; meter: ProcessorMeter }>();
let isInterrupted = false;

function print(text: string, stream: typeof Deno.stderr = Deno.stdout): void {
  const bytes = new TextEncoder().encode(text);
  writeAllSync(stream, bytes);
}

function start(job: Job, { hidden }: Run, meter: ProcessorMeter): Deno.ChildProcess {
  const { files, computes, tests, onlyLong, visible } = job;
  const paths = files.length === 1 ? files : ["tests/together.ts", "--", ...files];
  const filter = tests ? ["--filter", filterFor(tests)] : onlyLong ? ["--filter", LONG_PREFIX] : [];
  const mounts = hidden && visible ? hidden.wrapper(visible) : CAN_UNSHARE ? OWN_MOUNTS : [];
  const wrappers = [...meter.wrapper, ...computes ? LOW_PRIORITY : [], ...mounts];
  return new Deno.Command("sh", {
    // The shell merges standard error into standard output, which keeps the order of their lines.
    args: ["-c", 'exec "$@" 2>&1', "sh", ...wrappers, ...DENO_TEST, ...filter, ...paths],
    cwd: ROOT,
    // Deno's search for a new version would send packets into the networks of the tests.
    env: { DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
    stdout: "piped",
    detached: true,
  }).spawn();
}

/** Never returns after a signal, so that no job starts or counts while the runner is cleaning up. */
async function stayIfInterrupted(): Promise<void> {
  if (isInterrupted) await new Promise(() => {});
}

/** Returns the jobs for the tests that were skipped while programs were hidden. */
async function runJob(job: Job, run: Run): Promise<Job[]> {
  await stayIfInterrupted();
  await using meter = new ProcessorMeter();
  const child = start(job, run, meter);
  const began = performance.now();
  const output = { text: "", meter };
  running.set(child, output);
  const abandon = new AbortController();
  const sink = new WritableStream<string>({ write: (text) => void (output.text += text) });
  const read = child.stdout.pipeThrough(new TextDecoderStream())
    .pipeTo(sink, { signal: abandon.signal }).catch(() => {});
  const { code } = await child.status;
  const time = meter.read();
  run.times.push(time);
  const timer = setTimeout(() => abandon.abort(), OUTPUT_PATIENCE);
  await read;
  clearTimeout(timer);
  await stayIfInterrupted();
  running.delete(child);
  const used = `# ${timeText(time)}`;
  const heading = `# ${((performance.now() - began) / 1000).toFixed(1)} s: ${job.files.join(" ")}`;
  Deno.writeTextFileSync(run.log, `${heading}\n${used}\n${output.text}\n`, { append: true });
  const failure = run.report.add(job, output.text, code);
  print(failure);
  const needs = [...new Set(skipsIn(output.text).flatMap((skip) => skip.needs))];
  await run.record?.add({ files: job.files, passed: failure === "", needs });
  return followUps(job, output.text);
}

/** Runs all jobs, and returns the jobs that follow from them. */
async function runRound(jobs: readonly Job[], run: Run): Promise<Job[]> {
  const cores = Math.min(navigator.hardwareConcurrency, MOST_CORES);
  const next = new Map<Job, Job[]>();
  let printedAt = performance.now();
  // Progress is printed only when a job ends, because CI recognizes a hung test by its silence.
  const runOne = async (job: Job) => {
    next.set(job, await runJob(job, run));
    if (next.size < jobs.length && performance.now() - printedAt < PROGRESS_INTERVAL) return;
    printedAt = performance.now();
    const seconds = String(Math.round(printedAt / 1000)).padStart(4);
    print(`${seconds} s  ${next.size} of ${jobs.length} jobs done, ${run.report.progress}\n`);
  };
  const mostJobs = () =>
    Deno.loadavg()[0]! > OVERLOAD * navigator.hardwareConcurrency ? 1.5 * cores : Infinity;
  await Promise.all([
    runInOrder(jobs.filter(({ computes }) => computes), cores, runOne),
    runInOrder(jobs.filter(({ computes }) => !computes), 2 * cores, runOne, mostJobs),
  ]);
  return jobs.flatMap((job) => next.get(job)!);
}

/** Prints the output of the unfinished tests, so that a test that hangs can be identified. */
async function interrupt({ hidden }: Run): Promise<void> {
  if (isInterrupted) return;
  isInterrupted = true;
  for (const [child, { text }] of running) {
    print(`\nInterrupted:\n${text}\n`);
    try {
      Deno.kill(-child.pid, "SIGTERM");
    } catch {
      // The process has just ended.
    }
  }
  await Promise.all([...running.values()].map(({ meter }) => meter.killRemains()));
  hidden?.[Symbol.dispose]();
  Deno.exit(1);
}

async function runSet({ set, paths, shard, hides }: Options): Promise<number> {
  const files = shardOf(select(filesUnder("tests"), set, paths), set, shard);
  if (files.length === 0) {
    print("No test file of this set is in the given paths and shard.\n");
    return 1;
  }
  if (hides && !CAN_UNSHARE) {
    print("Hiding programs requires the privilege to mount. Run this task as root on Debian.\n");
    return 1;
  }
  if (set === "long" || set === "full") Deno.env.set("BASCULE_FULL", "1");
  const shortened = Deno.env.get("BASCULE_FULL") === "1" ? [] : files.filter(isShortened);
  const name = shard.count === 1 ? set : `${set}-${shard.number}`;
  using hidden = hides ? new HiddenPrograms() : undefined;
  const report = new Report(shortened.length);
  const record = set === "full" ? new FullRun(ROOT, await cleanCommit(ROOT)) : undefined;
  const run: Run = { report, hidden, record, times: [], log: `${ROOT}/dist/test-${name}.log` };
  Deno.mkdirSync(`${ROOT}/dist`, { recursive: true });
  Deno.writeTextFileSync(run.log, "");
  for (const signal of SIGNALS) Deno.addSignalListener(signal, () => interrupt(run));
  print(`Running ${files.length} test files. The complete output is in ${run.log}.\n`);
  if (record?.isRecording === false) print(NOT_RECORDED);
  let jobs = jobsOf(files, set).map((job): Job => hides ? { ...job, visible: [] } : job);
  while ((jobs = await runRound(jobs, run)).length > 0) {
    print("Running the skipped tests with the programs that they need.\n");
  }
  if (record?.isRecording === false) print(NOT_RECORDED);
  print(`The tests used ${timeText(totalOf(run.times))}.\n`);
  print(report.summary(performance.now() / 1000));
  return report.passes ? 0 : 1;
}

async function runPaths(paths: readonly string[]): Promise<number> {
  await using meter = new ProcessorMeter();
  const [program = "", ...args] = [...meter.wrapper, ...DENO_TEST, ...paths];
  const child = new Deno.Command(program, { args, stdin: "null" }).spawn();
  // The runner outlives a signal, because it has to remove the cgroup.
  for (const signal of SIGNALS) {
    Deno.addSignalListener(signal, () => {
      isInterrupted = true;
      try {
        child.kill(signal);
      } catch {
        // The process has just ended.
      }
    });
  }
  const { code } = await child.status;
  // Standard output may be a report for another program.
  print(`The tests used ${timeText(meter.read())}.\n`, Deno.stderr);
  if (isInterrupted) await meter.killRemains();
  return code;
}

if (import.meta.main) {
  let options: Options | undefined;
  try {
    options = parseOptions(Deno.args);
  } catch (error) {
    print(`${errorMessage(error)}\n`);
    Deno.exit(2);
  }
  Deno.exit(options === undefined ? await runPaths(Deno.args) : await runSet(options));
}
