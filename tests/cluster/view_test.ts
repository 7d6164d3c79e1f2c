/** The state of a group as the other nodes show it. */
import assert from "node:assert/strict";
import type { Heartbeat } from "../../src/protocol/messages.ts";
import type { Wire } from "./devices.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

Deno.test("no node shows a group as running while its start fails everywhere", () => {
  // Breaks when a peer takes the owner in the record for proof that the group runs.
  for (const seed of [1, 2, 3, 4]) {
    const world = new World({ config: makeConfig({}), seed });
    for (const name of ["a", "b"]) world.node(name).ailment.fails = 1;
    world.startAll();
    const stateOn = (name: string) => world.node(name).state && world.view(name).groups[0]!.state;
    world.watch = () => assert.ok(!["a", "b", "w"].map(stateOn).includes("running"));
    world.until("both have failed", () => stateOn("w") === "failed", 10 * DEADTIME);
  }
});

Deno.test("a node that has not read the record never shows a running group as stopped", () => {
  // Breaks when a restarted agent takes the absence of a record for the absence of an owner.
  const world = new World({ config: makeConfig({}) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
  world.crash("w");
  world.start("w");
  const seen = new Set<string>();
  world.watch = () => void (world.node("w").state && seen.add(world.view("w").groups[0]!.state));
  world.run(2 * DEADTIME);
  assert.deepEqual([...seen], ["unknown", "running"]);
});

Deno.test("a witness that sees the new generation before the new record reports no outage", () => {
  // Breaks when a node judges the replica of the new owner by the record before its take.
  let said: Heartbeat["known"] | null = null;
  // While b stores its vote, its heartbeats repeat an old version, and its acceptance has not left.
  const wire: Wire = (frame, from, to) => {
    const { body } = frame;
    if (said === null || from !== "b" || to !== "w") return frame;
    if (body.type === "ACCEPTED") return null;
    return body.type === "HEARTBEAT" ? { ...frame, body: { ...body, known: said } } : frame;
  };
  const world = new World({ config: makeConfig({}), wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
  world.run(3 * DEADTIME);
  said = world.node("w").state!.membership.peers.get("b")!.heartbeat!.known;
  world.crash("a");
  const group = () => world.view("w").groups[0]!;
  world.until("w has a doubt", () => group().why.why.rule === "unread", 3 * DEADTIME);
  assert.equal(group().state, "unknown");
  said = null;
  world.until("w knows the new owner", () => group().owner === "b", DEADTIME);
  assert.deepEqual(world.node("w").notes.filter(({ rule }) => rule === "no-candidate"), []);
});
