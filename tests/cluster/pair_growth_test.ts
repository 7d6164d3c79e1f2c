/** A two-node cluster gains a witness, and changes to mode `majority`, while it serves. */
import assert from "node:assert/strict";
import { acceptedGroup, ownVotersVersion } from "../../src/cluster/register/own_voter.ts";
import type { Config } from "../../src/config/types.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { FULL } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { FENCE_FAILS, FENCE_WORKS } from "./devices.ts";
import { type Fault, interruptions, SERVERS, Trial } from "./interrupted.ts";
import { execute, logged, MODES, started, stopAgent, submit } from "./operator.ts";
import type { World } from "./world.ts";

/** The witness comes first and no node has a fence method, which the pair must not be affected by. */
function withWitness(pair: Config): Config {
  const { cluster, nodes } = makeConfig({ nodes: ["w", "a", "b"] });
  return { ...pair, hash: "three", cluster, nodes: nodes.map((node) => ({ ...node, fence: [] })) };
}

/** Begins the push on the running nodes. The witness is not started. */
function push(world: World): void {
  const config = withWitness(world.config);
  world.copy(config, SERVERS.filter((name) => world.node(name).agent));
  world.addNode("w", config);
  world.node("w").speaks = SUPPORTED_PROTOCOLS;
  submit(world, "a", { type: "push", hash: config.hash });
  world.run(DEADTIME / 2);
}

function awaitMajority(world: World, when = ""): void {
  const isComplete = (name: string) => {
    // A fence may have powered the node off.
    if (world.node(name).agent === null) world.start(name);
    const { mode, votes } = world.view(name).quorum;
    return mode === "majority" && votes === 3;
  };
  world.until(
    `three nodes vote ${when}`,
    () => ["a", "b", "w"].map(isComplete).every(Boolean),
    30 * DEADTIME,
  );
}

for (const mode of ["fencing", "survivor"] as const) {
  const pair = () => started(makeConfig(MODES[mode]));

  Deno.test(`${mode}: a witness joins without an interruption, and then decides a partition`, () => {
    for (const [owner, other] of [["a", "b"], ["b", "a"]] as const) {
      const world = started(makeConfig({ ...MODES[mode], prefer: [owner], volume: false }));
      world.watch = () => assert.equal(world.owner(), owner, world.recentEvents());
      push(world);
      world.start("w");
      awaitMajority(world);
      world.run(4 * DEADTIME);
      world.watch = null;
      assert.equal(world.node(owner).knownFiles.pair, undefined);
      world.cut(owner, [other, "w"]);
      world.until(`${other} serves`, () => world.owner() === other, 2 * DEADTIME);
      world.run(3 * DEADTIME);
      assert.equal(logged(world, "fence"), 0);
    }
  });

  Deno.test(`${mode}: the pair can fail over until the witness joins, also after a restart`, () => {
    const world = pair();
    push(world);
    assert.deepEqual(world.node("b").state!.config.nodes.map(({ fence }) => fence.length), [
      1,
      1,
      0,
    ]);
    const { nodes, cluster } = world.node("b").state!.config;
    world.crash("b");
    world.start("b");
    assert.deepEqual(world.node("b").state!.config.nodes, nodes);
    assert.deepEqual(world.node("b").state!.config.cluster, cluster);
    world.run(world.config.cluster.initdead);
    assert.equal(world.view("b").quorum.mode, mode);
    world.crash("a");
    world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
    awaitMajority(world);
  });

  Deno.test(`${mode}: adding a witness waits for a node that returns with the old configuration`, () => {
    const world = pair();
    stopAgent(world, "b");
    world.run(2 * DEADTIME);
    push(world);
    world.start("w");
    world.start("b");
    world.run(4 * DEADTIME);
    assert.match(world.view("a").config.waitsFor!, /^b to run the pushed configuration/);
    assert.deepEqual([world.owner(), world.view("a").quorum.mode], ["a", mode]);
    world.copy(withWitness(world.config), ["b"]);
    awaitMajority(world);
  });

  Deno.test(`${mode}: a node whose old configuration is restored does not continue alone`, () => {
    const world = started(makeConfig({ ...MODES[mode], volume: false, bootAlone: true }));
    push(world);
    awaitMajority(world);
    world.crash("b");
    world.node("b").file = world.config;
    world.start("b");
    world.run(3 * DEADTIME);
    world.cut("b", ["a", "w"]);
    world.run(12 * DEADTIME);
    assert.deepEqual([world.serving(), logged(world, "fence")], [["a"], 0]);
  });

  Deno.test(`${mode}: pushing the old configuration cancels the wait for a witness`, () => {
    const world = pair();
    push(world);
    world.copy(world.config, SERVERS);
    assert.equal(execute(world, "b", { type: "push", hash: world.config.hash }), null);
    assert.deepEqual([world.view("a").nodes.length, logged(world, "lease-lost")], [2, 0]);
  });

  const begin = () => {
    const trial = new Trial(mode, "normal operation");
    push(trial.world);
    trial.world.start("w");
    return trial;
  };

  Deno.test(`${mode}: the admission of a witness survives the loss of a node at any step`, () => {
    for (
      const { trial, fault, when } of interruptions(
        begin,
        2 * DEADTIME,
        FULL ? ["a", "b", "w"] : ["a", "b"],
      )
    ) {
      const { world } = trial;
      world.run(2 * DEADTIME);
      const { state } = world.node(fault === "a" ? "b" : "a");
      // Without a fence, the remaining node cannot tell which of the two lists its peer uses.
      const isInDoubt = state!.config.cluster.quorum === "survivor" &&
        ownVotersVersion(state!) > 1 &&
        ownVotersVersion(world.node("w").state ?? state!) === 0;
      if (isInDoubt) world.start(fault);
      trial.assertServes(when);
      trial.assertNothingLost(when);
      awaitMajority(world, when);
    }
  });

  Deno.test(`${mode}: the admission of a witness completes after a partition at any step`, () => {
    const faults: Fault[] = FULL ? ["a>b", "b>a"] : ["a>b"];
    for (const isMutual of FULL ? [true, false] : [true]) {
      for (const { trial, when } of interruptions(begin, 2 * DEADTIME, faults)) {
        if (isMutual) trial.world.cut("a", ["b"]);
        trial.world.run(7 * DEADTIME);
        trial.world.heal();
        awaitMajority(trial.world, when);
        trial.assertServes(when);
        assert.deepEqual(
          [trial.world.serving().length, logged(trial.world, "voters-rolled-back")],
          [1, 0],
          when,
        );
        if (logged(trial.world, "split-brain") === 0) trial.assertNothingLost(when);
      }
    }
  });
}

Deno.test("a witness joins a fencing pair whose agents were stopped one after the other", () => {
  const world = started(makeConfig(MODES.fencing));
  for (const name of ["b", "a"]) stopAgent(world, name);
  for (const node of world.nodes.values()) {
    node.file = withWitness(world.config);
    // Older versions do not store the mode.
    node.knownFiles = { ran: [], reservations: [] };
    world.start(node.name);
  }
  push(world);
  awaitMajority(world);
});

/** Separates a from b when only a has accepted the record that lists the witness. */
function halfAccepted(mode: "fencing" | "survivor"): World {
  const world = started(makeConfig({ ...MODES[mode], volume: false }), {
    wire: (frame, from) => {
      const isAdmission = frame.body.type === "ACCEPT" && "former" in frame.body.proposal.value;
      if (isAdmission && logged(world, "peer-dead") === 0) world.cut(from, ["b"]);
      return frame;
    },
  });
  world.fenceDevice = () => FENCE_FAILS;
  push(world);
  world.start("w");
  world.run(6 * DEADTIME);
  assert.deepEqual([...world.nodes.values()].map(({ state }) => ownVotersVersion(state!)), [
    2,
    1,
    0,
  ]);
  return world;
}

Deno.test("fencing: a partly accepted admission waits for a fence, which either node may win", () => {
  for (const winner of SERVERS) {
    const world = halfAccepted("fencing");
    world.fenceDevice = (_target, by) => by === winner ? FENCE_WORKS : FENCE_FAILS;
    world.until(`${winner} serves`, () => world.owner() === winner, 20 * DEADTIME);
    world.heal();
    awaitMajority(world);
    assert.equal(world.owner(), winner);
  }
});

Deno.test("survivor: a node that has decided alone cancels a partly accepted admission", () => {
  const world = halfAccepted("survivor");
  assert.equal(world.owner(), "b");
  world.heal();
  world.until("w is listed", () => ownVotersVersion(world.node("w").state!) > 1, 20 * DEADTIME);
  assert.equal(
    acceptedGroup(world.node("a").state!.acceptor, "group:web")!.owner!.node,
    "b",
    world.recentEvents(),
  );
});

Deno.test("both nodes use majority after the quorum was forced while they waited for a witness", () => {
  const world = started(makeConfig({ ...MODES.fencing, volume: false }));
  push(world);
  for (const name of SERVERS) world.crash(name);
  world.start("a");
  world.run(11 * DEADTIME);
  assert.equal(execute(world, "a", { type: "forceQuorum" }), null);
  world.start("b");
  world.run(5 * DEADTIME);
  assert.deepEqual(SERVERS.map((name) => world.view(name).quorum.mode), ["majority", "majority"]);
  awaitMajority(world);
});

/** a has forced the quorum with a file of three nodes. b has rejoined with the file of the pair. */
function rejoiningWitness(): World {
  const world = started(makeConfig({ ...MODES.fencing, volume: false }));
  const three = makeConfig({ volume: false, hash: "three" });
  for (const node of SERVERS) world.crash(node);
  world.copy(three, ["a"]);
  world.addNode("w", three);
  world.node("w").speaks = SUPPORTED_PROTOCOLS;
  world.start("a");
  world.run(11 * DEADTIME);
  assert.equal(execute(world, "a", { type: "forceQuorum" }), null);
  execute(world, "a", { type: "push", hash: three.hash });
  world.start("b");
  world.run(5 * DEADTIME);
  world.start("w");
  return world;
}

Deno.test("only one record is chosen if a partition interrupts a witness's admission after a forced quorum", () => {
  // Breaks when a and w choose the new voters without b, which then fences a and decides alone.
  const votes = ({ nodes }: World) => [...nodes.values()].flatMap((it) => it.voterLog).length;
  for (let step = 1; step <= 6; step++) {
    for (const node of ["a", "b", "w"]) {
      const world = rejoiningWitness();
      const before = votes(world);
      const others = [...world.nodes.keys()].filter((name) => name !== node);
      world.watch = () => votes(world) >= before + step && world.cut(node, others);
      world.run(10 * DEADTIME);
      world.watch = null;
      world.cuts.clear();
      world.copy(world.node("a").file, ["b"]);
      awaitMajority(world, `after ${node} was cut off at vote ${step}`);
      world.until("the group runs", () => world.owner() !== null, 10 * DEADTIME);
    }
  }
});
