/** Compares the account that each node of a simulated cluster gives with what has happened. */
import assert from "node:assert/strict";
import { currentFindings } from "../../src/agent/health/current_findings.ts";
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { Finding } from "../../src/protocol/config_hints.ts";
import type { LogEvent } from "../../src/protocol/messages.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { FailoverObserver } from "../../src/status/failovers/observer.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { linkStates } from "../../src/status/health/link_states.ts";
import { Survey } from "../../src/status/health/survey.ts";
import { type GroupOutage, groupOutages } from "../../src/status/incidents/group_outages.ts";
import { incidentsOf } from "../../src/status/incidents/incidents.ts";
import { loggerOf } from "../../src/status/timeline/merge.ts";
import { outageFacts, outageTitle } from "../../src/status/incidents/outage_wording.ts";
import type { MergedEvent } from "../../src/status/timeline/types.ts";
import { publicLog } from "../../src/status/web/public_status.ts";
import { DEADTIME, makeConfig } from "../cluster/configs.ts";
import { ask } from "../cluster/constraint_world.ts";
import type { Node } from "../cluster/node.ts";
import { World } from "../cluster/world.ts";
import { documentOf } from "../scenarios/commands.ts";
import type { Stage } from "../scenarios/stage.ts";

const START = Date.UTC(2026, 0, 1);
const SETTLE = 8 * DEADTIME;

/** A settled cluster in which `a` serves. It keeps the events, and the true outages of group web. */
class Logged extends World {
  readonly events: MergedEvent[] = [];
  readonly truth: { at: number; end: number | null }[] = [];
  readonly #observers = new Map<ClusterState, FailoverObserver>();
  #hasServed = false;

  constructor() {
    super({ config: makeConfig(), loses: "power" });
    this.client.stop();
    for (const node of this.nodes.values()) node.speaks = SUPPORTED_PROTOCOLS;
    this.watch = () => {
      this.nodes.forEach((node) => this.#collect(node));
      const last = this.truth.at(-1);
      const isServing = this.owner() !== null;
      if (isServing && last?.end === null) last.end = START + this.now;
      if (!isServing && this.#hasServed && last?.end !== null) {
        this.truth.push({ at: START + this.now, end: null });
      }
      this.#hasServed ||= isServing;
    };
    this.startAll();
    this.run(SETTLE);
  }

  powerCut(...names: string[]): void {
    for (const name of names) this.node(name).kill(true);
  }

  #collect({ name, state, notes }: Node): void {
    if (state !== null && !this.#observers.has(state)) {
      this.#observers.set(state, new FailoverObserver());
      this.#log(name, { level: "info", rule: "agent-started", text: "Agent started", known: {} });
    }
    const moves = state === null ? [] : this.#observers.get(state)!.observe(state, 0);
    for (const note of [...notes.splice(0), ...moves]) this.#log(name, note);
  }

  #log(by: string, note: LogEvent): void {
    if (note.level === "debug") return;
    const time = new Date(START + this.now).toISOString();
    this.events.push({ ...note, id: this.events.length, time, node: note.node ?? by, by });
  }

  /** What the status port of a node shows, if it has the events of these nodes. */
  account(name: string, sources = ["a", "b", "w"]) {
    const stage = { config: this.config, machine: (each: string) => this.node(each) };
    const document = documentOf(stage as unknown as Stage, this.node(name));
    const held = this.events.filter((event) => sources.includes(loggerOf(event)));
    const log = publicLog({ node: name, events: held, sources: [], cursor: "", full: true });
    const outages = groupOutages(document, log, START + this.now);
    const incidents = incidentsOf(document, log.events, outages);
    const conditions = incidents.flatMap((it) => it.conditions).map(({ text }) => text);
    return { document, outages, incidents, conditions };
  }

  /** The problems that `b` reports, if the last heartbeat of the witness had these findings. */
  problemsWith(findings: readonly Finding[]): string {
    const state = this.node("b").state!;
    const witness = state.membership.peers.get("w")!;
    witness.heartbeat = { ...witness.heartbeat!, findings };
    const { document } = this.account("b");
    const nodes = document.nodes.map((node) =>
      node.name === "w" ? { ...node, findings: currentFindings(state, "w") } : node
    );
    return healthOf({ ...document, nodes }).problems.map((it) => it.summary + it.consequence)
      .join();
  }

  /** Lets the cluster settle, and checks that all nodes report exactly the true outages. */
  outages(tolerance = DEADTIME / 2): GroupOutage[] {
    this.run(SETTLE);
    const { outages } = this.account("w");
    const shown = JSON.stringify({ outages, truth: this.truth });
    assert.equal(outages.length, this.truth.length, shown);
    for (const [index, { at, after = at, end }] of outages.entries()) {
      const truth = this.truth[index]!;
      assert.ok(after - tolerance <= truth.at && truth.at <= at + tolerance, shown);
      assert.ok(Math.abs(end! - truth.end!) <= tolerance, shown);
    }
    for (const name of ["a", "b"]) assert.deepEqual(this.account(name).outages, outages);
    return outages;
  }
}

function causes(outages: readonly GroupOutage[]): string[] {
  return outages.map((outage) => outageFacts(outage, () => "TIME").join(" "));
}

// Breaks when routine entries are dropped, or a planned outage has none.
Deno.test("every stop and every switchover is an entry of its own", () => {
  const world = new Logged();
  for (const node of ["a", "b", "a", "b", "a"]) {
    for (const on of [true, false]) {
      ask(world, { type: "standby", node, on });
      world.run(3000);
    }
  }
  ask(world, { type: "stop", group: "web" });
  world.run(11_000);
  assert.equal(world.account("a").outages.at(-1)!.state, "ongoing");
  ask(world, { type: "start", group: "web" });
  const outages = world.outages();
  assert.deepEqual(causes(outages).slice(-2), [
    "Switchover from a to b, because a is in standby mode.",
    "It stopped serving because an administrator stopped it.",
  ]);
  assert.match(outageTitle(outages.at(-1)!, "w", 0), /^Group web was down for 11\.\d s$/);
  const { incidents } = world.account("w");
  assert.equal(incidents.filter((it) => it.outages.length === 1).length, 6);
  assert.deepEqual(incidents.filter((it) => it.outages.length > 0 && it.level !== "info"), []);
});

// Breaks when a node that was away shows no failover, or another one.
Deno.test("a node that was powered off gives the same account as the others", () => {
  const world = new Logged();
  world.powerCut("a");
  world.run(SETTLE);
  assert.deepEqual(world.account("w").conditions, ["a is unreachable"]);
  world.start("a");
  assert.deepEqual(causes(world.outages()), [
    "Failover from a to b, because a stopped responding.",
  ]);
  assert.deepEqual(world.account("a").conditions, ["a was unreachable"]);
  assert.deepEqual(causes(world.account("w", ["w"]).outages), causes(world.outages()));
});

// Breaks when an outage is known only from a move, which no running node has seen.
Deno.test("an outage in which no data node was running is dated by the witness", () => {
  const world = new Logged();
  world.powerCut("b");
  world.run(45_000);
  world.powerCut("a");
  world.run(37_000);
  assert.equal(world.account("w").outages.at(-1)!.state, "unknown");
  world.start("a");
  world.start("b");
  const outages = world.outages();
  assert.deepEqual(causes(outages), ["It stopped serving because a stopped responding."]);
  assert.equal(world.account("w").incidents.findLast((it) => it.outages.length)!.level, "error");
});

Deno.test("the start of an outage that no node has observed is unknown", () => {
  const world = new Logged();
  world.run(60_000);
  world.powerCut("a", "b", "w");
  world.run(60_000);
  world.startAll();
  const [outage] = world.outages();
  assert.equal(outageTitle(outage!, "w", 0), "Group web was down for an unknown time");
  assert.match(causes([outage!])[0]!, /no other node observed it\. It is unknown when/);
});

// Breaks when the observations of an isolated node are taken for facts.
Deno.test("a passive node that was cut off is the only one that was unreachable", () => {
  const world = new Logged();
  world.cut("b", ["a", "w"]);
  world.run(SETTLE);
  const alone = world.account("b", ["b"]);
  assert.deepEqual(alone.outages.map(({ state }) => state), ["unknown"]);
  assert.deepEqual(alone.conditions, ["b is unable to reach a and w"]);
  world.heal();
  assert.deepEqual(world.outages(), []);
  assert.deepEqual(world.account("a").conditions.filter((it) => !it.includes("replica")), [
    "b was unreachable",
  ]);
});

Deno.test("an active node that is cut off cannot tell whether its group serves", () => {
  const world = new Logged();
  world.cut("a", ["b", "w"]);
  world.run(SETTLE);
  const { document, outages } = world.account("a", ["a"]);
  assert.equal(outageTitle(outages[0]!, "a", 0), "a cannot tell whether group web is serving");
  const { consequence, remedies } = healthOf(document).problems[0]!;
  assert.match(consequence, /cannot tell whether web is serving/);
  assert.deepEqual(remedies[0]!.steps.map(({ node }) => node), ["a"]);
  world.heal();
  assert.deepEqual(world.outages(DEADTIME).map(({ move, to }) => [move, to]), [["failover", "b"]]);
});

Deno.test("a suspension is an outage, also if the agent was paused and logs it late", () => {
  const world = new Logged();
  world.cut("a", ["b", "w"]);
  world.cut("b", ["w"]);
  world.run(SETTLE);
  world.heal();
  world.run(SETTLE);
  ask(world, { type: "standby", node: world.owner() === "a" ? "b" : "a", on: true });
  world.pause(world.owner()!, SETTLE);
  world.run(SETTLE);
  assert.equal(world.outages(DEADTIME).length, 2);
});

// Breaks when the findings of a heartbeat, which follow a failure late, are taken for the present.
Deno.test("the witness is said to hear a lost node only if it has received newer frames", () => {
  const [failed, parted] = [new Logged(), new Logged()];
  failed.powerCut("a");
  parted.cut("a", ["b"]);
  for (const world of [failed, parted]) world.run(DEADTIME + 1);
  assert.match(failed.problemsWith([]), /Node a is unreachable\.The cluster has 2 of 3 votes/);
  assert.match(parted.problemsWith([]), /Node a is unreachable\.w still receives its heartbeats/);
});

Deno.test("the links of a node that has just returned are not reported as down", () => {
  const world = new Logged();
  const findings = ["0", "1"].map((name) => ({
    code: "link-down",
    name,
    detail: "",
    values: ["a"],
  }));
  world.powerCut("a");
  world.run(SETTLE);
  world.start("a");
  world.run(DEADTIME / 2);
  assert.doesNotMatch(world.problemsWith(findings), /Heartbeat link|unreachable/);
  world.run(DEADTIME);
  assert.match(world.problemsWith(findings), /link 0 is down.*link 1 is down/);
});

// Breaks when a node blames the other nodes for the silence on its own unplugged link.
Deno.test("all nodes blame the same link", () => {
  const world = new Logged();
  for (const cut of ["b>a#1", "a>b#1", "b>w#1", "w>b#1"]) world.cuts.add(cut);
  world.run(SETTLE);
  for (const name of ["a", "b", "w"]) {
    const { document, conditions } = world.account(name);
    const states = Object.fromEntries(linkStates(new Survey(document)));
    assert.deepEqual(states, { a: ["up", "up"], b: ["up", "down"], w: ["up", "up"] });
    assert.deepEqual(conditions, ["Heartbeat link 1 is down at b"]);
  }
});
