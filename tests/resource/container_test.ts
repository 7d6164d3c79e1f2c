/**
 * Tests container resources with a fake engine command. The lab tests them with Debian's podman.
 */
import assert from "node:assert/strict";
import type { ContainerResource, GroupConfig } from "../../src/config/types.ts";
import { ContainerKind } from "../../src/resource/kinds/container.ts";
import { findingsOf } from "./checks.ts";
import { healthCheckTime } from "../../src/resource/kinds/container_engine.ts";
import { forRunner } from "../../src/resource/runner/resource.ts";
import { Child } from "../../src/resource/process/child.ts";
import { MissingPrerequisite } from "../../src/resource/process/prerequisite_watch.ts";
import {
  eventually,
  lives,
  never,
  numberIn,
  testContext,
  TIMES,
  withDirectory,
} from "./fixtures.ts";
import { GuardedGroup, installLauncher } from "./guarded_group.ts";

const ID = "0123456789abcdef";

/**
 * Writes a fake engine with these shell `case` branches. In them, `is STATUS PID RESTART HEALTH`
 * answers an inspection.
 */
function engine(dir: string, cases: string): ContainerResource {
  const text = `#!/bin/sh\ncd ${dir}\nis() { echo "${ID} $1 $2 0 restart=$3 health=$4"; }\n` +
    `[ $1 = container ] || echo "$*" >>calls\ncase $1 in ${cases} esac\n`;
  Deno.writeTextFileSync(`${dir}/engine`, text, { mode: 0o755 });
  return { kind: "container", id: "container:web", ...TIMES, name: "web", engine: `${dir}/engine` };
}

/**
 * Starts a fake container process outside the group, whose parent has `argument` in its command
 * line.
 */
function shim(dir: string, argument: string): Deno.ChildProcess {
  const args = ["-c", `sleep 60 & echo $! >${dir}/pid; wait`, argument];
  return new Deno.Command("sh", { args, stdout: "null", stderr: "null" }).spawn();
}

withDirectory(
  "a container's start waits until it is healthy, and its stop passes a timeout to the engine",
  async (dir) => {
    const config = engine(
      dir,
      `start) touch up ;; stop) rm up ;; container) if [ ! -e up ]; then is created 0
      elif mkdir asked; then is running 0 no starting; else echo well >>calls; is running 0 no healthy; fi ;;`,
    );
    const kind = new ContainerKind(config, testContext());
    await kind.start(never());
    await kind.stop(never(), false);
    assert.equal(Deno.readTextFileSync(`${dir}/calls`), "start web\nwell\nstop -t 4 web\n");
  },
);

withDirectory(
  "the default start timeout grows by the schedule of the health check",
  async (dir) => {
    const answering = (json: string) => engine(dir, `*) echo '${json}' ;;`);
    const cases: [string, number][] = [
      ['{"Test":["CMD","true"]}', 180_000],
      ['{"Interval":2e9,"Timeout":1e9,"Retries":2,"StartPeriod":60e9}', 66_000],
      ['{"Test":["CMD","cut off', 180_000],
    ];
    for (const [json, time] of cases) {
      assert.equal(await healthCheckTime(answering(json), never()), time);
    }
    const config = engine(
      dir,
      `container) case $4 in *json*) echo '{"Interval":60e9}' ;; *) is running 0 no $(cat health)
      echo healthy >health ;; esac ;;`,
    );
    const resources = [config, { ...config, startTimeout: 30_000 }];
    const kinds = resources.map((each) => new ContainerKind(each, testContext()));
    const slots = forRunner({ resources } as unknown as GroupConfig, kinds, {});
    assert.deepEqual(slots.map(({ startTimeout }) => startTimeout), [5_000, 930_000]);
    await Deno.writeTextFile(`${dir}/health`, "starting");
    await kinds[1]!.start(never());
  },
);

withDirectory("the health of a container is read from Podman 3", async (dir) => {
  const error = "Error: template: inspect:1:1: executing at .State.Health: can't evaluate field " +
    "Health in type *define.InspectContainerState";
  const config = engine(
    dir,
    `*) case $4 in *State.Healthcheck*) is running 0 no unhealthy ;;
      *) echo "${error}" >&2; exit 125 ;; esac ;;`,
  );
  const { reason } = await new ContainerKind(config, testContext()).monitor(never());
  assert.match(reason!, /web is unhealthy/);
});

withDirectory(
  "an unusable container or engine is reported as a missing prerequisite, and does not block a stop",
  async (dir) => {
    for (
      const [answer, why] of [
        [
          "echo Error: No such container: web >&2; exit 1",
          /container web does not exist\. Create it with .* create/,
        ],
        ["is exited 0 always", /has --restart=always, .* --restart=no/],
        ["echo Cannot connect >&2; exit 1", /state from its engine: .*Cannot connect/],
      ] as const
    ) {
      const config = engine(dir, `*) ${answer} ;;`);
      const kind = new ContainerKind(config, testContext());
      assert.match((await findingsOf(config)).join(), why);
      await assert.rejects(kind.start(never()), MissingPrerequisite);
      await assert.rejects(kind.ready(never()), why);
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
    }
  },
);

// Breaks when a pid reported by a remote container engine is mistaken for a local process.
withDirectory(
  "if the engine fails, a forced stop kills the container's process but never an unrelated one",
  async (dir, ends) => {
    for (const isOurs of [true, false]) {
      await using _parent = shim(dir, isOurs ? ID : "another");
      const pid = ends(await numberIn(`${dir}/pid`));
      const config = engine(dir, `*) [ -e pid ] && is running ${pid} ;;`);
      const kind = new ContainerKind(config, testContext());
      await kind.start(never());
      await Deno.remove(`${dir}/pid`);
      assert.equal(await kind.stop(never(), true).then(() => true, () => false), isOurs);
      assert.equal(lives(pid), !isOurs);
    }
  },
);

withDirectory(
  "a container that its engine no longer knows has not stopped, even for a restarted agent",
  async (dir, ends) => {
    await using _parent = shim(dir, ID);
    const pid = ends(await numberIn(`${dir}/pid`));
    const config = engine(
      dir,
      `*) [ -e pid ] || { echo Error: No such container >&2; exit 1; }; is running ${pid} ;;`,
    );
    const [starter, successor] = [0, 1].map(() =>
      new ContainerKind(config, testContext({ runtimeDir: dir }))
    );
    await starter!.start(never());
    await Deno.remove(`${dir}/pid`);
    await assert.rejects(starter!.stop(never(), false), /has not stopped pid/);
    assert.equal((await successor!.leftover(never())).state, "running");
    await successor!.stop(never(), true);
    assert.equal(lives(pid), false);
  },
);

// Breaks when a container whose conmon was killed counts as running, or blocks its group.
withDirectory(
  "a container is dead once its init process has exited, whatever the engine reports",
  async (dir, ends) => {
    const parent = shim(dir, ID);
    const pid = ends(await numberIn(`${dir}/pid`));
    const kind = new ContainerKind(engine(dir, `container) is running ${pid} ;;`), testContext());
    await kind.start(never());
    Deno.kill(pid, "SIGKILL");
    await parent.status;
    assert.match((await kind.monitor(never())).reason!, /web is dead/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    await assert.rejects(kind.start(never()), /web is dead/);
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
  },
);

withDirectory(
  "the engine's helper processes do not inherit the group's marker variables",
  async (dir) => {
    const config = engine(dir, "start) env >up ;; *) [ -e up ] && is running 0 || is created 0 ;;");
    const kind = new ContainerKind(config, { ...testContext(), instance: dir });
    await kind.start(never());
    await kind.stop(never(), false).catch(() => {});
    const environment = Deno.readTextFileSync(`${dir}/up`);
    assert.match(environment, /^INVOCATION_ID=$/m);
    assert.doesNotMatch(environment, /BASCULE_INSTANCE/);
  },
);

withDirectory("the guard freezes and ends a container that a daemon runs", async (dir, ends) => {
  await installLauncher(dir);
  await using _parent = shim(dir, ID);
  const pid = ends(await numberIn(`${dir}/pid`));
  const config = engine(
    dir,
    `start) touch up ;;
    container) [ -e up -a -e /proc/${pid}/cwd ] && is running ${pid} || is exited 0 ;;`,
  );
  const group = new GuardedGroup(dir, [config]);
  await group.start();
  group.lease(false);
  await eventually(
    "it is frozen",
    () => Deno.readTextFileSync(`/proc/${pid}/stat`).includes(") T "),
  );
  group.guard.stopping(true);
  await eventually("it has stopped", () => !lives(pid));
  await group.stop(true);
  group.runner.close();
  await group.guard.gone();
}, { needs: ["cc"] });

withDirectory("a failed container is explained by the output of its last run", async (dir) => {
  const config = engine(dir, `logs) echo "fatal: db://a:b@c" >&2 ;; container) is exited 0 ;;`);
  // The resource does not wait for a command that it kills, but the kill must not outlast the test.
  await using kills = new AsyncDisposableStack();
  const { kill } = Child.prototype;
  kills.defer(() => void (Child.prototype.kill = kill));
  Child.prototype.kill = function () {
    return kills.adopt(kill.call(this), (killed) => killed);
  };
  const lines = new Set<string>();
  const context = testContext({ printed: (_, line) => void lines.add(line) });
  const kind = new ContainerKind(config, context);
  await assert.rejects(kind.start(never()), /is exited/);
  // A loaded machine can miss the time limit.
  for (let left = 20; lines.size === 0 && left > 0; left--) await kind.monitor(never());
  assert.deepEqual([...lines], ["fatal: db://…@c"]);
  assert.match(Deno.readTextFileSync(`${dir}/calls`), /^logs --tail 30 --since \S+Z web$/m);

  lines.clear();
  for (const fault of ["echo late; sleep 30", "echo no log driver; exit 1"]) {
    engine(dir, `logs) ${fault} ;; container) is exited 0 ;;`);
    assert.equal((await kind.monitor(never())).state, "stopped");
  }
  assert.deepEqual([...lines], []);
});
