/**
 * Tests the formats of versions 0.4.0 to 0.6.0 that have no decoder: digests that nodes compare or
 * store, and files whose reader only reaches a decision. The releases have computed the values.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { keyOf } from "../../src/agent/exchange/comparison/document.ts";
import { Transfer } from "../../src/agent/exchange/comparison/transfer.ts";
import { AcknowledgementTable } from "../../src/agent/health/acknowledgement_table.ts";
import { requireOwnState } from "../../src/agent/state/state_owner.ts";
import { blockSums } from "../../src/dataplane/block_sums.ts";
import { Operations } from "../../src/dataplane/memory/operations.ts";
import { SealFile } from "../../src/dataplane/seal_file.ts";
import type { PlaneParts } from "../../src/dataplane/snapshots/store_io.ts";
import { createEngine } from "../../src/os/io/create_engine.ts";
import { FileView } from "../../src/resource/comparison/file_view.ts";
import { subjectsOf } from "../../src/resource/comparison/subjects.ts";
import { digestOfTree, EMPTY_TREE } from "../../src/resource/comparison/trees.ts";
import { ProvenTests } from "../../src/resource/health/proven_tests.ts";
import { entryOf, RevisionIndex, scriptMarks } from "../../src/revisions/agreement.ts";
import { draftOf, splitDraft } from "../../src/revisions/drafts.ts";
import { keptConfig } from "../../src/revisions/running_config.ts";
import { CHUNK_BLOCKS, combinedSum, EXTENT_CHUNKS, stampOf } from "../../src/volume/disk/seals.ts";
import { digestOf, placeOf } from "../../src/wire/copy_memory.ts";
import { Repair } from "../../src/wire/integrity_frames.ts";
import { configOf } from "../config/sample.ts";
import { withDirectory } from "../resource/fixtures.ts";
import { releasedFile } from "./releases.ts";

const textOf = (name: string) => Deno.readTextFileSync(releasedFile(`formats/${name}`));
const REVISION = JSON.parse(textOf("state_files_of_0.5.json"))["revisions/7.json"];

// Breaks when the stored checksums get another meaning, so that intact data seems to be corrupt.
withDirectory("the checksum file and the stamps are the released ones", async (directory) => {
  const sums = Uint32Array.from({ length: EXTENT_CHUNKS }, (_, chunk) => {
    const data = new Uint8Array(CHUNK_BLOCKS * 4096).map((_, at) => chunk + at % 251);
    return combinedSum(blockSums(data, 0, CHUNK_BLOCKS).crcs);
  });
  assert.deepEqual([stampOf(sums, 2, 4096), stampOf(sums, 2, 3000)], [4331827, 4331899]);
  const [{ engine }, operations] = [createEngine(), new Operations()];
  const file = new SealFile({ engine, operations } as PlaneParts, directory, "data");
  try {
    file.save(2, sums, assert.fail, () => {});
    while (operations.pending > 0) engine.wait(100, operations.done);
  } finally {
    engine.destroy(1000, operations.discard);
    file.close();
  }
  const stored = await Deno.readFile(`${directory}/checksums-data`);
  assert.equal(
    createHash("sha256").update(stored).digest("hex"),
    "e1a9d699e2cc79ba31d28edb1c14228a00a936e006ad9479b217d7400b4ddf17",
  );
});

// Breaks when the reasons are renumbered, so that the other replica miscounts its disk's errors.
Deno.test("the reasons for a repair have the released flags", () => {
  assert.deepEqual([Repair.Unreadable, Repair.Corrupt, Repair.Outdated, Repair.Chosen], [
    4,
    8,
    12,
    16,
  ]);
});

// Breaks when an upgraded cluster no longer recognizes the repository that it remembers.
Deno.test("the digests of a destination and a node are the released ones", () => {
  assert.deepEqual([placeOf("web", "/backup/"), digestOf("a")], ["105c1d66", "0eb5b8d6"]);
});

// Breaks when two versions exchange the same acknowledgements for ever.
Deno.test("the digest of the acknowledgements is the released one", () => {
  const table = new AcknowledgementTable();
  table.merge(JSON.parse(textOf("state_files_of_0.4.json"))["acknowledgements.json"]);
  assert.equal(table.digest, "7d4cfec1e0ef");
});

// Breaks when two versions cannot find each other's inventories.
Deno.test("the key of a group's inventory is the released one", () => {
  assert.deepEqual(subjectsOf(configOf(textOf("keys_of_0.4.toml"))).map(keyOf), [
    "d90c39df84ec93ab",
  ]);
});

// Breaks when the layout of a piece or of its acknowledgement changes.
Deno.test("an inventory is transferred in the released pieces", () => {
  const sent: string[] = [];
  const transfer = new Transfer(({ seq, bytes }) => sent.push(`${seq} ${bytes.toHex()}`));
  transfer.offer({ number: 3, bytes: Uint8Array.of(7, 8) });
  const bytes = Uint8Array.fromHex("00000000000000020708");
  assert.deepEqual(transfer.receive({ seq: 4, index: 0, count: 1, bytes }), Buffer.of(7, 8));
  assert.deepEqual(sent, ["3 00000000000000020708", "4 00000002"]);
});

// Breaks when a renamed cluster is refused its own state directory, or another cluster gets it.
withDirectory("the released owner of a state directory is recognized", async (directory) => {
  const owner = { cluster: "web", keys: ["edb3d56b452810c8"] };
  await Deno.writeTextFile(`${directory}/owner.json`, JSON.stringify(owner));
  await Deno.writeTextFile(`${directory}/voter.log`, "");
  const keys = (byte: number) => ({ active: 1, keys: new Map([[1, Buffer.alloc(32, byte)]]) });
  requireOwnState(directory, "shop", keys(7));
  assert.throws(() => requireOwnState(directory, "shop", keys(8)), /state of cluster web/);
});

// Breaks when an upgrade after a crash starts the agent with an edit that nobody has applied.
withDirectory("the running configuration that the release stores is kept", async (state) => {
  const [file, text] = [`${state}/bascule.toml`, textOf("defaults_of_0.4.toml")];
  const [{ hash }, sample] = [configOf(text), configOf(textOf("keys_of_0.4.toml"))];
  const edited = { ...sample, paths: { ...sample.paths, state } };
  for (const [awaits, reason] of [[undefined, "crash"], [edited.hash, "waiting-push"]]) {
    await Deno.writeTextFile(
      `${state}/running-config.json`,
      JSON.stringify({ file, text, awaits }),
    );
    const kept = keptConfig({ config: file, node: "a", paths: {} }, edited, () => hash);
    assert.deepEqual([kept?.text, kept?.keptAfter], [text, reason]);
  }
});

// Breaks when an upgraded agent takes an orderly stop for a crash, or cannot start with a broken file.
withDirectory("the released mark of an orderly stop is recognized", async (state) => {
  const file = `${state}/bascule.toml`;
  const text = textOf("defaults_of_0.4.toml");
  const stored = { file, text, awaits: "none" };
  await Deno.writeTextFile(`${state}/running-config.json`, JSON.stringify(stored));
  const options = { config: file, node: "a", paths: { state } };
  const lastRun = () => configOf(text).hash;
  const sample = configOf(textOf("keys_of_0.4.toml"));
  const edited = { ...sample, paths: { ...sample.paths, state } };
  assert.equal(keptConfig(options, edited, lastRun), undefined);
  const kept = keptConfig(options, undefined, lastRun);
  assert.deepEqual([kept?.text, kept?.keptAfter], [text, "invalid-file"]);
});

// Breaks when two versions find their equal histories different, or rank a revision differently.
Deno.test("the summary of the revisions in a heartbeat is the released one", () => {
  const anonymous = { ...REVISION, number: 6, author: undefined };
  const all = [{ ...REVISION, number: 8, isApplied: false }, REVISION, anonymous];
  assert.deepEqual(all.map((each) => entryOf(each).rank), [0, 2, 1]);
  assert.deepEqual(entryOf(REVISION), { number: 7, hash: "0123456789ab", rank: 2, time: 5 });
  assert.equal(new RevisionIndex(all).digest, "39ba1b0c");
  assert.deepEqual(scriptMarks(REVISION.files), ["a1f948d1"]);
});

// Breaks when a draft that an administrator has kept loses its base, and so undoes later changes.
Deno.test("a draft names its base in the released line", () => {
  const draft = "# This draft is based on revision 7. Hash: 0123456789ab\n[cluster]\n";
  assert.equal(draftOf(REVISION), draft);
  assert.deepEqual(splitDraft(draft).base, { number: 7, hash: "0123456789ab" });
});

// Breaks when an upgrade in place forgets that a test has passed, and so ignores a hung service.
withDirectory("the released record of a passed health test is recognized", async (directory) => {
  await Deno.writeTextFile(`${directory}/health.7692c3ad3540bb80`, "passed\n");
  const proven = new ProvenTests();
  assert.deepEqual([proven.has("one", directory), proven.has("two", directory)], [true, false]);
});

// Breaks when two versions find equal copies of a program's directory different.
withDirectory("the digest of a program's directory is the released one", async (root) => {
  const digest = async () => (await digestOfTree(root, new FileView([]), () => false))!.digest;
  assert.deepEqual([await digest(), EMPTY_TREE], ["e3b0c44298fc", "e3b0c44298fc"]);
  for (const name of ["bin", "logs"]) await Deno.mkdir(`${root}/${name}`);
  await Deno.writeTextFile(`${root}/bin/app`, "#!/bin/sh\n", { mode: 0o755 });
  await Deno.symlink("bin/app", `${root}/start`);
  // The first file counts by its content, the second by its size, and the others do not count.
  await Deno.writeFile(`${root}/small`, new Uint8Array(1 << 18));
  await Deno.writeFile(`${root}/large`, new Uint8Array((1 << 18) + 1));
  for (const name of ["logs/today", "app.log.1"]) await Deno.writeTextFile(`${root}/${name}`, "x");
  assert.equal(await digest(), "fd4c55812fe1");
});
