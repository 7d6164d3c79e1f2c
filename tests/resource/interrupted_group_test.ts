/** An agent dies at each step of a group, and the next one adopts that group. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import type { CommandResource, GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import type { ResourceContext, ResourceKind } from "../../src/resource/kind.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import type { ChangingGroup } from "../../src/resource/runner/adoption.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import { endFormerCommands } from "../../src/resource/mount/former_commands.ts";
import { crashFailure } from "../../src/resource/guard/crash_loop.ts";
import { RunningResources } from "../../src/resource/runner/running_resources.ts";
import {
  eventually,
  lives,
  never,
  numberIn,
  sh,
  testContext,
  TIMES,
  withDirectory,
} from "./fixtures.ts";
import { record, stage } from "./runner_stage.ts";

const LIMITS = { ...TIMES, monitorInterval: 0, restarts: 1 };
const service = (id: string) => ({ kind: "command", id, ...LIMITS, start: [], stop: [] });
const MOUNT = { kind: "mount", id: "mount", ...LIMITS, path: "/nonexistent", device: "/dev/null" };
const RESOURCES = [
  { kind: "attachment", id: "volume", ...LIMITS, volume: "data" },
  MOUNT,
  service("db"),
  service("web"),
] as ResourceConfig[];

/** One agent process. Each start and stop of its fake resources lasts until `finish`. */
class Agent {
  readonly runner: GroupRunner;
  /** The starts, stops and failed devices, and the reports to the cluster core. */
  readonly told: string[] = [];
  /** What the next agent process would find. */
  left: Partial<ChangingGroup> | undefined;
  readonly contexts = new Map<string, ResourceContext>();
  /** The resource whose starts fail. */
  broken = "";
  #pending: (() => void) | null = null;

  /** @param running the resources that run on the machine, which outlive an agent */
  constructor(readonly running = new Set<string>(), readonly resources = RESOURCES) {
    const context = { node: "a", log() {}, output() {}, volumes: () => assert.fail() };
    const tell = (text: string) => () => void this.told.push(text);
    const group: Partial<GroupConfig> = { name: "files@a", resources };
    this.runner = new GroupRunner(group as GroupConfig, context, {
      started: tell("started"),
      startFailed: (epoch) => {
        this.told.push("startFailed");
        this.runner.stop({ forced: false, epoch });
      },
      failed: tell("failed"),
      stopped: (_, clean) => this.told.push(clean ? "stopped" : "stopped uncleanly"),
      failureResolved() {},
      note() {},
      steady: (epoch, _, changing) => this.left = epoch > 0 ? { epoch } : changing,
    }, (config, own) => this.#create(config.id, own) as never);
  }

  /** Completes the operation in progress. */
  async finish(): Promise<void> {
    await eventually("an operation", () => this.#pending !== null);
    const complete = this.#pending!;
    this.#pending = null;
    complete();
    await eventually("the next step", () => this.#pending !== null || this.#isAtRest);
    await setImmediate();
  }

  async finishAll(): Promise<void> {
    do await this.finish(); while (this.#pending !== null);
  }

  /** Ends this process without any cleanup, and lets a new one begin the adoption. */
  crash(): Agent {
    const standings = this.left?.standings;
    assert.ok(this.left?.epoch, `the group cannot be adopted after ${this.told.at(-1)}`);
    this.runner.close();
    const next = new Agent(this.running, this.resources);
    next.runner.start(record(this.left.epoch + 1), { adopts: true, standings });
    return next;
  }

  get #isAtRest(): boolean {
    return this.runner.resources().every(({ state }) => !/^(starting|stopping)$/.test(state));
  }

  #create(id: string, context: ResourceContext): ResourceKind {
    this.contexts.set(id, context);
    const perform = (action: string, change: () => unknown) => {
      this.told.push(`${action} ${id}`);
      return new Promise((resolve) => this.#pending = () => resolve(change()));
    };
    return {
      start: async () => {
        await perform(this.running.has(id) ? "adopt" : "start", () => this.running.add(id));
        if (id === this.broken) throw new Error("it is broken");
      },
      stop: () => perform("stop", () => this.running.delete(id)).then(() => ({ clean: true })),
      monitor: () => Promise.resolve({ state: this.running.has(id) ? "running" : "stopped" }),
      fail: () => void this.told.push(`fail ${id}`),
    };
  }
}

/** Returns an agent that has completed so many operations since the start of its group. */
async function startedFor(steps: number, resources = RESOURCES): Promise<Agent> {
  const agent = new Agent(undefined, resources);
  agent.runner.start(record(1));
  for (let step = 0; step < steps; step++) await agent.finish();
  return agent;
}

async function outcomeOf(agent: Agent): Promise<string> {
  await agent.finishAll().finally(() => agent.runner.close());
  return agent.told.join(", ");
}

Deno.test("after a crash during a start, only the interrupted resource is stopped", async () => {
  const expected = [
    "adopt volume, stop mount, start mount, start db, start web, started",
    "adopt volume, adopt mount, stop db, start db, start web, started",
    "adopt volume, adopt mount, adopt db, stop web, start web, started",
    "adopt volume, adopt mount, adopt db, adopt web, started",
  ];
  for (const [nth, outcome] of expected.entries()) {
    assert.equal(await outcomeOf((await startedFor(nth + 1)).crash()), outcome);
  }
});

Deno.test("a crash at any step of a restart keeps the mount and fails nothing", async () => {
  for (const steps of [0, 1, 2, 3]) {
    const agent = await startedFor(4);
    agent.running.delete("db");
    agent.contexts.get("db")!.died!("it exited");
    for (let step = 0; step < steps; step++) await agent.finish();
    const outcome = await outcomeOf(agent.crash());
    assert.match(outcome, /^adopt volume, adopt mount, .*start web, started$/);
    assert.doesNotMatch(outcome, /stop mount|fail/);
    assert.equal(agent.running.size, 4);
  }
});

Deno.test("a stop that a crash has interrupted continues once the volume is back", async () => {
  // Breaks when the stop disconnects the device, which loses cached writes.
  for (const steps of [0, 1, 2]) {
    const agent = await startedFor(4);
    agent.runner.stop({ forced: false, epoch: 1 });
    for (let step = 0; step < steps; step++) await agent.finish();
    const next = agent.crash();
    next.runner.stop({ forced: false, epoch: 2 });
    const outcome = await outcomeOf(next);
    assert.match(outcome, /^adopt volume, .*stop mount, stop volume, stopped$/);
    assert.doesNotMatch(outcome, /fail|start /);
    assert.equal(agent.running.size, 0);
  }
});

Deno.test("a second crash during the adoption still finds the interrupted resource", async () => {
  for (const steps of [0, 1, 2, 3]) {
    const second = (await startedFor(3)).crash();
    for (let step = 0; step < steps; step++) await second.finish();
    assert.equal(second.runner.isSteady, false);
    assert.match(await outcomeOf(second.crash()), /adopt db, stop web, start web, started$/);
  }
});

Deno.test("the failure of another resource during an adoption disconnects no device", async () => {
  const helper = { ...service("helper"), restarts: 0 } as ResourceConfig;
  const first = await startedFor(5, [helper, ...RESOURCES]);
  first.running.delete("helper");
  const other = { ...RESOURCES[0]!, id: "other" };
  const second = (await startedFor(3, [...RESOURCES, other])).crash();
  second.broken = "other";
  for (const outcome of [await outcomeOf(first.crash()), await outcomeOf(second)]) {
    assert.match(outcome, /startFailed, .*stop mount, stop volume, .*stopped$/);
    assert.doesNotMatch(outcome, /fail /);
  }
});

Deno.test("a volume that cannot be adopted has its device disconnected", async () => {
  const other = { ...RESOURCES[0]!, id: "other" };
  const agent = (await startedFor(5, [...RESOURCES, other])).crash();
  agent.broken = "volume";
  const outcome = await outcomeOf(agent);
  assert.match(outcome, /^adopt volume, startFailed, fail volume, .*stopped$/);
  assert.doesNotMatch(outcome, /adopt other/, "a disconnected device was attached again");
});

withDirectory(
  "an interrupted stop is killed, and may fail when it is repeated",
  async (dir, ends) => {
    // Breaks when the old command stops the new service, or the failed stop resets the node.
    const stop = sh(`rmdir ${dir}/up && echo $$ >${dir}/pid && sleep 60; exit 1`);
    const config = { ...service("command:rule"), start: sh(`mkdir ${dir}/up`), stop };
    const context = { runtimeDir: dir, instance: dir };
    const old = new CommandKind(config as CommandResource, testContext(context));
    await old.start(never());
    const cut = assert.rejects(old.stop(never(), false));
    const pid = ends(await numberIn(`${dir}/pid`));
    const { runner, told } = stage([config as CommandResource], {}, context);
    runner.start(record(2), { adopts: true, standings: ["interrupted"] });
    await eventually("the start", () => told.includes("started 2")).finally(() => runner.close());
    await cut;
    assert.ok(!lives(pid) && existsSync(`${dir}/up`));
    assert.match(told.join("\n"), /but the previous agent process may have stopped it already/);
  },
);

withDirectory("an interrupted start is killed, and its failed stop counts", async (dir, ends) => {
  const start = sh(`echo $$ >${dir}/pid; exec sleep 60`);
  const config = { ...service("command:rule"), start, stop: sh("exit 1") } as CommandResource;
  const context = testContext({ runtimeDir: dir, instance: dir });
  const cut = assert.rejects(new CommandKind(config, context).start(never()));
  const pid = ends(await numberIn(`${dir}/pid`));
  const next = new CommandKind(config, context);
  next.inherit();
  await assert.rejects(next.stop(never(), true), /exited with code 1/);
  assert.ok(!lives(pid));
  await cut;
});

withDirectory(
  "the stop of an interrupted mount outlasts the former commands",
  async (dir, ends) => {
    // Breaks when a mount(8) of the previous agent completes after the group has been released.
    const env = { BASCULE_RESOURCE: "mount", BASCULE_INSTANCE: dir };
    const child = new Deno.Command("sleep", { args: ["60"], env }).spawn();
    const end = (isMounted: boolean, signal: AbortSignal, forced = false) =>
      endFormerCommands(
        "mount",
        { instance: dir },
        () => Promise.resolve(isMounted),
        signal,
        forced,
      );
    ends(child.pid);
    await assert.rejects(end(false, AbortSignal.abort()), /is still running/);
    await end(true, never(), true);
    assert.ok(lives(child.pid), "the daemon of a FUSE mount was killed");
    await end(false, never(), true);
    assert.equal((await child.status).signal, "SIGKILL");
  },
);

Deno.test("a forced stop or a lost lease ends the wait for the volume", async () => {
  const causes = [
    (runner: GroupRunner) => runner.stop({ forced: true, epoch: 2 }),
    (runner: GroupRunner) => runner.suspend(),
  ];
  for (const cause of causes) {
    const { runner, told } = (await startedFor(4)).crash();
    runner.stop({ forced: false, epoch: 2 });
    assert.ok(!told.includes("fail volume"));
    cause(runner);
    runner.close();
    assert.ok(told.includes("fail volume"));
  }
});

Deno.test("an interrupted promotion is repeated, and an unprobed address is not adopted", async () => {
  const first = ["volume", "ip"].map((kind) => ({ ...RESOURCES[0]!, kind, id: kind }));
  const resources = [...first, service("db")] as ResourceConfig[];
  const expected = [["left", "stopped", "stopped"], ["left", "stopped", "stopped"]];
  for (const [steps, standings] of expected.entries()) {
    const { runner, left } = await startedFor(steps, resources);
    runner.close();
    assert.deepEqual(left?.standings, standings);
  }
});

Deno.test("no resource starts while a stop waits for the volume", async () => {
  const agent = await startedFor(1, [{ ...RESOURCES[0]!, kind: "volume" }, service("db")] as never);
  agent.runner.stop({ forced: false, epoch: 1 });
  for (let step = 0; step < 2; step++) await agent.finish();
  const next = agent.crash();
  next.runner.stop({ forced: false, epoch: 2 });
  assert.equal(await outcomeOf(next), "adopt volume, stop volume, stopped");
});

Deno.test("a group is not adoptable after a stop, during a forced one, or in a resync", async () => {
  const [stopped, forced] = [await startedFor(4), await startedFor(4)];
  stopped.runner.stop({ forced: false, epoch: 1 });
  await stopped.finishAll();
  forced.runner.stop({ forced: true, epoch: 1 });
  const [resync, bare] = [{}, { bare: true } as const].map((more) => {
    const agent = new Agent(undefined, [{ ...RESOURCES[0]!, kind: "volume" }, MOUNT] as never);
    agent.runner.start({ ...record(1), ...more }, { part: ["data"] });
    return agent;
  });
  const agents = [stopped, forced, resync!, bare!];
  for (const { runner } of agents) runner.close();
  assert.deepEqual(agents.map(({ left }) => left?.epoch), [undefined, undefined, undefined, 1]);
});

Deno.test("only a repeated crash during a start or a stop fails a group that can move", () => {
  const cases = [[2, true, 2], [1, true, 2], [3, false, 2], [3, true, 1]] as const;
  const fails = cases.map(([deaths, isChanging, nodes]) =>
    crashFailure(deaths, isChanging, ["a", "b"].slice(0, nodes)) !== null
  );
  assert.deepEqual(fails, [true, false, false, false]);
});

withDirectory("the file of the running resources follows each change of their states", (dir) => {
  const [file, now] = [new RunningResources(dir, "web"), { resources: RESOURCES, textHash: "1" }];
  for (const standings of [["left", "interrupted"], ["left", "left"], undefined] as const) {
    assert.ok(file.write(RESOURCES, now, standings));
    assert.deepEqual(new RunningResources(dir, "web").readStandings(), standings);
  }
  return Promise.resolve();
});
