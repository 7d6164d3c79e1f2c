/** A test harness for a single voter, and builders for the messages that it receives. */
import assert from "node:assert/strict";
import { createCluster, step } from "../../src/cluster/cluster.ts";
import type { ClusterEffect } from "../../src/protocol/events.ts";
import type {
  Ballot,
  Frame,
  GroupRecord,
  Heartbeat,
  Message,
  Takes,
  VoterLogRecord,
} from "../../src/protocol/messages.ts";
import { DEADTIME, KEEPALIVE, makeConfig } from "./configs.ts";

/** Runs the core of the voter w, and feeds it synthetic frames from a and b. */
export class Bench {
  now = 10_000;
  readonly log: VoterLogRecord[] = [];
  state;
  #seq = new Map<string, number>();
  readonly #incarnations = new Map([["a", 1], ["b", 1]]);
  heardSeq = 0;
  /**
   * Whether the peers report their listed voter IDs, which allows w to start operations of its own.
   */
  peersVote = false;

  constructor(log: readonly VoterLogRecord[] = clusterLog()) {
    this.log.push(...log);
    this.state = this.#create();
    this.hello();
  }

  #create() {
    return createCluster({
      config: makeConfig(),
      node: "w",
      incarnation: 1,
      voterId: "voter-w",
      now: this.now,
      seed: 1,
      log: this.log,
    });
  }

  restart(): void {
    this.state = this.#create();
    this.heardSeq = 0;
    this.hello();
  }

  /**
   * Sends heartbeats from both peers that echo this voter, so that they pass its replay protection.
   */
  hello(): void {
    this.tick();
    for (const node of ["a", "b"]) this.send(node, heartbeat({ hears: this.heardSeq }));
  }

  run(event: Parameters<typeof step>[2]): ClusterEffect[] {
    const effects = step(this.state, this.now, event);
    for (const effect of effects) {
      if (effect.type === "persist") this.log.push(effect.record);
      if (effect.type === "send") this.heardSeq = Math.max(this.heardSeq, effect.frame.seq);
    }
    return effects;
  }

  tick(): ClusterEffect[] {
    return this.run({ type: "tick" });
  }

  /** Time passes while both peers stay alive. */
  pass(milliseconds: number): void {
    for (let left = milliseconds; left > 0; left -= 50) {
      this.now += Math.min(50, left);
      this.tick();
      for (const node of ["a", "b"]) this.send(node, heartbeat({ hears: this.heardSeq }));
    }
  }

  frame(node: string, body: Message): Frame {
    const seq = (this.#seq.get(node) ?? 0) + 1;
    this.#seq.set(node, seq);
    return { node, incarnation: this.#incarnations.get(node)!, seq, protocol: 1, body };
  }

  /** Restarts a peer with a new incarnation, after the previous one has fallen silent. */
  restartPeer(node: string): void {
    this.now += 2 * KEEPALIVE;
    this.#incarnations.set(node, this.#incarnations.get(node)! + 1);
    this.#seq.delete(node);
    this.send(node, heartbeat({ hears: this.heardSeq }));
  }

  send(node: string, message: Message): ClusterEffect[] {
    const body = message.type === "HEARTBEAT" && this.peersVote
      ? { ...message, voterId: `voter-${node}` }
      : message;
    return this.run({ type: "frame", link: 0, frame: this.frame(node, body) });
  }

  /** Sends a request and returns the voter's reply as text, such as "REFUSED ballot". */
  ask(node: string, body: Message): string {
    const answers = this.send(node, body).flatMap((effect) =>
      effect.type === "send" && effect.to === node && effect.frame.body.type !== "HEARTBEAT" &&
        "ballot" in effect.frame.body && body.type !== "HEARTBEAT" && "ballot" in body &&
        effect.frame.body.ballot.n === body.ballot.n &&
        effect.frame.body.ballot.node === body.ballot.node
        ? [effect.frame.body]
        : []
    );
    assert.equal(answers.length, 1);
    const [answer] = answers;
    return answer!.type === "REFUSED" ? `REFUSED ${answer!.why}` : answer!.type;
  }

  /** Returns the sequence number that the voter's next heartbeat grants for group web, or null. */
  granted(): number | null {
    this.now += KEEPALIVE;
    for (const effect of this.tick()) {
      if (effect.type === "send" && effect.frame.body.type === "HEARTBEAT") {
        return effect.frame.body.grants["web"]?.seq ?? null;
      }
    }
    throw new Error("no heartbeat");
  }
}

/** Builds a ballot of the node's first incarnation. */
export function ballot(n: number, node: string): Ballot {
  return { n, node, incarnation: 1 };
}

/** Builds the log of a voter that has accepted a cluster record which lists it. */
export function clusterLog(votersVersion = 1): VoterLogRecord[] {
  const voters = ["a", "b", "w"].map((node) => ({ node, voterId: `voter-${node}` }));
  const value = {
    version: votersVersion,
    voters,
    votersVersion,
    lineage: "l",
    standby: [],
    maintenance: false,
  };
  return [
    { kind: "identity", voterId: "voter-w" },
    { kind: "accept", register: "cluster", ballot: ballot(1, "a"), proposal: { value } },
  ];
}

/** Builds a heartbeat that echoes the voter's frame with the sequence number `hears`. */
export function heartbeat(
  { hears = 0, asks = {} }: { hears?: number; asks?: Record<string, number> } = {},
): Heartbeat {
  return {
    type: "HEARTBEAT",
    heard: { w: { incarnation: 1, seq: hears } },
    asks,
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
}

/** Builds a record of group web in which both replicas are in sync. */
export function record(version: number, epoch: number, owner: string | null): GroupRecord {
  const volumes = { data: { generation: "g", upToDate: ["replica-a-1", "replica-b-1"] } };
  return { version, epoch, owner: owner ? { node: owner, incarnation: 1 } : null, volumes };
}

/** The register of the only group. */
export const register = "group:web" as const;
/** The `takes` field for a take from a in epoch 1. */
export const fromA: Takes = { node: "a", incarnation: 1, epoch: 1 };

/** A PREPARE in the group's register. */
export function prepare(n: number, node: string, takes?: Takes, votersVersion = 1): Message {
  const body = { type: "PREPARE", register, votersVersion, ballot: ballot(n, node) } as const;
  return takes ? { ...body, takes } : body;
}

/** An ACCEPT in the group's register. */
export function accept(
  n: number,
  node: string,
  value: GroupRecord,
  takes?: Takes,
  votersVersion = 1,
): Message {
  const proposal = takes ? { value, takes } : { value };
  return { type: "ACCEPT", register, votersVersion, ballot: ballot(n, node), proposal };
}

/**
 * Returns a voter that has accepted a as the owner of epoch 1, and whose startup refusal has ended.
 */
export function owned(): Bench {
  const bench = new Bench();
  bench.pass(DEADTIME + 50);
  assert.equal(bench.ask("a", accept(10, "a", record(1, 1, "a"))), "ACCEPTED");
  return bench;
}
