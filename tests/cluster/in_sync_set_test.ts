import assert from "node:assert/strict";
import { createCluster, step } from "../../src/cluster/cluster.ts";
import type { ClusterEffect, ClusterEvent } from "../../src/protocol/events.ts";
import type {
  Ballot,
  GroupRecord,
  Message,
  Proposal,
  ReplicaReport,
} from "../../src/protocol/messages.ts";
import { DEADTIME, KEEPALIVE, makeConfig } from "./configs.ts";

/**
 * The real core of node a, which owns group web, with scripted replies from its peer and the
 * witness. While `holding` is set, their ACCEPTED replies wait in `held` until the test delivers
 * them.
 */
class Owner {
  now = 5000;
  readonly state = createCluster({
    config: makeConfig(),
    node: "a",
    incarnation: 1,
    voterId: "voter-a",
    now: 5000,
    seed: 3,
    log: [],
  });
  readonly effects: ClusterEffect[] = [];
  readonly #accepted = new Map<string, Extract<Message, { type: "ACCEPT" }>>();
  /** Whether the other voters answer ACCEPTs. */
  answering = true;
  /** Whether the other voters answer PREPAREs. */
  promising = true;
  /** The epoch that the other voters report in their grants. */
  grantedEpoch = 1;
  /** A take of the group from a that only b has accepted, and that w refuses. */
  halfMade: { readonly ballot: Ballot; readonly proposal: Proposal } | null = null;
  /** ACCEPTED answers that were held back. */
  readonly held: (() => void)[] = [];
  holding = false;
  #seq = 0;
  #sent = 0;

  run(event: ClusterEvent): void {
    const effects = step(this.state, this.now, event);
    this.effects.push(...effects);
    for (const effect of effects) {
      if (effect.type === "mint") {
        const { volume, generation } = effect;
        this.report({ pending: generation });
        this.run({ type: "minted", volume, generation });
      }
      if (effect.type !== "send") continue;
      this.#sent = effect.frame.seq;
      const { body } = effect.frame;
      if (body.type === "PREPARE" && this.promising) {
        const half = effect.to === "b" && body.register === "group:web" ? this.halfMade : null;
        const accepted = half ?? this.#accepted.get(`${effect.to} ${body.register}`);
        const promise = {
          type: "PROMISE",
          register: body.register,
          ballot: body.ballot,
          voterId: `voter-${effect.to}`,
        } as const;
        this.#from(
          effect.to,
          accepted
            ? { ...promise, accepted: { ballot: accepted.ballot, proposal: accepted.proposal } }
            : promise,
        );
      }
      if (body.type === "ACCEPT" && this.answering) this.#accept(effect.to, body);
    }
  }

  #accept(to: string, body: Extract<Message, { type: "ACCEPT" }>): void {
    const { register, ballot } = body;
    if (body.proposal.takes) {
      const why = { why: "granted", phase: "ACCEPT", votersVersion: 1 } as const;
      return this.#from(to, { type: "REFUSED", register, ballot, ...why });
    }
    this.#accepted.set(`${to} ${register}`, body);
    const answer = () =>
      this.#from(to, { type: "ACCEPTED", register, ballot, voterId: `voter-${to}` });
    if (this.holding) this.held.push(answer);
    else answer();
  }

  #from(node: string, body: Message): void {
    this.#seq += 1;
    const frame = { node, incarnation: 1, seq: this.#seq, protocol: 1, body };
    this.run({ type: "frame", link: 0, frame });
  }

  readonly own: ReplicaReport = {
    replicaId: "replica-a",
    disk: "UpToDate",
    generation: "old",
    epoch: 0,
    unclean: false,
    blank: "zero",
    role: "Secondary",
    sole: null,
    pending: null,
  };
  #report = this.own;

  report(change: Partial<ReplicaReport>): void {
    this.#report = { ...this.#report, ...change };
    this.run({ type: "replica", volume: "data", report: this.#report });
  }

  pass(milliseconds: number): void {
    for (let left = milliseconds; left > 0; left -= 50) {
      this.now += 50;
      for (const node of ["b", "w"]) {
        this.#from(node, {
          type: "HEARTBEAT",
          heard: { a: { incarnation: 1, seq: this.#sent } },
          asks: {},
          grants: this.state.groups.get("web")!.epoch > 0
            ? { web: { ...this.state.self, epoch: this.grantedEpoch, seq: this.#sent } }
            : {},
          known: {},
          configHash: "hash",
          voterId: `voter-${node}`,
          phase: "running",
          replicas: node === "b" ? { data: { ...this.own, replicaId: "replica-b" } } : {},
          failed: {},
          deadtime: DEADTIME,
          lacks: 0,
          holds: 0,
          speaks: { least: 1, newest: 1 },
          reach: {},
        });
      }
      this.run({ type: "tick" });
    }
  }

  /** Runs until node a has written the first record and is serving the group. */
  begin(): void {
    this.report({});
    this.pass(KEEPALIVE * 5);
    const start = this.effects.find(({ type }) => type === "start");
    assert.ok(start);
    this.report({
      epoch: 1,
      role: "Primary",
      generation: this.newest().volumes["data"]!.generation,
    });
    this.run({ type: "started", group: "web", epoch: 1 });
  }

  newest(): GroupRecord {
    const records = this.effects.flatMap((effect) =>
      effect.type === "record" ? [effect.record] : []
    );
    return records.at(-1)!;
  }

  ask(type: "grow" | "shrink", version: number, replicaId = "replica-b"): void {
    this.run({ type, volume: "data", epoch: 1, replicaId, reason: "test", version });
  }
}

function members(owner: Owner): readonly string[] {
  return owner.newest().volumes["data"]!.upToDate;
}

Deno.test("a GROW produces a record with a higher version and the same generation", () => {
  const owner = new Owner();
  owner.begin();
  const { generation } = owner.newest().volumes["data"]!;
  owner.ask("grow", 1);
  owner.pass(KEEPALIVE);
  assert.deepEqual(members(owner), ["replica-a", "replica-b"]);
  assert.equal(owner.newest().version, 2);
  assert.equal(owner.newest().volumes["data"]!.generation, generation);
});

Deno.test("a SHRINK makes a new generation durable before it sends the ACCEPT", () => {
  const owner = new Owner();
  owner.begin();
  owner.ask("grow", 1);
  owner.pass(KEEPALIVE);
  owner.effects.length = 0;
  owner.ask("shrink", 2);
  owner.pass(KEEPALIVE);
  assert.deepEqual(members(owner), ["replica-a"]);
  const order = owner.effects.map((effect) =>
    effect.type === "send" ? effect.frame.body.type : effect.type
  );
  assert.ok(order.indexOf("mint") < order.indexOf("ACCEPT"), order.join());
  const mint = owner.effects.find((effect) => effect.type === "mint");
  assert.ok(mint?.type === "mint");
  assert.equal(owner.newest().volumes["data"]!.generation, mint.generation);
  assert.match(mint.generation, /^[0-9a-f]{16}$/);
});

Deno.test("a GROW that is based on an outdated record version is not proposed", () => {
  // Breaks when a replica joins the in-sync set although the volume has since stopped waiting for
  // it.
  const owner = new Owner();
  owner.begin();
  owner.ask("shrink", 1, "replica-unknown");
  owner.pass(KEEPALIVE);
  assert.equal(owner.newest().version, 2, "a new version settles the request");
  owner.ask("grow", 1);
  owner.pass(2 * DEADTIME);
  assert.deepEqual(members(owner), ["replica-a"]);
});

Deno.test("a GROW is not proposed until the sole mark has been cleared", () => {
  // Breaks when a node serves without a quorum while another may become a member.
  const owner = new Owner();
  owner.begin();
  owner.report({ sole: 1 });
  owner.ask("grow", 1);
  owner.pass(2 * DEADTIME);
  assert.deepEqual(members(owner), ["replica-a"]);
  owner.report({ sole: null });
  owner.pass(KEEPALIVE);
  assert.deepEqual(members(owner), ["replica-a", "replica-b"]);
});

Deno.test("only a sole mark of the current epoch gives an unlimited lease", () => {
  const owner = new Owner();
  owner.begin();
  const last = () => {
    const leases = owner.effects.flatMap((effect) => effect.type === "lease" ? [effect.until] : []);
    return leases.at(-1);
  };
  owner.report({ sole: 7 });
  owner.pass(100);
  assert.notEqual(last(), Infinity);
  owner.report({ sole: 1 });
  assert.equal(last(), Infinity);
  owner.report({ sole: null });
  assert.ok(last()! < owner.now + DEADTIME);
});

Deno.test("a GROW with an unknown outcome is settled before a following SHRINK is applied", () => {
  // Otherwise the shrink would be built on a record that the grow has already replaced.
  const owner = new Owner();
  owner.begin();
  owner.answering = false;
  owner.ask("grow", 1);
  owner.pass(DEADTIME / 2);
  owner.ask("shrink", 1);
  owner.pass(DEADTIME);
  assert.equal(owner.newest().version, 1);
  owner.answering = true;
  owner.pass(2 * DEADTIME);
  assert.deepEqual(members(owner), ["replica-a"]);
  // The replica was either added and removed again or never added. A newer record confirms the
  // outcome in both cases.
  assert.ok(owner.newest().version > 1);
});

Deno.test("the last member cannot be removed, and a request from another epoch is ignored", () => {
  const owner = new Owner();
  owner.begin();
  owner.ask("shrink", 1, "replica-a");
  owner.run({
    type: "grow",
    volume: "data",
    epoch: 9,
    replicaId: "replica-b",
    reason: "test",
    version: 1,
  });
  owner.pass(DEADTIME);
  assert.deepEqual(members(owner), ["replica-a"]);
  assert.equal(owner.newest().version, 1);
});

Deno.test("an owner with a failed disk leaves the in-sync set without changing the generation", () => {
  // Otherwise the remaining member would not bear the generation that the record names.
  const owner = new Owner();
  owner.begin();
  owner.ask("grow", 1);
  owner.pass(KEEPALIVE);
  const { generation } = owner.newest().volumes["data"]!;
  owner.report({ disk: "Diskless", throughPeer: true });
  owner.ask("shrink", 2, "replica-a");
  owner.pass(KEEPALIVE);
  assert.deepEqual(members(owner), ["replica-b"]);
  assert.equal(owner.newest().volumes["data"]!.generation, generation);
});

Deno.test("grants for another epoch do not renew the lease", () => {
  // Breaks when a deposed or restarted owner resumes because of grants for a different epoch.
  const owner = new Owner();
  owner.begin();
  owner.pass(DEADTIME);
  assert.ok(!owner.effects.some(({ type }) => type === "suspend"));
  owner.grantedEpoch = 7;
  owner.pass(DEADTIME);
  assert.ok(owner.effects.some(({ type }) => type === "suspend"));
  assert.ok(!owner.effects.some(({ type }) => type === "resume"));
  owner.grantedEpoch = 1;
  owner.pass(KEEPALIVE);
  assert.ok(owner.effects.some(({ type }) => type === "resume"));
});

/** How long after the sending of its ACCEPT the first lease of a take ends; null if there is none. */
function leaseOfTake(delay: number): number | null {
  const owner = new Owner();
  const first = () =>
    owner.effects.flatMap((effect) => effect.type === "lease" ? [effect.until] : [])[0];
  owner.report({});
  while (owner.held.length === 0) {
    // Delay only the replies to the take, and not those to the cluster record that precedes it.
    owner.holding = owner.state.registers.get("cluster")!.known?.record != null;
    owner.pass(50);
  }
  const sent = owner.now;
  // Invalidate the grants in heartbeats, which would otherwise provide a lease.
  owner.grantedEpoch = 7;
  owner.pass(delay);
  owner.holding = false;
  for (const answer of owner.held) answer();
  return first() === undefined ? null : first()! - sent;
}

Deno.test("the first lease of a take counts from when its ACCEPT was sent", () => {
  // Otherwise a slow reply would extend the lease beyond the voters' refusal window.
  const lease = leaseOfTake(DEADTIME / 10)!;
  assert.ok(lease > 0 && lease <= 0.8 * DEADTIME, `${lease} ms`);
  assert.equal(
    leaseOfTake(DEADTIME / 2),
    null,
    "a group must not start just before its lease ends",
  );
});

Deno.test("an owner with a lease disregards a partly accepted take that the other voters refuse", () => {
  // Otherwise every read by the owner would fail on a value that cannot be completed.
  const owner = new Owner();
  owner.begin();
  const record = owner.newest();
  owner.halfMade = {
    ballot: { n: 500, node: "b", incarnation: 1 },
    proposal: {
      value: {
        ...record,
        version: record.version + 1,
        epoch: 2,
        owner: { node: "b", incarnation: 1 },
      },
      takes: { node: "a", incarnation: 1, epoch: 1 },
    },
  };
  owner.ask("grow", 1);
  owner.pass(5 * DEADTIME);
  assert.deepEqual(members(owner), ["replica-a", "replica-b"]);
  assert.equal(owner.newest().epoch, 1);
  assert.ok(!owner.effects.some(({ type }) => type === "suspend"));
});

Deno.test("a paused owner resumes only after a quorum read, even if it receives grants", () => {
  // Old grants may be waiting in the sockets, although another node has taken the group.
  const owner = new Owner();
  owner.begin();
  owner.pass(DEADTIME);
  owner.promising = false;
  owner.now += 0.85 * DEADTIME;
  owner.pass(3 * DEADTIME);
  assert.ok(owner.effects.some(({ type }) => type === "suspend"));
  assert.ok(!owner.effects.some(({ type }) => type === "resume"));
  owner.promising = true;
  owner.pass(2 * DEADTIME);
  assert.ok(owner.effects.some(({ type }) => type === "resume"));
});
