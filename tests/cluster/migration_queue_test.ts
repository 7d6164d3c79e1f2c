/** A node with several guests migrates one at a time. */
import assert from "node:assert/strict";
import { DEADTIME, type Shape } from "./configs.ts";
import { MIGRATE_TIMEOUT, STANDBY, withGuest } from "./migrating.ts";
import { execute, logged, submit } from "./operator.ts";

function withGuests(count: number, shape: Shape = {}) {
  const groups = Array.from({ length: count - 1 }, (_, index) => `vm${index}`);
  const { world } = withGuest({ ...shape, groups }, {});
  world.run(DEADTIME);
  const guests = [...world.node("a").world.guests.values()];
  world.watch = () => {
    const all = [...world.node("a").state!.groups.values()];
    assert.ok(
      all.filter(({ migration: { departure } }) => departure?.step === "sending").length <= 1,
    );
  };
  /** For each guest, its node and the number of its boots. */
  const places = () => guests.map(({ runsOn, boots }) => `${runsOn}${boots}`);
  return { world, guests, places };
}

Deno.test("standby migrates 20 guests, one at a time", () => {
  const { world, places } = withGuests(20);
  assert.equal(execute(world, "w", STANDBY), null);
  assert.deepEqual(places(), Array(20).fill("b1"));
});

Deno.test("repeating a pending standby command tries to migrate each guest only once", () => {
  const { world, guests, places } = withGuests(3);
  for (const guest of guests.slice(0, 2)) guest.failsAt = "never-converges";
  const { commands } = world.node("w");
  let id = -1;
  for (let round = 0; round < 20 && !commands.get(id); round++) {
    id = submit(world, "w", STANDBY);
    world.run(DEADTIME);
  }
  assert.match(commands.get(id)!, /migrate_timeout.*migrate_timeout/);
  assert.deepEqual([places(), logged(world, "migration-failed")], [["a1", "a1", "b1"], 2]);
});

Deno.test("queued guests keep running if their target is lost", () => {
  const { world, guests, places } = withGuests(3);
  for (const guest of guests) guest.failsAt = "never-converges";
  const id = submit(world, "w", STANDBY);
  world.run(DEADTIME);
  world.node("b").kill(true);
  world.run(5 * DEADTIME);
  assert.match(world.node("w").commands.get(id)!, /^a has left standby mode, because the live/);
  assert.deepEqual(places(), ["a1", "a1", "a1"]);
});

Deno.test("guests that have lost their network do not wait for each migration to time out", () => {
  const { world, guests, places } = withGuests(5, { ping: ["192.0.2.1"] });
  for (const guest of guests) guest.failsAt = "never-converges";
  world.event("a", { type: "reach", targets: { "192.0.2.1": false } });
  world.event("b", { type: "reach", targets: { "192.0.2.1": true } });
  world.run(6 * DEADTIME + 2 * MIGRATE_TIMEOUT);
  assert.deepEqual(places(), Array(5).fill("b2"));
});
