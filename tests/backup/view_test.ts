/** The view through which a backup is attached, tested or rehearsed. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { BackupView, LIMITS, WritableView } from "../../src/backup/attach/view.ts";
import { Manifest } from "../../src/backup/manifest.ts";
import { RANGE_BYTES } from "../../src/backup/patch.ts";
import { FuseFile } from "../../src/os/device/fuse_file.ts";
import { testWith } from "../needs.ts";
import { sh } from "../shell.ts";
import { labelOf, test } from "./images.ts";

const RANGES = 4;
const IMAGE = randomBytes(RANGES * RANGE_BYTES);

/** A view of {@linkcode IMAGE} that has memory for one range, and counts its fetches. */
function countingView(rangesInFile: number) {
  const head = { cluster: "web", lineage: "one", snapshot: labelOf(IMAGE), increments: 0 };
  const manifest = new Manifest(head);
  for (let index = 0; index < RANGES; index++) {
    manifest.set(index * RANGE_BYTES, [{ sum: `${index}`.padStart(64, "0"), bytes: RANGE_BYTES }]);
  }
  const counts = { fetches: 0 };
  const get = (sum: string) => {
    counts.fetches++;
    const data = IMAGE.subarray(Number(sum) * RANGE_BYTES).subarray(0, RANGE_BYTES);
    return Promise.resolve([{ offset: 0, data: new Uint8Array(data) }]);
  };
  const view = new BackupView({ get }, manifest, { ...LIMITS, rangesInMemory: 1, rangesInFile });
  return { view, counts, [Symbol.dispose]: () => view[Symbol.dispose]() };
}

/** Reads small, unaligned pieces from all ranges in turn, like the files of an old directory. */
async function readScattered(view: BackupView, rounds: number): Promise<void> {
  for (let piece = 0; piece < rounds * RANGES; piece++) {
    const offset = piece % RANGES * RANGE_BYTES + piece * 10_007;
    assert.ok(IMAGE.subarray(offset, offset + 5000).equals(await view.read(offset, 5000)));
  }
}

function useScratchDirectory(path: string): Disposable {
  const before = Deno.env.get("TMPDIR");
  Deno.env.set("TMPDIR", path);
  return {
    [Symbol.dispose]: () => before ? Deno.env.set("TMPDIR", before) : Deno.env.delete("TMPDIR"),
  };
}

/** The paths through which the nameless files of this process in a directory can be read. */
function scratchFiles(directory: string): string[] {
  return [...Deno.readDirSync("/proc/self/fd")].map(({ name }) => `/proc/self/fd/${name}`)
    .filter((path) => existsSync(path) && Deno.readLinkSync(path).startsWith(`${directory}/`));
}

// Breaks when each small file costs the download of a range, or a backup lies decrypted on the disk.
test("scattered reads fetch each range at most twice", async (root) => {
  using _directory = useScratchDirectory(root);
  using counted = countingView(RANGES);
  const { view, counts } = counted;
  await readScattered(view, 1);
  assert.deepEqual(scratchFiles(root), []);
  await readScattered(view, 50);
  assert.ok(IMAGE.equals(await view.read(0, IMAGE.length)));
  assert.equal(counts.fetches, 2 * RANGES);
  const copy = Buffer.from(Deno.readFileSync(scratchFiles(root)[0]!));
  assert.equal(copy.length, IMAGE.length);
  assert.ok(!copy.includes(IMAGE.subarray(0, 32)));
});

// Breaks when the cache can fill the disk, or returns the range that had a place before.
test("a full cache replaces its ranges", async (root) => {
  using _directory = useScratchDirectory(root);
  using counted = countingView(2);
  await readScattered(counted.view, 6);
  assert.deepEqual(scratchFiles(root).map((path) => Deno.statSync(path).size), [2 * RANGE_BYTES]);
});

// Breaks when a rescue system without a writable disk cannot read a backup.
test("reads do not depend on the file of the cache", async (root) => {
  using _directory = useScratchDirectory(`${root}/missing`);
  using counted = countingView(RANGES);
  await readScattered(counted.view, 3);
  assert.equal(counted.counts.fetches, 3 * RANGES);
});

// Breaks when a rehearsal reads more of its snapshot than the service does, or does so block by block.
Deno.test("a view asks its base only for the unwritten runs of a request", async () => {
  const requests: number[][] = [];
  const read = (offset: number, target: Uint8Array) => {
    requests.push([offset, target.length]);
    return Promise.resolve(IMAGE.copy(target, 0, offset));
  };
  using view = new WritableView({ size: IMAGE.length, read }, LIMITS.overlayBytes);
  const model = Buffer.from(IMAGE.subarray(0, 1 << 20)).fill(7, 8192, 16384);
  await view.write(8192, model.subarray(8192, 16384));
  assert.ok(model.subarray(100).equals(await view.read(100, model.length - 100)));
  assert.deepEqual(requests, [[100, 8092], [16384, model.length - 16384]]);
});

// Breaks when the kernel must split long reads, or a reply contains bytes of the previous one.
testWith("root", "/dev/fuse")("a view that is a file serves long reads at once", async () => {
  const lengths: number[] = [];
  const read = (offset: number, target: Uint8Array) => {
    lengths.push(target.length);
    return Promise.resolve(IMAGE.copy(target, 0, offset));
  };
  await using stack = new AsyncDisposableStack();
  const root = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(root, { recursive: true }));
  const view = stack.use(new WritableView({ size: RANGE_BYTES, read }, LIMITS.overlayBytes));
  const file = stack.use(new FuseFile(view));
  await sh(root, ": >image");
  await file.mount(`${root}/image`);
  stack.defer(async () => void await sh(root, "umount -i -c image"));
  await sh(root, "dd if=image of=copy bs=4M iflag=direct status=none");
  assert.ok(IMAGE.subarray(0, RANGE_BYTES).equals(Deno.readFileSync(`${root}/copy`)));
  assert.equal(Math.max(...lengths), 1 << 20);
});
