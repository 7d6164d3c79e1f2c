import assert from "node:assert/strict";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";
import { parseWorld } from "../../src/sim/world_file.ts";

/** Keeps the agents from learning that their peers have returned to an earlier file. */
function hideReturns({ network }: World): void {
  const send = network.send.bind(network);
  network.send = (from, to, frame) => {
    if (frame.body.type !== "HEARTBEAT") return send(from, to, frame);
    const { left: _left, ...body } = frame.body;
    send(from, to, { ...frame, body });
  };
}

Deno.test("a file that all reachable nodes have been given must be pushed", () => {
  const path = new URL("worlds/outdated-48.jsonl", import.meta.url);
  const { options, faults } = parseWorld(Deno.readTextFileSync(path), path.pathname);
  const { violation } = simulate(options, { faults, prepare: hideReturns });
  assert.match(violation!, /^push: n1 and w1 run .* but it is not pushed/);
});
