/** Mutations of the rules that keep snapshots exact, and that keep a store from harming a volume. */

import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { Mutation } from "./mutation.ts";

const STORE = "snapshot/store.ts";
const SLOTS = "    yield medium.writeSlots(table, slots);\n" +
  "    // Only now may a header overwrite the buffers.\n" +
  "    for (const [chunk, gap] of gaps) yield* this.#markingIncomplete(chunk, gap);\n";
const ENTRIES = "    yield medium.writeEntries(table, slots);\n";
const PUBLISH =
  "    for (const slot of slots) table.publish(slot);\n    this.#host.progressed();\n";

const TABLE: readonly (readonly [name: string, file: string, before: string, after: string])[] = [
  ["origin-before-entry", STORE, ENTRIES + PUBLISH, PUBLISH + ENTRIES],
  [
    "entry-before-slot",
    STORE,
    SLOTS + ENTRIES,
    "const { memory } = this.#host.io; const data = memory.slice(0, CHUNK_BYTES);\n" +
    `${ENTRIES}memory.set(data);\n${SLOTS}`,
  ],
  ["header-before-flush", STORE, "(next) => this.#host.port.flush(next), ", ""],
  [
    "read-without-recheck",
    "snapshot/reader.ts",
    "      slot = table.find(chunk, snapshot.serial);\n",
    "",
  ],
  [
    "cut-to-a-syncing-replica",
    "volume/layer_port.ts",
    "source.isPeerInSync ?",
    "source.streaming ?",
  ],
  [
    "cut-without-drain",
    "snapshot/gate.ts",
    "this.#running === 0 && this.#held.length === 0",
    "true",
  ],
  [
    "deleted-before-header",
    STORE,
    "    yield* this.medium.writeHeader({",
    "this.#keep(this.#snapshots.filter((each) => !deleted.includes(each)));\n" +
    "this.#host.progressed(); yield* this.medium.writeHeader({",
  ],
  ["serial-used-twice", STORE, "Math.max(serial, table.highestSerial)", "serial"],
  ["token-not-checked", STORE, "!tokens.includes(token)", "false"],
  ["token-kept-without-store", "volume/roles/opening.ts", "isTracked ? found", "true ? found"],
  ["write-before-token-removal", STORE, "if (this.#blocksAll) return chunk;", ""],
  [
    "full-store-blocks",
    STORE,
    'this.#drop([this.#leastValuable], { cause: "store-full", text: "the store is full" })',
    "break",
  ],
  ["slow-store-blocks", "snapshot/keeper.ts", "clock - stalledSince >= patience", "false"],
  ["slow-store-crawls", "snapshot/keeper.ts", "this.#arrears > MAX_DELAY_MS", "false"],
  [
    "cut-during-a-restore",
    "snapshot/layer.ts",
    "this.#keeper.port.rollback() !== undefined",
    "false",
  ],
  ["rollback-source-deleted", "snapshot/keeper.ts", "name === this.port.rollback()", "false"],
  ["ready-before-header", STORE, '"flushed";\n    yield this.#save;', '"flushed";'],
  ["changes-lost-in-deletion", "snapshot/slot_table.ts", "if (kept >= 0)", "if (false)"],
  ["changes-lost-in-restart", "snapshot/slot_table.ts", "[slot] = ALL_BLOCKS", "[slot] = 0"],
];

/** The simulation or test that must detect a mutation. */
type Finder = Pick<Mutation, "seeds" | "theme" | "world" | "test">;

const ON_N2 = { at: 2000, node: "n2", volume: "data", for: null } as const;

/** The Secondary is killed again and again under load, while a fault prolongs a critical moment. */
function crashes(fault: TimedFault): Finder {
  const timing = { keepalive: 250, deadtime: 1000, duration: 34_000, think: 100 };
  const kills = Array.from({ length: 20 }, (_, i): TimedFault => (
    { at: 4000 + 1500 * i, fault: "kill", node: "n2", down: 50 }
  ));
  const options = { ...timing, hotBlocks: 16, storeSlots: 48 };
  return { seeds: 30, world: { options, faults: [fault, ...kills] } };
}

/** The mutations that the worlds of the theme detect too rarely, or not at all. */
const FINDERS: Readonly<Record<string, Finder>> = {
  "ready-before-header": crashes({ ...ON_N2, fault: "store", how: "slow", amount: 0.02 }),
  // These need both a write and a crash during one write of a header or of a superblock.
  "serial-used-twice": { seeds: 1, test: "tests/snapshot/layer_test.ts" },
  "deleted-before-header": { seeds: 1, test: "tests/snapshot/layer_test.ts" },
  "write-before-token-removal": { seeds: 1, test: "tests/snapshot/layer_test.ts" },
  // The simulator performs no rollbacks, and checks only the delay of each single write.
  "slow-store-crawls": { seeds: 1, test: "tests/snapshot/layer_test.ts" },
  "cut-during-a-restore": { seeds: 1, test: "tests/snapshot/rollback_test.ts" },
  "rollback-source-deleted": { seeds: 1, test: "tests/snapshot/rollback_test.ts" },
};

/** The mutations of snapshots. */
export const SNAPSHOT_MUTATIONS: readonly Mutation[] = TABLE.map((
  [name, file, before, after],
  index,
) => ({
  number: 951 + index,
  name,
  ...FINDERS[name] ?? { seeds: 100, theme: "snapshots" },
  patches: [{ file: `src/${file}`, before, after }],
}));
