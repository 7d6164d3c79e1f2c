/** Tests what the heartbeats must contain for the previous release, and what a peer's may lack. */
import assert from "node:assert/strict";
import type { Heartbeat } from "../../src/protocol/messages.ts";
import { checkMessage } from "../../src/wire/messages.ts";
import { statedNetwork } from "../../src/cluster/groups/conditions/interface_faults.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { CHECKED, execute, MODES, started } from "./operator.ts";

Deno.test("heartbeats have every field whose absence 0.6.0 takes for an old peer", () => {
  // Breaks when 0.6.0 would turn a feature off, or let the wrong side win after a split brain.
  const world = started(makeConfig(MODES.survivor), CHECKED);
  world.run(3 * DEADTIME);
  const state = world.node("a").state!;
  const heartbeat = state.membership.peers.get("b")!.heartbeat!;
  const keys = ["claims", "network", "prepared", "tested", "timing", "votes"] as const;
  assert.deepEqual(keys.filter((key) => heartbeat[key] === undefined), []);
  assert.equal(heartbeat.grants["web"]!.window, DEADTIME);
  const shared = { attachTimeout: DEADTIME };
  const volumes = state.config.volumes.map((volume) => ({ ...volume, shared }));
  const withSharedVolume = { ...state, config: { ...state.config, volumes } };
  assert.equal(statedNetwork(withSharedVolume).followsUsers, true);
});

/** Removes the optional fields from the heartbeats of b, and validates the rest. */
const bareFromB: Wire = (frame, from) => {
  if (from !== "b" || frame.body.type !== "HEARTBEAT") return frame;
  const { type, heard, asks, grants, known, configHash, deadtime, voterId } = frame.body;
  const { lacks, holds, speaks, phase, replicas, failed, reach } = frame.body;
  const membership = { type, heard, asks, grants, known, configHash, deadtime, voterId };
  const body: Heartbeat = { ...membership, lacks, holds, speaks, phase, replicas, failed, reach };
  return { ...frame, body: checkMessage(body) };
};

Deno.test("a survivor does not take over from a peer whose heartbeats lack the optional fields", () => {
  // Breaks when the heartbeats of an unsupported version are dropped, which causes a split brain.
  const config = makeConfig({ ...MODES.survivor, volume: false });
  const world = started(config, { wire: bareFromB });
  world.run(3 * DEADTIME);
  assert.equal(execute(world, "a", { type: "move", group: "web" }), null);
  world.run(5 * DEADTIME);
  assert.deepEqual(world.serving(), ["b"]);
  world.crash("a");
  world.node("a").file = makeConfig({ ...MODES.survivor, volume: false, deadtime: 2 * DEADTIME });
  world.start("a");
  world.run(20 * DEADTIME);
  assert.deepEqual([world.serving(), world.view("a").nodes[1]!.state], [["b"], "online"]);
});

Deno.test("deadtime cannot be pushed while a peer does not adapt its heartbeat times", () => {
  // Breaks when that peer would drop the heartbeats with the new deadtime, and take over.
  const wire: Wire = (frame, from) => {
    if (from !== "b" || frame.body.type !== "HEARTBEAT") return frame;
    const { timing: _timing, ...body } = frame.body;
    return { ...frame, body };
  };
  const world = started(makeConfig(MODES.survivor), { wire });
  const config = makeConfig({ ...MODES.survivor, hash: "short", deadtime: DEADTIME / 2 });
  world.copy(config, ["a", "b"]);
  assert.match(execute(world, "a", { type: "push", hash: "short" })!, /upgrade the agent on b/);
});
