/** Runs the randomized volume test of `chaos.ts`. A failure can be reproduced from its seed. */

import assert from "node:assert/strict";
import { sized } from "../size.ts";
import type { ReplicationProtocol } from "../../src/config/types.ts";
import { chaos } from "./chaos.ts";

/** The options depend on the remainders of a seed, so this must share no factor with 2, 3 or 5. */
const STRIDE = sized(7, 1);

function runSeeds(from: number, to: number, power: boolean, protocol: ReplicationProtocol = "C") {
  for (let seed = from; seed < to; seed += STRIDE) {
    // Only protocols B and C guarantee that every member has each acknowledged write.
    const strict = protocol !== "A";
    assert.equal(chaos({ seed, steps: 1500, power, strict, protocol }), null);
  }
}

Deno.test("no acknowledged write is lost through random crashes, link failures and failovers", () =>
  runSeeds(0, 150, false));

Deno.test("no flushed write is lost through random power failures, and the replicas converge", () =>
  runSeeds(1000, 1150, true));

Deno.test("the guarantees hold when disks fail, fill up or return read errors", () => {
  for (let seed = 5000; seed < 5150; seed += STRIDE) {
    const power = seed % 3 === 0;
    const onIoError = seed % 4 === 0 ? "hand-over" : "detach";
    const options = { seed, steps: 1500, power, strict: true, disks: true, onIoError } as const;
    assert.equal(chaos(options), null);
  }
});

// Breaks when the volume expects its disk to fail only at the completion of a request.
Deno.test("the guarantees hold when a writeback fails at any moment", () => {
  for (let seed = 9000; seed < 9150; seed += STRIDE) {
    const onIoError = seed % 4 === 0 ? "hand-over" : "detach";
    const options = { seed, steps: 1500, power: seed % 3 === 0, strict: true, onIoError } as const;
    assert.equal(chaos({ ...options, disks: true, writeback: true }), null);
  }
});

Deno.test("the guarantees hold when disks hang or time out", () => {
  for (let seed = 8000; seed < 8150; seed += STRIDE) {
    const power = seed % 3 === 0;
    const onIoError = seed % 4 === 0 ? "hand-over" : "detach";
    const disks = seed % 5 === 0;
    const options = { seed, steps: 1500, power, strict: true, hangs: true, disks } as const;
    assert.equal(chaos({ ...options, onIoError }), null);
  }
});

Deno.test("the guarantees hold while the volume grows", () => {
  for (let seed = 6000; seed < 6120; seed += STRIDE) {
    const options = {
      seed,
      steps: 1500,
      power: seed % 3 === 0,
      strict: true,
      grows: true,
    } as const;
    assert.equal(chaos({ ...options, internalMetadata: seed % 2 === 0 }), null);
  }
});

Deno.test("protocol B loses no acknowledged write through random faults", () =>
  runSeeds(2000, 2040, false, "B"));

Deno.test("the guarantees hold with random operator commands and starts without a configured peer", () => {
  // In seed 70030, a replica crashes, starts without its peer, and then starts with it again.
  for (let seed = 70_000; seed < 70_080; seed += sized(5, 1)) {
    const options = { seed, steps: 1500, power: seed % 3 === 0, strict: true, operator: true };
    assert.equal(chaos(options), null);
  }
});
