/** The `health` of a resource in a real group runner. */
import assert from "node:assert/strict";
import type { HealthConfig } from "../../../src/config/endpoint_types.ts";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { askService } from "../../../src/resource/health/ask.ts";
import { ProvenTests } from "../../../src/resource/health/proven_tests.ts";
import { must, run } from "../../e2e/network.ts";
import { eventually, never, sh, TIMES, withDirectory } from "../fixtures.ts";
import { deviceTest } from "../loop_device.ts";
import { record, stage } from "../runner_stage.ts";

/** Starts a group whose last resource has this test. */
async function started(healthCheck: HealthConfig, before: ResourceConfig[] = [], timeout = 60_000) {
  const times = { ...TIMES, startTimeout: 60_000, monitorInterval: 20, monitorTimeout: timeout };
  const service = { start: sh("echo up"), stop: sh("true"), healthCheck };
  const staged = stage([...before, { kind: "command", id: "command:app", ...times, ...service }]);
  const { runner, told } = staged;
  runner.start(record(1));
  await eventually("the start", () => told.includes("started 1"));
  return {
    ...staged,
    starts: () => told.filter((line) => line === "command:app: up").length,
    doubt: () => runner.resources().at(-1)!.doubt ?? "",
    async [Symbol.asyncDispose]() {
      runner.stop({ forced: false, epoch: 1 });
      await eventually("the stop", () => told.some((line) => line.startsWith("stopped 1")));
      runner.close();
    },
  };
}

/** A server whose status the test sets. `passed` waits until the agent has judged a response. */
function server() {
  const state = { status: 200, requests: 0 };
  const http = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () => {
    state.requests++;
    return new Response("", { status: state.status });
  });
  const answer = async (status: number, count: number) => {
    const end = state.requests + count + 2;
    state.status = status;
    await eventually(`${count} responses with ${status}`, () => state.requests >= end);
  };
  const test = { url: "http://shop.example/health", port: http.addr.port, fall: 2 };
  return { state, answer, test, [Symbol.asyncDispose]: () => http.shutdown() };
}

withDirectory("failures restart a service, unless it answers that it is busy", async () => {
  await using http = server();
  await using group = await started(http.test);
  await http.answer(404, 2);
  await http.answer(503, 5);
  assert.match(group.doubt(), /status 503/);
  assert.equal(group.starts(), 1);
  http.state.status = 500;
  await eventually("the restart", () => group.starts() === 2);
  await http.answer(500, 5);
  assert.match(group.runner.resources()[0]!.transition!, /does not answer yet/);
  await http.answer(200, 1);
  assert.equal(group.starts(), 2);
  http.state.status = 500;
  await eventually("the failure", () => group.told.some((line) => /^failed.*limit/.test(line)));
});

withDirectory("an error of the start page is reported, but restarts no web server", async () => {
  await using http = server();
  await using group = await started({ ...http.test, url: "http://shop.example/" });
  await http.answer(200, 1);
  await http.answer(500, 5);
  assert.match(group.doubt(), /status 500/);
  assert.equal(group.starts(), 1);
});

withDirectory("a volume is restarted for its health check, and not for its status", async () => {
  // Breaks when the check asks the replica, whose report may lag behind the agent's own decisions.
  await using http = server();
  const times = { ...TIMES, startTimeout: 60_000, monitorInterval: 20, healthCheck: http.test };
  const { runner, told } = stage([{ kind: "volume", id: "volume:v", volume: "v", ...times }], {
    health: () => ({ state: "stopped" }),
  });
  const steps = () => told.filter((line) => /mote/.test(line));
  runner.start(record(1));
  await http.answer(200, 3);
  assert.deepEqual(steps(), ["promote v"]);
  http.state.status = 500;
  await eventually("the restart", () => steps().length === 3);
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  runner.close();
});

withDirectory("failures during maintenance mode do not count after it", async () => {
  await using http = server();
  await using group = await started(http.test);
  await http.answer(200, 1);
  group.runner.setMaintenance(true);
  await http.answer(500, 5);
  await http.answer(200, 1);
  group.runner.setMaintenance(false);
  await http.answer(200, 2);
  assert.equal(group.starts(), 1);
});

withDirectory("a command that hangs needs as many failures as any other", async (dir) => {
  // Breaks when the runner's own timeout, which needs only one failure, expires first.
  const command = sh(`cd ${dir}; if [ -e hang ]; then exec sleep 60; fi; echo >>passed`);
  await using group = await started({ command, fall: 2 }, [], 1000);
  const passes = () => Deno.readTextFile(`${dir}/passed`).then((text) => text.length, () => 0);
  await eventually("a success", async () => await passes() > 2);
  Deno.writeTextFileSync(`${dir}/hang`, "");
  await eventually("the restart", () => group.notes.some(({ rule }) => rule === "restart"));
  const texts = group.notes.map(({ text }) => text).join("\n");
  assert.match(
    texts,
    /\(1 of 2\): \/bin\/sh did not finish within 1 s\n.*did not finish.*restarting/,
  );
});

withDirectory("a command that cannot be run is no failure of the service", async (dir) => {
  await using group = await started({ command: [`${dir}/missing`], fall: 1 });
  await eventually("the doubt", () => /missing/.test(group.doubt()));
});

await deviceTest("ext4", "a service that waits for a frozen file system is not restarted", async (
  { device, path },
) => {
  await using http = server();
  const times = { ...TIMES, startTimeout: 60_000, stopTimeout: 60_000 };
  const mount = { kind: "mount", id: `mount:${path}`, ...times, path, device } as const;
  await using group = await started({ ...http.test, fall: 1 }, [mount]);
  await http.answer(200, 1);
  await must(["fsfreeze", "--freeze", path]);
  try {
    http.state.status = 500;
    await eventually("the doubt", () => group.doubt().includes(`writes to ${path} wait`));
    await http.answer(200, 0);
  } finally {
    await run(["fsfreeze", "--unfreeze", path]);
  }
  assert.equal(group.starts(), 1);
}, ["fsfreeze"]);

withDirectory("a node fails a group over once, until its failures are cleared", async () => {
  await using http = server();
  await using group = await started(http.test);
  const { runner, told } = group;
  const failures = () => told.filter((line) => line.startsWith("failed")).length;
  const useUpRestarts = async () => {
    const starts = group.starts();
    await http.answer(200, 1);
    http.state.status = 500;
    await eventually("the restart", () => group.starts() > starts);
    await http.answer(200, 1);
    http.state.status = 500;
  };
  await useUpRestarts();
  await eventually("the failure", () => failures() === 1);
  runner.stop({ forced: false, epoch: 2 });
  runner.start(record(3));
  await eventually("the return of the group", () => told.includes("started 3"));
  await useUpRestarts();
  await http.answer(500, 5);
  assert.match(runner.resources()[0]!.failure!, /keeps running because a failover from a/);
  assert.equal(failures(), 1);
  runner.cleanUp();
  await eventually("another failure", () => failures() === 2);
});

withDirectory(
  "a test that is added to a running service is run, and acts once it has passed",
  async () => {
    // Breaks when a resource that had no health checks is never scheduled for one.
    await using http = server();
    const service = {
      kind: "command",
      id: "command:app",
      ...TIMES,
      start: sh("echo up"),
      stop: sh("true"),
    } as const;
    const { runner, told, config } = stage([service]);
    const starts = () => told.filter((line) => line === "command:app: up").length;
    runner.start(record(1));
    await eventually("the start", () => told.includes("started 1"));
    http.state.status = 500;
    const checked = { ...service, startTimeout: 1, monitorInterval: 20, healthCheck: http.test };
    runner.follow({ ...config, resources: [checked] });
    await http.answer(500, 5);
    assert.match(runner.resources()[0]!.doubt!, /has never passed/);
    await http.answer(200, 1);
    assert.equal(starts(), 1);
    runner.follow({ ...config, resources: [{ ...checked, startTimeout: 60_000 }] });
    http.state.status = 500;
    await eventually("the restart", () => starts() === 2);
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 clean"));
    runner.close();
  },
);

withDirectory("the next agent process knows which tests have passed", (dir) => {
  new ProvenTests().add("right", dir);
  assert.deepEqual(["right", "wrong"].map((test) => new ProvenTests().has(test, dir)), [
    true,
    false,
  ]);
  return Promise.resolve();
});

await deviceTest("ext4", "a command that cannot be killed is not started a second time", async (
  { device, path, directory },
) => {
  // Breaks when each check leaves another process waiting for a frozen file system.
  const command = sh(`echo >>"${directory}/runs"; exec touch "${path}/file"`);
  const test = { command, fall: 1 };
  const resource = {
    kind: "systemd",
    id: "systemd:a",
    unit: "a",
    ...TIMES,
    monitorTimeout: 2000,
  } as const;
  const ask = () => askService({ test, resource, group: [], environment: {} }, never());
  const runs = () => readTextOrEmpty(`${directory}/runs`).length;
  await must(["mount", device, path]);
  await must(["fsfreeze", "--freeze", path]);
  try {
    for (let round = 0; round < 3; round++) assert.equal((await ask()).type, "failed");
    assert.ok(runs() <= 1, `the command ran ${runs()} times`);
  } finally {
    await run(["fsfreeze", "--unfreeze", path]);
    await eventually("a success", async () => (await ask()).type === "passed");
    await run(["umount", path]);
  }
}, ["fsfreeze"]);
