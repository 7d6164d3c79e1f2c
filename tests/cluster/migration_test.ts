/** Live migration in the simulator: the commands, and the cases in which a copy must not be resumed. */
import assert from "node:assert/strict";
import { RETRY_AFTER } from "../../src/cluster/groups/migration/migration_source.ts";
import { knownCluster } from "../../src/cluster/state/cluster_state.ts";
import { DEADTIME } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { MOVE, settle, STANDBY, withGuest } from "./migrating.ts";
import { execute, logged, MODES, reason, stopAgent, submit } from "./operator.ts";
import type { World } from "./world.ts";

const groupOn = (world: World, node: string) => world.node(node).state!.groups.get("web")!;

function untilSending(world: World): void {
  world.until(
    "a sends",
    () => groupOn(world, "a").migration.departure?.step === "sending",
    DEADTIME,
  );
}

for (const mode of ["majority", "fencing"] as const) {
  Deno.test(`${mode}: move and standby migrate the guest from any node without a reboot`, () => {
    const { world, guest } = withGuest({ ...MODES[mode], groups: ["storage"] });
    for (const node of world.nodes.keys()) {
      for (const to of ["b", "a"]) {
        assert.equal(execute(world, node, { ...MOVE, to }), null);
        assert.deepEqual([guest.runsOn, guest.copies], [[to], [to]]);
      }
    }
    assert.equal(execute(world, "b", STANDBY), null);
    assert.deepEqual([guest.runsOn, guest.boots, world.owner("storage")], [["b"], 1, "b"]);
    world.run(DEADTIME);
    assert.doesNotMatch(JSON.stringify(world.recorded.slice(-12)), /departures|arrivals|Requests/);
    assert.equal(logged(world, "migration-failed") + logged(world, "restart"), 0);
  });
}

Deno.test("move --cold reboots the guest, also during a migration and after a failed standby", () => {
  const { world, guest } = withGuest();
  for (const to of ["b", "a"]) assert.equal(execute(world, "w", { ...MOVE, to, cold: true }), null);
  assert.deepEqual([guest.boots, logged(world, "migrated")], [3, 0]);
  guest.failsAt = "never-converges";
  submit(world, "a", MOVE);
  untilSending(world);
  assert.equal(execute(world, "w", { ...MOVE, cold: true }), null);
  assert.match(execute(world, "w", { ...STANDBY, node: "b" })!, /migrate_timeout/);
  assert.equal(execute(world, "w", { ...MOVE, to: "a", cold: true }), null);
  assert.deepEqual([settle(world, guest), guest.boots], ["a", 5]);
});

const FAILURES = [
  ["prepare", /b cannot receive the guest: libvirt does not answer/],
  ["copy", /the copy failed/],
  ["confirm", /did not confirm/],
  ["never-converges", /within 4 s \(migrate_timeout\)/],
] as const;

for (const command of [MOVE, STANDBY]) {
  Deno.test(`a failed ${command.type} leaves the guest running, and can be repeated`, () => {
    const { world, guest } = withGuest();
    for (const [step, message] of FAILURES) {
      guest.failsAt = step;
      for (const node of world.nodes.keys()) {
        assert.match(execute(world, node, command)!, message);
      }
    }
    guest.failsAt = null;
    world.run(3 * DEADTIME);
    assert.deepEqual([guest.runsOn, guest.copies], [["a"], ["a"]]);
    assert.equal(world.view("b").groups[0]!.movedTo, null);
    assert.equal(execute(world, "w", command), null);
    assert.deepEqual([guest.runsOn, guest.boots], [["b"], 1]);
  });
}

Deno.test("a failback whose migration fails is repeated later", () => {
  const { world, guest } = withGuest({ failback: "now" }, {});
  assert.equal(execute(world, "a", MOVE), null);
  guest.failsAt = "copy";
  assert.equal(execute(world, "a", { type: "unmove", group: "web" }), null);
  world.run(RETRY_AFTER / 2);
  assert.match(reason(world, "w"), /^The live migration to a failed: the copy failed/);
  assert.equal(logged(world, "migration-failed"), 1);
  guest.failsAt = null;
  world.until("the guest is back", () => guest.runsOn[0] === "a", RETRY_AFTER);
  assert.equal(guest.boots, 1);
});

Deno.test("a guest that has lost its network is rebooted elsewhere if it cannot migrate", () => {
  const { world, guest } = withGuest({ ping: ["192.0.2.1"] });
  guest.failsAt = "confirm";
  world.event("a", { type: "reach", targets: { "192.0.2.1": false } });
  world.event("b", { type: "reach", targets: { "192.0.2.1": true } });
  world.until("the guest has moved", () => guest.runsOn[0] === "b", 10 * DEADTIME);
  assert.deepEqual([guest.boots, logged(world, "migration-failed")], [2, 1]);
});

Deno.test("a standby whose migration fails clears its flag, unless it was forced", () => {
  for (const force of [false, true]) {
    const { world, guest } = withGuest();
    guest.failsAt = "copy";
    assert.match(execute(world, "w", { ...STANDBY, force })!, /the copy failed/);
    world.run(5 * DEADTIME);
    assert.deepEqual(knownCluster(world.node("b").state!)!.standby, force ? ["a"] : []);
    assert.deepEqual([guest.runsOn, guest.boots], [["a"], 1]);
  }
});

Deno.test("a guest on a node in standby mode survives the loss of the target", () => {
  for (const lose of [stopAgent, (world: World, node: string) => world.node(node).kill(true)]) {
    const { world, guest } = withGuest();
    guest.failsAt = "never-converges";
    const id = submit(world, "w", STANDBY);
    untilSending(world);
    for (const node of ["a", "b"]) {
      assert.equal(execute(world, node, { type: "hold" }), "group web is migrating");
    }
    lose(world, "b");
    world.run(5 * DEADTIME);
    assert.match(
      world.node("w").commands.get(id)!,
      /^a has left standby mode, because the live migration/,
    );
    assert.deepEqual([guest.runsOn, guest.boots], [["a"], 1]);
  }
});

Deno.test("the target does not resume a transferred guest if it missed that the source has resumed it", () => {
  let last: unknown;
  const wire: Wire = (frame, from, to) => {
    const { body } = frame;
    if (from !== "a" || to !== "b" || body.type !== "HEARTBEAT") return frame;
    if (body.departures?.web?.step === "sending") return last = frame;
    return last === undefined ? frame : null;
  };
  const { world, guest } = withGuest({}, { wire });
  guest.failsAt = "confirm";
  assert.match(execute(world, "a", MOVE)!, /did not confirm/);
  assert.deepEqual(guest.copies, ["a", "b"]);
  assert.equal(execute(world, "a", { ...MOVE, cold: true }), null);
  assert.deepEqual([settle(world, guest), guest.boots], ["b", 2]);
});

Deno.test("the target does not resume a transferred guest that has since run in another epoch", () => {
  const { world, guest } = withGuest();
  submit(world, "w", MOVE);
  world.watch = () => {
    if (groupOn(world, "b").migration.arrival?.step === "complete") world.cut("b", ["a", "w"]);
  };
  world.until("a has booted the guest again", () => guest.boots === 2, 10 * DEADTIME);
  world.watch = null;
  world.node("a").kill(true);
  world.heal();
  assert.deepEqual([settle(world, guest), guest.boots], ["b", 3]);
});

Deno.test("the guest survives a crash of the source after the target has learned of its arrival", () => {
  const { world, guest } = withGuest();
  submit(world, "w", MOVE);
  world.until(
    "b knows",
    () => groupOn(world, "b").migration.arrival?.step === "complete",
    DEADTIME,
  );
  world.node("a").kill(true);
  assert.deepEqual([settle(world, guest), guest.boots], ["b", 1]);
});

Deno.test("the source does not restart a guest that has left while virsh is slow to report it", () => {
  const { world, guest } = withGuest();
  guest.answerDelay = 2 * DEADTIME;
  assert.equal(execute(world, "w", MOVE), null);
  assert.deepEqual([guest.runsOn, guest.boots], [["b"], 1]);
});

Deno.test("a migrated guest does not stay paused while an earlier group starts", () => {
  const { world, guest } = withGuest({ groups: ["storage"] });
  // This start never finishes.
  world.node("b").agent!.groups.get("storage")!.services[0]!.run = () => () => {};
  submit(world, "w", STANDBY);
  world.until("the guest has moved", () => guest.runsOn[0] === "b", DEADTIME);
  assert.deepEqual([guest.boots, logged(world, "out-of-order")], [1, 0]);
});

// Breaks when the command promises that the move continues, although the failure withdraws it.
Deno.test("a move whose target is lost during the migration reports that migration", () => {
  for (const node of ["a", "w"]) {
    const { world, guest } = withGuest();
    guest.failsAt = "never-converges";
    const id = submit(world, node, MOVE);
    untilSending(world);
    world.cut("b", ["a", "w"]);
    world.run(5 * DEADTIME);
    assert.match(world.node(node).commands.get(id)!, /failed, so the group stays on a/);
  }
});
