/** Power outages in each quorum mode, with each event at each step of the shutdown. */
import assert from "node:assert/strict";
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { UpsReading } from "../../src/protocol/power.ts";
import { sampledPairs } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { execute, logged, MODES } from "./operator.ts";
import { BATTERY, LOW, MAINS, MOVE_AFTER, POLL, Powered, SHARED, UNREACHABLE } from "./powered.ts";
import { constrained } from "./constraint_world.ts";

const OWN = { a: ["A"], b: ["B"] };
const EXHAUSTED: Readonly<Record<string, UpsReading>> = {
  "the charge": { ...BATTERY, charge: 19 },
  "the remaining time": { ...BATTERY, runtime: 179 },
  "LB": { status: "OB LB" },
  "FSD": { ...MAINS, status: "FSD OL" },
};

const starts = ({ world }: Powered) => logged(world, "start");

/** Milliseconds from `begin` to just after each vote, change of phase and exit. */
function stepsOf(begin: () => Powered): number[] {
  const site = begin();
  const [began, times] = [site.world.now, new Set([0])];
  const phases = (state: ClusterState | null) =>
    `${state?.phase} ${state?.groups.get("web")?.phase}`;
  let seen = "";
  site.watch = () => {
    const key = [...site.world.nodes.values()].map((it) => it.voterLog.length + phases(it.state));
    if (key.join() !== seen) times.add(site.world.now - began + 1e-6);
    seen = key.join();
  };
  site.run(3 * DEADTIME);
  return [...times];
}

for (const [mode, shape] of Object.entries(MODES)) {
  const config = makeConfig(shape);
  const names = config.nodes.map(({ name }) => name);

  Deno.test(`${mode}: each sign of an exhausted UPS shuts the cluster down without a failover`, () => {
    for (const [sign, reading] of Object.entries(EXHAUSTED)) {
      const site = new Powered(config, SHARED);
      if (sign !== "FSD") site.set("U", { ...BATTERY, charge: 20, runtime: 180 }, 2 * MOVE_AFTER);
      assert.equal(site.world.owner(), "a");
      site.set("U", reading, 2 * DEADTIME);
      assert.deepEqual(
        [...site.endings],
        ["b", "a", "w"].slice(0, names.length).map((it) => [it, "poweroff"]),
        sign,
      );
      for (const rule of ["fence", "shrink", "lease-lost"]) {
        assert.equal(logged(site.world, rule), 0);
      }
      assert.equal(starts(site), 1);
      site.restore(sign === "LB" ? names : names.toReversed());
      assert.ok(site.runsAndStays(["web"], 4 * DEADTIME), sign);
    }
  });

  for (const action of ["wait", "power-cycle", "poweroff"] as const) {
    Deno.test(`${mode}, ${action}: the mains may return at any step of the shutdown`, () => {
      const begin = () => {
        const site = new Powered(config, SHARED, { action });
        site.set("U", LOW, 0);
        return site;
      };
      const steps = stepsOf(begin);
      assert.ok(steps.length >= 5);
      const outcomes = new Set<string>();
      for (const time of steps) {
        const site = begin();
        site.run(time);
        site.set("U", MAINS, 0);
        site.pollAll();
        site.run(5 * DEADTIME);
        for (const ending of site.endings.values()) outcomes.add(ending);
        const off = names.filter((name) => site.endings.get(name) === "poweroff");
        if (action !== "poweroff") assert.deepEqual(off, []);
        // Only a machine that has powered off without a power cycle needs an administrator.
        for (const name of off) site.world.start(name);
        assert.ok(site.runsAndStays(["web"], 15 * DEADTIME), `after ${time} ms`);
        assert.ok(names.every((name) => site.world.node(name).state?.shutdown === null));
        assert.equal(site.crashedByCut, 0, `after ${time} ms`);
      }
      assert.deepEqual([...outcomes].sort(), [action, "resume"].sort());
    });
  }

  Deno.test(`${mode}: the battery may die, or upsd may fail, at any step of the shutdown`, () => {
    const begin = () => {
      const site = new Powered(config, SHARED, { action: "wait", loses: "power" });
      site.set("U", LOW, 0);
      return site;
    };
    for (const [time, event] of sampledPairs(stepsOf(begin), ["dies", "unreadable"])) {
      const site = begin();
      site.run(time);
      const isSeen = names.some((name) => site.world.node(name).state?.shutdown !== null);
      site.set("U", null, 0);
      if (event === "dies") site.drain("U");
      site.run(5 * DEADTIME);
      if (event === "unreadable") assert.equal(site.endings.size, isSeen ? names.length : 0);
      site.restore(names);
      assert.ok(site.runsAndStays(["web"], 15 * DEADTIME), `${event} after ${time} ms`);
    }
  });

  Deno.test(`${mode}: a group leaves a node on battery, which later shuts down alone`, () => {
    const site = new Powered(config, OWN);
    site.set("A", BATTERY, MOVE_AFTER - POLL);
    assert.equal(site.world.owner(), "a");
    site.run(2 * DEADTIME);
    assert.equal(site.world.owner(), "b");
    assert.ok(site.world.node("b").notes.some(({ text }) => text.endsWith("a is on battery")));
    site.set("A", LOW, 4 * DEADTIME);
    assert.deepEqual([[...site.endings.keys()], site.world.owner()], [["a"], "b"]);
    assert.deepEqual([starts(site), logged(site.world, "fence")], [2, 0]);
  });

  Deno.test(`${mode}: the second UPS may fail at any step of the move to its node`, () => {
    const begin = () => {
      const site = new Powered(config, OWN, { action: "wait" });
      site.set("A", BATTERY, MOVE_AFTER - POLL);
      return site;
    };
    for (const [time, reading] of sampledPairs(stepsOf(begin), [BATTERY, LOW])) {
      const site = begin();
      site.run(time);
      site.set("B", reading, 0);
      site.pollAll();
      if (reading === LOW) {
        site.run(5 * DEADTIME);
        assert.deepEqual([...site.endings.keys()].sort(), ["a", "b"], `after ${time} ms`);
        site.restore([]);
      }
      assert.ok(site.runsAndStays(["web"], 10 * DEADTIME), `after ${time} ms`);
      assert.ok(starts(site) <= 3);
    }
  });
}

Deno.test("short outages of either UPS move no group, whatever the failback setting", () => {
  const site = new Powered(makeConfig({ prefer: ["a", "b"], failback: "now" }), OWN);
  for (const ups of ["A", "A", "B", "A"]) {
    site.set(ups, BATTERY, MOVE_AFTER - 2 * POLL);
    site.set(ups, MAINS, 2 * POLL);
  }
  site.run(2 * MOVE_AFTER);
  assert.equal(starts(site), 1);
});

Deno.test("a group fails back only when the mains has been steady for move_after", () => {
  const site = new Powered(makeConfig({ failback: "now" }), OWN);
  site.set("A", BATTERY, 3 * MOVE_AFTER);
  assert.match(
    execute(site.world, "b", { type: "move", group: "web", to: "a" }) ?? "",
    /a is on battery/,
  );
  site.set("A", MAINS, MOVE_AFTER - POLL);
  assert.deepEqual([site.world.owner(), starts(site)], ["b", 2]);
  site.run(2 * DEADTIME);
  assert.deepEqual([site.world.owner(), starts(site)], ["a", 3]);
});

Deno.test("a group stays on battery if no node with mains power can run it", () => {
  const obstacles: ((site: Powered) => unknown)[] = [
    ({ world }) => execute(world, "a", { type: "standby", node: "b", on: true }),
    ({ world }) => world.event("b", { type: "unready", groups: { web: "a program is missing" } }),
    ({ world }) => world.event("b", { type: "unfit", reason: "no watchdog" }),
    ({ world }) => world.crash("b"),
    (site) => site.set("B", BATTERY, 0),
  ];
  for (const obstacle of obstacles) {
    const site = new Powered(makeConfig({ prefer: ["a", "b"], failback: "now" }), OWN);
    site.set("A", BATTERY, MOVE_AFTER / 2);
    obstacle(site);
    site.run(2 * MOVE_AFTER);
    assert.deepEqual([site.world.owner(), starts(site)], ["a", 1], `${obstacle}`);
  }
});

Deno.test("groups that must stay together leave a node on battery together", () => {
  const site = new Powered(constrained({ web: {}, app: { togetherWith: ["web"] } }), OWN);
  site.set("A", BATTERY, 2 * MOVE_AFTER);
  assert.ok(site.runsAndStays(["web", "app"], DEADTIME));
  assert.deepEqual([site.world.owner("web"), site.world.owner("app")], ["b", "b"]);
});

Deno.test("a witness without a UPS keeps running, and an exhausted witness stops only itself", () => {
  const site = new Powered(makeConfig(), { a: ["U"], b: ["U"] });
  site.set("U", LOW, 3 * DEADTIME);
  assert.deepEqual([...site.endings.keys()], ["b", "a"]);
  const other = new Powered(makeConfig(), { a: ["U"], b: ["U"], w: ["W"] });
  other.set("U", BATTERY, POLL);
  other.set("W", LOW, 5 * DEADTIME);
  assert.deepEqual([[...other.endings.keys()], other.world.owner()], [["w"], "a"]);
});

Deno.test("the node with mains power continues when the other node and the witness share a UPS", () => {
  for (const onBatteryFor of [0, 2 * MOVE_AFTER]) {
    for (const latency of [1, 600, 900]) {
      const site = new Powered(makeConfig(), { a: ["A"], b: ["B"], w: ["A"] });
      site.set("A", BATTERY, onBatteryFor);
      site.world.node("a").disk.latency = [latency, latency];
      site.set("A", LOW, 15 * DEADTIME);
      assert.deepEqual([...site.endings.keys()], ["a", "w"]);
      assert.equal(
        site.world.owner(),
        "b",
        `${onBatteryFor} ${latency}\n${site.world.recentEvents()}`,
      );
    }
  }
});

Deno.test("a node with two power supplies follows the better UPS", () => {
  const site = new Powered(makeConfig(), { a: ["A", "B"], b: ["A", "B"], w: ["A", "B"] });
  site.set("A", LOW, 2 * MOVE_AFTER);
  site.set("B", BATTERY, 2 * MOVE_AFTER);
  assert.deepEqual([site.endings.size, starts(site)], [0, 1]);
  site.set("A", { status: "OL OFF" }, DEADTIME);
  site.set("B", LOW, 2 * DEADTIME);
  assert.equal(site.endings.size, 3);
});

Deno.test("an unreadable UPS causes a shutdown only if it was last seen on battery", () => {
  const site = new Powered(makeConfig(), SHARED);
  site.set("U", null, 2 * UNREACHABLE);
  site.set("U", BATTERY, DEADTIME);
  site.set("U", null, UNREACHABLE - 2 * POLL);
  assert.deepEqual([site.endings.size, logged(site.world, "ups-unreadable")], [0, 6]);
  site.run(2 * DEADTIME);
  assert.equal(site.endings.size, 3);
});

Deno.test("a node that cannot reach upsd uses the readings of a peer on the same UPS", () => {
  const site = new Powered(makeConfig(), SHARED);
  site.set("U", BATTERY, DEADTIME);
  site.blind.add("a");
  site.run(2 * UNREACHABLE);
  site.set("U", MAINS, 2 * MOVE_AFTER);
  assert.deepEqual([site.endings.size, starts(site)], [0, 1]);
  assert.equal(site.world.node("a").state?.power.supply, "mains");
});

Deno.test("a calibration, a low battery on mains power and an old FSD flag stop nothing", () => {
  const site = new Powered(makeConfig(), SHARED, { action: "wait" });
  site.set("U", { status: "OB LB CAL", charge: 5 }, DEADTIME);
  site.set("U", { status: "OL CHRG LB", charge: 5, runtime: 10 }, DEADTIME);
  assert.equal(site.endings.size, 0);
  site.set("U", { status: "FSD OL" }, 2 * DEADTIME);
  assert.equal(site.endings.size, 3);
  for (const name of ["a", "b", "w"]) site.world.start(name);
  assert.ok(site.runsAndStays(["web"], 4 * DEADTIME));
  site.set("U", { status: "FSD OB" }, 2 * DEADTIME);
  assert.ok([...site.world.nodes.values()].every(({ agent }) => agent === null));
});

Deno.test("maintenance mode and a network partition do not prevent the shutdown", () => {
  const hindrances: ((site: Powered) => unknown)[] = [
    ({ world }) => execute(world, "a", { type: "maintenance", on: true }),
    ({ world }) => world.cut("b", ["a", "w"]),
    ({ world }) => world.cut("a", ["b", "w"]),
  ];
  for (const hinder of hindrances) {
    const site = new Powered(makeConfig(), SHARED);
    hinder(site);
    site.set("U", LOW, 15 * DEADTIME);
    assert.deepEqual([site.endings.size, site.world.serving()], [3, []], `${hinder}`);
  }
});
