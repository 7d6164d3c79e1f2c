/** Simulates many worlds in parallel, in subprocesses of this program. */
import { processorMs } from "../../os/clock.ts";
import { selfCommand } from "../../os/process/self.ts";
import type { FaultName } from "../../sim/ground/fault_kinds.ts";
import { drawWorld, type Theme } from "../../sim/ground/themes.ts";
import { type Outcome, simulate } from "../../sim/simulation.ts";
import { CommandError, EXIT } from "../../base/exit.ts";

/** Specifies which worlds to simulate, and how to run them. */
export interface Batch {
  readonly seeds: number;
  /** The first seed. */
  readonly from: number;
  /** Selects only worlds in which all of these faults can occur. */
  readonly with?: readonly FaultName[];
  /** If set, the simulated worlds are short and concentrate on this theme. */
  readonly theme?: Theme | undefined;
  /** The number of parallel processes. */
  readonly jobs: number;
  /** The simulated milliseconds of fault injection in each world. */
  readonly duration: number;
  /** The processor time for one world, in milliseconds. The default is far more than any needs. */
  readonly limit?: number;
  /** The command that starts this program as a worker process. */
  readonly program?: readonly string[];
}

/**
 * A world is assumed to be in an endless loop after this much processor time, plus the following
 * fraction of its simulated duration. Real time would depend on the load of the machine.
 */
const BASE_TIMEOUT_MS = 60_000;
const TIMEOUT_FRACTION = 0.2;
/**
 * If this many consecutive seeds lack the requested faults, the combination is considered
 * impossible.
 */
const MAX_SKIPPED_SEEDS = 100_000;

/**
 * Runs the worlds; `count` is called with each outcome, without its list of faults. A world that hangs or
 * crashes its process counts as a violation, and the others continue.
 */
export async function runBatch(batch: Batch, count: (outcome: Outcome) => void): Promise<void> {
  const jobs = Math.min(batch.jobs, batch.seeds);
  const worlds = seedsOf(batch);
  await Promise.all(Array.from({ length: jobs }, async (_, job) => {
    for (let next = job; next < worlds.length;) {
      next = await runProcess({ ...batch, jobs }, worlds, next, count);
    }
  }));
}

/** Returns the seeds of the worlds that the batch selects. */
function seedsOf({ seeds, from, duration, theme, with: faults = [] }: Batch): number[] {
  const found: number[] = [];
  for (let seed = from; found.length < seeds; seed++) {
    const { weights } = drawWorld(seed, duration, theme);
    if (faults.every((name) => weights[name] > 0)) found.push(seed);
    else if (seed - (found.at(-1) ?? from) > MAX_SKIPPED_SEEDS) {
      throw new CommandError(
        `no world has ${faults.join(" and ")} together. Remove one of them`,
        EXIT.usage,
      );
    }
  }
  return found;
}

/**
 * Runs one worker's share of a batch and prints each outcome. It stops if the parent closes the
 * pipe.
 */
export function reportBatch(batch: Batch, stride: number): number {
  const encoder = new TextEncoder();
  const worlds = seedsOf(batch);
  for (let i = 0; i < worlds.length; i += stride) {
    const outcome = simulate(drawWorld(worlds[i]!, batch.duration, batch.theme));
    try {
      // The line is shorter than PIPE_BUF, so the write is atomic.
      Deno.stdout.writeSync(encoder.encode(JSON.stringify(shortened(outcome)) + "\n"));
    } catch (error) {
      if (error instanceof Deno.errors.BrokenPipe) return EXIT.failed;
      throw error;
    }
  }
  return EXIT.done;
}

/**
 * Drops the faults and truncates the violation, which may include a stack trace, so that the
 * outcome fits in one short line.
 */
function shortened(outcome: Outcome): Outcome {
  return { ...outcome, faults: [], violation: outcome.violation?.slice(0, 1000) ?? null };
}

/**
 * Runs every `jobs`-th world from index `first` in a worker process, until all are done or one
 * hangs or crashes. Returns the index at which to continue.
 */
async function runProcess(
  { jobs, duration, theme, with: faults = [], limit, program: self = selfCommand() }: Batch,
  worlds: readonly number[],
  first: number,
  count: (outcome: Outcome) => void,
): Promise<number> {
  const timeoutMs = limit ?? BASE_TIMEOUT_MS + TIMEOUT_FRACTION * duration;
  const [program, ...before] = self;
  const end = new AbortController();
  const child = new Deno.Command(program!, {
    args: [
      ...before,
      "simulate",
      ...["--seeds", `${worlds.length - first}`, "--from", `${worlds[first]}`],
      ...faults.flatMap((name) => ["--with", name]),
      ...(theme === undefined ? ["--minutes", `${duration / 60_000}`] : ["--theme", theme]),
      ...["--stride", `${jobs}`],
    ],
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
    signal: end.signal,
  }).spawn();
  let next = first;
  let rest = "";
  let began = 0;
  const timer = setInterval(() => {
    if (usedBy(child) - began > timeoutMs) end.abort();
  }, timeoutMs / 10);
  using _ = { [Symbol.dispose]: () => clearInterval(timer) };
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      began = usedBy(child);
      next += jobs;
      count(JSON.parse(line) as Outcome);
    }
  }
  const { code, signal } = await child.status;
  if (next >= worlds.length) return next;
  const seed = worlds[next]!;
  const violation = end.signal.aborted
    ? `the simulation did not finish within ${timeoutMs / 1000} s of processor time`
    : `exception: ${program} ended with ${signal ?? `code ${code}`}; see the error above`;
  count(unfinished(seed, violation));
  return next + jobs;
}

/** The processor time of a worker in milliseconds, or 0 if it has exited. */
function usedBy({ pid }: Deno.ChildProcess): number {
  try {
    return processorMs(pid);
  } catch {
    return 0;
  }
}

/** The outcome of a world whose process reported none. */
function unfinished(seed: number, violation: string): Outcome {
  const nothing = { simulated: 0, events: 0, answered: 0, starts: 0, faultCount: 0, recovery: 0 };
  return { seed, ...nothing, faults: [], rules: [], violation };
}
