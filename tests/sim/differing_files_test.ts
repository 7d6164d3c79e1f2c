/** Directed worlds in which the nodes have different configurations. */
import assert from "node:assert/strict";
import { clusterOf } from "../../src/sim/checks/contact.ts";
import { ownerOf } from "../../src/sim/checks/health.ts";
import type { Fault, TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";

const STEP = 3000;
const ALL = ["n1", "n2", "w1"];

const edit = (layout: string, nodes = ALL): Fault => ({ fault: "edit", nodes, layout });
const push = (hash: string): Fault => ({
  fault: "command",
  node: "n1",
  command: { type: "push", hash },
});
const crash = (node: string, down: number | null = 300): Fault => ({ fault: "kill", node, down });
const stop = (node: string, down: number | null = 300): Fault => ({
  fault: "shutdown",
  node,
  down,
  reboot: false,
});

/** Plays the steps, and calls `look` when they have taken effect. Returns the violation, or null. */
function play(
  more: Partial<Options>,
  steps: readonly Fault[],
  look: (world: World) => void,
): string | null {
  const faults = steps.map((step, index): TimedFault => ({ at: (3 + index) * STEP, ...step }));
  const duration = faults.at(-1)!.at + 1;
  const times = { keepalive: 500, deadtime: 2000, think: 500, patience: 0.3, duration };
  const options = {
    ...DEFAULT_OPTIONS,
    ...times,
    lasting: true,
    keepsConfig: true,
    volumes: 2,
    clients: 1,
    ...more,
  };
  const prepare = (world: World) => world.schedule.after(duration + 8 * STEP, () => look(world));
  return simulate(options, { faults, prepare }).violation;
}

const runs = (group: string, node: string) => (world: World) =>
  assert.equal(ownerOf(world, group)?.name, node);

Deno.test("a restart activates an edited file, and a crash does not", () => {
  const [layout, next] = ["web@n1=ip1", "web@n1=ip1,ip2"];
  const look = ({ machines }: World) =>
    assert.deepEqual(machines.map(({ agent }) => agent!.state.pushed.hash), [layout, next, layout]);
  assert.equal(play({ layout }, [edit(next), crash("n1"), stop("n2")], look), null);
});

Deno.test("a push that waits for a replica survives a crash and a restart of the active node", () => {
  // Breaks when the agent starts with the waiting file, so that its group waits for the replica too.
  const [layout, next] = ["web@n1=data,ip1", "web@n1=data,logs,ip1"];
  const steps = [stop("n2", null), edit(next), push(next), crash("n1"), stop("n1")];
  assert.equal(play({ layout }, steps, runs("web", "n1")), null);
});

Deno.test("a renamed group starts although the witness has the old file", () => {
  // Breaks when the first record waits for a node that runs no groups.
  const steps = [edit("www@n1=data,ip1", ["n1", "n2"]), stop("n2"), stop("n1")];
  assert.equal(play({ layout: "web@n1=data,ip1" }, steps, runs("www", "n1")), null);
});

Deno.test("a renamed group starts although a data node has missed the push", () => {
  // Breaks when one node refuses the old group, and the other waits for it with the new one.
  const next = "www@n1=ip1";
  const standby = (on: boolean): Fault => ({
    fault: "command",
    command: { type: "standby", node: "n1", on },
  });
  const steps = [
    stop("n2", 4 * STEP),
    standby(true),
    edit(next, ["n1", "w1"]),
    push(next),
    crash("w1"),
    standby(false),
  ];
  assert.equal(play({ layout: "web@n1=ip1" }, steps, runs("www", "n1")), null);
});

const [OLD, NEW] = ["web@n1=ip1", "web@n1=ip2"];
/** The address is changed by copies and restarts, while n2 is stopped. */
const changeWithoutN2 = (down: number): Fault[] => [
  stop("n2", down),
  edit(NEW, ["n1", "w1"]),
  stop("w1"),
  stop("n1"),
];

Deno.test("a node that has missed a change by restarts does not serve the retired address", () => {
  const look = (world: World) => {
    assert.equal(clusterOf(world)?.config, NEW);
    assert.equal(ownerOf(world, "web")?.name, undefined);
  };
  const steps = [...changeWithoutN2(4.5 * STEP), crash("w1"), crash("w1"), crash("n1", null)];
  assert.equal(play({ layout: OLD }, steps, look), null);
});

Deno.test("a reinstalled node and an outdated one cannot bring back an old file", () => {
  // Breaks when their quorum is enough for a push, or when n2 forgets that it is outdated.
  const look = (world: World) => {
    const states = ["n2", "w1"].map((name) => world.machine(name).agent!.state);
    for (const { pushed, quorumSince } of states) assert.ok(pushed.hash === OLD && quorumSince);
    assert.equal(clusterOf(world)?.config, NEW);
    assert.equal(ownerOf(world, "web")?.name, undefined);
  };
  const steps: Fault[] = [
    ...changeWithoutN2(6 * STEP),
    edit(OLD, ["w1"]),
    { fault: "voterLoss", node: "w1", rot: null, down: 300 },
    // These steps only give n1 and n2 the time to admit the new voter.
    ...Array.from({ length: 6 }, () => edit(OLD, ["w1"])),
    crash("n1", null),
    crash("w1"),
    crash("n2"),
  ];
  assert.equal(play({ layout: OLD }, steps, look), null);
});

Deno.test("P4 is violated by a group that stays down while the files differ", () => {
  // Breaks when the checker excuses a group that only the running configuration has.
  const breakDown = (world: World) => {
    for (const machine of world.machines) machine.runs = () => false;
  };
  assert.match(
    play({ layout: "web@n1=ip1" }, [edit("www@n1=ip2", ["n2"])], breakDown)!,
    /^P4: no node runs web from/,
  );
});
