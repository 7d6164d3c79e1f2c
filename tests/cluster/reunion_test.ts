import assert from "node:assert/strict";
import fc from "../property.ts";
import { createCluster } from "../../src/cluster/cluster.ts";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import { mergeRecords } from "../../src/cluster/register/partition_merge.ts";
import type { AcceptedValue } from "../../src/cluster/state/register_state.ts";
import { makeConfig } from "./configs.ts";

const SEEDED = { seed: 20_260_101, numRuns: 2000 };

function state(quorum: "survivor" | "fencing") {
  return createCluster({
    config: makeConfig({ nodes: ["a", "b"], witnesses: [], quorum }),
    node: "a",
    incarnation: 1,
    voterId: "voter-a",
    now: 0,
    seed: 1,
    log: [],
  });
}

/** Generates the record that one voter holds. Node a owns the even epochs and b the odd ones. */
const side: fc.Arbitrary<NonNullable<AcceptedValue>> = fc.record({
  epoch: fc.integer({ min: 1, max: 6 }),
  released: fc.boolean(),
  version: fc.integer({ min: 1, max: 9 }),
  n: fc.integer({ min: 1, max: 9 }),
  by: fc.constantFrom("a", "b"),
  members: fc.subarray(["replica-a", "replica-b"], { minLength: 1 }),
}).map(({ epoch, released, version, n, by, members }) => {
  const owner = { node: epoch % 2 === 0 ? "a" : "b", incarnation: 1 };
  const value: GroupRecord = {
    version,
    epoch,
    owner: released ? null : owner,
    volumes: { data: { generation: `g${epoch}`, upToDate: members } },
  };
  return { ballot: { n, node: by, incarnation: 1 }, proposal: { value } };
});

Deno.test("reunion: both nodes choose the same record, with a version that is not lower than either", () => {
  // Breaks when each node prefers its own record, or one node does not notice that the record
  // changed.
  fc.assert(
    fc.property(side, side, (one, other) => {
      fc.pre(one.ballot.n !== other.ballot.n || one.ballot.node !== other.ballot.node);
      const found = mergeRecords(state("survivor"), "group:web", [one, other]);
      assert.deepEqual(found, mergeRecords(state("survivor"), "group:web", [other, one]));
      const { version, ...kept } = found!.value as GroupRecord;
      const sides = [one, other].map(({ proposal }) => proposal.value as GroupRecord);
      assert.ok(sides.every((each) => version >= each.version));
      assert.ok(
        sides.some((each) => {
          const { version: _version, ...rest } = each;
          return JSON.stringify(rest) === JSON.stringify(kept);
        }),
        "one record is kept in its entirety",
      );
      assert.equal(kept.epoch, Math.max(...sides.map(({ epoch }) => epoch)));
    }),
    SEEDED,
  );
});

Deno.test("reunion: within one epoch the owner's record wins, even if it is a release or has a lower version", () => {
  // Only the owner knows which replicas lack writes, although its peer may have written newer
  // versions.
  fc.assert(
    fc.property(side, side, (one, other) => {
      const [a, b] = [one, other].map(({ proposal }) => proposal.value as GroupRecord);
      const owner = a!.epoch % 2 === 0 ? "a" : "b";
      fc.pre(a!.epoch === b!.epoch && one.ballot.node === owner && other.ballot.node !== owner);
      const { value } = mergeRecords(state("survivor"), "group:web", [other, one])!;
      assert.deepEqual((value as GroupRecord).volumes, a!.volumes);
      assert.deepEqual((value as GroupRecord).owner, a!.owner);
    }),
    SEEDED,
  );
});

Deno.test("reunion: records are not merged in fencing mode or if they are identical", () => {
  fc.assert(
    fc.property(side, side, (one, other) => {
      assert.equal(mergeRecords(state("fencing"), "group:web", [one, other]), null);
      assert.equal(mergeRecords(state("survivor"), "group:web", [one, one]), null);
    }),
    SEEDED,
  );
});
