/** What an operator is told: a command is answered when it is done, or with why it is not. */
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

/** The answer of w, in the moment in which it is given; null: it is done. */
function ask(world: World, id: number, command: OperatorCommand, limit = 10 * DEADTIME) {
  world.event("w", { type: "command", id, command });
  world.until(`${command.type} is answered`, () => world.node("w").commands.has(id), limit);
  return world.node("w").commands.get(id);
}

const TO_B: OperatorCommand = { type: "move", group: "web", to: "b" };
const STANDBY_A: OperatorCommand = { type: "standby", node: "a", on: true };

Deno.test("a move has ended when the group runs there, not when it is taken", () => {
  const world = settled();
  assert.equal(ask(world, 1, TO_B), null);
  assert.equal(world.owner(), "b");
  assert.equal(world.view("w").groups[0]?.state, "running");
});

Deno.test("a move whose start fails says so, and is not tried again by itself", () => {
  // Breaks when "has moved" is answered to a person whose group came back, or goes there again later.
  const world = settled();
  world.node("b").ailment.fails = 1;
  assert.match(
    ask(world, 1, TO_B) ?? "",
    /^group web was moved to b and failed on that node: .* refuses to start\./,
  );
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
  world.node("b").ailment.fails = 0;
  assert.equal(ask(world, 2, { type: "cleanup", group: "web" }), null);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("a move to a node whose agent stops meanwhile has not succeeded", () => {
  // Breaks when a start that was cut short passes for a group that runs.
  const world = settled();
  world.event("w", { type: "command", id: 1, command: TO_B });
  const taken = () => world.view("b").groups[0]?.state === "starting";
  world.until("b starts the group", taken, 4 * DEADTIME);
  world.event("b", { type: "shutdown" });
  world.until("the answer", () => world.node("w").commands.has(1), 10 * DEADTIME);
  assert.match(world.node("w").commands.get(1) ?? "", /^b is shutting down, so group web cannot/);
});

Deno.test("a standby or maintenance that another node has ended just now keeps no group from a move", () => {
  // Breaks when whoever says "unstandby" here and "move" there is refused, now and then.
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

Deno.test("a cleanup moves nothing, whatever is preferred", () => {
  const world = settled({ failback: "now" });
  assert.equal(ask(world, 1, TO_B), null);
  assert.equal(ask(world, 2, { type: "cleanup", group: "web" }), null);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("a node is in standby when it is empty, and its groups run where they can", () => {
  const world = settled();
  assert.equal(ask(world, 1, STANDBY_A), null);
  assert.equal(world.owner(), "b");
  assert.equal(ask(world, 2, { type: "standby", node: "b", on: true }), null);
  assert.equal(world.owner(), null);
  assert.equal(world.view("w").groups[0]?.owner, null);
});

Deno.test("who takes a node out of standby is not overruled by the standby that is under way", () => {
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

Deno.test("without a majority a command is refused soon, and does nothing later", () => {
  // Breaks when somebody waits a minute for what cannot come, and gets it when he has gone on.
  const world = settled();
  world.cut("w", ["a", "b"]);
  world.run(2 * DEADTIME);
  const why = ask(world, 1, TO_B, 4 * DEADTIME);
  assert.match(why ?? "", /^no quorum \(1 of 3 votes, 2 needed\), so nothing was changed\. Repeat/);
  world.heal();
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("a push that changes running agents has ended when all that are heard run it", () => {
  const world = settled();
  const config = makeConfig({ hash: "next", failback: "now" });
  world.copy(config, ["a", "b", "w"]);
  assert.equal(ask(world, 1, { type: "push", hash: "next" }), null);
  assert.deepEqual(
    ["a", "b", "w"].map((node) => world.view(node).config.running),
    Array(3).fill("next"),
  );
});
