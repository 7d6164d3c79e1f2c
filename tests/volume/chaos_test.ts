/** Random lives of a volume; a failing one is replayed by its seed. */

import assert from "node:assert/strict";
import { sized } from "../size.ts";
import type { ReplicationProtocol } from "../../src/config/types.ts";
import { chaos } from "./chaos.ts";

/** The options depend on the remainders of a seed, so this must share no factor with 2, 3 or 5. */
const STRIDE = sized(7, 1);

function lives(from: number, to: number, power: boolean, protocol: ReplicationProtocol = "C") {
  for (let seed = from; seed < to; seed += STRIDE) {
    // What a member must hold at any moment is only promised by B and C.
    const strict = protocol !== "A";
    assert.equal(chaos({ seed, steps: 1500, power, strict, protocol }), null);
  }
}

Deno.test("killed agents, broken links, takeovers at any moment: nothing acknowledged is lost", () =>
  lives(0, 150, false));

Deno.test("lost power as well: nothing flushed is lost, replicas become the same again", () =>
  lives(1000, 1150, true));

Deno.test("disks that fail, fill up or cannot read, with and without lost power", () => {
  for (let seed = 5000; seed < 5150; seed += STRIDE) {
    const power = seed % 3 === 0;
    const onIoError = seed % 4 === 0 ? "hand-over" : "detach";
    const options = { seed, steps: 1500, power, strict: true, disks: true, onIoError } as const;
    assert.equal(chaos(options), null);
  }
});

Deno.test("disks that hang for a while, and may count as failed for it", () => {
  for (let seed = 8000; seed < 8150; seed += STRIDE) {
    const power = seed % 3 === 0;
    const onIoError = seed % 4 === 0 ? "hand-over" : "detach";
    const disks = seed % 5 === 0;
    const options = { seed, steps: 1500, power, strict: true, hangs: true, disks } as const;
    assert.equal(chaos({ ...options, onIoError }), null);
  }
});

Deno.test("a volume that grows meanwhile, with and without lost power", () => {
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

Deno.test("protocol B keeps the same promises", () => lives(2000, 2040, false, "B"));

Deno.test("an operator verifies and disconnects, and a configuration without the peer is tried", () => {
  // 70030: killed as one of two, it was started as the only replica, and then as one of two again.
  for (let seed = 70_000; seed < 70_080; seed += sized(5, 1)) {
    const options = { seed, steps: 1500, power: seed % 3 === 0, strict: true, operator: true };
    assert.equal(chaos(options), null);
  }
});
