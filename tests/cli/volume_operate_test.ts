import assert from "node:assert/strict";
import { checkCommand } from "../../src/api/commands.ts";
import { progressLines } from "../../src/status/progress.ts";
import { sizeLines, volumeLines } from "../../src/cli/volume/volume.ts";
import { splitLines } from "../../src/cli/volume/split_brain_lines.ts";
import { VerifyWatch } from "../../src/cli/volume/verify_wait.ts";
import type { VolumeStatus } from "../../src/status/types.ts";
import { ResyncShare } from "../../src/agent/volumes/resync_share.ts";
import { VolumeOperations } from "../../src/agent/volumes/volume_operations.ts";
import {
  type ReplicaCommand,
  VOLUME_OPERATIONS,
  type VolumeReport,
} from "../../src/volume/types.ts";
import { DOCUMENT, HEALTHY } from "../status/fixtures.ts";

const VOLUME: VolumeStatus = {
  ...DOCUMENT.volumes[0]!,
  peers: [{ node: "node2", disk: "DUnknown", outOfSyncBytes: 0 }],
};
const SPLIT = {
  reason: "both were written independently",
  blocks: 8,
  own: { dirtyBlocks: 3, lastWrite: Date.UTC(2026, 0, 2, 3, 4, 5), primarySince: 0 },
  peer: { dirtyBlocks: 5, lastWrite: 0, primarySince: Date.UTC(2026, 0, 3) },
};

Deno.test("the split-brain summary shows how much each replica has changed, and when", () => {
  assert.deepEqual(splitLines(VOLUME, "node1"), []);
  assert.deepEqual(splitLines({ ...VOLUME, split: SPLIT }, "node1"), [
    "volume data: SPLIT BRAIN: the replicas on node1 and node2 have diverged (both were written " +
    "independently). They differ in at most 8 blocks of 4 KiB.",
    "  node1 (serving): 3 blocks changed since the replicas diverged, " +
    "last write at about 2026-01-02T03:04:05.000Z",
    "  node2: 5 blocks changed since the replicas diverged, " +
    "last promoted at 2026-01-03T00:00:00.000Z",
    '  To keep the data of node2 and DISCARD the changes on node1, run "systemctl stop ' +
    'bascule" on node1, then "bascule volume promote data --force" on node2, then "systemctl ' +
    'start bascule" on node1. When node1 reports the split brain again, run "bascule volume ' +
    'discard data" on node1.',
  ]);
  const unknown = splitLines({ ...VOLUME, split: { ...SPLIT, blocks: null } }, "node1");
  assert.match(unknown[0]!, /Any number of blocks may differ\.$/);
  const passive = splitLines({ ...VOLUME, role: "Secondary", split: SPLIT }, "node1");
  assert.match(passive[2]!, /^ {2}node2 \(serving at the last contact\): 5 blocks/);
  assert.match(passive[3]!, /DISCARD the changes on node2, .* discard data" on node2\.$/);
});

function shown(change: Partial<VolumeStatus>): string {
  const volumes = [{ ...VOLUME, ...change }];
  return volumeLines(volumes, { ...HEALTHY, volumes }).join("\n");
}

Deno.test("volume status shows the changes on both sides of a split brain", () => {
  // Breaks when only `volume discard` shows the facts needed to choose a side.
  assert.match(
    shown({ split: SPLIT }),
    /discard data\n\n {2}node1 \(serving\): 3 blocks.*\n {2}node2: 5 blocks/,
  );
});

Deno.test("the status shows a verify, its last result, a failed disk and a disconnection", () => {
  assert.deepEqual(progressLines(VOLUME), []);
  assert.match(
    shown({ failure: "/dev/x does not exist", failureCause: "disk-missing", upToDate: ["node2"] }),
    /on node1 is not in use\.\s+\/dev\/x does not exist[^]*run: bascule move web node2/,
  );
  const verify = { doneBytes: 500, totalBytes: 1000, bytesPerSecond: 100 };
  const running = { ...VOLUME, peers: [{ ...VOLUME.peers[0]!, verify }] };
  assert.match(
    progressLines(running)[0]!,
    /^data: verify with node2 \[#+-+\] 50 %, .* 5 s left$/,
  );
  const verified = { at: 0, differing: 2, repaired: true };
  assert.deepEqual(progressLines({ ...VOLUME, verified }), [
    "data: last verify 1970-01-01T00:00:00.000Z, 2 blocks differed, repaired",
  ]);
  const open = [{ ...VOLUME.peers[0]!, outOfSyncBytes: 8192 }];
  const found = { at: 0, differing: 2, repaired: false, unread: 32 };
  assert.match(
    progressLines({ ...VOLUME, peers: open, differs: true, verified: found })[0]!,
    /2 blocks differed\. "bascule health" shows how to choose a side; 32 blocks /,
  );
  assert.match(
    progressLines({ ...VOLUME, verified: { ...found, differing: 0 } })[0]!,
    /Z, the compared blocks are identical; 32 blocks could not be read$/,
  );
  assert.match(shown({ split: SPLIT, discard: true }), /changes on node1 have been marked/);
  assert.match(shown({ standAlone: "disconnected" }), /stopped\.\s+disconnected[^]*volume connect/);
});

Deno.test("volume status shows a blocked resize, the memory use and the I/O engine", () => {
  const growth = { size: 96 * 2 ** 20, problem: "beta: 4096 bytes are missing" };
  assert.match(shown({ growth }), /cannot grow to 96 MiB yet: beta: 4096 bytes are missing/);
  const memory = { bitmap: 2 ** 25, log: 2 ** 20 };
  assert.deepEqual(sizeLines({ ...VOLUME, size: 2 ** 40, memory }), [
    "",
    "volume data: 1.0 TiB; memory use: 32 MiB for the dirty bitmap, 1.0 MiB for the activity log",
  ]);
  const engine = { name: "epoll", why: "io_uring_setup: EPERM" } as const;
  assert.match(
    sizeLines({ ...VOLUME, size: 2 ** 40, memory, engine })[1]!,
    /; I\/O engine: epoll \(io_uring_setup: EPERM\)$/,
  );
});

Deno.test("the API accepts every volume operation, and rejects an unknown one", () => {
  for (const what of VOLUME_OPERATIONS) {
    const command = { type: "volume", volume: "data", what };
    assert.deepEqual({ ...checkCommand(command) }, command);
  }
  assert.throws(() => checkCommand({ type: "volume", volume: "data", what: "erase" }), /one of/);
});

Deno.test("a volume operation completes when the data plane replies or is lost", async () => {
  const operations = new VolumeOperations();
  const orders: ReplicaCommand[] = [];
  const ask = (volume: string) => operations.ask(volume, "verify", (order) => orders.push(order));
  const [one, two, three] = [ask("data"), ask("data"), ask("logs")];
  const ids = orders.map((order) => order.type === "operate" ? order.id : -1);
  operations.answered({ type: "operated", id: ids[1]!, error: "a verify runs already" });
  operations.lost("data", "its disk failed");
  operations.answered({ type: "operated", id: ids[2]!, error: null });
  assert.equal(await two, "volume data: a verify runs already");
  assert.equal(await one, "volume data: its disk failed");
  assert.equal(await three, null);
});

Deno.test("a node's resync rate limit is divided among its outgoing resyncs", () => {
  const told: [string, number | null][] = [];
  const share = new ResyncShare(100, (volume, order) => {
    if (order.type === "pace") told.push([volume, order.ceiling]);
  });
  const report = (role: "Primary" | "Secondary", active: boolean) =>
    ({
      role,
      peers: [active ? { resync: { doneBytes: 0, totalBytes: 1, bytesPerSecond: 0 } } : {}],
    }) as unknown as VolumeReport;
  share.reported("data", report("Primary", true));
  share.reported("logs", report("Secondary", true));
  share.reported("data", report("Primary", true));
  assert.deepEqual(told.splice(0), [["data", 100]]);
  share.reported("logs", report("Primary", true));
  assert.deepEqual(told.splice(0), [["data", 50], ["logs", 50]]);
  share.reported("data", null);
  assert.deepEqual(told.splice(0), [["logs", 100]]);
  share.reported("logs", report("Primary", false));
  assert.deepEqual(told, []);
});

Deno.test("verify --wait ends with the new result, and fails if damage remains", () => {
  const earlier = { ...VOLUME, verified: { at: 1, differing: 0, repaired: false } };
  const verify = { doneBytes: 1, totalBytes: 2, bytesPerSecond: 1 };
  const running = { ...earlier, peers: [{ ...VOLUME.peers[0]!, verify }] };
  const watch = new VerifyWatch("data", earlier);
  const ended = (found: object) =>
    watch.judge({ ...VOLUME, verified: { ...earlier.verified, at: 2, ...found } }, 61_000);
  // Breaks when the result of the previous verification is reported.
  assert.equal(watch.judge(earlier, 0), undefined);
  assert.equal(watch.judge(running, 60_000), undefined);
  assert.equal(watch.judge(earlier, 61_000), undefined);
  assert.deepEqual(
    [{}, { differing: 1, repaired: true }, { differing: 1 }, { unread: 1 }].map(ended),
    [0, 0, 1, 1],
  );
  assert.throws(() => watch.judge(earlier, 80_000), /stopped without a result/);
  assert.throws(() => watch.judge({ ...running, role: "Secondary" }, 61_000), /stopped without/);
});
