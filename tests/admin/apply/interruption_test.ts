/** The planner and the executor against a model: an interruption at every order, and refusals. */
import assert from "node:assert/strict";
import { Restored } from "../../../src/admin/apply/undo.ts";
import { describeInterruptions } from "../../../src/admin/apply/steps.ts";
import { CommandError } from "../../../src/base/exit.ts";
import { Host, Killed, Model } from "./model.ts";

const volume = (name: string, port: number) =>
  `[volumes.${name}]
size = "8MiB"
replicas.a = { disk = "/dev/a-${name}", address = "192.0.2.1:${port}" }
replicas.b = { disk = "/dev/b-${name}", address = "192.0.2.2:${port}" }
`;
const BASE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["volume:data", "mount:/srv", "systemd:app"]
${volume("data", 6941)}`;
const WITH_WAL = BASE.replace('"mount:/srv"', '$&, "volume:wal", "mount:/wal"') +
  volume("wal", 6942);
const broken = (text: string) => text.replace('"systemd:app"', '"systemd:broken", $&');

function fresh(): Model {
  const model = new Model();
  Object.assign(model.hosts.a!, { file: BASE, program: true });
  return model;
}

/** A running cluster with precious data, and with this edit on node a. */
async function edited(text: string, change = (_: Model): unknown => null): Promise<Model> {
  const model = fresh();
  await model.apply("a");
  for (const node of ["a", "b"]) model.hosts[node]!.disks.get(`/dev/${node}-data`)!.data = "rows";
  model.formats.length = 0;
  model.hosts.a!.file = text;
  change(model);
  return model;
}

const JOBS: Record<string, [make: () => Model | Promise<Model>, formats: string[]]> = {
  "the setup": [fresh, ["data"]],
  "an adoption": [() => {
    const model = fresh();
    model.hosts.a!.disks.set("/dev/a-data", { data: "rows" });
    model.adopt.set("data", "a");
    return model;
  }, []],
  "a new volume": [() => edited(WITH_WAL, (model) => model.owner = "b"), ["wal"]],
  "a growth": [() => edited(BASE.replace("8MiB", "16MiB")), []],
  "a new disk path": [() => edited(BASE.replace("b-data", "other")), []],
  "a replaced server": [() => edited(BASE, ({ hosts }) => hosts.b = new Host()), []],
  "a restart of agents": [() => edited(BASE.replace("[nodes]", "realtime = false\n$&")), []],
  "a failing edit that grows a volume": [() => edited(broken(BASE).replace("8MiB", "16MiB")), []],
  "an adoption on the passive node": [() =>
    edited(WITH_WAL, (model) => {
      model.hosts.b!.disks.set("/dev/b-wal", { data: "log" });
      model.adopt.set("wal", "b");
    }), []],
};

/** Returns false if the run was killed before its order number `limit`. */
async function finishes(model: Model, node: string, limit = Infinity): Promise<boolean> {
  model.beforeOrder = () => {
    if (limit-- === 0) throw new Killed();
  };
  try {
    assert.deepEqual((await model.apply(node)).obstacles, []);
  } catch (error) {
    if (error instanceof Killed) return false;
    if (!(error instanceof Restored)) throw error;
  }
  return true;
}

for (const [name, [make, formats]] of Object.entries(JOBS)) {
  Deno.test(`${name} has the same result after an interruption at any order`, async () => {
    const expected = await make();
    await finishes(expected, "a");
    assert.deepEqual(expected.formats, formats);
    for (const next of ["a", "b", "w"]) {
      for (let limit = 0;; limit++) {
        const model = await make();
        const edit = model.hosts.a!.file;
        if (await finishes(model, "a", limit)) break;
        const { file } = model.hosts[next]!;
        await finishes(model, file === edit || file === model.hosts.a!.file ? next : "a");
        assert.deepEqual(
          [model.hosts, model.formats],
          [expected.hosts, formats],
          `${limit} ${next}`,
        );
        assert.deepEqual((await model.apply(next)).steps, []);
      }
    }
  });
}

// Breaks when a request for the undo leaves a part of the edit on some node.
Deno.test("the undo can be requested at any order", async () => {
  for (const text of [WITH_WAL, BASE.replace("[nodes]", "realtime = false\n$&")]) {
    for (let limit = 0;; limit++) {
      const model = await edited(text);
      let left = limit;
      model.beforeOrder = () => model.wantsUndo ||= left-- === 0;
      const error = await model.apply("a").then(() => null, (error) => error);
      const hosts = Object.values(model.hosts);
      const expected = error === null ? text : BASE;
      assert.ok(
        hosts.every(({ running, pending }) => running === expected && !pending),
        `${limit}`,
      );
      if (error === null) break;
      assert.match(error.message, /the run was interrupted/);
      assert.equal(model.hosts.b!.file, BASE);
    }
  }
});

Deno.test("doubts about data and outdated files are refused before any order", async () => {
  const photos = (node: string, volume: string) => ({ hosts }: Model) =>
    hosts[node]!.disks.set(`/dev/${node}-${volume}`, { data: "photos" });
  // While all agents run, the disks would be replaced one after the other.
  const withoutStages = ({ hosts }: Model) => hosts.w!.running = null;
  const cases: [string, (model: Model) => unknown, RegExp][] = [
    [WITH_WAL, (model) => model.skipped = "b", /b is skipped, and its disk may have data/],
    [WITH_WAL, photos("b", "wal"), /holds photos.*--adopt wal=b/],
    [WITH_WAL, (it) => [photos("a", "wal")(it), photos("b", "wal")(it)], /both hold data/],
    [WITH_WAL, (it) => [photos("b", "wal")(it), it.adopt.set("wal", "a")], /no data to adopt/],
    [BASE, (it) => [photos("b", "data")(it), it.adopt.set("data", "b")], /but no replica/],
    [BASE.replaceAll("-data", "-typo"), withoutStages, /used this volume before/],
    [BASE.replace("a-data", "new"), withoutStages, /active node.*move web b/],
    [BASE.replace("8MiB", "9MiB"), (it) => it.skipped = "b", /cannot grow while b is skipped/],
    [
      BASE.replace("/srv", "/new"),
      (it) => delete it.hosts.a!.disks.get("/dev/a-data")!.data,
      /no file system for mount:.new/,
    ],
    [BASE.replace("8MiB", "4MiB"), () => {}, /cannot shrink/],
    [BASE, (it) => [it.hosts.a!.disks.clear(), it.skipped = "b"], /used this volume before/],
    [BASE, ({ hosts }) => {
      Object.assign(hosts, { a: fresh().hosts.a, b: new Host() });
      hosts.w!.running = null;
    }, /used this volume before/],
    [BASE, ({ hosts }) => hosts.b!.file = WITH_WAL, /on b has an edit/],
    [WITH_WAL, ({ hosts }) => hosts.a!.running = null, /may be out of date/],
  ];
  for (const [text, change, why] of cases) {
    const model = await edited(text, change);
    model.beforeOrder = () => assert.fail(`${why}`);
    assert.match((await model.apply("a")).obstacles.join(), why);
  }
});

Deno.test("a new file system follows a failover, also after an interruption", async () => {
  for (let limit = 1;; limit++) {
    const model = await edited(WITH_WAL);
    let left = limit;
    model.beforeOrder = () => {
      model.owner = "b";
      if (left-- === 0) throw new Killed();
    };
    await model.apply("a").catch((error) => assert.ok(error instanceof Killed, error));
    await finishes(model, "a");
    assert.deepEqual([model.owner, model.hosts.b!.running], ["b", WITH_WAL]);
    if (left >= 0) break;
  }
});

Deno.test("a new volume is formatted on the node where its group can start", async () => {
  const adopting = Object.assign(fresh(), { owner: "b" });
  adopting.hosts.a!.file = WITH_WAL;
  adopting.hosts.b!.disks.set("/dev/b-data", { data: "rows" });
  adopting.adopt.set("data", "b");
  const logs = `${BASE}${
    volume("wal", 6942)
  }[groups.logs]\nresources = ["volume:wal", "mount:/wal"]`;
  const models = [
    adopting,
    await edited(`${logs}\ntogether_with = ["web"]`, (model) => model.owner = "b"),
    await edited(`${logs}\nnever_with = ["web"]`),
  ];
  for (const model of models) {
    const { steps } = await model.apply("a", true);
    assert.equal(steps.find(({ action }) => action === "format")?.node, "b");
  }
});

Deno.test("the plan lists indirect interruptions", async () => {
  const appended = (id: string) => BASE.replace('"systemd:app"', `$&, "${id}"`);
  const gain = appended("volume:wal") + volume("wal", 6942);
  const wasUsed = ({ hosts }: Model) => {
    for (const node of ["a", "b"]) {
      const replica = { served: true, size: 8 << 20 };
      hosts[node]!.disks.set(`/dev/${node}-wal`, { data: "log", replica });
    }
  };
  const cases: [string, (model: Model) => unknown, string][] = [
    [gain, () => {}, ""],
    [gain, wasUsed, "web (volume:data, mount:/srv, systemd:app)"],
    [appended("lsb:old"), ({ hosts }) => hosts.b!.strays = ["lsb:old"], "web (lsb:old)"],
    [WITH_WAL, ({ hosts }) => hosts.a!.dependents = ["systemd:x"], "web (systemd:app, systemd:x)"],
  ];
  for (const [text, change, expected] of cases) {
    const { steps, notes } = await (await edited(text, change)).apply("a", true);
    assert.equal(steps.map(describeInterruptions).join(""), expected);
    const isResyncStaged = steps.some(({ stage }) => stage?.includes("temporary group"));
    assert.equal(isResyncStaged, change === wasUsed);
    assert.equal(/cannot fail over/.test(notes.join()), text.includes("wal") && !isResyncStaged);
  }
});

// Breaks when a group is taken for the temporary one of a stage, only because of its name.
Deno.test("the interruption of an administrator's group web-resync is listed", async () => {
  const own = `[groups.web-resync]\nresources = ["volume:wal"]\n${volume("wal", 6942)}`;
  const model = await edited(BASE + own);
  model.hosts.a!.disks.set("/dev/a-wal", { data: "log" });
  model.adopt.set("wal", "a");
  await model.apply("a");
  model.adopt.clear();
  model.hosts.a!.file = BASE;
  const { steps } = await model.apply("a", true);
  assert.equal(steps.map(describeInterruptions).join(""), "web-resync (volume:wal)");
});

Deno.test("a failure at the first health check restores the groups, but not the size", async () => {
  const larger = BASE.replace("8MiB", "16MiB");
  const model = await edited(broken(larger), (model) => model.breaksAt = 5000);
  await assert.rejects(model.apply("a"), Restored);
  assert.equal(model.hosts.b!.running, larger);
  assert.equal(model.hosts.b!.disks.get("/dev/b-data")!.fileSystemSize, 16 << 20);
});

Deno.test("a run does not succeed if maintenance mode begins during it", async () => {
  const model = await edited(WITH_WAL);
  model.beforeOrder = ({ action }) => model.maintenance ||= action === "command";
  await assert.rejects(model.apply("a"), /maintenance off/);
});

Deno.test("a refused push is retried for a limited time, whatever the reason", async () => {
  for (const until of [5000, Infinity]) {
    const model = await edited(WITH_WAL);
    model.beforeOrder = ({ action }) => {
      if (action === "command" && model.time < until) throw new CommandError("refused");
    };
    const result = await model.apply("a").then(() => "applied", ({ message }) => message);
    assert.equal(result, until === Infinity ? "refused" : "applied");
  }
});

Deno.test("a failed survey is retried at length only while an agent does not answer", async () => {
  // Breaks when a lasting error delays the restoration of a service until the timeout.
  for (const isPaused of [true, false]) {
    const model = await edited(WITH_WAL);
    const [survey, status] = [model.survey.bind(model), model.status.bind(model)];
    const fails = () => model.formats.length > 0 && model.time < 40_000;
    model.survey = (target) =>
      fails() ? Promise.reject(new CommandError("failed")) : survey(target);
    model.status = (node) => fails() && isPaused ? Promise.resolve(null) : status(node);
    const result = await model.apply("a").then(() => "applied", ({ message }) => message);
    assert.equal(result, isPaused ? "applied" : "failed");
  }
});

Deno.test("a file system is grown after a push has grown its volume", async () => {
  const model = await edited(BASE);
  for (const host of Object.values(model.hosts)) {
    host.file = host.running = BASE.replace("8MiB", "16MiB");
    for (const { replica } of host.disks.values()) replica!.size = 16 << 20;
  }
  assert.equal((await model.apply("a")).steps.at(-1)?.action, "grow");
  assert.deepEqual((await model.apply("b")).steps, []);
});

Deno.test("a node that missed a change does not undo it while all agents are stopped", async () => {
  const model = await edited(WITH_WAL, (model) => model.skipped = "w");
  model.hosts.w!.running = null;
  await finishes(model, "a");
  model.skipped = "";
  for (const host of Object.values(model.hosts)) host.running = null;
  assert.match((await model.apply("w")).obstacles.join(), /w has missed a change/);
  await finishes(model, "a");
});

Deno.test("the record of a node that was lost during a run restores nothing later", async () => {
  const model = await edited(broken(BASE), (model) => model.breaksAt = Infinity);
  model.hosts.w!.pending = (await model.apply("a")).pending;
  model.breaksAt = 0;
  await assert.rejects(model.apply("a"), /did not start/);
  assert.equal(model.hosts.a!.running, broken(BASE));
});

Deno.test("a colocated group is listed only if its partner stops as a whole", async () => {
  const text = `${BASE}[groups.x]\nresources = ["lsb:x"]\ntogether_with = ["web"]`;
  const model = await edited(text);
  await model.apply("a");
  const groupsFor = async (old: string, edit: string) => {
    model.hosts.a!.file = text.replace(old, edit);
    return (await model.apply("a", true)).steps.flatMap((it) => it.interrupts).map((it) =>
      it.group
    );
  };
  assert.deepEqual(await groupsFor("/srv", "/new"), ["web"]);
  assert.deepEqual(await groupsFor("[groups.web]", '$&\nprefer = ["b"]\nfailback = "now"'), [
    "web",
    "x",
  ]);
});

Deno.test("a restart in place that the agent refuses is retried", async () => {
  const model = await edited(BASE.replace("[nodes]", "realtime = false\n$&"));
  model.beforeOrder = ({ action }) => {
    if (action === "restart-agent" && model.time < 5000) throw new CommandError("too slow");
  };
  await model.apply("a");
  assert.equal(model.hosts.a!.running, model.hosts.a!.file);
});

Deno.test("the plan warns that snapshots are lost with their store", async () => {
  const text = BASE.replaceAll("{ disk", '{ store = "/var/store", disk');
  const model = await edited(text);
  assert.deepEqual((await model.apply("a")).notes, []);
  for (const edit of [BASE, text.replace("/var/store", "/var/new")]) {
    model.hosts.a!.file = edit;
    assert.match((await model.apply("a", true)).notes.join(), /volume data on a will be LOST/);
  }
});

Deno.test("a cluster that has run is never taken apart because a later run fails", async () => {
  const unrecorded = fresh();
  unrecorded.beforeOrder = (order) => {
    if (order.action === "remember" && order.pending === null) throw new Killed();
  };
  await assert.rejects(unrecorded.apply("a"), Killed);
  const stopped = await edited(BASE, ({ hosts }) => {
    for (const host of Object.values(hosts)) Object.assign(host, { running: null, service: true });
  });
  for (const model of [unrecorded, stopped]) {
    for (const file of [BASE, WITH_WAL]) {
      model.hosts.a!.file = file;
      assert.equal((await model.apply("a", true)).pending.isSetUp, false);
    }
  }
});
