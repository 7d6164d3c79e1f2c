/** Mutations of the rules that keep snapshots exact, and that keep a store from harming a volume. */

import type { Mutation } from "./mutation.ts";

const STORE = "snapshot/store.ts";
const SLOTS = "    yield medium.writeSlots(table, slots);\n";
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
    "read-without-second-look",
    "snapshot/reader.ts",
    "      slot = table.find(chunk, snapshot.serial);\n",
    "",
  ],
  ["cut-to-a-syncing-replica", "volume/layer_port.ts", "source.holdsAll ?", "source.streaming ?"],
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
  ["full-store-blocks", STORE, 'this.#drop([this.#leastValuable], "the store is full")', "break"],
  ["slow-store-blocks", "snapshot/keeper.ts", "clock - gate.heldSince >= patience", "false"],
  ["slow-store-crawls", "snapshot/keeper.ts", "this.#arrears > LONGEST_DELAY", "false"],
  [
    "cut-during-a-restore",
    "snapshot/layer.ts",
    "this.#keeper.port.rollback() !== undefined",
    "false",
  ],
  ["rollback-source-deleted", "snapshot/keeper.ts", "name === this.port.rollback()", "false"],
];

/** Each is found by the simulated pair of replicas in the tests of the snapshot layer. */
export const SNAPSHOT_MUTATIONS: readonly Mutation[] = TABLE.map((
  [name, file, before, after],
  index,
) => ({
  number: 951 + index,
  name,
  seeds: 1,
  test: "tests/snapshot",
  patches: [{ file: `src/${file}`, before, after }],
}));
