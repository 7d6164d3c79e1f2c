/**
 * Tests that the checkers for lasting faults detect deliberately planted violations, without false
 * alarms.
 */
import assert from "node:assert/strict";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import { drawThemed } from "../../src/sim/ground/themes.ts";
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

/** Drops every PREPARE from now on, so that no register can be read or changed. */
function blockTakes({ network }: World): void {
  const send = network.send.bind(network);
  network.send = (from, to, frame) =>
    frame.body.type === "PREPARE" ? undefined : send(from, to, frame);
}

/** Bans a group from a node without an injected fault. */
/** A failure after which the node does not retry the group. */
const HARD = { retry: "never" } as const;

function failOn(world: World, node: string, group: string): void {
  world.machine(node).agent!.dispatch({ type: "failed", group, reason: "planted", facts: HARD });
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
  const found = violationOf({}, [kill("n1")], blockTakes);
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
    const event = { type: "failed", group: "web", reason: "planted", facts: HARD } as const;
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

const PLAIN = { layout: "web@n1=job1,ip1", volumes: 0 };

Deno.test("neither restarts nor slightly slow votes excuse an outage", () => {
  const restarts = [1, 2, 3, 4, 5, 6].map((nth): TimedFault => (
    { at: LATER + 8000 * nth, fault: "kill", node: "w1", down: 500 }
  ));
  const slow = { at: LATER, fault: "slowVotes", node: "n2", latency: [20, 50], for: null } as const;
  const found = violationOf(PLAIN, [kill("n1"), slow, ...restarts], blockTakes);
  assert.match(found!, /^P4: no node runs web from 12\d{3} to 3\d{4} ms/);
});

Deno.test("a ban is not excused by a fault that is long over, or by that of another group", () => {
  const faults: TimedFault[] = [
    { at: 3000, fault: "ail", node: "n2", how: "fails", share: 1, for: 100 },
    kill("n1"),
    { at: 15_000, fault: "groupFails", node: "n2", group: "app", for: null },
  ];
  const options = { ...PLAIN, layout: `${PLAIN.layout};app@n2=ip2` };
  const found = violationOf(options, faults, (world) => {
    world.schedule.after(6000, () => failOn(world, "n2", "web"));
  });
  assert.match(found!, /^P4: no node runs web .* n2 shows failed/);
});

Deno.test("P4 is violated if a group with never_with stays down although a node is free", () => {
  const options = { ...PLAIN, ties: "batch:neverWith:web" };
  const found = violationOf(options, [], (world) => {
    failOn(world, "n2", "batch");
    // The groups change places after the first failure.
    world.schedule.after(4000, () => failOn(world, "n1", "batch"));
  });
  assert.match(found!, /^P4: no node runs batch .* although n1 could serve it/);
});

Deno.test("P4 is violated if a renamed group stays down although both replicas are reachable", () => {
  const found = violationOf({ edits: 1 }, push("www@n1=data,job1,ip1"), (world) => {
    world.onNote = (_, { rule }) => rule === "config" ? blockTakes(world) : undefined;
  });
  assert.match(found!, /^P4: no node runs www/);
});

Deno.test("P4 is violated if a node of a pair does not become able to take over", () => {
  const restart = { at: LATER, fault: "kill", node: "n2", down: 100 } as const;
  const found = violationOf({ ...PLAIN, ...FENCING }, [restart], blockTakes);
  assert.match(found!, /^P4: n2 could not take over/);
});

Deno.test("P4 is violated if a survivor waits for a decision that was never made", () => {
  const found = violationOf({ ...PLAIN, mode: "survivor", witnesses: 0 }, [kill("n1")], (world) => {
    world.machine("n2").agent!.state.pair.reported.set("group:web", 99);
  });
  assert.match(found!, /^P4: no node runs web .* although n2 could serve it/);
});

Deno.test("a node that was joint only in an earlier era need not continue alone", () => {
  assert.equal(simulate(drawThemed("era", 3789019082)).violation, null);
});

Deno.test("P4 is violated if a node without its uplink keeps a group or drops the other replica", () => {
  const uplinks = { theme: "uplinks", links: 2, ping: 1 } as const;
  const sever = { at: LATER, fault: "readings", node: "n1", severed: true, for: null } as const;
  const faults = [sever, { ...kill("w1"), at: LATER + 1 }];
  const blind = (world: World) => ignore(world.machine("n1"), ({ type }) => type === "reach");
  assert.equal(violationOf(uplinks, faults), null);
  assert.match(violationOf(uplinks, faults, blind)!, /^P4: n1 has lost its uplink, but marks/);
  const stay = { ...uplinks, layout: PLAIN.layout };
  assert.match(violationOf(stay, faults, blind)!, /^P4: web stays on n1 .* reach only n2/);
  assert.match(violationOf(stay, [sever], blind)!, /^P4: web stays on n1 .* the only fault/);
});

Deno.test("a failback that draws a group away from its primary is reported", () => {
  const options = { ...PLAIN, follower: "app", ties: "app:togetherWith:web" };
  const found = violationOf(options, [], (world) => {
    const why = { rule: "failback", text: "planted", known: {} } as const;
    const { placement } = world.machine("n1").agent!.state.groups.get("web")!;
    placement.decision = { action: "release", why };
    world.note("n1", { ...why, level: "info", rule: "makes-room", group: "app" });
  });
  assert.match(found!, /^role: app leaves the primary on n1, because web fails back/);
});
