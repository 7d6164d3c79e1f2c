/**
 * Tests that the checkers for lasting faults detect deliberately planted violations, without false
 * alarms.
 */
import assert from "node:assert/strict";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import type { Machine } from "../../src/sim/machine/machine.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";

const LASTING: Options = {
  ...DEFAULT_OPTIONS,
  duration: 12_000,
  keepalive: 500,
  deadtime: 2000,
  lasting: true,
  layout: "web@n1=data,job1,ip1",
  clients: 1,
};
const FENCING = { mode: "fencing", witnesses: 0, power: "many" } as const;
/** A time by which all groups are running. */
const LATER = 10_000;

function violationOf(
  options: Partial<Options>,
  faults: readonly TimedFault[],
  plant: (world: World) => void = () => {},
): string | null {
  const prepare = (world: World) => world.schedule.after(LATER - 1, () => plant(world));
  return simulate({ ...LASTING, ...options }, { faults, prepare }).violation;
}

/** Makes a machine's current agent ignore some events. */
function ignore({ agent }: Machine, ignores: (event: ClusterEvent) => boolean): void {
  const dispatch = agent!.dispatch.bind(agent);
  agent!.dispatch = (event) => ignores(event) ? undefined : dispatch(event);
}

const kill = (node: string): TimedFault => ({ at: LATER, fault: "kill", node, down: null });
const cut = (route: string, at = LATER): TimedFault => ({
  at,
  fault: "cut",
  routes: [route],
  for: null,
});

Deno.test("P4 is violated if a group stays down although a majority works", () => {
  assert.equal(violationOf({}, [kill("n1")]), null);
  const found = violationOf({}, [kill("n1")], (world) => {
    ignore(
      world.machine("w1"),
      (event) => event.type === "frame" && event.frame.body.type === "PREPARE",
    );
  });
  assert.match(found!, /^P4: no node runs web from \d+ to \d+ ms, although n2 could serve it/);
});

Deno.test("P4 is violated if a group stays down although its node may fence", () => {
  assert.equal(violationOf(FENCING, [kill("n1")]), null);
  const found = violationOf(FENCING, [kill("n1")], (world) => world.fences.fence = () => {});
  assert.match(found!, /^P4: no node runs web .* although n2 could serve it/);
});

Deno.test("P4 is violated if a running group accepts no writes", () => {
  const found = violationOf({}, [cut("*-*/r")], (world) => {
    ignore(world.machine("n1"), ({ type }) => type === "shrink");
  });
  assert.match(found!, /^P4: web on n1 accepts no write to data/);
});

Deno.test("P4 is violated if a group fails although its node has no fault", () => {
  const failure = { fault: "groupFails", node: "n2", group: "web", for: null } as const;
  assert.equal(violationOf({}, [kill("n1"), { at: 16_000, ...failure }]), null);
  const found = violationOf({}, [kill("n1")], (world) => {
    const event = { type: "failed", group: "web", reason: "planted" } as const;
    world.schedule.after(6000, () => world.machine("n2").agent!.dispatch(event));
  });
  assert.match(found!, /^P4: no node runs web .* n2 shows failed/);
});

Deno.test("no group has to run without a quorum, an up-to-date replica or a node outside standby", () => {
  const standby = { type: "standby", node: "n2", on: true } as const;
  const ownerDies = { ...kill("n1"), at: 19_000 };
  assert.equal(violationOf({}, [kill("w1"), ownerDies]), null);
  assert.equal(violationOf({}, [cut("*-*/r"), ownerDies]), null);
  assert.equal(
    violationOf({}, [{ at: LATER, fault: "command", command: standby }, ownerDies]),
    null,
  );
});

Deno.test("a group that keeps moving under unchanged faults is reported as flapping", () => {
  const found = violationOf({}, [], (world) => {
    const move = () => {
      world.machine("w1").agent!.command({ type: "move", group: "web" });
      world.schedule.after(3000, move);
    };
    move();
  });
  assert.match(found!, /^flapping: web has started 6 times under the same faults/);
});

Deno.test("a node that shows a quorum without reaching a majority is reported", () => {
  assert.equal(violationOf({}, [cut("w1-*")]), null);
  const found = violationOf({}, [cut("w1-*")], (world) => {
    // Deliver frames between n1 and the witness, although the checker sees their routes as cut.
    const [server, witness] = [world.machine("n1"), world.machine("w1")];
    const send = world.network.send.bind(world.network);
    world.network.send = (from, to, frame) => {
      send(from, to, frame);
      const other = from === server ? witness : from === witness ? server : null;
      if (other !== null && [other.name, "*"].includes(to)) {
        world.schedule.after(1, () => other.receive(0, frame));
      }
    };
  });
  assert.match(found!, /^status: w1 shows a quorum with 2 of 3 votes/);
});

Deno.test("a diskless node that fences the last good replica is reported", () => {
  const fails: TimedFault = {
    at: LATER,
    fault: "diskError",
    node: "n1",
    volume: "data",
    errno: 5,
    for: null,
  };
  const fence = (world: World) =>
    world.schedule.after(8000, () => {
      world.note("n1", { level: "warning", rule: "fence", text: "n2 is switched off", known: {} });
    });
  assert.equal(violationOf(FENCING, [], fence), null);
  assert.match(
    violationOf(FENCING, [fails], fence)!,
    /^fence: n1 fences n2, which has the last good replica of data/,
  );
});

Deno.test("P2 is violated if replication overwrites diverged data without a decision", () => {
  const survivors = { mode: "survivor", witnesses: 0, duration: 30_000, think: 100 } as const;
  const split: TimedFault = { at: LATER, fault: "cut", routes: ["n1-n2"], for: 14_000 };
  // The replicas are told to discard a side, and the checker knows of no such decision.
  const discard = (world: World) =>
    world.schedule.after(22_000, () => {
      for (const { agent } of world.machines) {
        const volume = agent!.volumes.get("data")!;
        if (volume.plane!.state.role === "Primary") continue;
        volume.order({ type: "operate", id: 0, what: "discard" });
      }
    });
  assert.equal(violationOf(survivors, [split]), null);
  assert.match(
    violationOf(survivors, [split], discard)!,
    /^P2: replication overwrites block \d+ of data on n\d, the only copy of acknowledged write/,
  );
});

const TWO_GROUPS = { layout: "web@n1=data,job1,ip1;app@n2=job2,ip2", edits: 1 };

/** The file is copied to all nodes and pushed. */
function push(layout: string): TimedFault[] {
  return [
    { at: LATER, fault: "edit", nodes: ["n1", "n2", "w1"], layout },
    { at: LATER + 500, fault: "command", node: "n1", command: { type: "push", hash: layout } },
  ];
}

Deno.test("P3 is violated if an address or a process runs twice in different groups", () => {
  for (const [word, id] of [["ip1", "ip:192.0.2.101"], ["job1", "process:job1"]]) {
    const found = violationOf(TWO_GROUPS, [], (world) => {
      const { groups } = world.variants[world.write(`app@n2=job2,ip2,${word}`)]!;
      world.machine("n2").agent!.groups.get("app")!.follow(groups[0]!);
    });
    assert.ok(found!.startsWith(`P3: ${id} runs on n1 (group web) and on n2 (group app)`), found!);
  }
});

Deno.test("an edit is applied at once or is refused, as diffConfigs decides", () => {
  const afterPush = (layout: string) => {
    const lines: string[] = [];
    let active: string[] = [];
    const prepare = (world: World) =>
      world.schedule.after(LATER + 8000, () => {
        active = world.machine("n1").agent!.groups.get("web")!.active;
      });
    simulate({ ...LASTING, ...TWO_GROUPS }, {
      faults: push(layout),
      prepare,
      trace: (line) => lines.push(line),
    });
    return { active, answer: /\.\.\. push: (.*)/.exec(lines.join("\n"))![1] };
  };
  const before = ["process:job1", "ip:192.0.2.101"];
  assert.deepEqual(afterPush("web@n1=data,job1,ip3;app@n2=job2,ip2"), {
    active: ["process:job1", "ip:192.0.2.103"],
    answer: "done",
  });
  assert.deepEqual(afterPush("web@n1=job1,ip3;app@n2=job2,ip2"), {
    active: ["process:job1", "ip:192.0.2.103"],
    answer: "done",
  });
  const refused = afterPush("web@n1=data,job1;app@n2=job2,ip2,ip1");
  assert.deepEqual(refused.active, before);
  assert.match(refused.answer!, /^the push was refused: ip:192.0.2.101 moves from groups.web/);
});
