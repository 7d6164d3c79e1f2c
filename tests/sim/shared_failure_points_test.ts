/** A node crashes, loses power or is isolated at each step of each operation on a shared volume. */
import assert from "node:assert/strict";
import type { Fault } from "../../src/sim/faults/faults.ts";
import { isSampled } from "../size.ts";
import { LAYOUTS, SharedWorld } from "./shared_world.ts";

interface Operation {
  readonly layout: string;
  readonly fault: Fault;
  /** The steps are counted from this many milliseconds after the fault. */
  readonly from: number;
  /** The node whose mount the operation itself may end. */
  readonly ends?: string;
}

const move = (group: string): Fault => ({
  fault: "command",
  command: { type: "move", group, to: "n2" },
});
const crash = (node: string): Fault => ({ fault: "kill", node, down: 2500 });
const { everywhere, single } = LAYOUTS;

const OPERATIONS: Readonly<Record<string, Operation>> = {
  "a move of the Primary": { layout: everywhere, fault: move("@data"), from: 0 },
  "a move of the group": { layout: single, fault: move("web"), from: 0, ends: "n3" },
  "a failover of the Primary": { layout: everywhere, fault: crash("n1"), from: 800, ends: "n1" },
  "an eviction": { layout: everywhere, fault: crash("n3"), from: 800, ends: "n3" },
  "an adoption": {
    layout: everywhere,
    fault: { fault: "restart", node: "n3", down: 300 },
    from: 500,
    ends: "n3",
  },
};

/** Every operation ends within this many milliseconds. */
const DURATION = 400;
const FAILURES = ["crash", "power", "isolation"] as const;

/** Runs an operation, with a failure before one effect of the node, and counts the effects. */
function run(
  { layout, fault, from }: Operation,
  node: string,
  step: number,
  failure?: typeof FAILURES[number],
) {
  const shared = new SharedWorld(layout);
  const { world, injector } = shared;
  const machine = world.machine(node);
  injector.inject(fault);
  world.schedule.run(world.now + from);
  const effect = machine.effect.bind(machine);
  let steps = 0;
  machine.effect = () => {
    if (steps++ === step) {
      injector.inject(
        failure === "isolation"
          ? { fault: "cut", routes: [`${node}-*`], for: 2000 }
          : { fault: "fuse", node, effects: 0, power: failure === "power", down: 1500 },
      );
    }
    effect();
  };
  world.schedule.run(world.now + DURATION);
  return { shared, steps };
}

for (const [name, operation] of Object.entries(OPERATIONS)) {
  Deno.test(`the guarantees hold if a node fails at any step of ${name}`, () => {
    for (const node of ["n1", "n2", "n3"]) {
      const { shared: { world: undisturbed }, steps } = run(operation, node, -1);
      const survivor = operation.ends === "n1" ? "n3" : "n2";
      assert.ok(undisturbed.sharing.lastAnswer(survivor, "data") > undisturbed.now - 200);
      for (let index = 0; index < steps * FAILURES.length; index++) {
        if (!isSampled(index + 50, 151)) continue;
        const [step, failure] = [
          Math.floor(index / FAILURES.length),
          FAILURES[index % FAILURES.length]!,
        ];
        try {
          const { shared } = run(operation, node, step, failure);
          shared.until(() => shared.world.network.isIntact ? null : "the network is cut");
          shared.recover();
          // The power failure of the only up-to-date replica ends all mounts.
          if (failure === "power" && node === "n2" && operation.ends === "n1") continue;
          assert.deepEqual(
            shared.interrupted.filter((it) => it !== node && it !== operation.ends),
            [],
          );
        } catch (cause) {
          throw new Error(`${failure} of ${node} at step ${step} of ${steps}`, { cause });
        }
      }
    }
  });
}
