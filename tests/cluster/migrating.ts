/** A simulated cluster whose group `web` is a virtual machine that migrates. */
import assert from "node:assert/strict";
import type { Config, VmResource } from "../../src/config/types.ts";
import type { Guest } from "../../src/sim/machine/guests.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { CHECKED, edited, started } from "./operator.ts";
import type { World, WorldOptions } from "./world.ts";

export const MOVE = { type: "move", group: "web", to: "b" } as const;
export const STANDBY = { type: "standby", node: "a", on: true } as const;
export const MIGRATE_TIMEOUT = 4 * DEADTIME;

/** Further groups are guests if their names begin with `vm`. Otherwise they start before `web`. */
export function vmConfig(shape: Shape = {}): Config {
  return edited(makeConfig({ volume: false, ...shape }), "hash", ({ name, resources }) => {
    const vm: VmResource = {
      ...resources[0]!,
      ...{ kind: "vm", id: "vm:web", name: "web", xml: "/web.xml", restarts: 3 },
      migration: { uri: "qemu://{node}/system", timeout: MIGRATE_TIMEOUT, options: [] },
    };
    if (name.startsWith("vm")) return { resources: [{ ...vm, id: `vm:${name}`, name }] };
    const after = shape.groups?.filter((each) => !each.startsWith("vm")) ?? [];
    return name === "web" ? { resources: [vm], after } : {};
  });
}

/** The guest has booted once, on a. */
export function withGuest(
  shape: Shape = {},
  options: Partial<WorldOptions> = CHECKED,
): { world: World; guest: Guest } {
  const world = started(vmConfig(shape), { guards: true, ...options });
  const guest = world.node("a").world.guests.get("web")!;
  world.until("the guest runs", () => world.owner() === "a", 5 * DEADTIME);
  assert.deepEqual([guest.runsOn, guest.boots], [["a"], 1]);
  return { world, guest };
}

/** Waits until the guest runs, and no node with an agent has another copy or expects one. */
export function settle(world: World, guest: Guest, when = ""): string {
  const isSettled = () =>
    guest.runsOn.length === 1 && world.owner() === guest.runsOn[0] &&
    [...world.nodes.values()].every(({ name, state }) =>
      state === null || state.groups.get("web")!.migration.arrival === null &&
        state.groups.get("web")!.placement.decision.why.rule !== "migrating" &&
        (name === world.owner() || !guest.copies.includes(name))
    );
  world.until(`the guest runs on one node ${when}`, isSettled, 40 * DEADTIME);
  return guest.runsOn[0]!;
}
