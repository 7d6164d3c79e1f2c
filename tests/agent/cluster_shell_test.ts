/** Tests the order of effects while a slow disk delays the writing of votes. */
import assert from "node:assert/strict";
import { type ClusterPorts, ClusterShell } from "../../src/agent/cluster_shell.ts";
import { createCluster } from "../../src/cluster/cluster.ts";
import type { Group } from "../../src/cluster/state/group_state.ts";
import { markUrgentStep, Postponement } from "../../src/os/process/urgency.ts";
import type { Frame, Heartbeat, Message, VoterLogRecord } from "../../src/protocol/messages.ts";
import { DEADTIME, KEEPALIVE, makeConfig } from "../cluster/configs.ts";
import { markRunning } from "../cluster/running_group.ts";

const VOTERS = ["a", "b", "w"].map((node) => ({ node, voterId: `voter-${node}` }));
const CLUSTER = {
  version: 1,
  voters: VOTERS,
  votersVersion: 1,
  lineage: "l",
  standby: [],
  maintenance: false,
};
const LOG: readonly VoterLogRecord[] = [
  { kind: "identity", voterId: "voter-w" },
  {
    kind: "accept",
    register: "cluster",
    ballot: { n: 1, node: "a", incarnation: 1 },
    proposal: { value: CLUSTER },
  },
];

/** A witness whose disk completes a write only when the test calls `written`. */
class Witness {
  now = 10_000;
  #pausedFor = 0;
  /** The types of the messages sent so far, except heartbeats. */
  readonly sent: string[] = [];
  /** The number of votes in each write to the disk. */
  readonly batches: number[] = [];
  readonly rules: string[] = [];
  readonly failures: unknown[] = [];
  heartbeats: Heartbeat[] = [];
  #durable: (() => void)[] = [];
  #seq = 0;
  #heard = 0;
  readonly #shell: ClusterShell;

  constructor() {
    const state = createCluster({
      config: makeConfig(),
      node: "w",
      incarnation: 1,
      voterId: "voter-w",
      now: this.now,
      seed: 1,
      log: LOG,
    });
    const ports: Partial<ClusterPorts> = {
      persist: (records) => {
        this.batches.push(records.length);
        return new Promise((resolve) => this.#durable.push(resolve));
      },
      voted: () => {},
      failed: (error) => this.failures.push(error),
      send: (_to, { seq, body }) => {
        this.#heard = Math.max(this.#heard, seq);
        if (body.type === "HEARTBEAT") this.heartbeats.push(body);
        else this.sent.push(body.type);
      },
      note: ({ rule }) => this.rules.push(rule),
      lease: () => {},
      suspend: () => {},
      stop: () => {},
      remember: () => {},
      rememberFiles: () => {},
    };
    const running = () => this.now - this.#pausedFor;
    this.#shell = new ClusterShell(state, ports as ClusterPorts, () => this.now, running);
    this.pass(KEEPALIVE);
    this.heartbeats = [];
  }

  /** Advances the time while heartbeats keep arriving from node `a`. */
  pass(milliseconds: number): void {
    for (let left = milliseconds; left > 0; left -= 50) {
      this.now += 50;
      this.#shell.dispatch({ type: "tick" });
      this.hear({ ...HEARTBEAT, heard: { w: { incarnation: 1, seq: this.#heard } } });
    }
  }

  /** Time passes while the agent does not run. */
  pause(milliseconds: number): void {
    this.now += milliseconds;
    this.#pausedFor += milliseconds;
  }

  hear(body: Message): void {
    const frame: Frame = { node: "a", incarnation: 1, seq: ++this.#seq, protocol: 1, body };
    this.#shell.dispatch({ type: "frame", link: 0, frame });
  }

  /** Delivers a PREPARE with a new ballot, which requires a vote. */
  ask(n: number): void {
    const ballot = { n, node: "a", incarnation: 1 };
    this.hear({ type: "PREPARE", register: "group:web", votersVersion: 1, ballot });
  }

  /** Marks a group as running on this node. */
  own(group: string): void {
    markRunning(this.#shell.state.groups.get(group) as Group);
  }

  /** Completes the pending write to the disk. */
  async written(): Promise<void> {
    this.#durable.shift()!();
    await new Promise((resolve) => setTimeout(resolve));
  }
}

const HEARTBEAT: Heartbeat = {
  type: "HEARTBEAT",
  heard: {},
  asks: {},
  grants: {},
  known: {},
  configHash: "hash",
  voterId: "voter-x",
  phase: "running",
  replicas: {},
  failed: {},
  deadtime: DEADTIME,
  lacks: 0,
  holds: 0,
  speaks: { least: 1, newest: 1 },
  reach: {},
};

Deno.test("no answer is sent before its vote is durable, and queued votes are written together", async () => {
  // Breaks when a power failure can make a voter forget a vote that it has sent.
  const witness = new Witness();
  for (const n of [10, 11, 12]) witness.ask(n);
  assert.deepEqual([witness.batches, witness.sent], [[1], []]);
  await witness.written();
  assert.deepEqual([witness.batches, witness.sent.length], [[1, 2], 1]);
  await witness.written();
  assert.equal(witness.sent.length, 3);
  assert.deepEqual(witness.failures, []);
});

Deno.test("votes and their messages postpone housekeeping, but heartbeats do not", async () => {
  const witness = new Witness();
  const postpones = async (action: () => unknown) => {
    const began = performance.now();
    markUrgentStep(-Infinity);
    await action();
    return new Postponement().next(began) > 0;
  };
  assert.equal(await postpones(() => witness.pass(KEEPALIVE)), false);
  assert.equal(await postpones(() => witness.ask(10)), true);
  assert.equal(await postpones(() => witness.written()), true);
  // A lower ballot is refused without a vote, so only the message is urgent.
  assert.equal(await postpones(() => witness.ask(9)), true);
  assert.deepEqual(witness.sent, ["PROMISE", "REFUSED"]);
});

Deno.test("heartbeats continue while a vote is written slowly, and do not include that vote", async () => {
  const witness = new Witness();
  witness.ask(10);
  witness.pass(DEADTIME - KEEPALIVE);
  const meanwhile = witness.heartbeats;
  assert.ok(meanwhile.length >= 3, `${meanwhile.length} heartbeats`);
  assert.ok(meanwhile.every(({ votes }) => votes!.now < 10), "the vote is not durable yet");
  assert.ok(meanwhile.at(-1)!.voteTime! >= DEADTIME / 2, "heartbeats must report the slow vote");
  witness.heartbeats = [];
  // Heartbeats stop once the write has taken longer than deadtime, because the disk may be hung.
  witness.pass(3 * DEADTIME);
  const late = witness.heartbeats.length;
  assert.ok(late <= 2, `${late} heartbeats`);
  await witness.written();
  witness.pass(2 * KEEPALIVE);
  const { votes, voteTime } = witness.heartbeats.at(-1)!;
  assert.equal(votes!.now, 11);
  assert.ok(voteTime! >= 3 * DEADTIME);
});

Deno.test("an agent whose disk hangs exits if it runs a group, and otherwise keeps waiting", () => {
  const witness = new Witness();
  witness.ask(10);
  witness.pass(10 * DEADTIME);
  witness.own("web");
  assert.throws(() => witness.pass(100), /a vote has been waiting to be written to .* for \d+ s/);
});

Deno.test("a pause of the agent does not count as time that a vote waits for the disk", async () => {
  // Breaks when an active node exits after a hypervisor's snapshot, or reports a slow disk.
  const witness = new Witness();
  witness.ask(10);
  witness.own("web");
  witness.pause(60_000);
  witness.pass(50);
  await witness.written();
  witness.pass(2 * KEEPALIVE);
  assert.deepEqual(witness.failures, []);
  assert.ok((witness.heartbeats.at(-1)!.voteTime ?? 0) < DEADTIME);
});

Deno.test("a node without groups logs once that its vote is not being written", () => {
  // Breaks when a new agent never joins the cluster, and its log gives no reason.
  const witness = new Witness();
  witness.ask(10);
  witness.pass(12_000);
  assert.equal(witness.rules.filter((rule) => rule === "vote-stalled").length, 1);
});
