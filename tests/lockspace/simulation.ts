/**
 * Three nodes run the production membership on a model of the kernel's DLM, under seeded faults.
 * Each step performs one operation, so a fault can fall between any two.
 */
import assert from "node:assert/strict";
import {
  BOARD,
  type Board,
  decodeBoard,
  encodeReport,
  offsetOf,
} from "../../src/lockspace/board.ts";
import type { KernelState, Member, Operation, Steps } from "../../src/lockspace/lockspace_types.ts";
import { prepareMount, serveAdoptedMount, serveNewMount } from "../../src/lockspace/membership.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { type Client, SharedVolume } from "./volume.ts";

/** The faults that the worlds inject. */
export const FAULTS = [
  "evict",
  "power",
  "restart",
  "unmount",
  "cancel",
  "withdraw",
  "failover",
  "firewall",
  "renumber",
] as const;
const [FAULTY_STEPS, CALM_STEPS] = [20_000, 60_000];

/** The kernel's side of one mount. */
class Lockspace {
  state: KernelState = "present";
  /** The mount that each configured number had when it was added. */
  readonly members = new Map<number, string>();
  /** The members of the last start, or null while the lockspace is stopped. */
  started: string | null = null;
  /** Whether all members have started, so that locks are granted and the file system writes. */
  isActive = false;
  hasWritten = false;
  isReplayed = false;
  isJoined = false;
  isUnmounting = false;
  /** Whether it has ever been started. */
  hasId = false;
  /** Whether it announced its unmount to an agent that has crashed since. */
  isLeaveMissed = false;
  writes = 0;

  constructor(readonly id: string) {}
}

class Node {
  client: Client | null = null;
  kernel: Lockspace | null = null;
  steps: Steps<unknown> | null = null;
  /** The result for the steps, or null while their operation is in progress. */
  result: { readonly value: unknown } | null = null;
  board: Board = [];
  isCancelled = false;
  /** Whether it accepts no connection on the lock network. This begins only while it has no mount. */
  isFirewalled = false;
  /** Whether its instance has been evicted or has failed, so that only a reset helps. */
  isLost = false;

  constructor(public self: Member) {}
}

/** Runs one world, and returns how often each event occurred. Throws if a guarantee is violated. */
export function simulate(seed: number): ReadonlyMap<string, number> {
  return new World(seed).run();
}

class World {
  readonly #random: SeededRandom;
  readonly #volume: SharedVolume;
  readonly #nodes = [1, 2, 5].map((number) =>
    new Node({ number, node: `n${number}`, address: `192.0.2.${number}` })
  );
  readonly #mounts: Lockspace[] = [];
  readonly #counts = new Map<string, number>();
  /** The probability that each part makes progress when it is its turn. Low values delay it. */
  #speeds: number[] = [];
  #ids = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#volume = new SharedVolume(this.#random);
  }

  run(): ReadonlyMap<string, number> {
    const [random, volume] = [this.#random, this.#volume];
    const parts = [
      () => volume.sendRoster(),
      () => volume.complete(true),
      () => volume.complete(false),
      ...this.#nodes.flatMap((node) => [() => this.#advance(node), () => this.#maintain(node)]),
    ];
    const rate = random.pick([0.0005, 0.002, 0.005]);
    for (let step = 0; step < FAULTY_STEPS + CALM_STEPS; step++) {
      const isCalm = step >= FAULTY_STEPS;
      if (step % 2_000 === 0) this.#speeds = parts.map(() => random.pick([1, 1, 1, 0.1, 0.002]));
      if (step === FAULTY_STEPS) { for (const node of this.#nodes) node.isFirewalled = false; }
      if (!isCalm && random.is(rate)) this.#inject(random.pick(this.#nodes));
      const part = random.below(parts.length);
      if (isCalm || random.is(this.#speeds[part]!)) parts[part]!();
      volume.deliver();
      if (isCalm && this.#nodes.every((node) => this.#isServing(node))) return this.#counts;
    }
    assert.fail("the file system did not return to all nodes");
  }

  #isServing({ kernel, isLost }: Node): boolean {
    return !isLost && kernel?.isActive === true && kernel.members.size === this.#nodes.length;
  }

  #inject(node: Node): void {
    const [{ kernel, client }, fault] = [node, this.#random.pick(FAULTS)];
    const isMounted = !node.isLost && kernel?.hasWritten && !kernel.isUnmounting;
    if (fault === "failover") this.#volume.failOver();
    else if (fault === "cancel") node.isCancelled = true;
    else if (fault === "firewall") node.isFirewalled = !node.isFirewalled && kernel === null;
    else if (fault === "power" && client) this.#reset(node);
    else if (fault === "renumber" && client) this.#renumber(node);
    else if (fault === "evict" && client) this.#evict(node);
    else if (fault === "unmount" && isMounted) kernel.isUnmounting = true;
    else if (fault === "withdraw" && isMounted) kernel.state = "withdrawn";
    else if (fault === "restart" && client && !node.isLost) this.#restart(node);
    else return;
    this.#count(fault);
  }

  /** Its agent crashes at any point, and the next one adopts the instance. */
  #restart(node: Node): void {
    const { kernel, self } = node;
    [node.client, node.steps] = [this.#volume.attach(self.node), null];
    // A lockspace that has never been started is refused.
    if (!kernel?.hasId) return void (node.kernel = null);
    [kernel.writes, kernel.isJoined] = [0, true];
    kernel.isLeaveMissed = kernel.state === "leaving" && kernel.members.has(self.number);
    this.#begin(node, serveAdoptedMount(self, `r${++this.#ids}`));
  }

  /** The agent eventually answers an unmount whose uevent it has missed, without a stop. */
  #stateOf(node: Node): KernelState {
    if (!node.kernel?.isLeaveMissed) return node.kernel?.state ?? "absent";
    if (this.#random.is(0.8)) return "present";
    node.kernel = null;
    this.#count("missed uevent");
    return "absent";
  }

  /** The node does not notice, and continues until its reset. */
  #evict(node: Node): void {
    this.#volume.choose(node.self.node, false);
    node.isLost = true;
  }

  /** Its packets stay under way. It may return before it is evicted. */
  #reset(node: Node): void {
    [node.client, node.kernel, node.steps, node.isLost] = [null, null, null, false];
    if (this.#random.is(0.7)) this.#volume.choose(node.self.node, false);
  }

  /** It crashes, and returns with a number that no other node uses. */
  #renumber(node: Node): void {
    this.#reset(node);
    node.self = { ...node.self, number: node.self.number ^ 8 };
  }

  /** Does what the agent's runner and the file system do. */
  #maintain(node: Node): void {
    const { kernel, self } = node;
    if (node.isLost && this.#random.is(0.01)) return this.#reset(node);
    if (node.client === null) {
      if (this.#random.is(0.02)) node.client = this.#volume.attach(self.node);
    } else if (kernel === null) {
      if (node.steps === null && !node.isLost) this.#begin(node, this.#mount(node));
    } else if (kernel.state === "present" && kernel.writes === 0) {
      if (kernel.isUnmounting) kernel.state = "leaving";
      else if (kernel.isActive) this.#write(node.client, kernel);
    }
  }

  *#mount(node: Node): Steps<unknown> {
    yield* prepareMount(node.self);
    node.kernel = new Lockspace(`m${++this.#ids}`);
    node.isCancelled = false;
    this.#mounts.push(node.kernel);
    return yield* serveNewMount(node.self, node.kernel.id);
  }

  #write(client: Client, mount: Lockspace): void {
    mount.hasWritten = true;
    mount.writes++;
    const landed = () => {
      assert.ok(!mount.isReplayed, `a write of ${mount.id} followed the replay of its journal`);
      this.#count("write");
    };
    client.request(
      RequestKind.Write,
      0,
      { bytes: new Uint8Array(512), landed },
      () => mount.writes--,
    );
  }

  #begin(node: Node, steps: Steps<unknown>): void {
    [node.steps, node.result] = [steps, { value: undefined }];
  }

  #advance(node: Node): void {
    node.client?.advance();
    const { steps, result } = node;
    if (steps === null || result === null) return;
    node.result = null;
    const step = steps.next(result.value);
    if (!step.done) return this.#perform(node, step.value, (value) => node.result = { value });
    node.steps = null;
    this.#count(`${step.value}`);
    assert.ok(
      step.value !== "evicted" || node.isLost,
      `${node.self.node} gave up without a reason`,
    );
    if (step.value !== "unmounted") node.isLost = true;
  }

  #perform(node: Node, { name, values }: Operation, done: (value?: unknown) => void): void {
    const { client, kernel, self } = node;
    switch (name) {
      case "readBoard": {
        const payload = { bytes: new Uint8Array(BOARD.length) };
        const read = () => done(node.board = decodeBoard(payload.bytes));
        return client!.request(RequestKind.Read, BOARD.offset, payload, read);
      }
      case "writeReport": {
        const payload = { bytes: encodeReport(values[0]) };
        return client!.request(RequestKind.Write, offsetOf(self.number - 1), payload, done);
      }
      case "writers":
        return client!.askWriters(done);
      case "reaches":
        return done(this.#probe(node, values[0]));
      case "kernel":
        return done(this.#stateOf(node));
      case "isCancelled":
        return done(node.isCancelled);
      case "stop":
        [kernel!.started, kernel!.isActive] = [null, false];
        break;
      case "keepMembers":
        for (const number of kernel!.members.keys()) {
          if (!values[0].includes(number)) kernel!.members.delete(number);
        }
        break;
      case "addMember": {
        const { number } = values[0];
        assert.ok(!kernel!.members.has(number), "a member was added twice");
        const reported = () => node.board[number - 1]!.view[number - 1]!.mount;
        kernel!.members.set(number, number === self.number ? kernel!.id : reported());
        break;
      }
      case "start":
        this.#start(kernel!);
        break;
      case "acknowledge":
        if (values[0] && !kernel!.isJoined) kernel!.isJoined = true;
        else node.kernel = null;
    }
    done();
  }

  #probe({ kernel }: Node, member: Member): boolean {
    const peer = this.#nodes.find(({ self }) => self.node === member.node)!;
    const isUsed = kernel && peer.kernel?.started?.split(",").includes(kernel.id);
    assert.ok(!isUsed, `a test connection to ${member.node} replaced that of the DLM`);
    return peer.kernel !== null && !peer.isFirewalled;
  }

  /** A start replays the journal of every mount that is not a member, as a first mount does. */
  #start(kernel: Lockspace): void {
    assert.equal(kernel.started, null, `${kernel.id} was started twice`);
    const ids = [...kernel.members.values()].sort();
    [kernel.started, kernel.hasId] = [ids.join(), true];
    // The requests of an evicted node fail, which the check of its writes verifies.
    if (kernel.isReplayed) return;
    const present = this.#nodes.flatMap(({ kernel }) => kernel ?? []);
    const members = present.filter(({ id }) => ids.includes(id));
    const isCutOff = this.#nodes.some((it) => it.isFirewalled && members.includes(it.kernel!));
    assert.ok(members.length === 1 || !isCutOff, `${kernel.id} started without the lock network`);
    for (const { id, started, isActive } of members) {
      const hasStopped = !isActive && (started ?? kernel.started) === kernel.started;
      assert.ok(hasStopped, `${kernel.id} started before its member ${id} had stopped`);
    }
    for (const mount of this.#mounts.filter(({ id }) => !ids.includes(id))) {
      if (mount.isReplayed || !mount.hasWritten && mount.started === null) continue;
      const node = this.#nodes.find((each) => each.kernel === mount);
      const hasEnded = node === undefined || node.isLost;
      assert.ok(hasEnded, `${kernel.id} started without ${mount.id}, which is still mounted`);
      mount.isReplayed = true;
      this.#count("replay");
    }
    if (members.length < ids.length || members.some((it) => it.started !== kernel.started)) return;
    for (const member of members) member.isActive = true;
  }

  #count(event: string): void {
    this.#counts.set(event, (this.#counts.get(event) ?? 0) + 1);
  }
}
