import assert from "node:assert/strict";
import { DEADTIME } from "./configs.ts";
import { NODES, PartitionedPair } from "./partitioned_pair.ts";
import { isSampled } from "../size.ts";

/** What happened during the partition, and the node that must run the group afterwards. */
interface Partition {
  readonly volumes: readonly string[];
  readonly b: "starts" | "runs";
  readonly during: (pair: PartitionedPair) => void;
  readonly owner: string;
}

function restart({ world }: PartitionedPair, node: string, power = false): void {
  world.node(node).kill(power);
  world.start(node);
}

const ONE_WRITER: Readonly<Record<string, Partition>> = {
  "a wrote while b was starting": {
    volumes: ["data"],
    b: "starts",
    during: (pair) => pair.commit("a", "data"),
    owner: "a",
  },
  "a wrote to one of two volumes while b ran idle": {
    volumes: ["data", "wal"],
    b: "runs",
    during: (pair) => pair.commit("a", "wal"),
    owner: "a",
  },
  "a wrote and lost its power": {
    volumes: ["data"],
    b: "runs",
    during: (pair) => {
      pair.commit("a", "data");
      restart(pair, "a", true);
    },
    owner: "a",
  },
  "b wrote while a ran idle for longer than shrink_after": {
    volumes: ["data"],
    b: "runs",
    during: (pair) => {
      pair.commit("b", "data");
      pair.world.run(3 * DEADTIME);
    },
    owner: "b",
  },
};

function parted({ volumes, b, during }: Omit<Partition, "owner">, seed = 1): PartitionedPair {
  const pair = new PartitionedPair(volumes, seed);
  pair.part(b);
  during(pair);
  return pair;
}

function noted({ world }: PartitionedPair, node: string, rule: string): number {
  return world.node(node).notes.filter((note) => note.rule === rule).length;
}

/** Closes the given directions for a while. */
function cutFor({ world }: PartitionedPair, cuts: readonly string[], milliseconds: number): void {
  for (const cut of cuts) world.cuts.add(cut);
  world.run(milliseconds);
  world.heal();
}

const FAILURES: Readonly<Record<string, (pair: PartitionedPair) => void>> = {
  "the link fails again": (pair) => cutFor(pair, ["a>b", "b>a"], 1.5 * DEADTIME),
  "frames of a are lost": (pair) => cutFor(pair, ["a>b"], DEADTIME / 2),
  "frames of b are lost": (pair) => cutFor(pair, ["b>a"], DEADTIME / 2),
  "a is killed": (pair) => restart(pair, "a"),
  "b is killed": (pair) => restart(pair, "b"),
  "a loses its power": (pair) => restart(pair, "a", true),
};

/** Thrown to stop the simulated time at an exact step. */
const REACHED = new Error("the step is reached");

/**
 * Restores the link and runs the partition merge for `step` steps. Returns false if the merge ends
 * earlier. A step is a change of what a voter has promised or accepted, of a group's phase, or of a
 * replica's epoch or role.
 */
function healUntilStep(pair: PartitionedPair, step: number): boolean {
  const { world } = pair;
  const progress = () =>
    NODES.map((name) => {
      const { acceptor, groups, replicas } = world.node(name).state!;
      const votes = [
        acceptor.promised.get("group:web"),
        acceptor.accepted.get("group:web")?.ballot,
      ];
      const roles = [...replicas.values()].map(({ role, epoch, disk }) => role + epoch + disk);
      return [
        votes.map((ballot) => `${ballot?.n}${ballot?.node}`),
        groups.get("web")!.phase,
        roles,
      ];
    }).join();
  let [steps, last] = [0, progress()];
  world.watch = () => {
    const now = progress();
    if (now !== last && ++steps === step) throw REACHED;
    last = now;
  };
  world.heal();
  try {
    pair.assertWhole();
    return false;
  } catch (error) {
    if (error !== REACHED) throw error;
    return true;
  } finally {
    world.watch = null;
  }
}

/** Shifts the sampled steps from one enumeration to the next, so that each step is tried by some. */
let enumerations = 0;

/** Runs `check` for every step of the reunion in the full form, and otherwise for every third step. */
function atEveryStep(
  partition: Partition,
  what: string,
  check: (pair: PartitionedPair) => void,
): void {
  const shift = enumerations++;
  for (let step = 1;; step++) {
    if (!isSampled(step + shift, 3)) continue;
    const pair = parted(partition);
    if (!healUntilStep(pair, step)) return assert.ok(step > 8, `only ${step} steps`);
    try {
      check(pair);
    } catch (cause) {
      throw new Error(`${what} at step ${step}`, { cause });
    }
  }
}

for (const [name, partition] of Object.entries(ONE_WRITER)) {
  Deno.test(`reunion: ${name}: the writer keeps the group and the pair is in sync again`, () => {
    // Breaks when the later epoch always wins, or when an unwritten replica waits for an operator.
    for (let seed = 1; seed <= 5; seed++) {
      const pair = parted(partition, seed);
      pair.world.heal();
      const began = pair.world.now;
      pair.assertWhole();
      assert.equal(pair.world.owner(), partition.owner);
      assert.equal(noted(pair, partition.owner, "deposed"), 0);
      assert.equal(noted(pair, partition.owner, "demoted-by-force"), 0);
      assert.ok(pair.world.now - began < 3 * DEADTIME, `${pair.world.now - began} ms`);
    }
  });

  Deno.test(`reunion: ${name}: no failure at any step loses the write`, () => {
    for (const [what, fail] of Object.entries(FAILURES)) {
      atEveryStep(partition, what, (pair) => {
        fail(pair);
        pair.assertWhole();
      });
    }
  });

  Deno.test(`reunion: ${name}: a write of the other node at any step is refused or kept`, () => {
    // Breaks when a replica is overwritten because of a claim that was true a moment earlier.
    atEveryStep(partition, "the other node writes", (pair) => {
      pair.write(partition.owner === "a" ? "b" : "a", "data");
      pair.world.run(4 * DEADTIME);
      assert.ok(pair.hasOneOwner(), pair.world.recentEvents());
      pair.assertKept();
      if (pair.acknowledged.length === 1) pair.assertWhole();
    });
  });

  Deno.test(`reunion: ${name}: no write is lost if replication returns before the heartbeats`, () => {
    // Breaks when the later epoch's Primary ends the role of the writer before the outcome.
    const pair = parted(partition);
    pair.wire = () => null;
    pair.world.heal();
    pair.world.run(3 * DEADTIME);
    pair.wire = (frame) => frame;
    pair.assertWhole();
  });

  Deno.test(`reunion: ${name}: no write is lost if frames are dropped, delayed and duplicated`, () => {
    for (let seed = 1; seed <= 10; seed++) {
      const pair = parted(partition, seed);
      Object.assign(pair.world, { loss: 0.5, duplication: 0.2, delay: [1, 120] });
      pair.world.heal();
      pair.world.run(3 * DEADTIME);
      Object.assign(pair.world, { loss: 0, delay: [0.5, 2] });
      pair.assertWhole();
    }
  });
}

Deno.test("reunion: a first write that arrives at any moment of the reunion is served afterwards", () => {
  for (const restarts of [false, true]) {
    for (let after = 0; after < 300; after += 7) {
      const pair = parted({
        volumes: ["data"],
        b: "runs",
        during: ({ world }) => world.run(3 * DEADTIME),
      });
      if (restarts) restart(pair, "b");
      pair.world.heal();
      pair.world.run(after);
      pair.write("a", "data");
      pair.world.run(DEADTIME);
      pair.assertWhole();
    }
  }
});

Deno.test("reunion: a write counts although the volume has not reported it yet", () => {
  // Breaks when the outcome does not wait for the report of the frozen volume.
  const during = ({ world }: PartitionedPair) => world.run(3 * DEADTIME);
  const pair = parted({ volumes: ["data"], b: "runs", during });
  const agent = pair.world.node("a").agent!;
  const dispatch = agent.dispatch.bind(agent);
  agent.dispatch = (event) => {
    if (event.type !== "replica") return dispatch(event);
    agent.machine.world.schedule.after(DEADTIME / 2, () => dispatch(event));
  };
  pair.commit("a", "data");
  pair.world.heal();
  pair.assertWhole();
  assert.equal(pair.world.owner(), "a");
});

Deno.test("reunion: if both wrote, the node that finished starting serves and no volume is overwritten", () => {
  // Breaks when volumes are judged one by one: each node would be left with half of its data.
  for (const [b, owner] of [["starts", "a"], ["runs", "b"]] as const) {
    const during = (pair: PartitionedPair) => {
      pair.commit("a", "data");
      pair.commit("b", "wal");
    };
    const pair = parted({ volumes: ["data", "wal"], b, during });
    const disks = () => NODES.map((node) => pair.volumes.map((each) => pair.blocks(node, each)));
    const before = disks();
    pair.world.heal();
    pair.world.run(25 * DEADTIME);
    assert.deepEqual(pair.world.serving(), [owner]);
    assert.deepEqual(disks(), before);
  }
});

Deno.test("reunion: if neither node wrote, the group stays on the owner that dropped its peer, not the node that never ran it", () => {
  const during = ({ world }: PartitionedPair) => world.run(3 * DEADTIME);
  const partition = { volumes: ["data"], b: "starts", during, owner: "a" } as const;
  const pair = parted(partition);
  pair.world.heal();
  pair.assertWhole();
  assert.equal(pair.world.owner(), "a");
  assert.equal(noted(pair, "a", "deposed"), 0);
  for (const [what, fail] of Object.entries(FAILURES)) {
    atEveryStep(partition, what, (again) => {
      fail(again);
      again.assertWhole();
    });
  }
});

Deno.test("reunion: a group without volumes stays on the node that finished starting", () => {
  for (const [b, owner] of [["starts", "a"], ["runs", "b"]] as const) {
    const partition = { volumes: [], b, during: () => {}, owner };
    const pair = parted(partition);
    pair.world.heal();
    pair.assertWhole();
    assert.equal(pair.world.owner(), owner);
    assert.equal(noted(pair, owner, "deposed"), 0);
    for (const fail of Object.values(FAILURES)) {
      const shift = enumerations++;
      for (let step = 1;; step++) {
        if (!isSampled(step + shift, 3)) continue;
        const again = parted(partition);
        if (!healUntilStep(again, step)) break;
        fail(again);
        again.assertWhole();
      }
    }
  }
});

Deno.test("reunion: with a peer that reports no claims the later epoch continues, and no write is lost", () => {
  // Breaks when a reunion waits for claims that never arrive.
  const pair = parted(ONE_WRITER["a wrote while b was starting"]!);
  pair.wire = (frame) => {
    if (frame.body.type !== "HEARTBEAT") return frame;
    const { claims: _claims, lostEpochs: _lostEpochs, ...body } = frame.body;
    return { ...frame, body };
  };
  pair.world.heal();
  pair.world.until("b serves", () => pair.world.serving().join() === "b", DEADTIME);
  pair.world.run(15 * DEADTIME);
  assert.equal(pair.isInSync(), false);
  pair.assertKept();
});
