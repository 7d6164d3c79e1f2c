import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { eventually, lives, numberIn, sh, TIMES, withDirectory } from "./fixtures.ts";
import { watchPauses } from "../../src/os/process/running_time.ts";
import { standStill } from "../os/stand_still.ts";
import { record, stage } from "./runner_stage.ts";

const VOLUME: ResourceConfig = { kind: "volume", id: "volume:data", ...TIMES, volume: "data" };

/** A command resource that prints "up" when it starts and "down" when it stops. */
function speaker(name: string, change: { start?: string; stop?: string } = {}): ResourceConfig {
  return {
    kind: "command",
    id: `command:${name}`,
    ...TIMES,
    start: sh(change.start ?? "echo up"),
    stop: sh(change.stop ?? "echo down"),
  };
}

withDirectory("a group comes up in order and goes down in reverse", async () => {
  const { runner, told } = stage([VOLUME, speaker("one"), speaker("two")]);
  runner.start(record(4));
  await eventually("the start", () => told.includes("started 4"));
  assert.deepEqual(runner.resources(), [
    { id: "volume:data", kind: "volume", state: "running" },
    { id: "command:one", kind: "command", state: "running" },
    { id: "command:two", kind: "command", state: "running" },
  ]);
  runner.stop({ forced: false, epoch: 4 });
  await eventually("the stop", () => told.includes("stopped 4 clean"));
  assert.deepEqual(told, [
    "promote data",
    "command:one: up",
    "command:two: up",
    "started 4",
    "command:two: down",
    "command:one: down",
    "demote data",
    "stopped 4 clean",
  ]);
  assert.ok(runner.resources().every(({ state }) => state === "stopped"));
  runner.close();
});

withDirectory("a start that hangs is killed and reported; the stop cleans up", async () => {
  const hanging = { ...speaker("slow", { start: "sleep 300" }), startTimeout: 200 };
  const { runner, told } = stage([VOLUME, hanging]);
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed 1")));
  assert.match(told.at(-1)!, /command:slow did not start: timed out after \d+\.\d s/);
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  assert.deepEqual(told.slice(-3), ["command:slow: down", "demote data", "stopped 1 clean"]);
  runner.close();
});

withDirectory("a missing prerequisite is polled, and reported when it appears", async (dir) => {
  const [path, device] = [`${dir}/srv`, `${dir}/disk`];
  const mount: ResourceConfig = { kind: "mount", id: `mount:${path}`, ...TIMES, path, device };
  // A bind mount, because any user can create its source, but not a block device.
  const { runner, told } = stage([VOLUME, { ...mount, options: "bind" }]);
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed 1")));
  assert.match(
    told.at(-1)!,
    /mount point .* does not exist.* can run the group again as soon as this is fixed$/,
  );
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  // A banned node may start its volumes to resynchronize them.
  runner.start(record(2), { part: ["data"] });
  await eventually("the start of the volume", () => told.includes("started 2"));
  runner.stop({ forced: false, epoch: 2 });
  await Deno.mkdir(path);
  await sleep(1_200);
  assert.ok(!told.includes("resolved"), "the source is not there yet");
  await Deno.mkdir(device);
  await eventually("the prerequisite is reported as present", () => told.at(-1) === "resolved");
  runner.close();
});

withDirectory("a missing prerequisite of a replaced resource is no longer awaited", async (dir) => {
  // Breaks when a ban outlasts the push that has fixed its cause.
  const path = `${dir}/srv`;
  const mount: ResourceConfig = { kind: "mount", id: `mount:${path}`, ...TIMES, path, device: dir };
  const { runner, told } = stage([{ ...mount, options: "bind" }]);
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed 1")));
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  const resources: readonly ResourceConfig[] = [{ ...mount, path: dir, options: "bind" }];
  runner.follow({ name: "web", resources } as GroupConfig);
  await eventually("the end of the ban", () => told.includes("resolved")).finally(() =>
    runner.close()
  );
});

withDirectory("an unknown user counts as a missing prerequisite", async () => {
  const user = "nobody-of-this-name";
  const { runner, told } = stage([
    {
      kind: "process",
      id: "process:web",
      ...TIMES,
      environment: {},
      command: sh("exit 1"),
      user,
    },
  ]);
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed 1")));
  assert.match(told.at(-1)!, /user .* does not exist.* as soon as this is fixed$/);
  runner.close();
});

withDirectory("an ordinary start failure does not count as a missing prerequisite", async () => {
  const { runner, told } = stage([speaker("one", { start: "exit 1" })]);
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed 1")));
  assert.doesNotMatch(told.at(-1)!, /as soon as this is fixed/);
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  runner.close();
});

withDirectory(
  "a failed stop is retried later, but only while the group is stopped",
  async (dir) => {
    const stop = `test -e ${dir}/fixed && echo down`;
    const { runner, told } = stage([speaker("deaf", { stop })]);
    runner.start(record(1));
    await eventually("the start", () => told.includes("started 1"));
    runner.retryStop();
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 unclean"));
    await Deno.writeTextFile(`${dir}/fixed`, "");
    runner.retryStop();
    await eventually(
      "it has stopped",
      () => runner.resources().every(({ state }) => state === "stopped"),
    );
    // The retry does not report `stopped` a second time.
    assert.deepEqual(told, [
      "command:deaf: up",
      "started 1",
      "stopped 1 unclean",
      "command:deaf: down",
    ]);
    runner.close();
  },
);

withDirectory(
  "a process that ignores SIGTERM is killed, and its volume is still demoted cleanly",
  async (dir, ends) => {
    const stubborn: ResourceConfig = {
      kind: "process",
      id: "process:stubborn",
      ...TIMES,
      stopTimeout: 200,
      environment: {},
      command: sh(`trap '' TERM; echo $$ > ${dir}/pid; while :; do sleep 0.05; done`),
    };
    const { runner, told, notes } = stage([VOLUME, stubborn]);
    runner.start(record(1));
    const pid = ends(await numberIn(`${dir}/pid`));
    await eventually("the start", () => told.includes("started 1"));
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 clean"));
    assert.equal(lives(pid), false);
    assert.deepEqual(told.slice(-2), ["demote data", "stopped 1 clean"]);
    const warning = notes.find(({ rule }) => rule === "stop-failed");
    assert.match(warning?.text ?? "", /process:stubborn did not stop: timed out after \d+\.\d s/);
    assert.deepEqual([warning?.group, warning?.node, warning?.known], [
      "web",
      "a",
      { resource: "process:stubborn" },
    ]);
    runner.close();
  },
);

withDirectory(
  "a volume that cannot be demoted is demoted by force, and that is unclean",
  async () => {
    const asked: boolean[] = [];
    const { runner, told } = stage([VOLUME], {
      demote: (forced) => {
        asked.push(forced);
        return forced
          ? Promise.resolve({ clean: false })
          : Promise.reject(new Error("a client holds it"));
      },
    });
    runner.start(record(1));
    await eventually("the start", () => told.includes("started 1"));
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 unclean"));
    assert.deepEqual(asked, [false, true]);
    runner.close();
  },
);

withDirectory("a forced stop completes even while the promotion of a volume hangs", async () => {
  const { runner, told } = stage([VOLUME, speaker("one")], {
    promote: () => new Promise(() => {}),
  });
  runner.start(record(1));
  await eventually(
    "the start",
    () => told.length === 0 && runner.resources()[0]?.state === "starting",
  );
  runner.stop({ forced: true, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 unclean"));
  assert.deepEqual(told, ["demote data by force", "stopped 1 unclean"]);
  runner.close();
});

withDirectory(
  "a process that keeps dying is restarted within its limit, then the group fails",
  async (dir) => {
    const dying: ResourceConfig = {
      kind: "process",
      id: "process:dying",
      ...TIMES,
      restarts: 1,
      environment: {},
      command: sh(
        `echo run >> ${dir}/runs; until rm ${dir}/die 2>/dev/null; do sleep 0.02; done; exit 9`,
      ),
    };
    const die = () => Deno.writeTextFile(`${dir}/die`, "");
    const { runner, told } = stage([speaker("below"), dying, speaker("above")]);
    runner.start(record(1));
    await eventually("the start", () => told.includes("started 1"));
    await die();
    await eventually(
      "the restart",
      () => told.filter((line) => line.endsWith("above: up")).length > 1,
    );
    await die();
    await eventually("the failure", () => told.some((line) => line.startsWith("failed")));
    assert.equal(await Deno.readTextFile(`${dir}/runs`), "run\nrun\n");
    assert.deepEqual(told, [
      "command:below: up",
      "command:above: up",
      "started 1",
      "command:above: down",
      "command:above: up",
      "failed: process:dying: exited with code 9; the restart limit (1 in 60 s) is reached",
    ]);
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 clean"));
    runner.close();
  },
);

withDirectory("a start during a stop completes afterwards, and reports its own epoch", async () => {
  const { runner, told } = stage([speaker("one", { stop: "sleep 0.1" })]);
  runner.start(record(1));
  await eventually("the start", () => told.includes("started 1"));
  runner.stop({ forced: false, epoch: 1 });
  runner.start(record(3));
  await eventually("the next start", () => told.includes("started 3"));
  assert.deepEqual(told.filter((line) => !line.startsWith("command")), [
    "started 1",
    "stopped 1 clean",
    "started 3",
  ]);
  runner.stop({ forced: false, epoch: 3 });
  await eventually("the stop", () => told.includes("stopped 3 clean"));
  runner.close();
});

/** A service that a previous agent process left running, with the given stop command. */
function leftover(dir: string, stop: string): ResourceConfig {
  Deno.writeTextFileSync(`${dir}/old`, "");
  return {
    ...speaker("web", { start: `[ ! -e ${dir}/old ] && echo up`, stop }),
    status: sh(`test -e ${dir}/old || exit 3`),
  } as ResourceConfig;
}

withDirectory("a group starts only after its leftover resources have stopped", async (dir) => {
  // Breaks when the cleanup stops a resource that has just been started again.
  const stop = `sleep 0.5; rm ${dir}/old; echo old is down`;
  const { runner, told } = stage([VOLUME, leftover(dir, stop)]);
  const sweep = runner.sweep(dir);
  runner.start(record(4));
  await eventually("the start", () => told.includes("started 4"));
  assert.deepEqual(told, [
    "command:web: old is down",
    "promote data",
    "command:web: up",
    "started 4",
  ]);
  assert.match((await sweep).removed.join(), /^stopped command:web, which was already running/);
});

withDirectory(
  "leftover resources are not stopped if the agent learns late that maintenance mode is on",
  async (dir) => {
    // Breaks when the agent's startup cleanup stops a service that an administrator started
    // manually.
    const { runner, told } = stage([leftover(dir, `rm ${dir}/old; echo old is down`)]);
    const begins = Promise.withResolvers<boolean>();
    const sweep = runner.sweep(dir, Promise.resolve(), begins.promise);
    runner.start(record(4));
    runner.setMaintenance(true);
    begins.resolve(false);
    assert.deepEqual(await sweep, { removed: [], failed: [] });
    assert.deepEqual(told, []);
    runner.close();
  },
);

withDirectory("a stop waits until the leftover resources have stopped too", async (dir) => {
  // Breaks when other nodes may start the group while it is still running on this one.
  const stop = `sleep 0.5; rm ${dir}/old; echo old is down`;
  const { runner, told } = stage([leftover(dir, stop)]);
  const sweep = runner.sweep(dir);
  runner.start(record(4));
  runner.stop({ forced: false, epoch: 4 });
  await eventually("the stop", () => told.some((line) => line.startsWith("stopped")));
  assert.equal(told[0], "command:web: old is down");
  await sweep;
});

withDirectory("an unstoppable leftover does not block the start forever", async (dir) => {
  // Breaks when the start times out during the cleanup. If a status always reports running, no
  // node would ever start the group.
  const times = { startTimeout: 1_500, stopTimeout: 1_000, start: sh("echo up") };
  const { runner, told } = stage([
    { ...leftover(dir, "sleep 1000"), ...times } as ResourceConfig,
  ]);
  const sweep = runner.sweep(dir);
  runner.start(record(4));
  await eventually("the start", () => told.length > 2);
  assert.deepEqual(told.slice(1), ["command:web: up", "started 4"]);
  assert.match(
    (await sweep).failed.join(),
    /^command:web: .* was killed after \d+\.\d s/,
  );
});

withDirectory("a pause of the agent does not count towards the timeout of a start", async () => {
  // Breaks when a hypervisor's snapshot bans the node on which a group is starting.
  using _pauses = watchPauses();
  const promoted = Promise.withResolvers<void>();
  const { runner, told } = stage([{ ...VOLUME, startTimeout: 1000 }], {
    promote: () => promoted.promise,
  });
  runner.start(record(1));
  standStill(1100);
  setTimeout(promoted.resolve, 10);
  await eventually("the end of the start", () => told.length > 0);
  runner.close();
  assert.deepEqual(told, ["started 1"]);
});

withDirectory("new settings of supervision take effect without a restart", async (dir) => {
  const status = sh(`[ -e ${dir}/on ] || exit 3; [ ! -e ${dir}/hangs ] || sleep 600`);
  const slow = { monitorInterval: 600_000, monitorTimeout: 600_000, restarts: 5 };
  const service = {
    ...speaker("one", { start: `echo >>${dir}/on`, stop: `mv ${dir}/on ${dir}/off` }),
    status,
    ...slow,
  };
  const { runner, told } = stage([service]);
  runner.start(record(1));
  await eventually("the start", () => told.includes("started 1"));
  Deno.writeTextFileSync(`${dir}/hangs`, "");
  const resources: readonly ResourceConfig[] = [{
    ...service,
    monitorInterval: 10,
    monitorTimeout: 100,
    restarts: 0,
  }];
  runner.follow({ name: "web", resources } as GroupConfig);
  await eventually("the failed check", () => told.some((line) => line.startsWith("failed:")));
  assert.throws(() => Deno.statSync(`${dir}/off`), Deno.errors.NotFound);
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  runner.close();
});
