import assert from "node:assert/strict";
import { runBatch } from "../../src/cli/simulate/simulate_batch.ts";
import { describeOptions, drawOptions } from "../../src/sim/ground/options.ts";
import { sized } from "../size.ts";

const MINUTE = 60_000;
/** The number of seeds, starting at 1. `deno task hunt` explores other seeds. */
const WORLDS = sized(5, 250);

Deno.test(`the worlds of the first ${WORLDS} seeds violate no guarantee`, async () => {
  const duration = 10 * MINUTE;
  const jobs = sized(1, navigator.hardwareConcurrency);
  const main = new URL("../../main.ts", import.meta.url).pathname;
  const program = [Deno.execPath(), "run", "-A", "--quiet", main];
  const broken: string[] = [];
  await runBatch({ seeds: WORLDS, from: 1, jobs, duration, program }, ({ seed, violation }) => {
    if (violation === null) return;
    const options = describeOptions(drawOptions(seed, duration));
    broken.push(`${violation}\nreplay: bascule simulate --seed ${seed} --trace\n${options}`);
  });
  assert.deepEqual(broken, []);
});
