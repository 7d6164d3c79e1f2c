import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { sleep } from "../../src/os/process/timers.ts";
import { configOf, edited } from "../config/sample.ts";
import { eventually, lives, numberIn, TIMES } from "../resource/fixtures.ts";
import { Groups } from "../../src/agent/groups/groups.ts";
import type { GroupsPorts } from "../../src/agent/groups/groups_ports.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import type { CommandResource, ProcessResource, ResourceConfig } from "../../src/config/types.ts";
import { nameWith } from "../needs.ts";

const unused = () => assert.fail("no group runs");
/** Stub ports for groups that are never started. */
const NOTHING: GroupsPorts = {
  promote: unused,
  demote: unused,
  health: unused,
  event: unused,
  note: unused,
  sweepDevices: () => Promise.resolve(),
  selfFence: unused,
  vacate: unused,
};

const script = (what: string) => ["/bin/sh", "-c", what];

/** The sample configuration with its directories in `dir`, and only this resource in its group. */
function configWith(dir: string, resource: ResourceConfig) {
  const base = configOf(edited());
  const groups = base.groups.map((group) => ({ ...group, resources: [resource] }));
  return { ...base, paths: { state: dir, runtime: dir }, groups };
}

Deno.test("the cleanup at startup waits until maintenance mode ends", async () => {
  // Breaks when an agent undoes an administrator's work because maintenance mode began while it was
  // down.
  const done: string[] = [];
  const config = { ...configOf(edited()), groups: [] };
  const groups = new Groups(config, config.nodes[0]!.name, {
    ...NOTHING,
    sweepDevices: () => Promise.resolve(void done.push("sweep")),
  });
  const known = Promise.withResolvers<void>();
  const sweep = groups.sweep(known.promise);
  groups.setMaintenance(true);
  known.resolve();
  await sweep;
  assert.deepEqual(done, []);
  groups.setMaintenance(false);
  await new Promise((resolve) => setTimeout(resolve));
  assert.deepEqual(done, ["sweep"]);
  await groups.close();
});

Deno.test("a leftover service that cannot be stopped counts as active until a cleanup stops it", async () => {
  // Breaks when the watchdog resets the machine at the agent's next exit, although the service was
  // fixed long ago.
  const dir = await Deno.makeTempDir();
  const resource: CommandResource = {
    kind: "command",
    id: "command:old",
    ...TIMES,
    start: script("exit 0"),
    stop: script(`test ! -e ${dir}/stuck && rm ${dir}/runs`),
    status: script(`test -e ${dir}/runs || exit 3`),
  };
  const config = configWith(dir, resource);
  const rules: string[] = [];
  const groups = new Groups(config, "a", {
    ...NOTHING,
    note: ({ rule }) => rules.push(rule),
  }, true);
  for (const file of ["runs", "stuck"]) await Deno.writeTextFile(`${dir}/${file}`, "");
  assert.ok(groups.active);
  await groups.sweep();
  assert.ok(groups.active);
  await Deno.remove(`${dir}/stuck`);
  const record = { version: 1, epoch: 1, owner: null, volumes: {}, cleanups: 1 };
  groups.record("web", record as unknown as GroupRecord);
  while (groups.active) await sleep(10);
  assert.equal(rules.at(-1), "leftover-swept");
  await groups.close();
  await Deno.remove(dir, { recursive: true });
});

Deno.test("a search ends although a stray copy cannot be stopped, and reports the copy", async () => {
  // Breaks when such a copy keeps the group down on other nodes, or goes unnoticed.
  const dir = await Deno.makeTempDir();
  const resource: CommandResource = {
    kind: "command",
    id: "command:web",
    ...TIMES,
    start: script("exit 0"),
    stop: script("exit 1"),
    status: script(`test -e ${dir}/runs || exit 3`),
  };
  const said: string[] = [];
  const groups = new Groups(
    configWith(dir, resource),
    "a",
    { ...NOTHING, note: ({ rule }) => said.push(rule), event: ({ type }) => said.push(type) },
  );
  try {
    await Deno.writeTextFile(`${dir}/runs`, "");
    await groups.search("web");
    assert.deepEqual(said.slice(-2), ["stray-stays", "searched"]);
    assert.match(groups.strays("web").join(), /^command:web: /);
    await Deno.remove(`${dir}/runs`);
    await groups.search("web");
    assert.deepEqual(groups.strays("web"), []);
  } finally {
    await groups.close();
    await Deno.remove(dir, { recursive: true });
  }
});

Deno.test({
  ...nameWith(
    ["root"],
    "the cleanup kills a dead agent's processes, but not those of an agent in a container",
  ),
  async fn() {
    // Breaks when agents are identified by the path of the state directory, which is the same in
    // every container. Also breaks when processes that an agent of commit 4ba41b5 marked with only
    // that path survive the cleanup.
    const dir = await Deno.makeTempDir();
    const id = "process:web";
    const command = ["/bin/sleep", "60"];
    const resource: ProcessResource = { kind: "process", id, ...TIMES, environment: {}, command };
    const groups = new Groups(
      configWith(dir, resource),
      "a",
      { ...NOTHING, note: () => {} },
    );
    const env = { BASCULE_INSTANCE: dir, BASCULE_RESOURCE: id };
    const start = (script: string) =>
      new Deno.Command("unshare", { args: ["--mount", "sh", "-c", script], env }).spawn();
    const left = start(`echo >${dir}/left; exec sleep 60`);
    const other = start(`exec 3>${dir}/other; mount -t tmpfs none ${dir}; echo >&3; exec sleep 60`);
    try {
      const said = async (name: string) => (await Deno.readTextFile(`${dir}/${name}`)) !== "";
      await eventually("both processes", async () => {
        return await said("left").catch(() => false) && await said("other").catch(() => false);
      });
      await groups.sweep();
      other.kill("SIGTERM");
      assert.equal((await left.status).signal, "SIGKILL");
      assert.equal((await other.status).signal, "SIGTERM");
    } finally {
      for (const child of [left, other]) {
        if (lives(child.pid)) child.kill("SIGKILL");
        await child.status;
      }
    }
    await groups.close();
    await Deno.remove(dir, { recursive: true });
  },
});

Deno.test("a volume that waits for an unresponsive replica is not stopped by force", async () => {
  const dir = await Deno.makeTempDir();
  const volume = "data";
  const resource = { kind: "volume", id: `volume:${volume}`, volume, ...TIMES } as const;
  const config = configWith(dir, { ...resource, stopTimeout: 10 });
  const events: ClusterEvent[] = [];
  const groups = new Groups(config, "a", {
    ...NOTHING,
    promote: () => Promise.resolve(),
    demote: (_, forced) => sleep(200).then(() => ({ clean: !forced })),
    health: () => ({ state: "running" }),
    event: (event) => events.push(event),
    note: () => {},
  });
  const told = (type: string) => eventually(type, () => events.at(-1)?.type === type);
  groups.start("web", { version: 1, epoch: 1, owner: { node: "a", incarnation: 1 }, volumes: {} });
  await told("started");
  groups.stop("web", 1, false);
  await told("stopped");
  assert.deepEqual(events.at(-1), { type: "stopped", group: "web", epoch: 1, clean: true });
  await groups.close();
  await Deno.remove(dir, { recursive: true });
});

Deno.test("the active node stops a service that began at boot before it gives up its group", async () => {
  // Breaks when a node reboots in maintenance mode, its agent is stopped, and the peer takes over.
  const dir = await Deno.makeTempDir();
  const resource: CommandResource = {
    kind: "command",
    id: "command:web",
    ...TIMES,
    start: ["/bin/true"],
    stop: ["/bin/rm", `${dir}/runs`],
    status: ["/bin/sh", "-c", `test -e ${dir}/runs || exit 3`],
  };
  const config = configWith(dir, resource);
  const groups = new Groups(config, "a", { ...NOTHING, note() {}, event() {} });
  const survivesWith = async (owner: { node: string } | null) => {
    groups.record("web", { version: 1, epoch: 1, owner, volumes: {} } as GroupRecord);
    await groups.enforceLeases(true);
    return [...Deno.readDirSync(dir)].some(({ name }) => name === "runs");
  };
  try {
    await Deno.writeTextFile(`${dir}/runs`, "");
    groups.setMaintenance(true);
    await groups.sweep();
    assert.equal(await survivesWith(null), true);
    assert.equal(await survivesWith({ node: "b" }), true);
    assert.equal(await survivesWith({ node: "a" }), false);
  } finally {
    await groups.close();
    await Deno.remove(dir, { recursive: true });
  }
});

Deno.test("after a failure of the core, a service is killed, except in maintenance mode", async () => {
  // Breaks when a service that ignores SIGTERM keeps running for its whole stop timeout.
  const dir = await Deno.makeTempDir();
  const resource: ProcessResource = {
    kind: "process",
    id: "process:web",
    ...TIMES,
    stopTimeout: 600_000,
    environment: {},
    command: ["/bin/sh", "-c", `trap '' TERM; echo $$ >${dir}/pid; sleep 60; : >${dir}/survived`],
  };
  const config = configWith(dir, resource);
  const events: string[] = [];
  const ports: GroupsPorts = { ...NOTHING, note: () => {}, event: ({ type }) => events.push(type) };
  const groups = new Groups(config, "a", ports);
  try {
    groups.lease("web", Infinity);
    groups.start("web", { version: 1, epoch: 1, owner: null, volumes: {} });
    const pid = await numberIn(`${dir}/pid`);
    await eventually("the group has started", () => events.includes("started"));
    groups.setMaintenance(true);
    await groups.abandon();
    assert.ok(lives(pid));
    groups.setMaintenance(false);
    await groups.abandon();
    assert.ok(!lives(pid) && !existsSync(`${dir}/survived`));
  } finally {
    groups.setMaintenance(false);
    await groups.abandon();
    await groups.close();
    await Deno.remove(dir, { recursive: true });
  }
});

Deno.test("a resource that a push has stopped in advance is listed until the push is applied", async () => {
  const dir = await Deno.makeTempDir();
  const command = ["/bin/true"];
  const config = configWith(dir, {
    kind: "process",
    id: "process:web",
    ...TIMES,
    environment: {},
    command,
  });
  const groups = new Groups(config, "a", { ...NOTHING, note() {}, event() {} });
  const next = { ...config.groups[0]!, resources: [] };
  try {
    groups.trim("web", next);
    assert.deepEqual(groups.resources("web"), [{
      id: "process:web",
      kind: "process",
      state: "stopped",
    }]);
    groups.follow({ ...config, groups: [next] });
    assert.deepEqual(groups.resources("web"), []);
  } finally {
    await groups.close();
    await Deno.remove(dir, { recursive: true });
  }
});
