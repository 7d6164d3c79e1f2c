/** Mutations of the rules that keep a migrated guest from resuming with stale memory (V6). */

import type { Mutation } from "./mutation.ts";

const TABLE: readonly (readonly [name: string, file: string, before: string, after: string])[] = [
  [
    "resume-without-migrated",
    "migration_target.ts",
    'departure?.step === "sent"',
    '(departure?.step === "sent" || phase === "taken")',
  ],
  [
    "resume-in-a-later-epoch",
    "migration_target.ts",
    "record?.epoch !== arrival.epoch + (isTaken ? 1 : 0)",
    "false",
  ],
  ["restart-while-sending", "migration_source.ts", 'on = next.step === "sending"', "on = false"],
];

/** Each of these mutations is detected by a test that migrates a simulated guest. */
export const MIGRATION_MUTATIONS: readonly Mutation[] = TABLE.map((
  [name, file, before, after],
  index,
) => ({
  number: 1101 + index,
  name,
  seeds: 1,
  test: "tests/cluster/migration_test.ts",
  patches: [{ file: `src/cluster/groups/migration/${file}`, before, after }],
}));
