/** Tests how specific failures affect the clients of a shared volume. */
import assert from "node:assert/strict";
import type { Fault } from "../../src/sim/faults/faults.ts";
import { LAYOUTS, SharedWorld } from "./shared_world.ts";

/** Injects the faults, and lets some milliseconds pass. */
function after(layout: string, time: number, ...faults: Fault[]): SharedWorld {
  const shared = new SharedWorld(layout);
  for (const fault of faults) shared.injector.inject(fault);
  shared.world.schedule.run(shared.world.now + time);
  return shared;
}

const power = (node: string, down: number | null): Fault => ({ fault: "power", node, down });

Deno.test("a new Primary reads the records of its users, and their mounts continue", () => {
  const shared = after(LAYOUTS.single, 100, power("n1", null));
  shared.served("n3");
  const { registers, groups } = shared.world.machine("n2").agent!.state;
  assert.ok(registers.get("group:web")!.confirmedAt >= groups.get("@data")!.epochBeganAt);
  assert.deepEqual(shared.interrupted, []);
});

Deno.test("a mount that outlives a power failure of both replicas is restarted", () => {
  const shared = after(LAYOUTS.single, 100, power("n1", 300), power("n2", 300));
  shared.recover();
  assert.deepEqual(shared.interrupted, ["n3"]);
});

Deno.test("neither a complete network outage nor a restart in place evicts a client", () => {
  const restarts = ["n1", "n3"].map((node): Fault => ({ fault: "restart", node, down: 2000 }));
  for (const fault of [{ fault: "cut", routes: ["*-*"], for: 8000 } as const, ...restarts]) {
    const shared = after(LAYOUTS.everywhere, 2000, fault);
    shared.recover();
    assert.deepEqual([shared.interrupted, shared.world.rules.has("evicted")], [[], false]);
  }
});

Deno.test("a lost instance is evicted in maintenance mode too", () => {
  const command = { type: "maintenance", on: true } as const;
  const shared = after(LAYOUTS.everywhere, 100, { fault: "command", command });
  shared.injector.inject(power("n3", null));
  shared.until(() => shared.world.rules.has("evicted") ? null : "n3 is not evicted");
  shared.served("n1", "n2");
});

Deno.test("an instance that cannot reach the Primary gives up, and returns when it can", () => {
  for (const route of ["n1-n3/r", "n1>n3/r", "n1-n3"]) {
    const shared = after(LAYOUTS.everywhere, 4500, { fault: "cut", routes: [route], for: null });
    shared.served("n1", "n2");
    assert.deepEqual(shared.interrupted, ["n3"], route);
    shared.world.network.heal();
    shared.recover();
  }
});

Deno.test("a group that cannot reach the Primary fails over to a node that can", () => {
  after(LAYOUTS.single, 0, { fault: "cut", routes: ["n3-*/r"], for: null }).served("n1");
});

Deno.test("when all agents stop at once, the Primary stays until its users have stopped", () => {
  const shared = new SharedWorld(LAYOUTS.single);
  const { world, injector } = shared;
  world.machine("n3").ailment.hangs = 1;
  for (const node of ["n3", "n2", "n1"]) {
    injector.inject({ fault: "shutdown", node, down: null, reboot: false });
    world.schedule.run(world.now + 300);
  }
  shared.served("n3");
  shared.until(() => world.machines.find(({ agent }) => agent !== null)?.name ?? null);
});

Deno.test("an instance whose attachment could not start returns when the Primary is reachable", () => {
  const shared = after(LAYOUTS.everywhere, 7000, power("n3", 1500), {
    fault: "cut",
    routes: ["n1-n3/r"],
    for: 7500,
  });
  assert.ok(shared.world.rules.has("start-failed"));
  shared.recover();
});

Deno.test("an instance gives up even if it sees only a minority of the grants to the Primary", () => {
  const shared = new SharedWorld(LAYOUTS.everywhere, { witnesses: 2 });
  const { world, injector } = shared;
  injector.inject({ fault: "cut", routes: ["n3>n1", "n3-w1", "n1-w2"], for: null });
  shared.until(() => world.rules.has("evicted") ? null : "n3 is not evicted");
  shared.served("n1", "n2");
});

Deno.test("an instance gives up if it has never heard the current run of the Primary's agent", () => {
  const restart = { fault: "kill", node: "n1", down: 100 } as const;
  after(LAYOUTS.everywhere, 3000, { fault: "cut", routes: ["n3>n1"], for: null }, restart).served(
    "n1",
    "n2",
  );
});

Deno.test("attach_timeout does not apply while the Primary reports that its thread is blocked", () => {
  const shared = after(LAYOUTS.everywhere, 0, { fault: "cut", routes: ["n1-n3/r"], for: null });
  const { world } = shared;
  const machine = world.machine("n1");
  const reportFor = (time: number, blocked: boolean) => {
    for (const end = world.now + time; world.now < end; world.schedule.run(world.now + 500)) {
      const report = { ...machine.agent!.state.replicas.get("data")!, blocked };
      machine.onMain(() => machine.agent!.dispatch({ type: "replica", volume: "data", report }));
    }
  };
  reportFor(8000, true);
  assert.deepEqual(shared.interrupted, []);
  reportFor(6000, false);
  assert.deepEqual(shared.interrupted, ["n3"]);
});

Deno.test("an instance whose relay has crashed starts again before its ban expires", () => {
  const shared = new SharedWorld(LAYOUTS.everywhere);
  const machine = shared.world.machine("n3");
  const group = machine.agent!.state.groups.get("web@n3")!;
  const crash = { volume: "data", epoch: group.epoch, fault: "crashed" } as const;
  machine.onMain(() => machine.agent!.dispatch({ type: "attachmentFailed", ...crash }));
  const expiry = shared.world.now + group.config.failureTimeout;
  shared.until(() => group.epoch > crash.epoch ? null : "n3 has no new epoch");
  assert.ok(shared.world.now < expiry);
  shared.recover();
  assert.deepEqual(shared.interrupted, ["n3"]);
});

Deno.test("an instance that abandons its volume is stopped by force and loses its epoch", () => {
  const shared = new SharedWorld(LAYOUTS.everywhere);
  const machine = shared.world.machine("n3");
  const group = machine.agent!.state.groups.get("web@n3")!;
  const failure = { volume: "data", epoch: group.epoch, fault: "abandoned" } as const;
  machine.onMain(() => machine.agent!.dispatch({ type: "attachmentFailed", ...failure }));
  shared.until(() => group.epoch > failure.epoch ? null : "n3 has no new epoch");
  shared.recover();
  assert.deepEqual(shared.interrupted, ["n3"]);
});
