import assert from "node:assert/strict";
import { VoterStore } from "../../src/agent/state/voter_store.ts";
import type { VoterLogRecord } from "../../src/protocol/messages.ts";
import { decodeMark, encodeMark } from "../../src/wire/voter_log.ts";
import { storeHold } from "../../src/agent/state/hold_file.ts";
import { withFullPool } from "../os/full_pool.ts";
import { logOfVersion1 } from "../wire/voter_log_v1.ts";

const IDENTITY: VoterLogRecord = { kind: "identity", voterId: "5eed" };

function promise(n: number, register: `group:${string}` = "group:web"): VoterLogRecord {
  return { kind: "promise", register, ballot: { n, node: "a", incarnation: 1 } };
}

function withDirectory(name: string, body: (dir: string) => void | Promise<void>): void {
  Deno.test(name, async () => {
    const dir = Deno.makeTempDirSync({ prefix: "bascule-voter-" });
    try {
      await body(`${dir}/state`);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  });
}

/** Appends records and closes the store. Closing writes nothing, so it is equivalent to a crash. */
async function write(dir: string, ...records: readonly VoterLogRecord[]): Promise<void> {
  const { store } = VoterStore.open(dir);
  for (const record of records) await store.append(record);
  store.close();
}

function read(dir: string): Omit<ReturnType<typeof VoterStore.open>, "store"> {
  const { store, ...rest } = VoterStore.open(dir);
  store.close();
  return rest;
}

withDirectory("a new voter has no state and no id", (dir) => {
  assert.deepEqual(read(dir), { records: [], voterId: null });
  assert.deepEqual(read(dir), { records: [], voterId: null });
});

withDirectory("appended records survive repeated crashes", async (dir) => {
  await write(dir, IDENTITY);
  for (let n = 1; n <= 5; n++) {
    await write(dir, promise(n));
    assert.deepEqual(read(dir), { records: [IDENTITY, promise(n)], voterId: "5eed" });
  }
});

withDirectory("the log and the mark agree on disk when an append returns", async (dir) => {
  const { store } = VoterStore.open(dir);
  for (let n = 1; n < 4; n++) {
    await store.append(promise(n));
    const mark = decodeMark(Deno.readFileSync(`${dir}/voter.mark`));
    assert.equal(mark?.length, Deno.statSync(`${dir}/voter.log`).size);
  }
  store.close();
});

withDirectory("a torn last record that was never acknowledged is removed", async (dir) => {
  await write(dir, IDENTITY, promise(1));
  const mark = Deno.readFileSync(`${dir}/voter.mark`);
  const size = Deno.statSync(`${dir}/voter.log`).size;
  const { store } = VoterStore.open(dir);
  store.close();
  const opened = Deno.readFileSync(`${dir}/voter.mark`);
  assert.notDeepEqual(opened, mark);
  Deno.writeFileSync(`${dir}/voter.log`, new Uint8Array([0, 0, 0, 90, 1, 2, 3]), { append: true });
  const found = read(dir);
  assert.deepEqual(found.records, [IDENTITY, promise(1)]);
  assert.match(found.torn ?? "", new RegExp(`incomplete record at byte ${size}`));
  assert.equal(read(dir).torn, undefined);
});

withDirectory("a complete record is kept even if its mark was not written", async (dir) => {
  await write(dir, IDENTITY);
  const { store } = VoterStore.open(dir);
  const before = Deno.readFileSync(`${dir}/voter.mark`);
  await store.append(promise(1));
  store.close();
  Deno.writeFileSync(`${dir}/voter.mark`, before);
  assert.deepEqual(read(dir), { records: [IDENTITY, promise(1)], voterId: "5eed" });
});

withDirectory(
  "a log with damage in its acknowledged part is moved aside and reported as lost",
  async (dir) => {
    await write(dir, IDENTITY, promise(1), promise(2));
    const log = Deno.readFileSync(`${dir}/voter.log`);
    const mark = Deno.readFileSync(`${dir}/voter.mark`);
    for (let at = 0; at < log.length; at += 5) {
      const damaged = log.slice();
      damaged[at]! ^= 0x10;
      Deno.writeFileSync(`${dir}/voter.log`, damaged);
      Deno.writeFileSync(`${dir}/voter.mark`, mark);
      const found = read(dir);
      assert.deepEqual(found.records, []);
      assert.equal(found.voterId, null);
      assert.equal(found.lost?.kept.length, 2, `byte ${at}`);
      assert.deepEqual(Deno.readFileSync(found.lost!.kept[0]!), damaged);
      for (const kept of found.lost!.kept) Deno.removeSync(kept);
      assert.equal(read(dir).lost, undefined, "the loss is reported once");
    }
  },
);

withDirectory(
  "a rolled-back log, a missing log or a missing mark counts as lost state",
  async (dir) => {
    await write(dir, IDENTITY, promise(1));
    const older = Deno.readFileSync(`${dir}/voter.log`);
    await write(dir, promise(2));
    await write(dir, promise(3));
    Deno.writeFileSync(`${dir}/voter.log`, older);
    assert.match(read(dir).lost?.reason ?? "", /generation/);

    await write(dir, IDENTITY, promise(1));
    Deno.removeSync(`${dir}/voter.mark`);
    assert.match(read(dir).lost?.reason ?? "", /mark/);

    await write(dir, IDENTITY, promise(1));
    Deno.removeSync(`${dir}/voter.log`);
    assert.match(read(dir).lost?.reason ?? "", /missing/);
  },
);

withDirectory(
  "a crash between the rename of a rewritten log and its mark loses nothing",
  async (dir) => {
    await write(dir, IDENTITY, promise(1), promise(2));
    const mark = Deno.readFileSync(`${dir}/voter.mark`);
    read(dir);
    Deno.writeFileSync(`${dir}/voter.mark`, mark);
    assert.deepEqual(read(dir), { records: [IDENTITY, promise(2)], voterId: "5eed" });
  },
);

withDirectory(
  "a crash before the first mark leaves a new voter, and an unfinished rewrite is ignored",
  async (dir) => {
    read(dir);
    Deno.truncateSync(`${dir}/voter.mark`, 0);
    assert.deepEqual(read(dir), { records: [], voterId: null });
    await write(dir, IDENTITY);
    Deno.writeTextFileSync(`${dir}/voter.log.new`, "half a rewrite");
    assert.equal(read(dir).voterId, "5eed");
  },
);

withDirectory("a long-running voter's log stays small", async (dir) => {
  const { store } = VoterStore.open(dir, { rewriteAbove: 2000 });
  await store.append(IDENTITY);
  for (let n = 1; n <= 100; n++) {
    await store.append(promise(n));
    await store.append(promise(n, "group:mail"));
    assert.ok(Deno.statSync(`${dir}/voter.log`).size < 2200);
  }
  store.close();
  const found = read(dir);
  assert.deepEqual(found.records, [IDENTITY, promise(100), promise(100, "group:mail")]);
});

withDirectory("appends use the preallocated space, so the log file does not grow", async (dir) => {
  const { store } = VoterStore.open(dir, { rewriteAbove: 2000 });
  store.reserve();
  const { size } = Deno.statSync(`${dir}/voter.log`);
  await store.append(IDENTITY);
  for (let n = 1; n <= 100; n++) {
    await store.append(promise(n));
    assert.ok(Math.abs(Deno.statSync(`${dir}/voter.log`).size - size) < 500);
  }
  store.close();
  assert.deepEqual(read(dir), { records: [IDENTITY, promise(100)], voterId: "5eed" });
});

withDirectory("two agents cannot open the same state directory", (dir) => {
  const { store } = VoterStore.open(dir);
  try {
    assert.throws(() => VoterStore.open(dir), /locked by another process/);
  } finally {
    store.close();
  }
  read(dir);
});

withDirectory("a store that is closed during an append stays locked until it ends", async (dir) => {
  const { store } = VoterStore.open(dir, { rewriteAbove: 1 });
  await store.append(IDENTITY);
  const appended = store.append(promise(1));
  store.close();
  assert.throws(() => VoterStore.open(dir), /locked by another process/);
  await assert.rejects(appended, /closed/);
  assert.deepEqual(read(dir), { records: [IDENTITY, promise(1)], voterId: "5eed" });
});

withDirectory("after a failed write nothing more is appended", async (dir) => {
  const { store } = VoterStore.open(dir, { rewriteAbove: 1 });
  await store.append(IDENTITY);
  Deno.removeSync(dir, { recursive: true });
  await assert.rejects(
    store.append(promise(1)),
    /cannot write the voter's log .*start the agent again/s,
  );
  Deno.mkdirSync(dir);
  await assert.rejects(store.append(promise(1)), /start the agent again/);
  store.close();
});

withDirectory("a log of version 1 is read, and is rewritten as version 2", async (dir) => {
  const bytes = logOfVersion1(1, [IDENTITY]);
  Deno.mkdirSync(dir);
  Deno.writeFileSync(`${dir}/voter.log`, bytes);
  Deno.writeFileSync(`${dir}/voter.mark`, encodeMark({ generation: 1, length: bytes.length }));
  await write(dir, promise(1));
  assert.equal(Deno.readFileSync(`${dir}/voter.log`)[7], 2);
  assert.deepEqual(structuredClone(read(dir).records), [IDENTITY, promise(1)]);
});

withDirectory("each outdated voter state is kept aside, and accepts no more votes", async (dir) => {
  for (const number of [1, 2]) {
    await write(dir, IDENTITY, promise(number));
    const { store } = VoterStore.open(dir);
    const bytes = Deno.readFileSync(`${dir}/voter.log`);
    assert.throws(() => store.forget("outdated"), /outdated. Start the agent again/);
    await assert.rejects(async () => await store.append(promise(9)), /outdated/);
    store.close();
    assert.deepEqual(Deno.readFileSync(`${dir}/voter.log.lost-${number}`), bytes);
    assert.deepEqual(read(dir), { records: [], voterId: null });
  }
});

withDirectory("votes are stored while the runtime's thread pool is full", async (dir) => {
  // Breaks when lookups or reads from a hung mount can delay a vote, or the compaction before it.
  const { store } = VoterStore.open(dir, { rewriteAbove: 1 });
  store.reserve();
  await withFullPool(async () => {
    for (const record of [IDENTITY, promise(1), promise(2)]) await store.append(record);
    assert.ok(await storeHold(dir, 5000));
  }).finally(() => store.close());
  assert.deepEqual(read(dir), { records: [IDENTITY, promise(2)], voterId: "5eed" });
});
