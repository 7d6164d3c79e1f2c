/** The planner and the executor against a model: an interruption at every order, and refusals. */
import assert from "node:assert/strict";
import { Restored } from "../../src/cli/apply/executor.ts";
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
  "a failing edit": [() => edited(BASE.replace('"systemd:app"', '"systemd:broken", $&')), []],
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

Deno.test("doubts about data and outdated files are refused before any order", async () => {
  const photos = (node: string, volume: string) => ({ hosts }: Model) =>
    hosts[node]!.disks.set(`/dev/${node}-${volume}`, { data: "photos" });
  const cases: [string, (model: Model) => unknown, RegExp][] = [
    [WITH_WAL, (model) => model.skipped = "b", /b is skipped, and its disk may have data/],
    [WITH_WAL, photos("b", "wal"), /holds photos.*--adopt wal=b/],
    [WITH_WAL, (it) => [photos("a", "wal")(it), photos("b", "wal")(it)], /both hold data/],
    [WITH_WAL, (it) => [photos("b", "wal")(it), it.adopt.set("wal", "a")], /no data to adopt/],
    [WITH_WAL, (it) => [photos("b", "wal")(it), it.adopt.set("wal", "b")], /move web b/],
    [BASE, (it) => [photos("b", "data")(it), it.adopt.set("data", "b")], /but no replica/],
    [BASE.replaceAll("-data", "-typo"), () => {}, /used this volume before/],
    [BASE.replace("a-data", "new"), () => {}, /active node.*move web b/],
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

Deno.test("a failover after the formatting stops the run, and takes back the copies", async () => {
  const model = await edited(WITH_WAL);
  model.beforeOrder = () => model.owner = "b";
  await assert.rejects(model.apply("a"), /its data is on a, but its group runs on b/);
  assert.deepEqual([model.hosts.b!.file, model.hosts.b!.running], [BASE, BASE]);
});
