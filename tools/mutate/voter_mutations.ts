/** Mutations of the rules by which voters change and a quorum is forced. */
import type { Mutation } from "./mutation.ts";

/** In order of their numbers. */
export const VOTER_MUTATIONS: readonly Mutation[] = [
  {
    number: 420,
    name: "forced-quorum-forgets-in-sync-sets",
    seeds: 1,
    test: "tests/cluster/force_quorum_test.ts",
    patches: [{
      file: "src/cluster/operator/new_era.ts",
      before: "  return promotion === null || awaitsPromotion ?",
      after: "  return promotion === null && group.volumes.length === 0 || awaitsPromotion ?",
    }],
  },
];
