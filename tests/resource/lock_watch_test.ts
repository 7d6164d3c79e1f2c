/** The detection of a lock network that has failed. */
import assert from "node:assert/strict";
import { connectionKey } from "../../src/base/connection_key.ts";
import { decodeBoard, encodeReport } from "../../src/lockspace/board.ts";
import { LockWatch } from "../../src/resource/mount/gfs2/lock_watch.ts";

const peers = [{ number: 2, node: "b", address: "192.0.2.2" }];
const socket = (port: number, retransmits: number) => ({
  key: connectionKey({ host: "192.0.2.1", port: 40_000 }, { host: "192.0.2.2", port }),
  retransmits,
});

/** The report after each of these states of the sockets, which are five seconds apart. */
async function reports(...states: ReturnType<typeof socket>[][]): Promise<boolean[]> {
  const found: boolean[] = [];
  const watch = new LockWatch(
    21064,
    (visit) => Promise.resolve(states[found.length]!.forEach(visit)),
  );
  while (found.length < states.length) {
    await watch.follow({ for: "change", peers }, 5_000 * found.length);
    found.push(watch.blocked(0) !== null);
  }
  return found;
}

Deno.test("a member is reported after ten seconds without a connection or an acknowledgement", async () => {
  const [good, silent, none] = [[socket(21064, 0), socket(80, 9)], [socket(21064, 3)], [
    socket(80, 0),
  ]];
  assert.deepEqual(await reports(good, good, good), [false, false, false]);
  assert.deepEqual(await reports(silent, good, silent, silent), [false, false, false, false]);
  assert.deepEqual(await reports(silent, none, silent, good), [false, false, true, false]);
});

Deno.test("a member that does not confirm a change is reported after ten seconds", async () => {
  const watch = new LockWatch(21064);
  await watch.follow({ for: "reports", peers }, 1_000);
  assert.equal(watch.blocked(1_000), null);
  await watch.follow({ for: "reports", peers }, 11_000);
  assert.equal(watch.blocked(11_000), "b has not confirmed a change of the GFS2 members");
});

Deno.test("a node with sound connections waits too while another member gets no answer", async () => {
  // Breaks when the node that only awaits a lock goes on with its checks, which then reset it.
  const watch = new LockWatch(21064, (visit) => Promise.resolve(visit(socket(21064, 0))));
  await watch.follow({ for: "change", peers }, 0);
  await watch.follow({ for: "change", peers }, 1_000, peers);
  // If it reported that as its own observation, the two nodes would keep each other waiting.
  assert.deepEqual([watch.mayWait(1_000), watch.isUnanswered], [true, false]);
  await watch.follow({ for: "change", peers }, 2_000);
  assert.equal(watch.mayWait(2_000), false);

  const sectors = encodeReport({ node: "b", address: "192.0.2.2", view: [null, null] });
  assert.equal(decodeBoard(sectors)[0]!.isUnanswered, false);
  const flagged = { ...decodeBoard(sectors)[0]!, isUnanswered: true };
  assert.deepEqual(decodeBoard(encodeReport(flagged))[0], flagged);
});

Deno.test("a stalled volume makes the group wait, and is not blamed on the lock network", async () => {
  const watch = new LockWatch(21064);
  watch.askedAt = 0;
  assert.deepEqual([watch.mayWait(1_000), watch.mayWait(2_000)], [false, true]);
  for (const now of [0, 10_000]) await watch.follow({ for: "network", peers }, now);
  assert.equal(watch.blocked(10_000), null);
});
