/** The refusals of a restart in place, with stand-ins for the program and the volumes. */
import assert from "node:assert/strict";
import { restartInPlace, type RestartParts } from "../../src/agent/restart/restart.ts";
import type { Outage } from "../../src/status/health/command_forecast.ts";
import { DEADTIME, makeConfig } from "../cluster/configs.ts";
import { World } from "../cluster/world.ts";

/** Returns the refusal of a restart whose hold is denied. `clients` are the successive counts. */
async function refusal(clients: number[], outages: Outage[] = []): Promise<string> {
  const world = new World({ config: makeConfig({}) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
  const parts = {
    state: world.node("a").state!,
    file: () => ({ found: null, problem: null }),
    program: { dryRun: () => Promise.resolve({ protocols: { least: 1, newest: 99 } }) },
    groups: { running: [] },
    volumes: {
      stats: () => ({ clients: clients.shift() ?? 0 }),
      device: () => null,
      report: () => null,
      snapshots: { isBusy: false },
    },
    hold: () => Promise.resolve("no hold"),
    outagesOfShutdown: () => outages,
  };
  return `${await restartInPlace(parts as unknown as RestartParts, false)}`;
}

// Breaks when the agent's own access to a volume makes it refuse the restart.
Deno.test("an NBD client that is connected for a moment does not prevent a restart", async () => {
  assert.match(await refusal([1, 1, 1]), /not restarted: no hold\. .*"systemctl restart bascule"/);
});

Deno.test("a refused restart says that a full restart would cause an outage", async () => {
  const text = await refusal([], [{ group: "web", reason: "no quorum" }]);
  assert.match(text, /With a full restart, group web would be left without a node/);
  assert.doesNotMatch(text, /with a switchover/);
});

// Breaks when a slow program passes the dry run, and the guard kills the services while it loads.
Deno.test("a longer deadtime that still awaits this restart does not prolong the dry run", async () => {
  const limitWith = async (own: number, lease: number) => {
    const limits: number[] = [];
    const parts = {
      state: { timing: { lease }, config: { cluster: { deadtime: own } } },
      file: () => ({ found: null, problem: null }),
      groups: { running: [{}] },
      program: { dryRun: (limit: number) => (limits.push(limit), Promise.reject("too slow")) },
    };
    assert.match((await restartInPlace(parts as unknown as RestartParts, false))!, /too slow/);
    return limits[0];
  };
  assert.equal(await limitWith(5_000, 16_000), 3_200);
  assert.equal(await limitWith(20_000, 16_000), 6_400);
  assert.equal(await limitWith(5_000, 4_000), 1_600);
});
