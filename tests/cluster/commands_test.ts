/** A command succeeds only when its effect is complete, and otherwise fails with the reason. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World, type WorldOptions } from "./world.ts";

function settled(shape: Shape = {}, wire?: WorldOptions["wire"]): World {
  const world = new World({ config: makeConfig(shape), ...(wire && { wire }) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

/**
 * Runs a command on w and stops the simulation as soon as it is answered. Returns its error, or
 * null.
 */
function ask(world: World, id: number, command: OperatorCommand, limit = 10 * DEADTIME) {
  world.event("w", { type: "command", id, command });
  world.until(`${command.type} is answered`, () => world.node("w").commands.has(id), limit);
  return world.node("w").commands.get(id);
}

const TO_B: OperatorCommand = { type: "move", group: "web", to: "b" };
const STANDBY_A: OperatorCommand = { type: "standby", node: "a", on: true };

Deno.test("a move succeeds only once the group is running on the target", () => {
  const world = settled();
  assert.equal(ask(world, 1, TO_B), null);
  assert.equal(world.owner(), "b");
  assert.equal(world.view("w").groups[0]?.state, "running");
});

Deno.test("a move reports a failed start on the target, and is not retried automatically", () => {
  // Breaks when the move reports success although the group came back, or the group moves again
  // later.
  const world = settled();
  world.node("b").ailment.fails = 1;
  assert.match(
    ask(world, 1, TO_B) ?? "",
    /^group web could not start on b \(.* refuses to start\)\./,
  );
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
  world.node("b").ailment.fails = 0;
  assert.equal(ask(world, 2, { type: "cleanup", group: "web" }), null);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("a move fails if the target's agent shuts down while it starts the group", () => {
  // Breaks when an interrupted start is mistaken for a running group.
  const world = settled();
  world.event("w", { type: "command", id: 1, command: TO_B });
  const taken = () => world.view("b").groups[0]?.state === "starting";
  world.until("b starts the group", taken, 4 * DEADTIME);
  world.event("b", { type: "shutdown" });
  world.until("the answer", () => world.node("w").commands.has(1), 10 * DEADTIME);
  assert.match(world.node("w").commands.get(1) ?? "", /^b is shutting down, so group web cannot/);
});

Deno.test("a move succeeds immediately after another node has ended standby or maintenance mode", () => {
  // Breaks when "unstandby" on one node followed by "move" on another is occasionally refused.
  let late = false;
  const world = settled(
    {},
    (frame, _from, to) => late && to === "w" && frame.body.type === "HEARTBEAT" ? null : frame,
  );
  const cases: [string, (on: boolean) => OperatorCommand][] = [
    ["b", (on) => ({ type: "standby", node: "b", on })],
    ["a", (on) => ({ type: "maintenance", on })],
  ];
  for (const [id, [to, command]] of cases.entries()) {
    assert.equal(ask(world, 10 * id, command(true)), null);
    late = true;
    world.event("a", { type: "command", id, command: command(false) });
    world.until("it has ended", () => world.node("a").commands.has(id), DEADTIME);
    world.event("w", {
      type: "command",
      id: 10 * id + 5,
      command: { type: "move", group: "web", to },
    });
    world.run(DEADTIME / 4);
    late = false;
    world.until("the answer", () => world.node("w").commands.has(10 * id + 5), 10 * DEADTIME);
    assert.equal(world.node("w").commands.get(10 * id + 5), null);
    assert.equal(world.owner(), to);
  }
});

Deno.test("a cleanup does not undo a manual move, even with immediate failback", () => {
  const world = settled({ failback: "now" });
  assert.equal(ask(world, 1, TO_B), null);
  assert.equal(ask(world, 2, { type: "cleanup", group: "web" }), null);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("standby completes once the node's groups have moved, or have stopped if no node can run them", () => {
  const world = settled();
  assert.equal(ask(world, 1, STANDBY_A), null);
  assert.equal(world.owner(), "b");
  assert.equal(ask(world, 2, { type: "standby", node: "b", on: true }), null);
  assert.equal(world.owner(), null);
  assert.equal(world.view("w").groups[0]?.owner, null);
});

Deno.test("a standby command in progress does not override a later unstandby", () => {
  const world = settled();
  world.event("w", { type: "command", id: 1, command: STANDBY_A });
  const recorded = () => world.view("w").records.cluster?.standby.includes("a") === true;
  world.until("it is recorded", recorded, DEADTIME);
  assert.equal(ask(world, 2, { ...STANDBY_A, on: false }), null);
  world.run(5 * DEADTIME);
  assert.match(
    world.node("w").commands.get(1) ?? "a is in standby",
    /since taken a out of standby mode|^a is in/,
  );
  assert.deepEqual(world.view("w").records.cluster?.standby, []);
});

Deno.test("a command without a quorum fails promptly and has no effect later", () => {
  // Breaks when the command waits for a long time, or takes effect after the administrator has
  // given up.
  const world = settled();
  world.cut("w", ["a", "b"]);
  world.run(2 * DEADTIME);
  const why = ask(world, 1, TO_B, 4 * DEADTIME);
  assert.match(why ?? "", /^no quorum \(1 of 3 votes, 2 needed\), so nothing was changed\. Repeat/);
  world.heal();
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("a push that needs no restart completes when all reachable nodes run the configuration", () => {
  const world = settled();
  const config = makeConfig({ hash: "next", failback: "now" });
  world.copy(config, ["a", "b", "w"]);
  assert.equal(ask(world, 1, { type: "push", hash: "next" }), null);
  assert.deepEqual(
    ["a", "b", "w"].map((node) => world.view(node).config.running),
    Array(3).fill("next"),
  );
});
