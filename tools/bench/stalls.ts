/**
 * Counts how often the hypervisor took a processor away from all programs. A delay during such a
 * stall is not caused by the measured software. The stalls are detected by a real-time process that
 * tries to run every millisecond.
 *
 * @module
 */
import { monotonicMs } from "../../src/os/clock.ts";
import { libc } from "../../src/os/libc.ts";
import { runInRealTime } from "../../src/os/process/scheduling.ts";

const POLLIN = 1;

/** The stalls of one processor that exceeded the threshold. */
export interface Stalls {
  readonly count: number;
  /** The longest stall in milliseconds. */
  readonly longest: number;
}

/**
 * Watches every processor for stalls of more than `least` milliseconds. The returned function stops
 * watching and gives the results.
 */
export function watchStalls(least: number): () => Promise<Stalls[]> {
  const self = new URL(import.meta.url).pathname;
  const watchers = Array.from(
    { length: navigator.hardwareConcurrency },
    (_, processor) =>
      new Deno.Command("taskset", {
        args: ["-c", `${processor}`, Deno.execPath(), "run", "-A", "--quiet", self, `${least}`],
        stdin: "piped",
        stdout: "piped",
      }).spawn(),
  );
  return () =>
    Promise.all(watchers.map(async (watcher) => {
      await watcher.stdin.close();
      return JSON.parse(await new Response(watcher.stdout).text()) as Stalls;
    }));
}

/** Counts stalls until standard input is closed. */
function watch(least: number): Stalls {
  const input = new Int32Array([0, POLLIN]);
  let [count, longest] = [0, 0];
  for (let before = monotonicMs(); libc.poll(input, 1, 1) === 0;) {
    const now = monotonicMs();
    const still = now - before - 1;
    if (still > least) count++;
    longest = Math.max(longest, still);
    before = now;
  }
  return { count, longest };
}

if (import.meta.main) {
  const refused = runInRealTime();
  if (refused !== null) throw new Error(`real-time scheduling is refused (${refused})`);
  Deno.stdout.writeSync(new TextEncoder().encode(JSON.stringify(watch(Number(Deno.args[0])))));
}
