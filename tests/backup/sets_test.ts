import assert from "node:assert/strict";
import type { Listed } from "../../src/backup/folder.ts";
import { OffsiteCopy } from "../../src/backup/offsite/copy.ts";
import {
  commitTogether,
  OffsiteReceiver,
  OffsiteSender,
  type SentUpdate,
} from "../../src/backup/offsite/update.ts";
import { localTransport, type Transport } from "../../src/backup/session.ts";
import { judgeWithSets, lastCompleteSet } from "../../src/backup/sets.ts";
import { labelOf, sourceOf, test } from "./images.ts";

const GROUP = ["data", "wal"];

/**
 * Fills both copies with a byte. All sessions fail once they have sent `requests` requests in
 * total.
 */
async function update(root: string, byte: number, requests = Infinity): Promise<void> {
  await using sessions = new AsyncDisposableStack();
  const [bytes, updates] = [new Uint8Array(4096).fill(byte), [] as [OffsiteSender, SentUpdate][]];
  for (const volume of GROUP) {
    const inner = localTransport(new OffsiteReceiver(root));
    const exchange: Transport["exchange"] = (request) =>
      requests-- > 0 ? inner.exchange(request) : Promise.reject(new Error("cut"));
    const sender = sessions.use(new OffsiteSender({ ...inner, exchange }));
    await sender.lock(volume, { cluster: "web", lineage: "one" });
    const sent = await sender.send(sourceOf(bytes), labelOf(bytes, `${byte}`), () => {});
    updates.push([sender, { ...sent, group: GROUP }]);
  }
  await commitTogether(updates);
}

// Breaks when the copies of a group are committed independently.
test("an interrupted update leaves the off-site copies of a group at one moment", async (parent) => {
  // Requests 9 and 10 prepare the updates, and requests 11 and 12 commit them.
  for (const requests of [8, 9, 10, 11]) {
    for (const [order, retried] of [[GROUP, 0], [GROUP.toReversed(), 0], [GROUP, 10]] as const) {
      const root = await Deno.makeTempDir({ dir: parent });
      await update(root, 1);
      await assert.rejects(update(root, 2, requests), /cut/);
      await assert.rejects(update(root, 3, retried), /cut/);
      for (const volume of order) {
        using copy = new OffsiteCopy(root, volume, false);
        copy.finish();
        assert.equal(Deno.readFileSync(copy.path)[0], requests === 11 ? 2 : 1);
        assert.ok(copy.partners[0]!.matches);
      }
    }
  }
});

test("a prepared update is not discarded while the first volume can still commit", async (root) => {
  await update(root, 1);
  await assert.rejects(update(root, 2, 10), /cut/);
  using _session = new OffsiteCopy(root, "data", false);
  using copy = new OffsiteCopy(root, "wal", false);
  assert.throws(() => copy.finish(), /is in use/);
});

// Breaks when single backups or the remains of failed runs displace the last complete set.
Deno.test("the last complete set survives every sequence of five runs", () => {
  const runs = [[GROUP, true], [["data"], true], [["wal"], true], [["data"], false], [
    ["wal"],
    false,
  ]] as const;
  for (let sequence = 0; sequence < runs.length ** 4; sequence++) {
    const held = new Map(GROUP.map((volume) => [volume, [] as Listed[]]));
    let complete = 0;
    for (const [index, digit] of [...sequence.toString(runs.length).padStart(5, "0")].entries()) {
      const [[volumes, isSet], id, before] = [runs[Number(digit)]!, index + 1, new Map(held)];
      if (volumes === GROUP) complete = id;
      for (const volume of volumes) {
        const group = {
          volumes: GROUP,
          ...(isSet && { lastSet: lastCompleteSet(before, volume) }),
        };
        const snapshot = labelOf(new Uint8Array(), `${id}`);
        const head = { cluster: "web", lineage: "one", increments: 0, snapshot, group };
        const all = [...held.get(volume)!, { id, head }];
        const kept = judgeWithSets(all, [], { keep: 1 }, () => true, complete === id)
          .filter(({ reasons }) => reasons.length > 0);
        assert.ok(kept.length <= (complete === id ? 1 : 3));
        held.set(volume, kept);
      }
      assert.equal(lastCompleteSet(held, "data"), complete);
    }
  }
});

// Breaks when the copies of a group are committed one by one, so that they can be of different moments.
Deno.test("a receiver that cannot prepare an update commits nothing, and must be upgraded", async () => {
  const requests: string[] = [];
  const perform = (type: string) => {
    requests.push(type);
    throw new Error(`the request ${type} is not supported`);
  };
  await using sender = new OffsiteSender(localTransport({ perform, close() {} }));
  const sent = { patches: 0, compared: false, group: GROUP };
  await assert.rejects(commitTogether(GROUP.map(() => [sender, sent])), /too old\. Upgrade it/);
  assert.deepEqual(requests, ["PREPARE"]);
});
