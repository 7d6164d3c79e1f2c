/** The situations in which the `health` test of a resource is not run, or starts again. */
import assert from "node:assert/strict";
import type { Caveat } from "../../../src/resource/caveat.ts";
import type { Member, ResourceKind } from "../../../src/resource/kind.ts";
import { HealthChecks } from "../../../src/resource/runner/health_checks.ts";
import { StartTimes } from "../../../src/resource/runner/start_times.ts";
import type { Finished } from "../../../src/resource/runner/runner_types.ts";
import { never, sh, testContext, TIMES, withDirectory } from "../fixtures.ts";

/** A service whose test has passed once, and fails from then on. One failure suffices. */
async function failing(directory: string) {
  const state = {
    invocation: "1",
    caveat: {} as Caveat,
    isUp: true,
    isLeaving: false,
    isPartial: false,
    canFailOver: true,
  };
  const healthCheck = { command: sh(`mkdir ${directory}/passed`), fall: 1 };
  const times = { ...TIMES, startTimeout: 600_000, monitorTimeout: 60_000 };
  const member: Member = {
    config: { kind: "systemd", id: "systemd:app", unit: "app.service", ...times, healthCheck },
    kind: {
      invocation: () => state.invocation,
      caveat: () => state.caveat,
      runsInPart: () => state.isPartial,
    } as ResourceKind,
  };
  const migration = () => ({
    ...state,
    claimArrival: () => false,
    cancel: () => Promise.resolve(),
  });
  const ports = {
    members: () => [member],
    context: () => testContext({ migration: migration(), canFailOver: () => state.canFailOver }),
    inMaintenance: () => false,
    isRunning: () => state.isUp,
    note() {},
  };
  const checks = new HealthChecks(ports, new StartTimes(ports));
  const check = async (status: Finished = {}) => {
    const { failure, caveat } = await checks.complete({ resource: 0 }, status, never(), () => {});
    return failure ? "failed" : caveat?.transition?.startsWith("it does not") ? "waits" : "nothing";
  };
  checks.begin(member, "started");
  await check();
  return { state, check, checks };
}

withDirectory("a test is not run until all resources of the group are running", async (dir) => {
  const { state, check } = await failing(dir);
  state.isUp = false;
  assert.equal(await check(), "nothing");
  state.isUp = true;
  assert.equal(await check(), "failed");
});

withDirectory(
  "a service that systemd has restarted between two checks gets its time",
  async (dir) => {
    // Breaks when the agent interrupts the slow start that follows an administrator's restart.
    const { state, check } = await failing(dir);
    state.invocation = "2";
    assert.equal(await check(), "waits");
  },
);

withDirectory(
  "a paused, migrating or restarting service is not asked, and then gets its time",
  async (dir) => {
    const pauses = [{ isLeaving: true }, { caveat: { transition: "systemd restarts it" } }, {}];
    for (const pause of pauses) {
      const { state, check } = await failing(Deno.makeTempDirSync({ dir }));
      Object.assign(state, pause);
      const status = Object.keys(pause).length === 0 ? { caveat: { doubt: "it is paused" } } : {};
      assert.equal(await check(status), "nothing");
      Object.assign(state, { isLeaving: false, caveat: {} });
      assert.equal(await check(), "waits");
    }
  },
);

withDirectory("a working unit that could not start does not turn the test off", async (dir) => {
  const { state, check } = await failing(dir);
  state.isPartial = true;
  assert.equal(await check({ caveat: { doubt: "b.service could not be started" } }), "failed");
});

withDirectory("a failure that moves nothing does not use up the day's failover", async (dir) => {
  const { state, checks } = await failing(dir);
  const repair = async () =>
    (await checks.complete({ resource: 0, isAtLimit: true }, {}, never(), () => {})).hang;
  state.canFailOver = false;
  assert.equal(await repair(), "failover");
  state.canFailOver = true;
  assert.deepEqual([await repair(), await repair()], ["failover", undefined]);
});
