import assert from "node:assert/strict";
import { inTurn, shared } from "../../src/os/process/turns.ts";

Deno.test("blocking work runs in order, survives an error, and lets timers run", async () => {
  // Breaks when the starts of many groups hold up the heartbeats.
  const order: (number | string)[] = [];
  setTimeout(() => order.push("timer"));
  const work = (n: number) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);
    if (n === 1) throw new Error("failed");
    order.push(n);
  };
  const numbers = Array.from({ length: 20 }, (_, n) => n);
  const results = await Promise.allSettled(numbers.map((n) => inTurn(() => work(n))));
  assert.equal(results[1]!.status, "rejected");
  assert.deepEqual(order.filter((each) => each !== "timer"), numbers.toSpliced(1, 1));
  assert.ok(order.slice(0, -1).includes("timer"), order.join());
});

Deno.test("concurrent callers share one run of a function, but never a run that began before their call", async () => {
  // Breaks when a stop misses a process that was created during an earlier scan of the processes.
  const [begun, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let count = 0;
  const survey = shared(async () => {
    const number = ++count;
    begun.resolve();
    await gate.promise;
    return number;
  });
  const early = [survey(), survey()];
  await begun.promise;
  const late = [survey(), survey()];
  gate.resolve();
  assert.deepEqual(await Promise.all([...early, ...late]), [1, 1, 2, 2]);
});
