/** Compares the phases that the nodes of simulated clusters record with the true outages. */
import assert from "node:assert/strict";
import { fitEvents } from "../../src/agent/exchange/message.ts";
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { Config } from "../../src/config/types.ts";
import type { OutageTiming } from "../../src/protocol/outage_timing.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { FailoverObserver } from "../../src/status/failovers/observer.ts";
import { lastOutage, outagesOf } from "../../src/status/phases/outages.ts";
import { type Mark, spansOf } from "../../src/status/phases/spans.ts";
import type { Outage } from "../../src/status/phases/types.ts";
import { pathText, phaseLines, slowestOf } from "../../src/status/phases/wording.ts";
import type { MergedEvent } from "../../src/status/timeline/types.ts";
import { outageList } from "../../src/status/web/dashboard/phases.ts";
import { toHtml } from "../../src/status/web/tree.ts";
import { DEADTIME, KEEPALIVE, makeConfig } from "../cluster/configs.ts";
import { ask, constrained } from "../cluster/constraint_world.ts";
import type { Node } from "../cluster/node.ts";
import { World } from "../cluster/world.ts";

/** The delay of a few messages. */
const TOLERANCE = 15;

/** A settled cluster in which `a` serves, and every agent records phases. */
class Recorded extends World {
  readonly events: MergedEvent[] = [];
  /** The true length of the last outage of group web. */
  downMs = 0;
  #epoch = 0;
  #downSince: number | null = null;
  readonly #agents = new Map<
    ClusterState,
    { observer: FailoverObserver; at: number; lag: number }
  >();

  constructor(config: Config = makeConfig(), seed = 1) {
    super({ config, seed });
    for (const node of this.nodes.values()) node.speaks = SUPPORTED_PROTOCOLS;
    this.watch = () => {
      this.nodes.forEach((node) => this.#observe(node));
      const epoch = this.nodes.get(this.owner() ?? "")?.state?.groups.get("web")?.epoch;
      // The suspension of a running group is not a move.
      if (epoch && epoch !== this.#epoch) this.downMs = this.now - this.#downSince!;
      this.#epoch = epoch ?? this.#epoch;
      this.#downSince = epoch === undefined ? this.#downSince ?? this.now : null;
    };
    this.startAll();
    this.run(5 * DEADTIME);
  }

  #observe({ name: node, state, agent, now }: Node): void {
    if (state === null) return;
    const own = this.#agents.get(state) ?? { observer: new FailoverObserver(), at: now, lag: 0 };
    this.#agents.set(state, own);
    const { observer, observer: { phases } } = own;
    for (const [group, shell] of agent!.groups) {
      const busy = shell.resources().find((it) => ["starting", "stopping"].includes(it.state));
      const action = busy?.state === "starting" ? "start" : "stop";
      phases.work(group, busy ? { action, id: busy.id } : "idle", now);
    }
    if (state.now - own.at > 2 * KEEPALIVE) own.lag += state.now - own.at;
    phases.readClocks(own.at = state.now, state.now - own.lag);
    for (const note of observer.observe(state, 0)) {
      this.events.push({ ...note, node, id: 1, time: "any" });
    }
  }

  /** Begins a switchover to `b`, and runs until the group is in this phase on a node. */
  moveUntil(node: string, phase: string): void {
    this.event("w", { type: "command", id: -1, command: { type: "move", group: "web", to: "b" } });
    this.awaitPhase(node, phase);
  }

  awaitPhase(node: string, phase: string): void {
    const group = this.node(node).state!.groups.get("web")!;
    for (let left = 8 * DEADTIME; group.phase !== phase || group.heldStopReason; left--) {
      assert.ok(left > 0, `web is not ${phase} on ${node}`);
      this.run(1);
    }
  }

  /** Lets the cluster settle, and checks the path and the total of the last outage. */
  outage(path: string, tolerance = TOLERANCE): Outage {
    this.run(6 * DEADTIME);
    const outage = lastOutage(this.events, "web")!;
    const shown = `${phaseLines(outage).join("\n")}\nThe true outage is ${this.downMs} ms`;
    assert.equal(pathText(outage), path, shown);
    assert.ok(Math.abs(outage.totalMs - this.downMs) <= tolerance, shown);
    return outage;
  }
}

/** The starts and stops, in order. */
function steps({ phases }: Outage): string[] {
  return phases.filter(({ kind }) => kind === "start" || kind === "stop").map(({ text }) => text);
}

function eventWith(timing: OutageTiming, group = "web"): MergedEvent {
  const rule = "switchover";
  return { id: 1, time: "any", level: "info", rule, group, node: "b", text: "", known: {}, timing };
}

const A_TO_B = { from: { node: "a", epoch: 1 }, to: { node: "b", epoch: 2 } };
const STOPS = ["stop of process:web on a", "stop of volume:data on a"];
const STARTS = ["start of volume:data on b", "start of process:web on b"];

Deno.test("a switchover lists the resources of both nodes, and logs no additional event", () => {
  const world = new Recorded();
  world.moveUntil("b", "starting");
  assert.equal(world.events.length, 0);
  const outage = world.outage("a → b");
  assert.deepEqual([steps(outage), outage.unreported], [[...STOPS, ...STARTS], []]);
  assert.deepEqual(world.events.map(({ rule }) => rule), Array(3).fill("switchover"));

  // Breaks when the time on a node with an older agent is omitted, or is attributed to bascule.
  const without = (node: string) =>
    lastOutage(world.events.filter((it) => it.node !== node), "web")!;
  assert.deepEqual(steps(without("a")), ["stop of the group on a", ...STARTS]);
  assert.deepEqual(steps(without("b")), [...STOPS, "start of the group on b"]);
  assert.equal(without("a").phases[0]!.spentIn, "other");
  assert.match(phaseLines(without("b")).at(-1)!, /^The measurements of b are missing/);
});

Deno.test("a failover consists of the detection, the vote and the start", () => {
  const world = new Recorded();
  world.crash("a");
  const outage = world.outage("a → b", KEEPALIVE);
  assert.deepEqual([steps(outage), outage.unreported, outage.approximate], [STARTS, [], false]);
  assert.equal(slowestOf(outage)!.text, "failure detection");
  assert.ok(outage.phases.some(({ kind }) => kind === "vote"));
});

Deno.test("a slow fence device is the slowest phase", () => {
  const pair = makeConfig({ nodes: ["a", "b"], quorum: "fencing", fenceDelay: 0 });
  for (const config of [pair, constrained({ web: { requiresFence: true } })]) {
    const world = new Recorded(config);
    world.fenceDevice = () => ({ offAt: 100, answersAt: 1500, confirmed: true });
    world.crash("a");
    assert.equal(slowestOf(world.outage("a → b", KEEPALIVE))!.kind, "fencing");
  }
});

Deno.test("a failover that maintenance mode delays is not attributed to bascule", () => {
  const world = new Recorded();
  ask(world, { type: "maintenance", on: true });
  world.crash("a");
  world.run(5 * DEADTIME);
  ask(world, { type: "maintenance", on: false, force: true });
  const { kind, spentIn } = slowestOf(world.outage("a → b", KEEPALIVE))!;
  assert.deepEqual([kind, spentIn], ["maintenance", "other"]);
});

Deno.test("a dependent group names the group for which it waited", () => {
  const world = new Recorded(constrained({ db: {}, web: { after: ["db"] } }));
  world.crash("a");
  assert.ok(world.outage("a → b", KEEPALIVE).phases.some((it) => it.text === "wait for group db"));
});

Deno.test("a start that fails is followed by the phases of the next node", () => {
  const world = new Recorded(makeConfig({ nodes: ["a", "b", "c", "w"], volume: false }));
  Object.assign(world.node("b"), { ailment: { hangs: 1, fails: 0, lies: 0 } });
  world.event("w", { type: "command", id: 1, command: { type: "standby", node: "a", on: true } });
  const expected = [["stop", "a"], ["start", "b"], ["stop", "b"], ["start", "c"]];
  assert.deepEqual(
    steps(world.outage("a → b → c")),
    expected.map(([action, node]) => `${action} of process:web on ${node}`),
  );
});

Deno.test("the pause of an agent is not attributed to a resource", () => {
  for (const [paused, node, phase] of [["a", "a", "stopping"], ["b", "b", "starting"]] as const) {
    const world = new Recorded();
    world.moveUntil(node, phase);
    world.pause(paused, 0.55 * DEADTIME);
    assert.equal(slowestOf(world.outage("a → b"))!.text, `pause of the agent on ${paused}`);
  }
});

Deno.test("the work of a node after it has lost the group is not part of the outage", () => {
  const world = new Recorded();
  Object.assign(world.node("a"), { ailment: { hangs: 1, fails: 0, lies: 0 } });
  world.moveUntil("a", "stopping");
  world.run(2 * KEEPALIVE);
  world.cut("a", ["b", "w"]);
  world.run(3 * DEADTIME);
  world.heal();
  assert.equal(slowestOf(world.outage("a → b", KEEPALIVE))!.kind, "detection");
});

Deno.test("an outage whose beginning the new node could not observe is marked", () => {
  const alone = new Recorded();
  alone.cut("w", ["a", "b"]);
  alone.crash("a");
  alone.run(3 * DEADTIME);
  alone.heal();
  const outage = alone.outage("a → b", KEEPALIVE);
  assert.deepEqual([slowestOf(outage)!.kind, outage.approximate], ["quorum", true]);

  const paused = new Recorded();
  paused.pause("b", 0.45 * DEADTIME);
  paused.moveUntil("a", "stopping");
  assert.ok(paused.outage("a → b").approximate);
});

Deno.test("a move that follows another one immediately has its own phases", () => {
  const world = new Recorded();
  world.moveUntil("b", "running");
  world.event("b", { type: "failed", group: "web", reason: "it exited" });
  world.outage("b → a");
});

Deno.test("the total is right, or is marked, after a fault at any moment of a switchover", () => {
  for (const seed of [0, 1, 2, 3, 4, 5, 116]) {
    const world = new Recorded(makeConfig({ volume: seed % 5 === 0 }), seed);
    world.moveUntil("a", "stopping");
    world.run(40 * world.random());
    const node = seed % 2 ? "a" : "b";
    if (seed % 3 === 0) world.crash(node);
    else if (seed % 3 === 1) world.pause(node, 2 * DEADTIME * world.random());
    else world.cut(node, ["a", "b", "w"]);
    world.run(3 * DEADTIME);
    world.heal();
    world.run(2 * DEADTIME);
    const outage = lastOutage(world.events, "web");
    if (outage === null || outage.approximate) continue;
    const shown = `seed ${seed}, ${world.downMs} ms:\n${phaseLines(outage).join("\n")}`;
    // A node that is cut off or paused keeps its address for some time after its last heartbeat.
    const detection = outage.phases.find(({ kind }) => kind === "detection")?.ms ?? 0;
    const error = outage.totalMs - world.downMs;
    assert.ok(error > -2 * TOLERANCE && error < detection + KEEPALIVE, shown);
  }
});

Deno.test("a group with many resources keeps its total and its slowest phase in one message", () => {
  const work = Array.from({ length: 200 }, (_, nth): Mark => ({
    at: 10 * nth + (nth > 70 ? 500 : 0),
    label: { kind: "start", subject: `process:worker-${nth}` },
  }));
  const waits: Mark[] = [{ at: 0, label: { kind: "agent", epoch: 2 } }];
  const entry = eventWith({ ...A_TO_B, spans: spansOf({ waits, work, pauses: [] }, 0, 2500) });
  const outage = lastOutage([fitEvents([{ at: 0, entry }]).fitting[0]!.entry], "web")!;
  assert.deepEqual([outage.totalMs, slowestOf(outage)!.subject], [2500, "process:worker-70"]);
});

Deno.test("a damaged measurement is ignored, and an unknown kind of phase is shown", () => {
  const outage = (ms: number) =>
    lastOutage([eventWith({ ...A_TO_B, spans: [{ kind: "newer", ms }] })], "web");
  assert.equal(outage(-1), null);
  assert.deepEqual(phaseLines(outage(5)!), ["5 ms  other    other steps on b  (slowest)"]);
});

Deno.test("an incident shows the phases of its three longest outages", () => {
  const events = [4, 1, 3, 2].map((ms) =>
    eventWith({ ...A_TO_B, spans: [{ kind: "vote", ms }] }, `g${ms}`)
  );
  const html = toHtml(outageList([...outagesOf(events).values()]));
  assert.deepEqual(html.match(/(?<=Slowest phase of )\w+/g), ["g4", "g3", "g2"]);
  assert.match(html, /1 shorter outage omitted/);
});
