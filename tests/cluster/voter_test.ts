import assert from "node:assert/strict";
import type { ClusterEffect } from "../../src/protocol/events.ts";
import type { Message, Takes, VoterLogRecord } from "../../src/protocol/messages.ts";
import { acceptedCluster } from "../../src/cluster/register/own_voter.ts";
import { DEADTIME, KEEPALIVE, makeConfig } from "./configs.ts";
import {
  accept,
  ballot,
  Bench,
  clusterLog,
  fromA,
  heartbeat,
  owned,
  prepare,
  record,
  register,
} from "./voter_bench.ts";
import { World } from "./world.ts";

Deno.test("a voter persists its votes before it answers, and remembers them after a restart", () => {
  const bench = new Bench();
  const effects = bench.send("a", prepare(5, "a"));
  const kinds = effects.filter(({ type }) => type === "persist" || type === "send")
    .map((effect) => effect.type === "send" ? effect.frame.body.type : effect.type);
  assert.ok(kinds.indexOf("persist") < kinds.indexOf("PROMISE"), kinds.join());
  assert.equal(bench.ask("b", prepare(4, "b")), "REFUSED ballot");
  bench.restart();
  assert.equal(bench.ask("b", prepare(4, "b")), "REFUSED ballot", "the promise was forgotten");
  assert.equal(bench.ask("b", accept(4, "b", record(1, 1, "b"))), "REFUSED ballot");
  assert.equal(bench.ask("a", accept(5, "a", record(1, 1, "a"))), "ACCEPTED");
  bench.restart();
  const answer = bench.send("b", prepare(6, "b")).find((effect) =>
    effect.type === "send" && effect.frame.body.type === "PROMISE"
  );
  assert.ok(answer?.type === "send" && answer.frame.body.type === "PROMISE");
  assert.deepEqual(answer.frame.body.accepted?.ballot, ballot(5, "a"));
});

Deno.test("retransmitted requests are answered again without another write", () => {
  const bench = new Bench();
  assert.equal(bench.ask("a", prepare(5, "a")), "PROMISE");
  assert.equal(bench.ask("a", accept(5, "a", record(1, 1, "a"))), "ACCEPTED");
  const { length } = bench.log;
  assert.equal(bench.ask("a", accept(5, "a", record(1, 1, "a"))), "ACCEPTED");
  assert.equal(bench.log.length, length);
});

Deno.test("a voter refuses requests with a different version of the voter list", () => {
  const bench = new Bench();
  assert.equal(bench.ask("a", prepare(5, "a", undefined, 2)), "REFUSED votersVersion");
  assert.equal(bench.ask("a", prepare(5, "a", undefined, 0)), "REFUSED votersVersion");
  assert.equal(
    bench.ask("a", accept(5, "a", record(1, 1, "a"), undefined, 2)),
    "REFUSED votersVersion",
  );
});

Deno.test("a voter refuses an older record that is proposed under the previous voter list", () => {
  // Breaks when the former voters overwrite a decision of the new voters by completing the swap.
  const [, held] = clusterLog(2);
  const bench = new Bench([
    ...clusterLog(),
    { ...held!, ballot: ballot(2, "a") } as VoterLogRecord,
  ]);
  const late = (version: number): Message => {
    const value = { ...acceptedCluster(bench.state.acceptor)!, version };
    return {
      type: "ACCEPT",
      register: "cluster",
      votersVersion: 1,
      ballot: ballot(9, "b"),
      proposal: { value },
    };
  };
  assert.equal(bench.ask("b", late(1)), "REFUSED votersVersion");
  assert.equal(bench.ask("b", late(2)), "ACCEPTED");
});

Deno.test("a voter that the record does not list has no vote", () => {
  // Otherwise a voter that lost its state could help a quorum overlook a chosen value.
  const [, cluster] = clusterLog();
  const bench = new Bench([{ kind: "identity", voterId: "another" }, cluster!]);
  assert.equal(bench.ask("a", prepare(5, "a")), "REFUSED votersVersion");
  assert.equal(bench.ask("a", accept(5, "a", record(1, 1, "a"))), "REFUSED votersVersion");
  const blank = new Bench([]);
  assert.equal(blank.ask("a", prepare(5, "a")), "REFUSED votersVersion");
  assert.equal(blank.log[0]?.kind, "identity");
});

Deno.test("a voter refuses a take for deadtime after a grant, in both PREPARE and ACCEPT", () => {
  // Otherwise a take could be chosen, or completed by a reader, while the lease is still valid.
  const bench = owned();
  bench.pass(2 * DEADTIME);
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  assert.notEqual(bench.granted(), null);
  assert.equal(bench.ask("b", prepare(20, "b", fromA)), "REFUSED granted");
  assert.equal(bench.ask("b", prepare(21, "b")), "PROMISE", "a read is not a take");
  const take = record(2, 2, "b");
  assert.equal(bench.ask("b", accept(21, "b", take, fromA)), "REFUSED granted");
  const completion = accept(22, "a", take, fromA);
  assert.equal(bench.ask("a", completion), "REFUSED granted", "a reader's completion of it");
  bench.pass(DEADTIME - KEEPALIVE - 100);
  assert.equal(bench.ask("b", accept(21, "b", take, fromA)), "REFUSED granted");
  bench.pass(150);
  assert.equal(bench.ask("b", accept(21, "b", take, fromA)), "ACCEPTED");
});

Deno.test("a voter refuses a take after a grant even when its own node completes that take", () => {
  // Otherwise one more vote would choose the take while the lease that this voter granted is valid.
  const bench = owned();
  bench.pass(2 * DEADTIME);
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  const take = { value: record(2, 2, "b"), takes: fromA };
  const half = { ballot: ballot(20, "b"), proposal: take };
  let completed = 0;
  /** Answers this node's reads with promises from both peers that show the partly accepted take. */
  const answer = (effects: readonly ClusterEffect[]) => {
    for (const effect of effects) {
      if (effect.type !== "send") continue;
      const { body } = effect.frame;
      if (body.type === "ACCEPT") completed++;
      if (body.type !== "PREPARE") continue;
      const promise = {
        type: "PROMISE",
        register: body.register,
        ballot: body.ballot,
        voterId: `voter-${effect.to}`,
      } as const;
      if (body.register === "cluster") {
        const { ballot, proposal } = bench.state.acceptor.accepted.get("cluster")!;
        answer(bench.send(effect.to, { ...promise, accepted: { ballot, proposal } }));
      } else answer(bench.send(effect.to, { ...promise, accepted: half }));
    }
  };
  const before = bench.log.length;
  bench.peersVote = true;
  for (let i = 0; i < 8; i++) {
    bench.now += 50;
    for (const node of ["a", "b"]) answer(bench.send(node, heartbeat({ hears: bench.heardSeq })));
    answer(bench.tick());
  }
  assert.ok(completed > 0, "the read went on to its write-back");
  const accepted = bench.log.slice(before).filter(({ kind }) => kind === "accept");
  assert.deepEqual(accepted.filter((each) => "register" in each && each.register === register), []);
});

Deno.test("after a change of voters, a voter answers noState for a register in which it holds no value", () => {
  // Otherwise its promise would count although it may have forgotten a chosen value.
  const bench = new Bench(clusterLog(2));
  assert.equal(bench.ask("a", prepare(5, "a", undefined, 2)), "REFUSED noState");
  assert.equal(bench.ask("b", prepare(4, "b", undefined, 2)), "REFUSED ballot", "it did promise");
  assert.equal(bench.ask("a", accept(5, "a", record(1, 1, "a"), undefined, 2)), "ACCEPTED");
  assert.equal(bench.ask("a", prepare(6, "a", undefined, 2)), "PROMISE");
});

Deno.test("a voter accepts a new owner if the proposal has no takes, regardless of its own older record", () => {
  // Otherwise a voter that missed a release would refuse for ever.
  const bench = owned();
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  assert.equal(bench.ask("b", accept(20, "b", record(4, 2, "b"))), "ACCEPTED");
  assert.equal(bench.granted(), null, "the old grant is no longer reported");
});

Deno.test("an accepted take counts as a grant and opens the refusal window", () => {
  const bench = owned();
  assert.equal(bench.ask("b", prepare(20, "b", fromA)), "REFUSED granted");
  bench.pass(DEADTIME);
  assert.equal(bench.ask("b", prepare(20, "b", fromA)), "PROMISE");
});

Deno.test("a voter reports the duration of its refusal even for a take from its own node", () => {
  // Otherwise the proposer retries immediately, thousands of times, and every voter syncs its log
  // each time.
  const bench = new Bench();
  const fromW: Takes = { node: "w", incarnation: 1, epoch: 1 };
  const waits = bench.send("b", prepare(20, "b", fromW)).flatMap((effect) =>
    effect.type === "send" && effect.frame.body.type === "REFUSED" ? effect.frame.body.waitMs : []
  );
  assert.deepEqual(waits, [DEADTIME]);
});

Deno.test("a voter never refuses a take by a newer incarnation of the owner's node", () => {
  const bench = owned();
  bench.restartPeer("a");
  const again = { ...record(2, 2, "a"), owner: { node: "a", incarnation: 2 } };
  assert.equal(bench.ask("a", accept(30, "a", again, fromA)), "ACCEPTED");
});

Deno.test("a refusal window protects the owner's node even if a later take is accepted meanwhile", () => {
  // Breaks when b takes the group from a restarted agent while the previous agent's services still
  // have a lease.
  const again = { ...record(2, 2, "a"), owner: { node: "a", incarnation: 2 } };
  const fromNext: Takes = { ...again.owner, epoch: 2 };
  const own = { ...accept(20, "a", again, fromA), ballot: { n: 20, ...again.owner } };
  const cases = [
    ["a", own, DEADTIME],
    ["b", accept(20, "b", again, fromA), DEADTIME - 2 * KEEPALIVE],
    ["b", accept(20, "b", record(4, 2, "b")), DEADTIME - 2 * KEEPALIVE],
  ] as const;
  for (const [from, message, rest] of cases) {
    const bench = owned();
    bench.restartPeer("a");
    assert.equal(bench.ask(from, message), "ACCEPTED");
    bench.pass(rest - 1);
    for (const takes of [fromA, fromNext]) {
      assert.equal(bench.ask("b", prepare(30, "b", takes)), "REFUSED granted");
      assert.equal(bench.ask("b", accept(30, "b", record(5, 3, "b"), takes)), "REFUSED granted");
    }
    bench.pass(1);
    assert.equal(bench.ask("b", accept(30, "b", record(5, 3, "b"), fromNext)), "ACCEPTED");
  }
});

Deno.test("an accepted release ends the refusal window", () => {
  const bench = owned();
  assert.equal(bench.ask("a", accept(20, "a", { ...record(2, 1, "a"), owner: null })), "ACCEPTED");
  assert.equal(bench.ask("b", prepare(21, "b", fromA)), "PROMISE");
});

Deno.test("a voter that has accepted a newer epoch no longer grants the old one", () => {
  // Otherwise the old owner's lease would come back after it was taken.
  const bench = owned();
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  assert.notEqual(bench.granted(), null);
  bench.pass(2 * DEADTIME);
  assert.equal(bench.ask("b", accept(20, "b", record(2, 2, "b"), fromA)), "ACCEPTED");
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  assert.equal(bench.granted(), null);
});

Deno.test("a grant requires the current epoch and a recent echo of the voter's frames", () => {
  // Otherwise an owner that receives nothing would block every failover.
  const bench = owned();
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 2 } }));
  assert.equal(bench.granted(), null);
  const stale = bench.heardSeq;
  bench.pass(DEADTIME);
  bench.send("a", heartbeat({ hears: stale, asks: { web: 1 } }));
  assert.equal(bench.granted(), null);
  bench.send("a", heartbeat({ hears: bench.heardSeq, asks: { web: 1 } }));
  assert.notEqual(bench.granted(), null);
});

Deno.test("a voter refuses all takes for deadtime after a restart or a pause", () => {
  // The voter no longer knows which of its grants are still valid.
  const bench = owned();
  bench.pass(2 * DEADTIME);
  bench.restart();
  assert.equal(bench.ask("b", prepare(20, "b", fromA)), "REFUSED restarted");
  assert.equal(bench.ask("b", accept(20, "b", record(2, 2, "b"), fromA)), "REFUSED restarted");
  assert.equal(bench.ask("b", prepare(20, "b")), "PROMISE", "reads are still answered");
  bench.pass(DEADTIME);
  assert.equal(bench.ask("b", prepare(21, "b", fromA)), "PROMISE");
  bench.now += 0.81 * DEADTIME;
  bench.hello();
  assert.equal(bench.ask("b", prepare(22, "b", fromA)), "REFUSED restarted");
});

Deno.test("a voter log with decreasing ballots or without an ID is rejected as damaged", () => {
  const [identity, cluster] = clusterLog();
  const later: VoterLogRecord = { kind: "promise", register: "cluster", ballot: ballot(9, "a") };
  assert.throws(() => new Bench([identity!, later, cluster!]), /out of order.*readmit the node/s);
  assert.throws(() => new Bench([cluster!]), /no voter ID/);
});

Deno.test("a voter that lost its state is readmitted automatically, and its vote then counts", () => {
  // Breaks when a reinstalled witness never votes again (P4), or votes before its admission (P2).
  for (let seed = 1; seed <= 10; seed++) {
    const world = new World({ config: makeConfig(), seed });
    world.startAll();
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    world.run(3 * DEADTIME);
    world.crash("w");
    world.node("w").voterLog = [];
    world.start("w");
    world.until(
      "admitted",
      () => world.view("w").records.cluster?.votersVersion === 2,
      15 * DEADTIME,
    );
    world.until("a counts it", () => world.view("a").quorum.votes === 3, DEADTIME);
    world.run(5 * DEADTIME);
    world.crash("a");
    world.until("b takes with the new vote", () => world.owner() === "b", 3 * DEADTIME);
  }
});

Deno.test("the cluster recovers when each node in turn loses its voter state", () => {
  // Breaks when a replaced voter votes in a register whose value it has not been given.
  const world = new World({ config: makeConfig({ groups: ["aux"] }), seed: 5 });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  let version = 1;
  for (const name of ["w", "b", "a", "w"]) {
    world.run(8 * DEADTIME);
    world.crash(name);
    world.run(300);
    world.node(name).voterLog = [];
    world.start(name);
    version += 1;
    world.until(
      `${name} is admitted`,
      () =>
        ["a", "b", "w"].every((each) =>
          world.view(each).records.cluster?.votersVersion === version
        ),
      20 * DEADTIME,
    );
    world.until("served", () => world.owner() !== null, 5 * DEADTIME);
    world.until("aux too", () => world.owner("aux") !== null, 5 * DEADTIME);
  }
});

Deno.test("a group with an empty register starts after a voter was replaced", () => {
  // Breaks when blank voters prevent the group's first record forever (P4).
  const world = new World({ config: makeConfig() });
  world.node("b").disks.clear();
  world.startAll();
  world.run(3 * DEADTIME);
  assert.equal(world.owner(), null);
  world.crash("w");
  world.node("w").voterLog = [];
  world.start("w");
  world.until(
    "admitted",
    () => ["a", "b", "w"].every((each) => world.view(each).records.cluster?.votersVersion === 2),
    15 * DEADTIME,
  );
  world.crash("b");
  world.node("b").newDisk();
  world.start("b");
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
});

Deno.test("no group starts after two of three voters have lost their state", () => {
  // Breaks when a cluster that forgot its records starts a new history by itself.
  const world = new World({ config: makeConfig() });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(3 * DEADTIME);
  for (const name of ["a", "b", "w"]) world.crash(name);
  for (const name of ["b", "w"]) world.node(name).voterLog = [];
  for (const name of ["a", "b", "w"]) world.start(name);
  world.run(30 * DEADTIME);
  assert.deepEqual(world.serving(), []);
});
