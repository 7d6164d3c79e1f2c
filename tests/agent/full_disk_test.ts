import assert from "node:assert/strict";
import { must, run } from "../e2e/network.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { raiseIncarnation } from "../../src/agent/state/incarnation.ts";
import { VoterStore } from "../../src/agent/state/voter_store.ts";
import type { VoterLogRecord } from "../../src/protocol/messages.ts";

const IDENTITY: VoterLogRecord = { kind: "identity", voterId: "5eed" };

function promise(n: number): VoterLogRecord {
  return { kind: "promise", register: "cluster", ballot: { n, node: "a", incarnation: 1 } };
}

/**
 * Fills the file system, as a growing log would. The repetition also takes space that is reserved
 * only temporarily.
 */
async function fill(path: string): Promise<void> {
  const script = 'for i in 1 2 3 4 5; do dd if=/dev/zero of="$0/log$i" bs=4k conv=fsync; done';
  const { stderr } = await run(["sh", "-c", script, path]);
  assert.match(stderr, /No space left/);
}

for (const type of ["ext4", "xfs"] as const) {
  await deviceTest(
    type,
    `a voter keeps voting and can restart on a full disk (${type})`,
    async (loop) => {
      await must(["mount", loop.device, loop.path]);
      const dir = `${loop.path}/state`;
      const start = () => {
        const { store, records } = VoterStore.open(dir);
        raiseIncarnation(dir, 1);
        store.reserve();
        return { store, records };
      };
      let { store } = start();
      await store.append(IDENTITY);
      await fill(loop.path);
      let n = 0;
      for (let life = 0; life < 2; life++) {
        for (let i = 0; i < 60; i++) await store.append(promise(++n));
        store.close();
        const next = start();
        store = next.store;
        assert.deepEqual(next.records, [IDENTITY, promise(n)]);
      }
      store.close();
    },
  );
}
