/**
 * The test runner.
 *
 * - `deno task test` runs the quick set, which covers every part of the program.
 * - `deno task test:rest` runs the other test files, and `deno task test:all` runs both sets. Both
 *   tasks accept files and folders, which limit the run.
 * - `deno task test ARGUMENT...` passes its arguments to a single `deno test` process.
 *
 * A set is run in several processes, as `test/plan.ts` describes. The output of each process is
 * printed in one piece when the process ends, and the run ends with one summary (`test/report.ts`).
 *
 * @module
 */
import { filesUnder, ROOT } from "./source_tree.ts";
import { type Job, jobsOf, runInOrder, select, type TestSet } from "./test/plan.ts";
import { Report } from "./test/report.ts";

/** Types are checked by `deno task tidy`. A check of a Worker's modules would delay its test. */
const DENO_TEST = [Deno.execPath(), "test", "-A", "--quiet", "--no-check"];
const SETS: Readonly<Record<string, TestSet>> = { "--rest": "rest", "--all": "all" };
/** More cores are not used, because the tests also share memory, loop devices and one disk. */
const MOST_CORES = 4;
/** After a process has ended, how long its children may keep its output open, in milliseconds. */
const OUTPUT_PATIENCE = 5000;

/**
 * Gives a test process its own mount namespace. Many tests create private mount namespaces, which
 * would otherwise copy the mounts of concurrent tests and keep their devices in use after an unmount.
 */
const OWN_MOUNTS = ["unshare", "--mount", "--propagation", "private"];
/** Without the privilege to create the namespace, the tests cannot mount anything either. */
const CAN_UNSHARE =
  new Deno.Command("sh", { args: ["-c", '"$@" true', "sh", ...OWN_MOUNTS] }).outputSync().success;

/** The processes that have not ended yet, with their output so far. */
const running = new Map<Deno.ChildProcess, { text: string }>();

function print(text: string): void {
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
}

function start({ files, computes }: Job): Deno.ChildProcess {
  const paths = files.length === 1 ? files : ["tests/together.ts", "--", ...files];
  const wrappers = [...computes ? ["nice", "-n", "5"] : [], ...CAN_UNSHARE ? OWN_MOUNTS : []];
  return new Deno.Command("sh", {
    // The shell merges standard error into standard output, which keeps the order of their lines.
    args: ["-c", 'exec "$@" 2>&1', "sh", ...wrappers, ...DENO_TEST, ...paths],
    cwd: ROOT,
    // Deno's search for a new version would send packets into the networks of the tests.
    env: { DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
    stdout: "piped",
  }).spawn();
}

async function runJob(job: Job, report: Report): Promise<void> {
  const child = start(job);
  const output = { text: "" };
  running.set(child, output);
  const abandon = new AbortController();
  const sink = new WritableStream<string>({ write: (text) => void (output.text += text) });
  const read = child.stdout.pipeThrough(new TextDecoderStream())
    .pipeTo(sink, { signal: abandon.signal }).catch(() => {});
  const { code } = await child.status;
  const timer = setTimeout(() => abandon.abort(), OUTPUT_PATIENCE);
  await read;
  clearTimeout(timer);
  running.delete(child);
  print(report.add(job.files.join(" "), output.text, code));
}

/** Prints the output of the unfinished tests, so that a test that hangs can be identified. */
function interrupt(): never {
  for (const [child, { text }] of running) {
    print(`\nInterrupted:\n${text}\n`);
    try {
      child.kill("SIGTERM");
    } catch {
      // The process has just ended.
    }
  }
  Deno.exit(1);
}

async function runSet(set: TestSet, paths: readonly string[]): Promise<number> {
  const files = select(filesUnder("tests"), set, paths);
  if (files.length === 0) {
    print(`No test file of this set is in ${paths.join(", ")}.\n`);
    return 1;
  }
  // This enables the tests that download Debian packages. None of them is in the quick set.
  if (set !== "quick" && !Deno.env.has("BASCULE_LAB")) Deno.env.set("BASCULE_LAB", "quick");
  Deno.addSignalListener("SIGTERM", interrupt);
  Deno.addSignalListener("SIGINT", interrupt);
  const began = performance.now();
  const cores = Math.min(navigator.hardwareConcurrency, MOST_CORES);
  const report = new Report();
  const run = (job: Job) => runJob(job, report);
  const jobs = jobsOf(files);
  await Promise.all([
    runInOrder(jobs.filter(({ computes }) => computes), cores, run),
    runInOrder(jobs.filter(({ computes }) => !computes), 2 * cores, run),
  ]);
  print(report.summary((performance.now() - began) / 1000));
  return report.passes ? 0 : 1;
}

async function runPaths(paths: readonly string[]): Promise<number> {
  const [program = "", ...args] = [...DENO_TEST, ...paths];
  return (await new Deno.Command(program, { args, stdin: "null" }).spawn().status).code;
}

if (import.meta.main) {
  const [first, ...paths] = Deno.args;
  const set = first === undefined ? "quick" : SETS[first];
  Deno.exit(set === undefined ? await runPaths(Deno.args) : await runSet(set, paths));
}
