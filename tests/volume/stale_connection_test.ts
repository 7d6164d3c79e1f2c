/** A change of role on a slow disk leaves no connection of the previous role behind. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

Deno.test("a Primary does not reconnect while it writes the metadata of its demotion", () => {
  const pair = Pair.settled();
  const { world } = pair;
  const [alpha] = world.nodes;
  world.diskMay = (node) => node !== 0 || alpha.connection !== null;
  let greetings = 0;
  world.onDeliver = (_, message) =>
    greetings += Number("type" in message && message.type === "HELLO");
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(1000);
  assert.deepEqual([greetings, alpha.report!.role], [0, "Primary"]);
  world.diskMay = () => true;
  pair.settle(100);
  assert.deepEqual([greetings, alpha.report!.role], [0, "Secondary"]);
});

Deno.test("a connection that arrives during a promotion does not end the new session later", () => {
  const pair = Pair.settled();
  const { world, cluster } = pair;
  const [alpha, beta] = world.nodes;
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  cluster.release(alpha);
  pair.settle(50);
  world.diskMay = (_, what) => what !== "disk meta";
  pair.take(1);
  assert.equal(beta.report!.role, "Secondary");
  // A former Primary that has not learned of the take connects like this.
  beta.volume!.accepted(0);
  world.diskMay = () => true;
  for (let block = 0; block < 20; block++) {
    pair.settle(300);
    const write = world.request(1, RequestKind.Write, block);
    pair.settle(100);
    assert.equal(write.answered, 0, `write ${block} is delayed`);
  }
  assert.deepEqual(beta.notes.filter(({ level }) => level === "warning"), []);
});
