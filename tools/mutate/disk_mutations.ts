/** Mutations of the rules for volumes that start late, and for disks changed outside the agent. */

import type { Mutation } from "./mutation.ts";

/** Each is found by a file of tests. */
export const DISK_MUTATIONS: readonly Mutation[] = [
  {
    number: 601,
    name: "promotion-by-the-record-of-the-take",
    seeds: 1,
    test: "tests/volume/late_promotion_test.ts",
    patches: [{
      file: "src/volume/roles/roles.ts",
      before: "underNewestRecord(context, order)",
      after: "order",
    }],
  },
];
