/**
 * Which set each test file belongs to, and how files are distributed over processes.
 *
 * There are two kinds of test files. Some only compute, in simulated time, so their result does not
 * depend on the load. They run at a low priority, one process per core. All others spend most of
 * their time waiting for real timers and processes. They run at normal priority, two per core.
 * Within each kind, the longest files start first.
 *
 * @module
 */
import { relative, resolve } from "node:path";
import { ROOT } from "../source_tree.ts";
import { SECONDS } from "./durations.ts";

/** Every test file is in exactly one of the first three sets. */
export type TestSet = "quick" | "simulations" | "rest" | "all";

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
  /** If present, all optional programs are hidden, except those of these packages. */
  readonly visible?: readonly string[];
}

/** These files are in the quick set despite the rules below. The first two perform real failovers. */
export const ALWAYS_QUICK: readonly string[] = [
  "tests/demo/demo_test.ts",
  "tests/e2e/failover_test.ts",
  "tests/cluster/frames_test.ts",
  "tests/cluster/in_sync_set_test.ts",
  "tests/cluster/ownership_test.ts",
  "tests/cluster/start_test.ts",
  "tests/cluster/failover_test.ts",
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
/**
 * The files that match one of these patterns share a JavaScript isolate. They all run the simulator,
 * which V8 would otherwise optimize again for each file, at a cost of several seconds each time.
 */
const TOGETHER = [/^tests\/cluster\//, /^tests\/(scenarios|sim)\//];
const WIDTHS: Readonly<Record<string, number>> = {
  // The demo counts as three jobs, because load could exceed its deadtime of one second. Without
  // root, its agents have no real-time priority.
  "tests/demo/demo_test.ts": 3,
  "tests/demo/options_test.ts": 3,
  // This test counts as two jobs, because its three virtual machines keep two cores busy.
  "tests/lab/cluster_test.ts": 2,
};

function setOf(file: string): TestSet {
  if (ALWAYS_QUICK.includes(file) || !(NEVER_QUICK.test(file) || file in SECONDS)) return "quick";
  return TOGETHER.some((pattern) => pattern.test(file)) ? "simulations" : "rest";
}

/** The test files of a set. If `paths` is not empty, only those that are in one of these paths. */
export function select(
  files: readonly string[],
  set: TestSet,
  paths: readonly string[] = [],
): string[] {
  const prefixes = paths.map((path) => `${relative(ROOT, resolve(ROOT, path))}/`);
  return files.filter((file) =>
    file.endsWith("_test.ts") && (set === "all" || setOf(file) === set) &&
    (paths.length === 0 || prefixes.some((prefix) => `${file}/`.startsWith(prefix)))
  );
}

/** Distributes files over jobs, and returns the longest job first. */
export function jobsOf(files: readonly string[]): Job[] {
  const groups = Map.groupBy(files, (file) => TOGETHER.find((each) => each.test(file)) ?? file);
  const seconds = (group: string[]) => group.reduce((sum, file) => sum + (SECONDS[file] ?? 1), 0);
  return [...groups.values()].sort((one, other) => seconds(other) - seconds(one)).map((files) => ({
    files,
    computes: COMPUTES.test(files[0]!),
    width: WIDTHS[files[0]!] ?? 1,
  }));
}

/** Starts each job as soon as it fits into `capacity` beside the jobs that are still running. */
export async function runInOrder(
  jobs: readonly Job[],
  capacity: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const running = new Set<Promise<void>>();
  let used = 0;
  for (const job of jobs) {
    while (used > 0 && used + job.width > capacity) await Promise.race(running);
    used += job.width;
    const ended: Promise<void> = run(job).then(() => {
      used -= job.width;
      running.delete(ended);
    });
    running.add(ended);
  }
  await Promise.all(running);
}
