/** Mutations of the rules for volumes that start late, and for disks changed outside the agent. */

import type { Mutation, Patch } from "./mutation.ts";

/** Each of these mutations is detected by a test file instead of a simulated world. */
export const DISK_MUTATIONS: readonly Mutation[] = [
  {
    number: 601,
    name: "promotion-by-the-record-of-the-take",
    seeds: 1,
    test: "tests/volume/late_promotion_test.ts",
    patches: [{
      file: "src/volume/roles/roles.ts",
      before: "withNewestRecord(context, command)",
      after: "command",
    }],
  },
  changed(602, "a-changed-disk-is-not-compared", {
    file: "src/volume/roles/opening.ts",
    before: "  if (init.changed !== undefined) bitmap.fill();\n",
    after: "",
  }),
  changed(603, "a-changed-disk-may-take", {
    file: "src/volume/report.ts",
    before: "own.inconsistent || own.changed !== undefined",
    after: "own.inconsistent",
  }),
  changed(604, "a-changed-member-stays-in-the-set", {
    file: "src/volume/source/resync_handshake.ts",
    before: "welcome.dirtyBlocks >= layout.blocks",
    after: "false",
  }),
  changed(605, "an-accepted-disk-is-as-good-as-an-unchanged-one", {
    file: "src/volume/history/outside_change.ts",
    before: "superblock.update({ changed: undefined }",
    after: "superblock.update({ changed: undefined, unclean: false }",
  }),
  changed(606, "a-changed-disk-is-inconsistent", {
    file: "src/volume/history/outside_change.ts",
    before: "{ changed, unclean: true,",
    after: "{ changed, inconsistent: true, unclean: true,",
  }),
];

function changed(number: number, name: string, patch: Patch): Mutation {
  return { number, name, seeds: 1, test: "tests/volume/outside_change_test.ts", patches: [patch] };
}
