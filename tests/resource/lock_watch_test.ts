/** The detection of a lock network that has failed. */
import assert from "node:assert/strict";
import { connectionKey } from "../../src/base/connection_key.ts";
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
    found.push(watch.blocked !== null);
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
  assert.equal(watch.blocked, null);
  await watch.follow({ for: "reports", peers }, 11_000);
  assert.equal(watch.blocked, "b has not confirmed a change of the GFS2 members");
});
