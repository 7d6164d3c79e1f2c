/** Tests how inventories reach the other nodes, and what is reported if they do not. */
import assert from "node:assert/strict";
import { Comparison } from "../../../src/agent/exchange/comparison/comparison.ts";
import {
  OwnInventories,
  SCAN_TIMEOUT,
} from "../../../src/agent/exchange/comparison/own_inventories.ts";
import { Transfer } from "../../../src/agent/exchange/comparison/transfer.ts";
import { createMembership } from "../../../src/cluster/state/peer_state.ts";
import { subjectsOf } from "../../../src/resource/comparison/subjects.ts";
import type { Fragment } from "../../../src/wire/exchange.ts";
import { until } from "../../wait.ts";
import { configWith, folderWith } from "./folder.ts";

Deno.test("the newest edition arrives once despite losses and copies, and then nothing is sent", () => {
  const queue: [number, Fragment][] = [];
  const ends = [1, 0].map((to) => new Transfer((each) => queue.push([to, each], [to, each])));
  const edition = { number: 2, bytes: Uint8Array.from({ length: 9000 }, (_, at) => at % 251) };
  const received: string[] = [];
  ends[0]!.offer({ number: 1, bytes: new Uint8Array(5000) });
  for (let round = 0, sent = 0; round < 50; round++) {
    ends[0]!.offer(edition);
    for (let next; (next = queue.pop());) {
      const whole = sent++ % 7 > 2 && ends[next[0]]!.receive(next[1]);
      if (whole) received.push(whole.toHex());
    }
  }
  ends[0]!.offer(edition);
  assert.deepEqual([received, queue], [[edition.bytes.toHex()], []]);
});

Deno.test("a silent peer is reported", async () => {
  using folder = await folderWith("touch conf");
  const config = configWith(`compare = ["${folder.path}"]`);
  const [node = "", other = ""] = config.groups[0]!.candidates;
  const membership = createMembership(config.nodes, node, 0);
  Object.assign(membership.peers.get(other)!, { liveness: "alive", heartbeat: {} });
  let [now, sent] = [0, 0];
  const comparison = new Comparison({
    state: { self: { node, incarnation: 1 }, config, membership },
    keys: { keysFor: () => ({ active: 1, keys: new Map([[1, new Uint8Array(32)]]) }) },
    links: { sendExchange: () => void sent++ },
  }, () => now);
  comparison.follow(subjectsOf(config));
  await until("the scan ends", () => {
    comparison.tick();
    return comparison.status[0]!.nodes.length > 0;
  });
  assert.equal(comparison.status[0]!.gaps.length, 0);
  comparison.close();
  now = SCAN_TIMEOUT + 1;
  comparison.tick();
  const [gap] = comparison.status[0]!.gaps;
  assert.deepEqual([gap!.node, !gap!.unsupported, sent > 0], [other, true, true]);
});

Deno.test("a scan that hangs is reported, and no second one is started", async () => {
  using folder = await folderWith("touch conf");
  const subjects = new Map([["k", subjectsOf(configWith(`compare = ["${folder.path}"]`))[0]!]]);
  let now = 0;
  const own = new OwnInventories(() => now);
  const pending = own.refresh(subjects, () => []);
  now = SCAN_TIMEOUT;
  await own.refresh(subjects, () => assert.fail());
  assert.match(own.current["k"]!.failure!, /does not respond/);
  await pending;
  assert.equal(own.current["k"]!.items.length, 1);
});
