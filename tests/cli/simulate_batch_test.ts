import assert from "node:assert/strict";
import { runBatch } from "../../src/cli/simulate/simulate_batch.ts";
import { drawOptions } from "../../src/sim/ground/options.ts";
import type { Outcome } from "../../src/sim/simulation.ts";

/**
 * A fake worker that reports worlds like `bascule simulate --stride`, but hangs at seed 13. At seed 14 it
 * gets no processor time for longer than the limit, as on a busy machine.
 */
const PROGRAM = `
const value = (name) => Number(Deno.args[Deno.args.indexOf(name) + 1]);
const from = value("--from");
for (let seed = from; seed < from + value("--seeds"); seed += value("--stride")) {
  while (seed === 13);
  if (seed === 14) await new Promise((resolve) => setTimeout(resolve, 3000));
  console.log(JSON.stringify({ seed, violation: null }));
}
`;

Deno.test("a batch reports a hanging world but not a slow one, and continues with the others", async () => {
  const file = await Deno.makeTempFile({ suffix: ".js" });
  try {
    await Deno.writeTextFile(file, PROGRAM);
    const program = [Deno.execPath(), "run", "--no-config", "--quiet", file];
    const outcomes: Outcome[] = [];
    const batch = { seeds: 8, from: 10, jobs: 2, duration: 60_000, limit: 2000, program };
    await runBatch(batch, (outcome) => outcomes.push(outcome));
    const bySeed = outcomes.toSorted((one, other) => one.seed - other.seed);
    assert.deepEqual(bySeed.map(({ seed }) => seed), [10, 11, 12, 13, 14, 15, 16, 17]);
    const broken = bySeed.filter(({ violation }) => violation !== null);
    assert.deepEqual(broken.map(({ seed, violation }) => [seed, violation]), [
      [13, "the simulation did not finish within 2 s of processor time"],
    ]);
  } finally {
    await Deno.remove(file);
  }
});

Deno.test("--with selects only the seeds whose worlds allow the given faults", async () => {
  const main = new URL("../../main.ts", import.meta.url).pathname;
  const program = [Deno.execPath(), "run", "-A", "--quiet", main];
  const batch = { seeds: 6, from: 100, jobs: 2, duration: 30_000, program };
  const run: number[] = [];
  await runBatch({ ...batch, with: ["power"] }, ({ seed }) => run.push(seed));
  const lossy = Array.from({ length: 200 }, (_, i) => batch.from + i)
    .filter((seed) => drawOptions(seed, batch.duration).weights.power > 0);
  assert.deepEqual(run.toSorted((one, other) => one - other), lossy.slice(0, batch.seeds));
  await assert.rejects(
    runBatch({ ...batch, with: ["voterLoss", "wallJump"] }, () => {}),
    /^CommandError: no world has voterLoss and wallJump together\. Remove one of them$/,
  );
});
