import assert from "node:assert/strict";
import { decide } from "../../src/cluster/ownership/decide.ts";
import type { NodeFacts, OwnershipInput } from "../../src/cluster/ownership/input.ts";
import type { GroupRecord, ReplicaHealth } from "../../src/protocol/messages.ts";
import { makeConfig, type Shape } from "./configs.ts";
import { factsAbout, GENERATION, healthOf, STABLE } from "./decisions.ts";

function health(node: string, change: Partial<ReplicaHealth> = {}): ReplicaHealth {
  return healthOf(`replica-${node}`, change);
}

function facts(node: string, change: Partial<NodeFacts> = {}): NodeFacts {
  return factsAbout(node, { replicas: node === "w" ? {} : { data: health(node) }, ...change });
}

function record(change: Partial<GroupRecord> = {}): GroupRecord {
  const upToDate = ["replica-a", "replica-b"];
  return {
    version: 9,
    epoch: 3,
    owner: { node: "a", incarnation: 1 },
    volumes: { data: { generation: GENERATION, upToDate } },
    ...change,
  };
}

/** Returns the input on node b after the owner, a, has died. */
function input(change: Partial<OwnershipInput> = {}, shape: Shape = {}): OwnershipInput {
  const config = makeConfig(shape);
  return {
    group: config.groups[0]!,
    volumes: config.volumes,
    self: { node: "b", incarnation: 1 },
    nodes: [facts("a", { alive: false }), facts("b"), facts("w")],
    record: record(),
    ...STABLE,
    ...change,
  };
}

function says(change: Partial<OwnershipInput>, shape: Shape = {}): string {
  const { action, to, why } = decide(input(change, shape));
  assert.ok(why.text.length > 10);
  return [action, why.rule, to ?? "-"].join(" ");
}

Deno.test("a node takes the group from a dead owner, and its reason names that owner", () => {
  assert.equal(says({}), "take take b");
  assert.match(decide(input()).why.text, /The lease of a has expired, so b is taking over/);
  assert.equal(decide(input()).why.known["a"], "is unreachable");
});

Deno.test("no node takes a group without a quorum, in maintenance mode, or while the owner has a lease", () => {
  assert.equal(says({ quorum: false }), "wait no-quorum -");
  assert.equal(says({ maintenance: true }), "none maintenance -");
  assert.equal(says({ freeFor: null }), "none owned -");
});

Deno.test("only members of the in-sync set are eligible, by id and generation", () => {
  const b = (change: Partial<ReplicaHealth>) => ({
    nodes: [facts("a", { alive: false }), facts("b", { replicas: { data: health("b", change) } })],
  });
  assert.equal(says(b({ replicaId: "another" })), "wait no-candidate -");
  assert.equal(says(b({ replicaId: "" })), "wait no-candidate -");
  assert.equal(says(b({ generation: "another" })), "wait no-candidate -");
  assert.equal(says(b({ disk: "Inconsistent" })), "wait no-candidate -");
  assert.equal(says(b({ disk: "Diskless" })), "wait no-candidate -");
  assert.equal(says(b({ disk: "Outdated" })), "take take b", "the record overrides the disk state");
});

Deno.test("a replica restored from an old copy leaves the group to the member with newer data", () => {
  const of = (a: Partial<ReplicaHealth>, b: Partial<ReplicaHealth>) =>
    says({
      record: record({ owner: null }),
      nodes: [
        facts("a", { replicas: { data: health("a", a) } }),
        facts("b", { replicas: { data: health("b", b) } }),
      ],
      self: { node: "a", incarnation: 1 },
    });
  assert.equal(of({ mark: 4 }, { mark: 4 }), "take take a");
  assert.equal(of({ mark: 4 }, { mark: 5 }), "take take a", "one mark may have been in transit");
  assert.equal(of({ mark: 4 }, { mark: 6 }), "wait other-takes b");
  assert.equal(of({}, { mark: 6 }), "take take a", "an older release writes no mark");
  assert.equal(of({ mark: 6, unclean: true }, { mark: 4 }), "take take a", "b is an old copy");
  assert.equal(of({ mark: 4 }, { mark: 6, unclean: true }), "wait other-takes b");
});

Deno.test("a replica with a later epoch than the record cannot take over", () => {
  // Breaks when voters that were all restored from backups let old data be served.
  const seen = (epoch: number) => facts("b", { replicas: { data: health("b", { epoch }) } });
  assert.equal(says({ nodes: [facts("a", { alive: false }), seen(3)] }), "take take b");
  assert.equal(says({ nodes: [facts("a", { alive: false }), seen(4)] }), "wait no-candidate -");
});

Deno.test("if two nodes report the same replica ID, only the original can take over", () => {
  const twin = { data: health("a") };
  const bound = { data: health("a", { bound: true }) };
  const members = { data: { generation: GENERATION, upToDate: ["replica-a"] } };
  const of = (a: Partial<NodeFacts>, b: Partial<NodeFacts>, owner: GroupRecord["owner"]) =>
    says({ nodes: [facts("a", a), facts("b", b)], record: record({ volumes: members, owner }) });
  const dead = { alive: false, replicas: twin };
  assert.equal(of(dead, { replicas: twin }, { node: "a", incarnation: 1 }), "wait no-candidate -");
  assert.equal(of(dead, { replicas: twin }, null), "wait no-candidate -");
  assert.equal(of(dead, { replicas: bound }, null), "take take b", "the disk is bound to b");
  assert.equal(
    of({ alive: false, replicas: bound }, { replicas: bound }, null),
    "wait no-candidate -",
  );
  const left = { data: health("a", { disk: "Diskless" }) };
  assert.equal(
    of({ replicas: left }, { replicas: twin }, null),
    "take take b",
    "a no longer uses its copy",
  );
});

Deno.test("an unclean replica takes over only if it is sole, all members are unclean, or after_power_loss allows it", () => {
  const unclean = facts("b", { replicas: { data: health("b", { unclean: true }) } });
  const dead = { nodes: [facts("a", { alive: false }), unclean] };
  const sole = record({
    volumes: { data: { generation: GENERATION, upToDate: ["replica-b"] } },
  });
  assert.equal(says(dead), "wait no-candidate -");
  assert.equal(says({ ...dead, record: sole }), "take take b");
  assert.equal(says(dead, { afterPowerLoss: "go" }), "take take b");
  assert.equal(
    says({ ...dead, initdeadPassed: false }, { afterPowerLoss: "go" }),
    "wait no-candidate -",
  );
  const other = facts("a", {
    incarnation: 2,
    replicas: { data: health("a", { unclean: true }) },
    standby: true,
  });
  assert.equal(says({ nodes: [other, unclean] }), "take take b");
});

Deno.test("a node cannot take over if it is in standby mode, banned, stopping or has not reported yet", () => {
  for (
    const change of [
      { standby: true },
      { failed: { reason: "exited", count: 1 } },
      { phase: "stopping" as const },
      { phase: null },
    ]
  ) {
    const nodes = [facts("a", { alive: false }), facts("b", change)];
    assert.equal(says({ nodes }), "wait no-candidate -");
  }
});

Deno.test("the preferred candidate takes a released group immediately, and the other after a delay", () => {
  const free = { record: record({ owner: null }), nodes: [facts("a"), facts("b"), facts("w")] };
  const a = { node: "a", incarnation: 1 };
  assert.equal(says({ ...free, self: a }), "take take a");
  assert.equal(
    says({ ...free, freeFor: 99_999 }),
    "wait after-you a",
    "only the time spent waiting for a counts",
  );
  assert.equal(says({ ...free, waitedFor: 399 }), "wait after-you a");
  assert.equal(says({ ...free, waitedFor: 400 }), "take take b");
  assert.equal(says({ ...free, self: { node: "w", incarnation: 1 } }), "wait other-takes a");
});

Deno.test("the target of a manual move has priority over the preferred node", () => {
  const free = {
    record: record({ owner: null, wanted: "b" }),
    nodes: [facts("a"), facts("b"), facts("w")],
  };
  assert.equal(says(free), "take take b");
  assert.equal(says({ ...free, self: { node: "a", incarnation: 1 } }), "wait after-you b");
});

Deno.test("a restarted owner has priority over the preferred node", () => {
  const nodes = [facts("a"), facts("b", { incarnation: 2 }), facts("w")];
  const again = record({ owner: { node: "b", incarnation: 1 } });
  assert.equal(says({ nodes, record: again, self: { node: "b", incarnation: 2 } }), "take take b");
  const a = { node: "a", incarnation: 1 };
  assert.equal(says({ nodes, record: again, self: a }), "wait after-you b");
});

Deno.test("a group is taken from an owner that is alive but has no lease", () => {
  // The owner cannot serve without a lease, even though it reports no problem.
  assert.equal(says({ nodes: [facts("a"), facts("b"), facts("w")] }), "take take b");
});

Deno.test("a booting node waits before it takes a group, unless it was the last owner", () => {
  assert.equal(says({ booting: true }), "wait booting -");
  const own = record({ owner: { node: "b", incarnation: 0 } });
  assert.equal(says({ booting: true, record: own }), "take take b");
});

Deno.test("the owner releases the group for standby mode, a move, or failback to a stable preferred node", () => {
  const nodes = [facts("a"), facts("b"), facts("w")];
  const owner = { serving: true, record: record({ owner: { node: "b", incarnation: 1 } }), nodes };
  assert.equal(says(owner), "none serving -");
  assert.equal(says(owner, { failback: "now" }), "release failback a");
  const fresh = { ...owner, nodes: [facts("a", { aliveFor: 10 }), facts("b"), facts("w")] };
  assert.equal(says(fresh, { failback: "now" }), "none failback-soon -");
  const other = { ...owner, nodes: [facts("a", { sameConfig: false }), facts("b"), facts("w")] };
  assert.equal(
    says(other, { failback: "now" }),
    "none failback-config -",
    "conflicting preferences would move the group back and forth forever",
  );
  const stale = facts("a", { replicas: { data: health("a", { generation: "old" }) } });
  assert.equal(
    says({ ...owner, nodes: [stale, facts("b"), facts("w")] }, { failback: "now" }),
    "none serving -",
    "a replica that is not in sync cannot get it back",
  );
  const standby = { ...owner, nodes: [facts("a"), facts("b", { standby: true }), facts("w")] };
  assert.equal(says(standby), "release standby a");
  const alone = [facts("a", { alive: false }), facts("b", { standby: true }), facts("w")];
  assert.equal(says({ ...owner, nodes: alone }), "release standby -");
  const moved = record({ owner: { node: "b", incarnation: 1 }, wanted: "a" });
  assert.equal(says({ ...owner, record: moved }), "release moved a");
  const stays = record({ owner: { node: "b", incarnation: 1 }, wanted: "b" });
  assert.equal(says({ ...owner, record: stays }, { failback: "now" }), "none serving -");
});

Deno.test("the first take waits for every replica and never chooses between different data", () => {
  const a = { node: "a", incarnation: 1 };
  const first = (left: Partial<ReplicaHealth>, right: Partial<ReplicaHealth>) => ({
    record: null,
    self: a,
    nodes: [
      facts("a", { replicas: { data: health("a", left) } }),
      facts("b", { replicas: { data: health("b", right) } }),
      facts("w"),
    ],
  });
  const zero = { blank: "zero" } as const;
  assert.equal(says(first(zero, zero)), "take first-take a");
  assert.equal(says({ ...first(zero, zero), booting: true }), "wait booting -");
  assert.equal(says(first(zero, {})), "wait other-takes b");
  assert.equal(says(first({}, zero)), "take first-take a");
  assert.equal(says(first({}, {})), "take first-take a", "the same generation: the same data");
  const joined = first({ disk: "Outdated" }, {});
  assert.equal(says(joined), "wait other-takes b", "the UpToDate replica has later writes");
  assert.equal(says(first({ disk: "Outdated" }, { disk: "Outdated" })), "take first-take a");
  assert.equal(says(first({}, { generation: "other" })), "wait first-take-conflict -");
  assert.equal(says(first(zero, { disk: "Inconsistent" })), "wait first-take-conflict -");
  assert.equal(says(first(zero, { replicaId: "" })), "wait first-take-waits -");
  const unheard = { ...first(zero, zero), nodes: [facts("a"), facts("b", { alive: false })] };
  assert.equal(says(unheard), "wait first-take-waits -");
});
