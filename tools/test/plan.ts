/**
 * Which set each test file belongs to, and how files are distributed over processes.
 *
 * There are two kinds of test files. Some only compute, in simulated time, so their result does not
 * depend on the load. They run at a low priority, one process per core. All others spend most of
 * their time waiting for real timers and processes. They run two per core, or fewer in an overload.
 * Within each kind, the longest files start first.
 *
 * @module
 */
import { relative, resolve } from "node:path";
import { ROOT } from "../source_tree.ts";
import { LONG_SECONDS, SECONDS } from "./durations.ts";
import { hasLongPart, isShortened } from "./long.ts";

/**
 * Every test file is in exactly one of the first three sets, which together are "all". "long" is what
 * these leave out or shorten, and "full" is everything.
 */
export type TestSet = "quick" | "simulations" | "rest" | "all" | "long" | "full";

/** One of `count` parts of a set. The first has the number 1. */
export interface Shard {
  readonly number: number;
  readonly count: number;
}

/** The work of one process. */
export interface Job {
  /** Paths relative to the root of the repository. */
  readonly files: readonly string[];
  /** Whether the files only compute. */
  readonly computes: boolean;
  /** How many ordinary jobs this job counts as. */
  readonly width: number;
  /** If present, only the tests with these names are run. */
  readonly tests?: readonly string[];
  /** Whether only the long tests are run. */
  readonly onlyLong?: boolean;
  /** If present, all optional programs are hidden, except those of these packages. */
  readonly visible?: readonly string[];
}

/** These files are in the quick set despite the rules below. The first two perform real failovers. */
export const ALWAYS_QUICK: readonly string[] = [
  "tests/demo/demo_test.ts",
  "tests/e2e/failover/failover_test.ts",
  "tests/cluster/frames_test.ts",
  "tests/cluster/in_sync_set_test.ts",
  "tests/cluster/ownership_test.ts",
  "tests/cluster/start_test.ts",
  "tests/cluster/failover_test.ts",
  "tests/cluster/pause_test.ts",
  "tests/cluster/voter_test.ts",
  "tests/sim/checkers_test.ts",
  "tests/sim/disk_test.ts",
  "tests/sim/what_if_test.ts",
];
/**
 * These files are not in the quick set, however fast each one is. Together, the simulations take minutes
 * of processor time. The last file downloads packages.
 */
const NEVER_QUICK = /^tests\/(cluster\/|e2e\/|lab\/|sim\/|import\/packaged_test)/;
const COMPUTES = /^tests\/(cluster\/|scenarios\/|sim\/|volume\/|wire\/|tools\/mutate_test)/;
const SIMULATES = /^tests\/(cluster|scenarios|sim)\//;
/**
 * The files that match one of these patterns share a JavaScript isolate. Otherwise V8 would load and
 * optimize the same code again for each file, which takes several seconds for the simulator.
 */
const TOGETHER = [
  /^tests\/cluster\//,
  /^tests\/(scenarios|sim)\//,
  /^tests\/(volume|wire)\//,
  /^tests\/(attachment|base|config|import|nbd|protocol)\//,
];
/** Files that together take longer than this are divided, so that no job ends alone on one core. */
const MOST_SECONDS_TOGETHER = 150;
/** The files that count as several jobs. */
const WIDTHS: readonly (readonly [files: RegExp, width: number])[] = [
  // Load could exceed the demo's deadtime. Without root, its agents have no real-time priority.
  [/^tests\/demo\/(demo|options|tutorial)_test/, 3],
  // Its firmware boots on an emulated processor, which needs a core of its own.
  [/^tests\/resource\/vm\/uefi_test/, 3],
  // Each of these keeps a core busy with emulated guests or with whole hosts. Four of them at once
  // would make each other's programs start too late.
  [
    /^tests\/(lab\/cluster|platform\/scenarios|resource\/compose\/failover|e2e\/soak|services\/\w+)_test/,
    2,
  ],
  [/^tests\/admin\/apply\/(cluster|disturbances|random_edits|recovery)_test/, 2],
];

function setOf(file: string): TestSet {
  if (ALWAYS_QUICK.includes(file) || !(NEVER_QUICK.test(file) || file in SECONDS)) return "quick";
  return SIMULATES.test(file) ? "simulations" : "rest";
}

function isInSet(file: string, set: TestSet): boolean {
  if (set === "long") return hasLongPart(file);
  return set === "all" || set === "full" || setOf(file) === set;
}

/** The test files of a set. If `paths` is not empty, only those that are in one of these paths. */
export function select(
  files: readonly string[],
  set: TestSet,
  paths: readonly string[] = [],
): string[] {
  const prefixes = paths.map((path) => `${relative(ROOT, resolve(ROOT, path))}/`);
  return files.filter((file) =>
    file.endsWith("_test.ts") && isInSet(file, set) &&
    (paths.length === 0 || prefixes.some((prefix) => `${file}/`.startsWith(prefix)))
  );
}

function secondsOf(files: readonly string[], set: TestSet): number {
  const usual = (file: string) => SECONDS[file] ?? 1;
  const long = (file: string) => LONG_SECONDS[file] ?? (hasLongPart(file) ? 3 * usual(file) : 0);
  const each = (file: string) =>
    set === "long" ? long(file) : usual(file) + (set === "full" ? long(file) : 0);
  return files.reduce((sum, file) => sum + each(file), 0);
}

/** Divides files into parts of similar duration. Some parts are empty if there are too few files. */
function divide(files: readonly string[], set: TestSet, count: number): string[][] {
  const parts = Array.from({ length: count }, () => ({ files: [] as string[], seconds: 0 }));
  const timed = files.map((file) => ({ file, seconds: secondsOf([file], set) }));
  for (const { file, seconds } of timed.sort((one, other) => other.seconds - one.seconds)) {
    const shortest = parts.reduce((one, other) => other.seconds < one.seconds ? other : one);
    shortest.files.push(file);
    shortest.seconds += seconds;
  }
  return parts.map(({ files }) => files.sort());
}

/** The files of one shard. They depend only on the sources, so each shard can run on its own machine. */
export function shardOf(
  files: readonly string[],
  set: TestSet,
  { number, count }: Shard,
): string[] {
  return divide(files, set, count)[number - 1]!;
}

/** The name of the files that may share a process with this one, such as `tests/(volume|wire)/`. */
export function familyOf(file: string): string {
  return TOGETHER.find((each) => each.test(file))?.source.replace(/[\\^]/g, "") ?? file;
}

/** Distributes files over jobs, and returns the longest job first. */
export function jobsOf(files: readonly string[], set: TestSet): Job[] {
  const groups = Map.groupBy(files, familyOf);
  const seconds = (group: string[]) => secondsOf(group, set);
  const parts = [...groups.values()]
    .flatMap((group) => divide(group, set, Math.ceil(seconds(group) / MOST_SECONDS_TOGETHER)))
    .filter((part) => part.length > 0);
  return parts.sort((one, other) => seconds(other) - seconds(one)).map((files) => ({
    files,
    computes: COMPUTES.test(files[0]!),
    width: WIDTHS.find(([pattern]) => pattern.test(files[0]!))?.[1] ?? 1,
    onlyLong: set === "long" && !files.some(isShortened),
  }));
}

/** Starts each job as soon as it fits into `capacity` beside the jobs that are still running. */
export async function runInOrder(
  jobs: readonly Job[],
  capacity: number,
  run: (job: Job) => Promise<void>,
  mostJobs = () => Infinity,
): Promise<void> {
  const running = new Set<Promise<void>>();
  let used = 0;
  for (const job of jobs) {
    while (used > 0 && (used + job.width > capacity || running.size >= mostJobs())) {
      await Promise.race(running);
    }
    used += job.width;
    const ended: Promise<void> = run(job).then(() => {
      used -= job.width;
      running.delete(ended);
    });
    running.add(ended);
  }
  await Promise.all(running);
}
