/** `bascule shutdown` in each quorum mode, requested on each node, and with a fault at each step. */
import assert from "node:assert/strict";
import { assertStopped } from "../../src/cli/operate/shutdown_steps.ts";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { CHECKED, execute, logged, MODES, runsAndStays, started, submit } from "./operator.ts";
import { constrained } from "./constraint_world.ts";
import type { World } from "./world.ts";

const ALL = { type: "shutdown", all: true, action: "poweroff" } as const;

/** Waits until no agent runs, and returns the nodes in the order in which they ended. */
function awaitEnd(world: World, names = [...world.nodes.keys()]): string[] {
  const order = new Set<string>();
  world.watch = () => {
    for (const name of names) {
      const { state } = world.node(name);
      if (state === null || state.shutdown?.done) order.add(name);
    }
  };
  const isOver = () => names.every((name) => world.node(name).agent === null);
  world.until("every agent has ended", isOver, 30 * DEADTIME);
  world.watch = null;
  return [...order];
}

function lastRecord(world: World, node: string): GroupRecord {
  const accepted = world.node(node).voterLog.findLast((entry) =>
    entry.kind === "accept" && entry.register === "group:web"
  );
  assert.ok(accepted?.kind === "accept");
  return accepted.proposal.value as GroupRecord;
}

function orders(names: readonly string[]): string[][] {
  if (names.length === 0) return [[]];
  return names.flatMap((first) =>
    orders(names.filter((name) => name !== first)).map((rest) => [first, ...rest])
  );
}

/** Milliseconds from the command to just after each vote, change of phase and exit. */
function stepsOf(begin: () => World): number[] {
  const world = begin();
  const [began, times] = [world.now, new Set<number>()];
  let seen = "";
  world.watch = () => {
    const key = [...world.nodes.values()].map(({ voterLog, state }) =>
      `${voterLog.length} ${state?.phase} ${state?.groups.get("web")?.phase}`
    ).join();
    if (key !== seen) times.add(world.now - began + 1e-6);
    seen = key;
  };
  world.run(3 * DEADTIME);
  return [...times];
}

for (const [mode, shape] of Object.entries(MODES)) {
  const config = makeConfig(shape);
  const names = config.nodes.map(({ name }) => name);
  for (const asked of names) {
    const begin = () => {
      const world = started(config, CHECKED);
      submit(world, asked, ALL);
      return world;
    };

    Deno.test(`${mode}: a shutdown requested on ${asked} is orderly, and any boot order works`, () => {
      for (const order of orders(names)) {
        const world = begin();
        const began = world.now;
        assert.deepEqual(awaitEnd(world), ["b", "a", "w"].slice(0, names.length));
        assert.ok(world.now - began < DEADTIME, "no node waited for a timeout");
        assert.deepEqual([...world.node(asked).commands.values()], [null]);
        for (const rule of ["fence", "shrink", "lease-lost"]) assert.equal(logged(world, rule), 0);
        assert.equal(logged(world, "start"), 1);
        const { owner, volumes } = lastRecord(world, "a");
        assert.deepEqual([owner, volumes["data"]!.upToDate.length], [null, 2]);
        for (const name of order) {
          world.start(name);
          world.run(1.5 * DEADTIME);
        }
        assert.ok(runsAndStays(world, ["web"], 4 * DEADTIME), `boot order ${order}`);
      }
    });

    Deno.test(`${mode}: any node may lose power at any step of a shutdown requested on ${asked}`, () => {
      const steps = stepsOf(begin);
      assert.ok(steps.length >= 5);
      for (const time of steps) {
        for (const victim of names) {
          const world = begin();
          world.run(time);
          const hasSpread = names.some((name) =>
            name !== asked && world.node(name).state?.shutdown !== null
          );
          if (world.node(victim).agent !== null) world.node(victim).kill(true);
          if (victim !== asked || hasSpread) {
            awaitEnd(world);
            assert.equal(logged(world, "start"), 1, `${victim} lost power after ${time} ms`);
          } else world.run(8 * DEADTIME);
          for (const name of names) if (world.node(name).agent === null) world.start(name);
          assert.ok(runsAndStays(world, ["web"], 15 * DEADTIME), `${victim} after ${time} ms`);
        }
      }
    });
  }
}

Deno.test("no group fails over when a node hears of the shutdown late or through a third node", () => {
  for (const asked of ["a", "b", "w"]) {
    for (const late of ["a", "b", "w"].filter((node) => node !== asked)) {
      for (const deafTo of [[asked], ["a", "b", "w"]]) {
        let until = 0;
        const world: World = started(makeConfig(), {
          wire: (frame, from, to) =>
            to === late && deafTo.includes(from) && frame.body.type === "HEARTBEAT" &&
              until > 0 && world.now < until
              ? null
              : frame,
        });
        until = world.now + DEADTIME / 2;
        assert.equal(execute(world, asked, ALL), null);
        assert.deepEqual(awaitEnd(world).length, 3);
        assert.equal(logged(world, "take"), 0, `${asked} ${late} ${deafTo}`);
        assert.equal(lastRecord(world, "a").volumes["data"]!.upToDate.length, 2);
      }
    }
  }
});

Deno.test("a node that has already rebooted does not shut down a second time", () => {
  const world = started(makeConfig());
  submit(world, "a", ALL);
  awaitEnd(world, ["b"]);
  world.pause("w", DEADTIME / 2);
  world.start("b");
  awaitEnd(world, ["a", "w"]);
  world.run(2 * DEADTIME);
  assert.equal(world.node("b").state!.shutdown, null);
});

Deno.test("a cluster shutdown reports a node that does not follow, and keeps running", () => {
  const world = started(makeConfig(), {
    wire: (frame, _, to) => {
      if (to !== "b" || frame.body.type !== "HEARTBEAT") return frame;
      const { shutdown: _plan, ...body } = frame.body;
      return { ...frame, body };
    },
  });
  assert.match(execute(world, "a", ALL)!, /b did not follow .* "systemctl stop bascule" on b$/);
  awaitEnd(world, ["a", "w"]);
  assert.equal(world.node("b").state!.shutdown, null);
});

Deno.test("without --all, only the node stops and its group moves", () => {
  const world = started(makeConfig());
  assert.equal(execute(world, "a", { ...ALL, all: false }), null);
  awaitEnd(world, ["a"]);
  assert.ok(runsAndStays(world, ["web"], DEADTIME));
  assert.deepEqual([world.owner(), world.node("w").state!.shutdown], ["b", null]);
});

Deno.test("a node without a quorum shuts down too", () => {
  const world = started(makeConfig());
  world.cut("a", ["b", "w"]);
  world.run(2 * DEADTIME);
  assert.equal(execute(world, "a", ALL), null);
  awaitEnd(world, ["a"]);
});

Deno.test("a group stops only after the groups that depend on it have stopped on other nodes", () => {
  const config = constrained({ web: {}, app: { after: ["web"], prefer: ["b"] } });
  for (const asked of ["a", "b", "w"]) {
    const world = started(config);
    world.run(2 * DEADTIME);
    assert.deepEqual([world.owner("web"), world.owner("app")], ["a", "b"]);
    submit(world, asked, ALL);
    const phase = (node: string, group: string) => world.node(node).state?.groups.get(group)?.phase;
    world.watch = () => {
      if (["running", "stopping"].includes(phase("b", "app") ?? "")) {
        assert.equal(phase("a", "web"), "running");
      }
    };
    world.run(DEADTIME);
    assert.ok([...world.nodes.values()].every(({ shutdownDone }) => shutdownDone));
  }
});

Deno.test("the command fails if the agent gave up on a running group, but not on its release", () => {
  // Breaks when the command exits with 0 although a service may still be running.
  const world = started(makeConfig());
  world.node("a").ailment.hangs = 1;
  submit(world, "a", { ...ALL, all: false });
  world.run(DEADTIME);
  // The simulated stop would time out first, which a stop that waits for locks does not.
  Object.assign(world.node("a").state!.shutdown!, { at: -3_600_000 });
  awaitEnd(world, ["a"]);
  const events = world.node("a").notes.map((note) => ({ id: 0, time: "", node: "a", ...note }));
  assert.throws(() => assertStopped(events), /web did not stop in time on a/);
  assertStopped(events.map((each) => ({ ...each, known: { running: false } })));
});
