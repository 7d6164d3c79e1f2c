/** An agent that is paused or suspended, and what it may do when it continues. */
import assert from "node:assert/strict";
import { DEADTIME } from "./configs.ts";
import { settled } from "./settled.ts";

Deno.test("a paused owner reports its group as frozen after another node has taken it", () => {
  // Breaks when a load balancer's health check succeeds after the pause, before the first timer has
  // fired.
  const world = settled();
  world.pause("a", 10 * DEADTIME);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  const [group] = world.view("a").groups;
  assert.deepEqual([group?.state, group?.why.why.rule], ["frozen", "frozen"]);
});

Deno.test("the group fails over during a long pause of its owner, which does not serve again afterwards", () => {
  // Breaks when a resumed process answers from a lease that ran out while it slept.
  const world = settled();
  world.pause("a", 4 * DEADTIME);
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  world.run(5 * DEADTIME);
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "own-pause"));
  assert.equal(world.owner(), "b");
});

Deno.test("a node that has yielded to a failover keeps the group if it returns at once", () => {
  // Breaks when the node still requests no lease in its next epoch, so that the group fails over again.
  for (let seed = 1; seed <= 10; seed++) {
    const world = settled({ volume: false }, seed);
    const count = (rule: string) => world.node("a").notes.filter((it) => it.rule === rule).length;
    world.cut("a", ["b", "w"]);
    world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
    world.heal();
    world.cut("a", ["b"]);
    world.until("a yields", () => count("yield") > 0, 5 * DEADTIME);
    world.heal();
    world.until("b hears a", () => world.view("b").nodes[0]?.state === "online", DEADTIME);
    world.event("b", { type: "command", id: 1, command: { type: "move", group: "web", to: "a" } });
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    const losses = count("lease-lost");
    world.run(4 * DEADTIME);
    assert.deepEqual([count("lease-lost"), world.view("a").groups[0]?.epoch], [losses, 3]);
  }
});

Deno.test("an owner that is paused for slightly longer than its lease resumes in the same epoch", () => {
  // Breaks when a pause stops the group although no failover has happened.
  const world = settled();
  const a = world.node("a");
  const sinceHeartbeat = () => a.now - a.state!.lastHeartbeat;
  world.until("a has just sent a heartbeat", () => sinceHeartbeat() < 10, DEADTIME);
  world.pause("a", 0.85 * DEADTIME);
  const { length } = a.notes;
  world.run(0.9 * DEADTIME);
  assert.ok(a.notes.slice(length).some(({ rule }) => rule === "own-pause"));
  world.run(3 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("a").groups[0]?.epoch, 1);
});

Deno.test("a passive node that was paused does not declare its peers dead or take over", () => {
  // Breaks when a node mistakes its own pause for the failure of all other nodes.
  const world = settled();
  world.pause("b", 3 * DEADTIME);
  world.run(6 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("b").groups[0]?.epoch, 1);
  assert.ok(!world.node("b").notes.some(({ rule }) => rule === "peer-dead"));
});
