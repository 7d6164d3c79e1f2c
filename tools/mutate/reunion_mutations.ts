/**
 * Mutations of the rules by which two nodes in `survivor` mode choose the side that continues, and
 * resynchronize.
 */

import type { Mutation, Patch } from "./mutation.ts";

const PATCHES: Readonly<Record<string, Patch>> = {
  "the-later-epoch-always-wins": {
    file: "src/cluster/register/claims.ts",
    before: 'rank(first) > rank(second) ? "earlier" : "later"',
    after: '"later"',
  },
  "a-reunion-does-not-wait-for-claims": {
    file: "src/cluster/register/claims.ts",
    before: "const waits = !isFinal(first) || rank(first) > 0 && !isFinal(second);",
    after: "const waits = false;",
  },
  "a-later-primary-ends-the-writer": {
    file: "src/volume/target/hello_check.ts",
    before: "init.survivor && hello.epoch > newestEpoch",
    after: "false && hello.epoch > newestEpoch",
  },
  "the-winner-keeps-its-epoch": {
    file: "src/cluster/groups/proposals.ts",
    before: "if (!needsLaterEpoch(state, group))",
    after: "if (true)",
  },
  "volumes-diverge-one-by-one": {
    file: "src/cluster/groups/record/record_changes.ts",
    before: "if (!decidesApart(state.config) || !decidesAlone(state)) return [];",
    after: "if (true) return [];",
  },
  "volumes-give-way-one-by-one": {
    file: "src/cluster/groups/record/replica_orders.ts",
    before: "const isUnwritten = reports.every(",
    after: "const isUnwritten = reports.some(",
  },
  "a-first-write-is-not-recorded": {
    file: "src/volume/requests/client_queue.ts",
    before: "this.#firstWrite.finished();",
    after: "",
  },
};

/**
 * The test that enumerates reunions must detect these mutations, because random worlds do not check
 * which side continues.
 */
export const REUNION_MUTATIONS: readonly Mutation[] = Object.entries(PATCHES).map((
  [name, patch],
  index,
) => ({
  number: 701 + index,
  name,
  seeds: 1,
  test: "tests/cluster/reunion_failures_test.ts",
  patches: [patch],
}));
