/** Images in memory, for the tests of backups and of the off-site copy. */
import { randomFillSync } from "node:crypto";
import type { Source } from "../../src/backup/image.ts";
import { differences, RANGE_BYTES } from "../../src/backup/patch.ts";
import type { Transport } from "../../src/backup/session.ts";
import type { SnapshotLabel } from "../../src/wire/snapshot_frames.ts";

/**
 * Returns an image of one full range and one short range. Each begins with 256 KiB of random data.
 */
export function randomImage(): Uint8Array {
  const bytes = new Uint8Array(RANGE_BYTES + (260 << 10));
  for (const offset of [0, RANGE_BYTES]) randomFillSync(bytes, offset, 256 << 10);
  return bytes;
}

/** Returns a copy in which the blocks at these offsets are new. */
export function changed(bytes: Uint8Array, ...offsets: number[]): Uint8Array {
  const copy = bytes.slice();
  for (const offset of offsets) randomFillSync(copy, offset, 4096);
  return copy;
}

/**
 * Returns a backup source for `bytes`. With `older`, it also reports the changes since that image.
 */
export function sourceOf(bytes: Uint8Array, older: Uint8Array | null = null): Source {
  const copyOf = (at: number, length: number) => new Uint8Array(bytes.subarray(at, at + length));
  return {
    read: (at, length) => Promise.resolve(copyOf(at, length)),
    readChanges: older &&
      ((at, length) =>
        Promise.resolve(
          differences(copyOf(at, length), older.subarray(at, at + length)),
        )),
  };
}

/** The label of a snapshot with this content. */
export function labelOf({ length }: Uint8Array, id = "1"): SnapshotLabel {
  return { id, name: "a", at: 0, kind: "backup", frozen: true, size: length };
}

/** A transport that fails after the given number of requests. */
export function cutAfter(requests: number, inner: Transport): Transport {
  return {
    ...inner,
    exchange: (request) =>
      requests-- > 0 ? inner.exchange(request) : Promise.reject(new Error("cut")),
  };
}

/** Defines a test that gets a temporary directory. */
export function test(name: string, body: (root: string) => void | Promise<void>): void {
  Deno.test(name, async () => {
    const root = await Deno.makeTempDir();
    await Promise.try(body, root).finally(() => Deno.remove(root, { recursive: true }));
  });
}
