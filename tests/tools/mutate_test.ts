import assert from "node:assert/strict";
import { hunt } from "../../tools/mutate/hunt.ts";
import { huntMutation } from "../../tools/mutate/main.ts";
import { applyPatch, checkPatches } from "../../tools/mutate/mutation.ts";
import { MUTATIONS } from "../../tools/mutate/mutations.ts";
import { isSampled, sized } from "../size.ts";

/**
 * The mutations that the simulator detects within a few worlds. `deno task mutate` runs all of
 * them.
 */
const QUICK = [
  "quorum-too-small",
  "accept-ignores-promise",
  "read-without-write-back",
  "grant-after-the-vote",
  "lease-from-receipt",
  "trust-one-stamp",
];

Deno.test("the simulator detects mutations that break rules of the protocol", async () => {
  const queue = QUICK.slice(0, sized(1, QUICK.length));
  const worker = async () => {
    for (let name = queue.shift(); name !== undefined; name = queue.shift()) {
      const mutation = MUTATIONS.find((each) => each.name === name);
      assert.ok(mutation, name);
      const { seed } = await huntMutation(mutation);
      assert.notEqual(seed, null, `${name} survives ${mutation.seeds} worlds`);
    }
  };
  await Promise.all([worker(), worker()]);
});

Deno.test("the worlds designed for mutations pass with the unmodified code", () => {
  // A world that always fails would be skipped, so its mutation would be reported as undetected.
  const worlds = new Map(MUTATIONS.map(({ name, world = null }) => [world, name]));
  for (const [index, [world, name]] of [...worlds].entries()) {
    if (world === null || !isSampled(index, 3)) continue;
    const { seed, violation } = hunt(1, sized(1, 4), 5, "any", [], world);
    assert.equal(seed, null, `${name}, seed ${seed}: ${violation}`);
  }
});

Deno.test("a mutation that throws ReferenceError does not count as detected", async () => {
  const before = "  return Math.floor(voters / 2) + 1;";
  const patches = [{ file: "src/cluster/register/quorum.ts", before, after: "  return vters;" }];
  const found = await huntMutation({ number: 0, name: "typo", seeds: 2, patches });
  assert.deepEqual(found, {
    tried: 2,
    seed: null,
    violation: null,
    crash: "ReferenceError: vters is not defined",
  });
});

Deno.test("every mutation's patches apply to the current code", () => {
  for (const mutation of MUTATIONS) checkPatches(mutation);
});

Deno.test("a patch fails unless its text occurs exactly once", () => {
  const patch = { file: "src/x.ts", before: "one", after: "two" };
  assert.equal(applyPatch("a one b", patch), "a two b");
  assert.throws(() => applyPatch("a b", patch), /src\/x.ts holds the following 0 times, not once/);
  assert.throws(() => applyPatch("one one", patch), /holds the following 2 times/);
});

Deno.test("a patch applies to reformatted code, but not to changed code", () => {
  const patch = { file: "a.ts", before: "call(a, b);", after: "skip();" };
  assert.equal(applyPatch("call(\n  a,\n  // Why.\n  b,\n);\n", patch), "skip();\n");
  assert.throws(() => applyPatch("call(a, c);\n", patch), /0 times/);
});
