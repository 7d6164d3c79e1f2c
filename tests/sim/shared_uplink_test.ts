/** The Primary of a shared volume goes where the group that uses it can serve clients. */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { ownerOf } from "../../src/sim/checks/health.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import { SharedWorld } from "./shared_world.ts";

/** The Primary is on n1, to which it would also fail back. */
const SHAPE = { runners: 2, witnesses: 1, links: 2, think: 200, failback: "now" } as const;

function cluster(userOn: string, options: Partial<Options> = {}): SharedWorld {
  return new SharedWorld(`web@${userOn}=data,job1,ip1`, { ...SHAPE, ...options });
}

function settlesOn(shared: SharedWorld, node: string): void {
  const { world } = shared;
  const isThere = (group: string) => ownerOf(world, group)?.name === node;
  shared.until(() => ["web", "@data"].every(isThere) ? null : `the groups are not on ${node}`);
  shared.served(node);
  const { starts } = world;
  world.schedule.run(world.now + 10_000);
  assert.equal(world.starts, starts);
  world.history("data").check();
}

const SIGNS = { carrier: {}, heartbeats: { clientLink: true }, pings: { ping: 1 } };

for (const [sign, options] of Object.entries(SIGNS)) {
  Deno.test(`a Primary leaves a node that has lost its uplink, as shown by its ${sign}`, () => {
    for (const userOn of ["n1", "n2"]) {
      const shared = cluster(userOn, options);
      const unplugged = sign === "carrier";
      shared.injector.inject({
        fault: "readings",
        node: "n1",
        severed: true,
        unplugged,
        for: null,
      });
      settlesOn(shared, "n2");
    }
  });
}

function ban(shared: SharedWorld, node: string, next: string): void {
  shared.injector.inject({ fault: "groupFails", node, group: "web", for: null });
  shared.served(next);
}

Deno.test("a Primary moves to the only node of its user, if that node cannot attach", () => {
  // Breaks when the SHRINK is granted before a long attach_timeout has expired.
  const shared = new SharedWorld("web@n1=data,job1,ip1", SHAPE, (config) => ({
    ...config,
    volumes: config.volumes.map((each) => ({ ...each, shared: { attachTimeout: 20_000 } })),
  }));
  ban(shared, "n1", "n2");
  // Only a write that is in progress makes the Primary request a SHRINK.
  const { schedule } = shared.world;
  const plane = shared.world.planeOf("n1", "data")!;
  const before = plane.disk.cache.join();
  schedule.run(schedule.now + 5000, () => plane.waiting > 0 && plane.disk.cache.join() !== before);
  shared.injector.inject({ fault: "cut", routes: ["n1-n2/r"], for: null });
  settlesOn(shared, "n2");
});

Deno.test("a Primary stays with a user that cannot follow it", () => {
  const shared = cluster("n2", { ping: 1 });
  ban(shared, "n2", "n1");
  shared.injector.inject({ fault: "readings", node: "n1", severed: true, for: null });
  settlesOn(shared, "n1");
});

/** Turns the shared volume `logs` into an asynchronous volume of group web. */
function withAsynchronousLogs(config: Config): Config {
  const { shared: _shared, ...logs } = config.volumes[1]!;
  const [web, primary, former] = config.groups;
  const resources = web!.resources.with(1, former!.resources[0]!);
  return {
    ...config,
    volumes: [config.volumes[0]!, { ...logs, protocol: "A", timeout: 6000 }],
    groups: [{ ...web!, resources, after: ["@data"] }, primary!],
  };
}

Deno.test("a Primary does not force a user with an asynchronous volume to fail over", () => {
  // Breaks when the user starts on a replica that has missed acknowledged writes.
  const options = { ...SHAPE, volumes: 2 };
  const shared = new SharedWorld("web@n1=data,logs,job1,ip1", options, withAsynchronousLogs);
  const { world, injector } = shared;
  injector.inject({ fault: "readings", node: "n1", severed: true, unplugged: true, for: null });
  world.schedule.run(world.now + 15_000);
  assert.equal(ownerOf(world, "web")?.name, "n1");
});
