/** Which failed requests count against an endpoint, in a simulated cluster. */
import assert from "node:assert/strict";
import { evidenceOf, vantageOf } from "../../src/agent/endpoints/vantage.ts";
import { EndpointObserver } from "../../src/status/endpoints/observer.ts";
import { LATE, UNANSWERED } from "../../src/base/request_failures.ts";
import { ResultQueue } from "../../src/status/endpoints/result_queue.ts";
import type { Shape } from "../cluster/configs.ts";
import { MODES } from "../cluster/operator.ts";
import { constrained, settled } from "../cluster/constraint_world.ts";
import type { World } from "../cluster/world.ts";

const [STEP, LINK, LOST] = [250, 1, UNANSWERED.ETIMEDOUT];

/** The requests of one node, while the group starts out on node a. */
class Requests {
  readonly world: World;
  readonly states = new Set<string>();
  readonly #observer: EndpointObserver;
  readonly #queue: ResultQueue;

  constructor(shape: Shape, readonly node = "b") {
    this.world = settled(constrained({}, shape));
    this.#observer = new EndpointObserver(node, 1);
    this.#queue = new ResultQueue(this.#observer);
    this.carrier("a", true).carrier("b", true).run(3000, null);
  }

  carrier(node: string, hasCarrier: boolean): this {
    const interfaces = [{ name: "eth0", hasCarrier, links: [LINK], groups: ["web"] }];
    this.world.event(node, { type: "interfaces", interfaces });
    return this;
  }

  cut(node: string): this {
    for (const other of this.world.nodes.keys()) {
      this.world.cuts.add(`${node}>${other}#${LINK}`).add(`${other}>${node}#${LINK}`);
    }
    return this;
  }

  run(time: number, failure: string | null) {
    const state = this.world.node(this.node).state!;
    const group = state.groups.get("web")!;
    for (let left = time; left > 0; left -= STEP) {
      this.world.run(STEP);
      this.#queue.settle(state.now, evidenceOf(state, group));
      const vantage = vantageOf(state, group, false);
      if (vantage === null) this.#queue.rest();
      else this.#queue.begin(state.now, vantage)(failure, state.now);
      this.states.add(this.#observer.judge(state.now, 0).state);
    }
    return this.#observer.judge(state.now, 0);
  }
}

Deno.test("a node that may be cut off reports neither a state nor downtime", () => {
  // Breaks when the fault of an observer is blamed on the service, even before it is detected.
  for (const [shape, node] of [[MODES.survivor, "b"], [MODES.majority, "w"]] as const) {
    for (const time of [750, 5000, 40_000]) {
      const requests = new Requests(shape, node).cut(node);
      assert.equal(requests.run(time, LOST).state, time < 1000 ? "up" : "unknown");
      requests.world.heal();
      requests.run(500, LOST);
      const { state, downMs } = requests.run(2000, null);
      assert.deepEqual([state, downMs, requests.states.has("down")], ["up", 0, false]);
    }
  }
  assert.equal(new Requests(MODES.survivor).run(5000, UNANSWERED.ENETUNREACH).state, "unknown");
});

Deno.test("an active node that may be cut off measures its failures, but no uptime", () => {
  const requests = new Requests(MODES.survivor, "a").cut("a");
  assert.equal(requests.run(3000, null).measuredMs, requests.run(3000, null).measuredMs);
  assert.equal(requests.run(3000, "the connection was refused").state, "down");
  assert.equal(requests.run(11_000, null).outageCount, 1);
});

Deno.test("an outage counts from its start once the observer is known not to be the cause", () => {
  // Breaks when doubt hides a real outage.
  const faults: [string, (requests: Requests) => unknown][] = [
    [LOST, () => {}],
    [LOST, ({ world }) => world.crash("a")],
    [LOST, (requests) => requests.cut("a").carrier("a", false)],
    ["the connection was refused", (requests) => requests.cut("a")],
  ];
  for (const shape of Object.values(MODES)) {
    for (const [failure, inject] of faults) {
      const requests = new Requests(shape);
      inject(requests);
      assert.equal(requests.run(6000, failure).state, "down", `${inject}`);
      assert.equal(Math.round(requests.run(1000, null).downMs / 1000), 6, `${inject}`);
    }
  }
});

Deno.test("a witness measures the time in which both servers were down", () => {
  const requests = new Requests(MODES.majority, "w");
  for (const node of "ab") requests.world.crash(node);
  requests.run(60_000, LOST);
  assert.ok(requests.run(1000, null).downMs > 57_000);
});

Deno.test("a hang lasts until the first response arrives", () => {
  // Breaks when a late success is dated at the start of its request.
  const observer = new EndpointObserver("b", 1);
  const queue = new ResultQueue(observer);
  const [from, until] = [3000, 12_000];
  for (let at = 0; at < 20_000; at += 1000) {
    const end = at < from ? at : Math.max(at, until);
    queue.begin(at, "remote")(end - at > 5000 ? LATE : null, Math.min(end, at + 5000));
  }
  queue.settle(20_000, { connectedAt: 20_000, blamesActive: false, hasQuorum: true, patience: 0 });
  const { downMs, measuredMs, outageCount } = observer.judge(20_000, 0);
  assert.deepEqual([downMs, measuredMs, outageCount], [until - from, 19_000, 1]);
});

Deno.test("a request that a cut interrupts is not taken for a hang", () => {
  const observer = new EndpointObserver("b", 1);
  const queue = new ResultQueue(observer);
  for (const at of [0, 1000, 2000]) queue.begin(at, "remote")(at > 0 ? LATE : null, at + 5000);
  queue.settle(3000, { connectedAt: null, blamesActive: false, hasQuorum: true, patience: 9000 });
  const { state, downMs } = observer.judge(3000, 0);
  assert.deepEqual([state, downMs], ["unknown", 0]);
});
