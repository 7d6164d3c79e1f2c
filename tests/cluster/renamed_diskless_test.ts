/** A failed disk cannot record that it has left the in-sync set, and a renamed group has no record. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { renamed } from "./file_edits.ts";
import { World } from "./world.ts";

// Breaks when the disk that returns overwrites the writes that only the other replica received.
Deno.test("a renamed group starts from the replica that served in place of a failed disk", () => {
  for (const power of [false, true]) {
    for (const served of [0, 1, 10, 2 * DEADTIME]) {
      const config = makeConfig();
      const world = new World({ config, loses: power ? "power" : "nothing" });
      const a = world.node("a");
      world.startAll();
      world.run(4 * DEADTIME);
      a.disk.failing = 5;
      const isDetached = () => a.notes.some(({ rule }) => rule === "detached");
      world.until("a serves from the disk of b", isDetached, 5 * DEADTIME);
      world.run(served);
      world.client.stop();
      world.copy(renamed(config), ["a", "b", "w"], false);
      for (const node of world.nodes.values()) node.kill(power && node !== a);
      a.disk.failing = 0;
      world.startAll();
      world.until("www runs", () => world.owner("www") !== null, 15 * DEADTIME);
      assert.equal(world.owner("www"), "b", `after ${served} ms, power cut: ${power}`);
    }
  }
});
