import assert from "node:assert/strict";
import { OffsiteCopy } from "../../src/backup/offsite/copy.ts";
import { readState, writeState } from "../../src/backup/offsite/state.ts";
import { OffsiteReceiver, OffsiteSender } from "../../src/backup/offsite/update.ts";
import { RANGE_BYTES, sumOf } from "../../src/backup/patch.ts";
import { localTransport } from "../../src/backup/session.ts";
import { changed, cutAfter, labelOf, randomImage, sourceOf, test } from "./images.ts";

interface Options {
  readonly older?: Uint8Array;
  readonly requests?: number;
  readonly lineage?: string;
}

/** Updates the copy, and returns the number of blocks that were sent. */
async function send(
  root: string,
  bytes: Uint8Array,
  { older, requests = Infinity, lineage = "one" }: Options = {},
) {
  await using sender = new OffsiteSender(
    cutAfter(requests, localTransport(new OffsiteReceiver(root))),
  );
  const { snapshot } = await sender.lock("data", { cluster: "web", lineage });
  await sender.update(sourceOf(bytes, snapshot && older), labelOf(bytes), () => {});
  return Math.round(sender.sentBytes / 4096);
}

function act(root: string, what: "finish" | "reset"): void {
  using copy = new OffsiteCopy(root, "data", false);
  copy[what]();
}

function expectImage(root: string, bytes: Uint8Array): void {
  assert.equal(sumOf(Deno.readFileSync(`${root}/data.img`)), sumOf(bytes));
}

test("the first copy is resumed, and an interrupted update leaves the previous snapshot", async (root) => {
  const older = randomImage();
  await assert.rejects(send(root, older, { requests: 5 }), /cut/);
  assert.throws(() => act(root, "finish"), /first copy has not finished/);
  assert.equal(await send(root, older), 64);
  const newer = new Uint8Array(older.length + 4096).fill(1);
  newer.set(changed(older, 0, RANGE_BYTES));
  for (const requests of [2, 3, 4]) {
    await assert.rejects(send(root, newer.subarray(0, -4096), { older, requests }), /cut/);
    expectImage(root, older);
  }
  assert.equal(await send(root, newer, { older }), 2);
  expectImage(root, newer);
});

test("a committed update is completed after a crash, unless its journal is damaged", async (root) => {
  const older = randomImage();
  const newer = changed(older, 0, RANGE_BYTES);
  await send(root, older);
  await assert.rejects(send(root, newer, { older, requests: 4 }), /cut/);
  writeState(`${root}/data.state`, { ...readState(`${root}/data.state`)!, pending: 2 });
  const journal = Deno.readFileSync(`${root}/data.journal`);
  for (
    const damaged of [journal.subarray(0, -1), journal.with(6, 1), journal.slice().fill(0, -64)]
  ) {
    Deno.writeFileSync(`${root}/data.journal`, damaged);
    assert.throws(() => act(root, "finish"), /journal is damaged/);
    expectImage(root, older);
  }
  Deno.writeFileSync(`${root}/data.journal`, journal);
  act(root, "finish");
  expectImage(root, newer);
});

test("foreign data, another lineage and a finished copy are overwritten only after a reset", async (root) => {
  const bytes = new Uint8Array(8192).fill(1);
  Deno.writeTextFileSync(`${root}/data.img`, "precious");
  await assert.rejects(send(root, bytes), /holds data/);
  act(root, "reset");
  await send(root, bytes);
  await assert.rejects(send(root, changed(bytes, 0), { lineage: "two" }), /holds other data/);
  act(root, "finish");
  await assert.rejects(send(root, changed(bytes, 0)), /has been finished/);
  expectImage(root, bytes);
  act(root, "reset");
  await send(root, bytes.fill(2), { lineage: "two" });
  expectImage(root, bytes);
  using _held = new OffsiteCopy(root, "data", false);
  await assert.rejects(send(root, bytes), /is in use/);
});

test("an image that another program has changed is compared in full", async (root) => {
  const bytes = new Uint8Array(8192).fill(1);
  await send(root, bytes);
  Deno.writeFileSync(`${root}/data.img`, changed(bytes, 0));
  Deno.utimeSync(`${root}/data.img`, 1, 1);
  await send(root, bytes, { older: bytes });
  expectImage(root, bytes);
});
