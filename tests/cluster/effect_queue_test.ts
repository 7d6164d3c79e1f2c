/** Tests which effects wait while a slow disk makes a vote durable. */
import assert from "node:assert/strict";
import { createCluster, step } from "../../src/cluster/cluster.ts";
import { EffectQueue } from "../../src/cluster/effect_queue.ts";
import type { ClusterEffect } from "../../src/protocol/events.ts";
import type { GroupRecord, Heartbeat, VoterLogRecord } from "../../src/protocol/messages.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { markRunning } from "./running_group.ts";

const vote = (n = 1, group = "web", kind = "accept") => ({
  type: "persist",
  record: { kind, register: `group:${group}`, ballot: { n, node: "b", incarnation: 1 } },
} as ClusterEffect);
const SUSPEND: ClusterEffect = { type: "suspend", group: "web" };
const RESUME: ClusterEffect = { type: "resume", group: "web" };
const LEASE: ClusterEffect = {
  type: "lease",
  group: "web",
  epoch: 1,
  until: 0,
  kept: 0,
  forVolumes: 0,
};
const stop = (forced: boolean): ClusterEffect => ({ type: "stop", group: "web", epoch: 1, forced });

/** Creates a queue whose votes become durable only when the test calls `durable`. */
function slowDisk() {
  const state = createCluster({
    config: makeConfig(),
    node: "a",
    incarnation: 1,
    voterId: "voter-a",
    now: 0,
    seed: 1,
    log: [],
  });
  const clock = { now: 0 };
  const done: string[] = [];
  const sent: Heartbeat[] = [];
  const written: VoterLogRecord[][] = [];
  const queue = new EffectQueue(state, {
    carryOut: (effect) => {
      done.push(effect.type);
      if (effect.type === "send") sent.push(effect.frame.body as Heartbeat);
    },
    persist: (records) => written.push([...records]),
  }, () => clock.now);
  const take = (...effects: readonly ClusterEffect[]) => {
    for (const effect of effects) queue.add(effect);
    queue.drain();
  };
  return { sent, state, clock, done, written, queue, take };
}

Deno.test("a suspension and a forced stop overtake a pending vote, but a lease update waits", () => {
  // Breaks when two nodes have the same address because the previous owner's disk is slow.
  const { done, queue, take } = slowDisk();
  take(vote(), LEASE, SUSPEND, stop(true));
  assert.deepEqual(done, ["suspend", "stop"]);
  queue.durable();
  queue.drain();
  assert.deepEqual(done, ["suspend", "stop", "lease"]);
});

Deno.test("a forced stop runs directly after a queued start, without waiting for later votes", () => {
  // Breaks when a delayed start keeps the address up until the next vote is durable.
  const { done, queue, take } = slowDisk();
  const record = { version: 1, epoch: 1, owner: null, volumes: {} } as unknown as GroupRecord;
  take(vote(), { type: "start", group: "web", record }, vote(2), SUSPEND);
  assert.deepEqual(done.splice(0), ["suspend"], "addresses of an earlier epoch are removed");
  take(stop(true));
  assert.deepEqual(done, []);
  queue.durable();
  queue.drain();
  assert.deepEqual(done, ["start", "stop", "suspend"]);
  assert.ok(!queue.isEmpty);
});

Deno.test("a lost lease suspends a group immediately, even if a clean stop is queued", () => {
  // Breaks when a slow disk keeps the addresses up during a move until the next owner has them too.
  const { done, queue, take } = slowDisk();
  take(vote(), stop(false), SUSPEND);
  assert.deepEqual(done, ["suspend"]);
  queue.durable();
  queue.drain();
  assert.deepEqual(done, ["suspend", "stop"]);
});

Deno.test("a queued resume or clean stop is dropped when a suspension and a forced stop overtake it", () => {
  const { done, queue, take } = slowDisk();
  take(vote(), RESUME, stop(false), SUSPEND, stop(true));
  queue.durable();
  queue.drain();
  assert.deepEqual(done, ["suspend", "stop"]);
});

Deno.test("the effects and votes of one group keep the order in which the core emitted them", () => {
  const { done, written, queue, take } = slowDisk();
  take(LEASE, vote(1), stop(false), vote(2), RESUME);
  assert.deepEqual([done, written.length], [["lease"], 1]);
  queue.durable();
  queue.drain();
  assert.deepEqual([done, written.length], [["lease", "stop"], 2]);
  queue.durable();
  queue.drain();
  assert.deepEqual(done, ["lease", "stop", "resume"]);
  assert.ok(queue.isEmpty);
});

Deno.test("a hung vote times out only on a node that owns a group", () => {
  const { state, clock, queue, take } = slowDisk();
  take(vote());
  clock.now = 10 * DEADTIME + 10_000;
  assert.equal(queue.isTooLate, false);
  markRunning(state.groups.get("web")!);
  assert.equal(queue.isTooLate, true);
});

Deno.test("votes share one disk sync unless an effect of their own group is queued between them", () => {
  // Breaks when many groups need a sync each, or a vote outlives a crash that the end of a lease does not.
  const { written, done, queue, take } = slowDisk();
  take(vote(1, "mail"), { ...RESUME, group: "mail" }, vote(2), LEASE, vote(3));
  assert.deepEqual([written.map(({ length }) => length), done], [[2], []]);
  queue.durable();
  queue.drain();
  assert.deepEqual([written.map(({ length }) => length), done], [[2, 1], ["resume", "lease"]]);
});

Deno.test("a stream of votes holds a heartbeat back for at most two syncs", () => {
  // Breaks when the running groups lose their leases while other groups are moving.
  const { state, done, queue, take } = slowDisk();
  const heartbeat = step(state, 0, { type: "tick" }).find(({ type }) => type === "send")!;
  take(vote(1));
  take(vote(2), heartbeat);
  queue.durable();
  queue.drain();
  take(vote(3));
  assert.deepEqual(done, [], "it follows the votes before it");
  queue.durable();
  queue.drain();
  assert.deepEqual([done, queue.isEmpty], [["send"], false]);
});

Deno.test("a lease update waits only for the votes of its own group or of the whole cluster", () => {
  const { done, take } = slowDisk();
  take(vote(), { ...LEASE, group: "mail" });
  assert.deepEqual(done.splice(0), ["lease"]);
  take(vote(1, "mail"), { ...LEASE, group: "mail" });
  take({ type: "maintenance", on: true }, { ...LEASE, group: "news" });
  assert.deepEqual(done, []);
});

Deno.test("an owner keeps requesting the leases that do not depend on a pending vote", () => {
  const { state, clock, sent, take } = slowDisk();
  const first = step(state, 0, { type: "tick" }).find((effect) => effect.type === "send")!;
  const asking = (asks: Heartbeat["asks"]) => (
    { ...first, frame: { ...first.frame, body: { ...first.frame.body, asks } } }
  );
  take(asking({ mail: 1, gone: 1 }), vote());
  clock.now = DEADTIME / 2;
  take(asking({ mail: 1, news: 1, web: 1 }));
  assert.deepEqual([sent[1]!.asks, sent[1]!.starting], [{ mail: 1, news: 1 }, ["news"]]);
  take(asking({ web: 1 }));
  clock.now = DEADTIME + 1;
  take(asking({ mail: 1 }));
  assert.deepEqual(sent.slice(2).map(({ asks }) => asks), [{}], "it is silent if its disk hangs");
});

Deno.test("an effect waits no longer than the votes of its own group", () => {
  // Breaks when each waiting lease holds back the next one for as long as other groups vote.
  const { done, queue, take } = slowDisk();
  take(vote());
  take(vote(1, "mail"), { type: "commandDone", id: 1 }, LEASE);
  queue.durable();
  queue.drain();
  assert.deepEqual([done, queue.isEmpty], [["lease"], false]);
});

Deno.test("a substitute heartbeat reports no new grant under an outdated list of voters", () => {
  const { state, clock, sent, queue, take } = slowDisk();
  const first = step(state, 0, { type: "tick" }).find((effect) => effect.type === "send")!;
  const grants = { web: { node: "b", incarnation: 1, epoch: 1, seq: 9 } };
  const body = { ...first.frame.body, votersVersion: 2, grants };
  take(first, vote(1));
  for (let n = 2; n <= 4; n++) {
    clock.now += DEADTIME / 2;
    take(vote(n), { ...first, frame: { ...first.frame, body } });
    queue.durable();
    queue.drain();
  }
  // The new list gets through although the votes never pause.
  const told = sent.map(({ votersVersion, grants }) => [votersVersion, "web" in grants]);
  assert.deepEqual(told, [[0, false], [0, false], [0, false], [2, true]]);
});

Deno.test("a promise that is not durable yet delays messages, but no effect on its group", () => {
  const { state, done, take } = slowDisk();
  const heartbeat = step(state, 0, { type: "tick" }).find(({ type }) => type === "send")!;
  take(vote(1, "web", "promise"), heartbeat, RESUME);
  assert.deepEqual(done, ["resume"]);
});

Deno.test("a lease waits only for the votes that begin its epoch or record a new configuration", () => {
  const { state, done, queue, take } = slowDisk();
  take(step(state, 0, { type: "tick" }).find(({ type }) => type === "send")!);
  const record = { version: 1, epoch: 1, owner: state.self, volumes: {} } as GroupRecord;
  take(vote(), { type: "record", group: "web", record }, vote(2), LEASE);
  assert.deepEqual(done.splice(0), ["send"]);
  queue.durable();
  queue.drain();
  take(LEASE);
  assert.deepEqual(done.splice(0), ["record", "lease"]);
  queue.durable();
  queue.drain();
  assert.deepEqual(done, [], "the older lease must not replace the newer one");
  take(vote(3), { ...LEASE, epoch: 2 });
  state.config = { ...state.config, hash: "another" };
  take(LEASE);
  assert.deepEqual(done, []);
});

Deno.test("in survivor mode, a substitute heartbeat reports the latest writes and withdraws no claim", () => {
  // Breaks when a reunion takes an outdated claim as final, and decides against the only node that wrote.
  const { state, clock, sent, take } = slowDisk();
  const first = step(state, 0, { type: "tick" }).find((effect) => effect.type === "send")!;
  const claiming = (claims: NonNullable<Heartbeat["claims"]>) => (
    { ...first, frame: { ...first.frame, body: { ...first.frame.body, asks: { web: 1 }, claims } } }
  );
  const wrote = { epoch: 1, wrote: true } as const;
  take(claiming({ web: { epoch: 1 }, mail: wrote }), vote(1, "web", "promise"), vote(1, "mail"));
  clock.now = DEADTIME / 2;
  take(claiming({ web: wrote }));
  assert.deepEqual(sent[1]!.claims, { web: wrote, mail: wrote });
});

Deno.test("a substitute heartbeat reports how long the pending vote has taken", () => {
  const { state, clock, sent, take } = slowDisk();
  const heartbeat = step(state, 0, { type: "tick" }).find((effect) => effect.type === "send")!;
  take(heartbeat, vote(1, "web"));
  clock.now = DEADTIME / 2;
  take({ ...heartbeat });
  assert.equal(sent[1]!.voteTime, DEADTIME / 2);
});
