/**
 * One node with a real engine, a real guard and a systemd of its own.
 *
 * Usage: with_systemd.sh deno run -A scenarios.ts ENGINE PATTERN [COMPOSE-PROGRAM]
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { ComposeResource, ResourceConfig } from "../../../src/config/types.ts";
import { pause, withTimeout } from "../../../src/os/process/timers.ts";
import { ComposeKind } from "../../../src/resource/compose/compose.ts";
import { findingsOf, missingPrerequisite } from "../checks.ts";
import { must, run } from "../../e2e/network.ts";
import { lives, never, testContext, TIMES } from "../fixtures.ts";
import { GuardedGroup, guardsOf, installLauncher } from "../guarded_group.ts";
import { lostContainers } from "./lost_containers.ts";
import { assertKilledAfterSaving, createSilent } from "./silent_container.ts";
import { logOf, until, writeStack } from "./stack.ts";

const [engine = "", pattern = "", program] = Deno.args;
const DIR = "/run/shop";
const CONFIG: ComposeResource = {
  ...TIMES,
  kind: "compose",
  id: "compose:shop",
  name: "shop",
  files: [`${DIR}/compose.yaml`],
  engine,
  ...(program && { command: [program] }),
  startTimeout: 170_000,
  stopTimeout: 60_000,
  monitorTimeout: 30_000,
  monitorInterval: 600_000,
};
const UP = `${program ?? `${engine}-compose`} -p shop -f ${DIR}/compose.yaml up -d`;

const sh = (script: string) => must(["sh", "-ec", script], 170_000);
/** `inspect` fails if there is no container, or if one was removed after it was listed. */
const inspect = async (field: string) =>
  (await sh(`${engine} inspect -f '{{${field}}}' $(${engine} ps -aq) || :`)).match(/\S+/g) ?? [];
const pids = async () => (await inspect(".State.Pid")).map(Number).filter(lives);
const newKind = (context = testContext({ runtimeDir: DIR })) => new ComposeKind(CONFIG, context);
const hears = async (group: GuardedGroup, start: string) => {
  await until(start, () => group.said.some((it) => it.startsWith(start) || /^failed/.test(it)));
  return await group.waitFor(start);
};

async function startGroup(resource: ResourceConfig = CONFIG): Promise<GuardedGroup> {
  const group = new GuardedGroup(DIR, [resource], 600_000);
  group.lease(true);
  group.runner.start({ version: 1, epoch: 7, owner: null, volumes: {} });
  await hears(group, "started");
  return group;
}

/** Lets the lease expire and the guard fire, while the agent does nothing else. */
async function loseLease(group: GuardedGroup): Promise<void> {
  const all = await pids();
  assert.notDeepEqual(all, []);
  group.runner.close();
  group.guard.lease(0);
  const isFrozen = (pid: number) => Deno.readTextFileSync(`/proc/${pid}/cgroup`).includes("frozen");
  await until("the containers are frozen", () => all.every(isFrozen));
  group.guard.stopping(true);
  await group.guard.gone();
  await until("the containers have ended", () => !all.some(lives));
}

/** Asserts that a start fails if the engine carries it out after the guard has exited. */
async function assertLateStartFails(): Promise<void> {
  await until("the engine knows", async () => await sh(`${engine} ps -q`) === "");
  assert.notEqual((await run([engine, "start", ...await inspect(".ID")])).code, 0);
  assert.deepEqual(await pids(), []);
}

/**
 * Simulates a reboot: removes the start blocks in /run, and lets the engine apply restart policies.
 */
async function bootEngine(): Promise<void> {
  await sh("rm -rf /run/systemd/system/*.scope.d");
  await sh(
    engine === "docker"
      ? "systemctl restart docker"
      : "podman start --all --filter restart-policy=always",
  );
}

async function withDaemonSettings(settings: object, body: () => Promise<void>): Promise<void> {
  await sh(`echo '${JSON.stringify(settings)}' >/etc/docker/daemon.json; systemctl restart docker`);
  await body();
  await sh("echo {} >/etc/docker/daemon.json; systemctl restart docker");
}

/** Breaks when a start that Docker carries out after the guard has exited keeps running. */
async function assertLateStartEnds(resource: ResourceConfig): Promise<void> {
  const script = `[ $1 != start -o -e ${DIR}/asked ] || { echo $2 >${DIR}/asked; exec sleep 600; }`;
  Deno.writeTextFileSync(`${DIR}/docker`, `#!/bin/sh\n${script}\nexec docker "$@"`, {
    mode: 0o755,
  });
  const delayed = { ...resource, engine: `${DIR}/docker` };
  const group = new GuardedGroup(DIR, [delayed], 600_000);
  group.lease(true);
  group.runner.start({ version: 1, epoch: 7, owner: null, volumes: {} });
  await until("the start is requested", () => existsSync(`${DIR}/asked`));
  group.runner.close();
  group.guard.lease(0);
  group.guard.stopping(true);
  await group.guard.gone();
  await sh(`docker start $(cat ${DIR}/asked) || true`);
  await until("the container has ended", async () => await sh("docker ps -q") === "");

  const next = await startGroup(delayed);
  await until("only the new guard is left", () => guardsOf(DIR).length === 1);
  next.runner.stop({ epoch: 7, forced: true });
  await hears(next, "stopped");
  await next.guard.gone();
  assert.deepEqual(guardsOf(DIR), []);
}

const CGROUPFS = { "exec-opts": ["native.cgroupdriver=cgroupfs"] };

const COMMON: Record<string, () => Promise<void>> = {
  ...lostContainers(CONFIG, DIR),
  async "the stack ends with the lease, and neither a late start nor a boot revives it"() {
    const group = await startGroup();
    assert.deepEqual([...new Set(logOf(DIR))], ["db a", "web a"]);
    await loseLease(group);
    await assertLateStartFails();
    await bootEngine();
    assert.deepEqual(await pids(), []);
  },

  async "the stack starts after its network was pruned and a service was renamed"() {
    const idle = { image: "localhost/shop:1", command: ["sleep", "600"] };
    for (const name of ["first", "second"]) {
      const services = {
        db: { ...idle, volumes: ["/data"] },
        [name]: { ...idle, container_name: "front" },
      };
      Deno.writeTextFileSync(`${DIR}/compose.yaml`, JSON.stringify({ services }));
      const kind = newKind();
      await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
      assert.equal((await pids()).length, 2);
      await kind.stop(never(), true);
      await sh(`${engine} network prune --force`);
    }
    // Breaks when a restart on the same node loses the data in an anonymous volume.
    if (engine === "docker") assert.match(await sh("docker volume ls -q"), /^\w+\s*$/);
  },

  async "a late start of a single container is refused too"() {
    await sh(`${engine} create --name one --network none localhost/shop:1 sleep 600`);
    await loseLease(await startGroup({ ...CONFIG, kind: "container", name: "one" }));
    await assertLateStartFails();
  },

  async "a silent container is killed only when it has stopped working"() {
    const group = await startGroup({ ...CONFIG, ...await createSilent(engine, DIR) });
    await assertKilledAfterSaving(DIR, await pids());
    group.runner.stop({ epoch: 7, forced: true });
    await hears(group, "stopped");
  },

  async "the stack continues when the lease returns, and stops in reverse order"() {
    const policy = { restart_policy: { condition: "on-failure", max_attempts: 3 } };
    writeStack(DIR, { web: { deploy: policy, pull_policy: "always", cgroup_parent: "a-b.slice" } });
    const group = await startGroup();
    const before = await pids();
    group.lease(false);
    const cgroups = () => before.map((pid) => Deno.readTextFileSync(`/proc/${pid}/cgroup`));
    await until("both are frozen", () => cgroups().every((text) => text.includes("frozen")));
    await pause(2_000);
    Deno.truncateSync(`${DIR}/log`);
    await pause(1_000);
    assert.deepEqual(logOf(DIR), []);
    group.lease(true);
    await until("both write again", () => new Set(logOf(DIR)).size === 2);
    assert.deepEqual(await pids(), before);
    group.runner.stop({ epoch: 7, forced: false });
    assert.equal(await hears(group, "stopped"), "stopped clean");
    const stops = logOf(DIR).filter((line) => line.includes("stopped"));
    assert.deepEqual(stops, ["web stopped a", "db stopped a"]);
    assert.doesNotMatch(await sh("ls /run/systemd/system"), /scope/);
  },

  async "a start runs one-shot services, injects secrets and retries an early exit"() {
    const once = "test -e /shared/tried && exec sh /shared/service web; : >/shared/tried; exit 1";
    writeStack(DIR, {
      web: {
        depends_on: { job: { condition: "service_completed_successfully" } },
        command: ["sh", "-c", `cat /run/secrets/word >>/shared/log; ${once}`],
        secrets: ["word"],
      },
      others: { job: { command: ["sh", "-c", "sleep 1; echo job >>/shared/log"], restart: "no" } },
      top: { secrets: { word: { file: "/run/node" } } },
    });
    const kind = newKind();
    await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
    assert.deepEqual([...new Set(logOf(DIR))].filter((it) => it !== "db a"), ["job", "a", "web a"]);
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    await kind.stop(never(), true);
  },

  async "a restarted agent adopts the stack, and notices an unhealthy or dead container"() {
    await new ComposeKind({ ...CONFIG, monitorInterval: 0 }, testContext({ runtimeDir: DIR }))
      .start(never());
    const [before, context] = [await pids(), testContext({ runtimeDir: DIR })];
    const kind = newKind(context);
    await sh(`echo '[' >${DIR}/compose.yaml`);
    await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
    assert.deepEqual(await pids(), before);
    await sh(`touch ${DIR}/sick`);
    const reason = async () => (await kind.monitor(never())).reason ?? "";
    await until("db is unhealthy", async () => /db.1 is unhealthy/.test(await reason()), 1_000);
    await sh(`rm ${DIR}/sick`);
    await until("db is healthy", async () => await reason() === "", 1_000);
    Deno.kill(before[0]!, "SIGKILL");
    await until("the exit is noticed", () => context.deaths.length > 0);
    assert.match(context.deaths[0]!, /has exited with code 137|has no process/);
    await kind.stop(never(), false);
  },

  async "a start fails if a container is unhealthy"() {
    await sh(`touch ${DIR}/sick`);
    const lines: string[] = [];
    const kind = newKind(testContext({ runtimeDir: DIR, printed: (_, it) => void lines.push(it) }));
    // A loaded machine can miss the time limit for the output.
    await until("the output is collected", async () => {
      await assert.rejects(kind.start(never()), /db.1 is unhealthy. For details, run/);
      return lines.includes("fatal: db is sick");
    });
    assert.ok(!logOf(DIR).includes("web a"));
  },

  async "missing images and networks are found in advance, and local data is reported"() {
    assert.equal(await missingPrerequisite([CONFIG], "a"), null);
    const refusal = () => newKind().preflight([], never());
    writeStack(DIR, { web: { image: "localhost/shop:2" } });
    await assert.rejects(refusal, /image localhost\/shop:2 is missing. Run ".* pull /);
    const top = { networks: { default: {}, proxy: { external: true } } };
    writeStack(DIR, { web: { networks: ["proxy"] }, top });
    await assert.rejects(refusal, /external network proxy is missing/);
    writeStack(DIR, { web: { volumes: ["data:/data"] }, top: { volumes: { data: {} } } });
    assert.match(
      (await findingsOf(CONFIG)).join(),
      /^the named volume shop_data is not replicated/,
    );
    await sh(`${engine} import -c 'VOLUME /ledger' /run/image.tar localhost/declares:1`);
    await sh(`${engine} volume create shop_old`);
    writeStack(DIR, {
      web: { image: "localhost/declares:1", volumes: ["../../opt:/a", "/srv:/b:ro", "old:/c"] },
      top: { volumes: { old: { driver_opts: { type: "none", o: "bind", device: DIR } } } },
    });
    const found = (await findingsOf(CONFIG)).toSorted().join("\n");
    assert.match(
      found,
      /^\/opt is not .*\nan anonymous .*\/ledger.*\n.*shop_old.* existing volume.*$/,
    );
    await sh(`${engine} create --name one -v /opt:/a -v /srv:/b:ro localhost/declares:1 sh`);
    const single = await findingsOf({ ...CONFIG, kind: "container", name: "one" });
    assert.match(single.toSorted().join("\n"), /^\/opt is not .*\nan anonymous .*\/ledger.*$/);
    await sh(`echo '[' >${DIR}/compose.yaml`);
    await assert.rejects(refusal, /cannot read \/run\/shop\/compose.yaml: /);
  },

  async "a stack that was started by hand is reported, and stays down after its stop"() {
    await sh(UP);
    const kind = newKind(testContext({ runtimeDir: DIR, runsElsewhere: () => true }));
    await assert.rejects(kind.preflight([], never()), /is running although the group is active/);
    await sh(`${engine} stop $(${engine} ps -q)`);
    await assert.rejects(kind.preflight([], never()), /restart policy "always"/);
    assert.equal((await kind.leftover(never())).state, "failed");
    await kind.stop(never(), false);
    await bootEngine();
    assert.deepEqual(await kind.leftover(never()), { state: "stopped" });
  },
};

const DOCKER: typeof COMMON = {
  async "the forecast knows that the network of a single container was pruned"() {
    const refusal = () => missingPrerequisite([{ ...CONFIG, kind: "container", name: "one" }], "a");
    const isRefused = async () => /network own of container one/.test(await refusal() ?? "");
    await sh("docker network create own");
    await sh("docker create --name one --network own localhost/shop:1 sleep 0");
    await sh("docker network prune --force");
    await until("the missing network is reported", isRefused);
    await sh("docker network create own && docker start --attach one");
    assert.equal(await refusal(), null);
    await sh("docker network prune --force; docker network create own; ! docker start one");
    await until("the replaced network is reported", isRefused);
    await sh("docker network rm own");
  },

  async "a network whose options have changed is replaced"() {
    const volumes = new Set<string>();
    const others = { keeper: { command: ["sleep", "600"], volumes: ["/data"] } };
    for (const internal of [false, true]) {
      writeStack(DIR, { others, top: { networks: { default: { internal } } } });
      const kind = newKind();
      await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
      await kind.stop(never(), true);
      volumes.add(await sh("docker volume ls -q | sort"));
    }
    assert.equal(volumes.size, 1, "the anonymous volume was replaced");
    assert.match(await sh("docker network inspect -f '{{.Internal}}' shop_default"), /true/);
    await sh("docker network rm shop_default");
  },

  async "containers that are replaced in maintenance mode come under the guard"() {
    const group = await startGroup({ ...CONFIG, monitorInterval: 1_000 });
    group.runner.setMaintenance(true);
    await sh(UP);
    const policies = async () => (await inspect(".HostConfig.RestartPolicy.Name")).join();
    await until("the policies are removed", async () => await policies() === "no,no", 500);
    await loseLease(group);
  },

  async "health checks that failed during a freeze do not restart the stack"() {
    writeStack(DIR, { check: { interval: "8s", timeout: "5s", retries: 1 } });
    const group = await startGroup({ ...CONFIG, monitorInterval: 500 });
    const before = await pids();
    const health = async () => (await inspect("with .State.Health}}{{.Status}}{{end")).join();
    group.lease(false);
    await sh(`touch ${DIR}/sick`);
    await until("db is unhealthy", async () => await health() === "unhealthy", 500);
    await sh(`rm ${DIR}/sick`);
    group.lease(true);
    await until("db is healthy", async () => await health() === "healthy", 500);
    assert.deepEqual(await pids(), before);
    await loseLease(group);
  },

  async "the stack starts again after a restart of its engine"() {
    const group = await startGroup();
    const before = await pids();
    await sh("systemctl restart docker");
    await until(
      "the agent notices",
      () => group.said.some((it) => /has (exited|no process)/.test(it)),
    );
    await until("two new containers run", async () => {
      assert.doesNotMatch(group.said.join("\n"), /^failed /m);
      return (await pids()).filter((pid) => !before.includes(pid)).length === 2 &&
        group.runner.resources()[0]!.state === "running";
    }, 500);
    await loseLease(group);
  },

  "the guard finds the containers of the cgroupfs driver": () =>
    withDaemonSettings(CGROUPFS, async () => await loseLease(await startGroup())),

  "a late start ends with the cgroupfs driver": () =>
    withDaemonSettings(CGROUPFS, () => assertLateStartEnds(CONFIG)),

  "a late start of a single container ends with the cgroupfs driver": () =>
    withDaemonSettings(CGROUPFS, async () => {
      await sh("docker create --name one --network none localhost/shop:1 sleep 600");
      await assertLateStartEnds({ ...CONFIG, kind: "container", name: "one" });
    }),

  "a late start ends below the daemon's own cgroupfs parent": () =>
    withDaemonSettings({ ...CGROUPFS, "cgroup-parent": "/own" }, () => assertLateStartEnds(CONFIG)),

  "containers that survive their engine keep running, and a forced stop ends them": () =>
    withDaemonSettings({ "live-restore": true }, async () => {
      const kind = newKind();
      await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
      const all = await pids();
      await sh("systemctl stop docker.socket docker");
      const { state, caveat } = await kind.monitor(never());
      assert.match(`${state} ${caveat?.doubt}`, /^running the container engine does not answer/);
      await assert.rejects(kind.stop(never(), false), /does not answer/);
      await kind.stop(never(), true);
      assert.ok(!all.some(lives));
      await assert.rejects(kind.preflight([], never()), /does not answer/);
    }),

  async "a start that the daemon has not answered is cancelled by the stop"() {
    const script = `#!/bin/sh\n[ $1 != start ] || { echo $2 >${DIR}/asked; exec sleep 600; }\n`;
    Deno.writeTextFileSync(`${DIR}/docker`, `${script}exec docker "$@"`, { mode: 0o755 });
    const config = { ...CONFIG, engine: `${DIR}/docker` };
    const limit = new AbortController();
    const start = new ComposeKind(config, testContext({ runtimeDir: DIR })).start(limit.signal);
    await until("the start is requested", () => existsSync(`${DIR}/asked`));
    limit.abort();
    await assert.rejects(start);
    await newKind().stop(never(), false);
    await assert.rejects(sh(`docker start $(cat ${DIR}/asked)`), /No such container/);
  },
};

/** docker-compose 1 does not know `required`. */
const PODMAN: typeof COMMON = {
  async "a failed optional service is reported until it has recovered"() {
    const job = { condition: "service_completed_successfully", required: false };
    const command = ["test", "-e", "/shared/repaired"];
    writeStack(DIR, { web: { depends_on: { job } }, others: { job: { command, restart: "no" } } });
    const kind = newKind();
    await withTimeout(CONFIG.startTimeout, (signal) => kind.start(signal));
    const { state, caveat } = await kind.monitor(never());
    assert.match(`${state} ${caveat?.doubt}`, /^running the optional service job has failed/);
    await sh(`touch ${DIR}/repaired; podman start shop_job_1`);
    await until("it has recovered", async () => !(await kind.monitor(never())).caveat, 500);
    await kind.stop(never(), true);
  },
};

// The scenarios must only ever reach the node's own engine.
for (const name of ["DOCKER_HOST", "CONTAINER_HOST", "CONTAINER_CONNECTION"]) Deno.env.delete(name);
Deno.env.set("DOCKER_CONTEXT", "default");
await sh(`sh ${import.meta.dirname}/node.sh ${engine} ${DIR}; echo a >/run/node`);
for (
  const [name, play] of Object.entries({ ...COMMON, ...(engine === "docker" ? DOCKER : PODMAN) })
) {
  if (!new RegExp(pattern).test(name)) continue;
  Deno.stdout.writeSync(new TextEncoder().encode(`${name}\n`));
  await sh(`mkdir ${DIR}`);
  await installLauncher(DIR);
  writeStack(DIR);
  await play();
  await withTimeout(CONFIG.stopTimeout, (signal) => newKind().stop(signal, true));
  assert.deepEqual(await pids(), []);
  const remove = engine === "podman" ? "podman rm -af" : "docker ps -aq | xargs -r docker rm";
  await sh(`${remove}; rm -rf ${DIR} /run/systemd/system/*.scope.d`);
}
Deno.exit();
