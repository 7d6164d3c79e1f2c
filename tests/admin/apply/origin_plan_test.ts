/** The plan of a copy from the origin, against the model: an interruption at every order, and refusals. */
import assert from "node:assert/strict";
import type { DiskFacts, OriginFacts } from "../../../src/admin/apply/facts.ts";
import { obstaclesToReturn } from "../../../src/admin/apply/plan/copy_return.ts";
import { makePlan } from "../../../src/admin/apply/plan/plan.ts";
import { releasePlan, resumedUndo, undoSetUpSteps } from "../../../src/admin/apply/plan/release.ts";
import { Situation } from "../../../src/admin/apply/plan/situation.ts";
import { Restored } from "../../../src/admin/apply/undo.ts";
import type { Plan } from "../../../src/admin/apply/steps.ts";
import { configOf } from "../../config/sample.ts";
import { Killed, type Model } from "./model.ts";
import {
  BIND,
  DISK,
  FILE,
  Origin,
  Stoppable,
  Undoing,
  volume,
  WITHOUT_GROUP,
} from "./origin_model.ts";

const actionsOf = async (model: Model) =>
  (await model.apply("a", true)).steps.map(({ node, action }) => `${node} ${action}`);
const obstaclesOf = async (model: Model) => (await model.apply("a", true)).obstacles.join("\n");

// Breaks when a step that is not needed for the last pass lengthens the interruption.
Deno.test("the service stops only between the early passes and the start of the group", async () => {
  const actions = await actionsOf(new Origin());
  assert.deepEqual(actions.filter((it) => !it.includes("install")), [
    ...["a format", "a copy-data", "b create-replica", "b copy", "w copy", "w start-agent"],
    ...["a take-over", "b take-over", "a finish-copy", "a adopt"],
    ...["a start-agent", "b start-agent", "a push"],
    ...["a verify", "a confirm-failover"],
  ]);
});

// Breaks when a repeated run skips the last pass, or repeats it after the disk has become a replica.
Deno.test("a copy that is killed at any order completes with the newest data", async () => {
  for (let limit = 0, isKilled = true; isKilled; limit++) {
    const model = new Origin();
    let orders = 0;
    model.beforeOrder = () => {
      if (orders++ === limit) throw new Killed();
    };
    isKilled = await model.apply("a").then(() => false, (error) => {
      if (error instanceof Killed) return true;
      throw error;
    });
    assert.deepEqual((await model.apply("a")).obstacles, [], `order ${limit}`);
    assert.equal(model.hosts.b!.disks.get("/dev/b-data")!.data, `version ${model.version}`);
    assert.deepEqual(await actionsOf(model), []);
  }
});

// Breaks when the key has an effect after the cluster has served the group.
Deno.test("a volume that the group gains later is not filled from the origin", async () => {
  const model = new Origin();
  await model.apply("a");
  model.hosts.a!.file = FILE.replace(BIND, '$&, "volume:wal", "mount:/wal"') + volume("wal", 6942);
  const { steps } = await model.apply("a", true);
  assert.deepEqual(
    steps.filter((it) => it.action === "copy-data" || "files" in it && "disk" in it),
    [],
  );
  assert.ok(steps.some(({ action }) => action === "format"));
});

Deno.test("a missing rsync is installed before the copy", async () => {
  const actions = await actionsOf(Object.assign(new Origin(), { facts: { lacksRsync: true } }));
  assert.match(actions.join(), /a install-packages,a format,a copy-data/);
});

Deno.test("a copy that cannot work is refused before anything changes", async () => {
  const refusals: [Partial<OriginFacts>, RegExp][] = [
    [{ size: { bytes: 7 << 20, files: 10 } }, /do not fit. Set size to at least 9MiB/],
    [{ size: { bytes: 0, files: 20_000 } }, /do not fit/],
    [{ users: "pid 7 (cron)" }, /pid 7 \(cron\) can use the files/],
    [{ flaws: ["it contains a mount"] }, /on a, it contains a mount/],
  ];
  for (const [facts, why] of refusals) {
    assert.match(await obstaclesOf(Object.assign(new Origin(), { facts })), why);
  }
  const withBind = (path: string, bind: string) =>
    new Origin(FILE.replace(BIND, `$&, { kind = "mount", path = "${path}", bind = "${bind}" }`));
  assert.match(await obstaclesOf(withBind("/var/mail/in", "/srv/in")), /are nested/);
  assert.match(await obstaclesOf(withBind("/var/in", "/srv/mail/in")), /overlap/);
});

// Breaks when an incomplete copy can become the content of a volume.
Deno.test("an incomplete copy is neither adopted, served nor released", async () => {
  const model = Object.assign(new Origin(FILE.replace('origin = "a"', "")), { copy: "partial" });
  model.hosts.a!.disks.set(DISK, { data: "a part" });
  model.adopt.set("data", "a");
  assert.match(await obstaclesOf(model), /Set origin = "a"/);
  model.hosts.a!.file = FILE;
  const target = { config: configOf(FILE), text: FILE };
  const choices = { self: "a", release: "a", adopt: new Map(), ignoreChecks: false };
  const { obstacles } = releasePlan(target, await model.survey(target), choices);
  assert.match(obstacles.join(), /not known to be up to date/);
  model.hosts.a!.disks.get(DISK)!.replica = { served: false, size: 8 << 20 };
  assert.match(await obstaclesOf(model), /the copy on it is incomplete/);
});

// Breaks when a run succeeds although the originals stay aside.
Deno.test("only a configuration that continues an interrupted copy is accepted", async () => {
  const model = await new Origin().killAt("adopt");
  for (
    const file of [
      `${WITHOUT_GROUP}[groups.web]\nresources = ["systemd:app"]`,
      FILE.replace(DISK, "/dev/other"),
      FILE.replace(`${BIND}, `, ""),
      FILE.replaceAll("/srv", "/mnt"),
      FILE.replace('origin = "a"', ""),
    ]
  ) {
    model.hosts.a!.file = file;
    assert.match(await obstaclesOf(model), /the copy to \/dev\/a-data has not ended/, file);
  }
  model.hosts.a!.file = FILE;
  assert.equal(await obstaclesOf(model), "");
  await model.killAt("start-agent");
  model.hosts.a!.file = WITHOUT_GROUP;
  assert.match(await obstaclesOf(model), /the copy to \/dev\/a-data has not ended/);
});

// Breaks when the return to the earlier file succeeds with the service down.
Deno.test("the units of an abandoned copy are given back", async () => {
  const model = await new Origin().killAt("finish-copy");
  model.hosts.a!.file = WITHOUT_GROUP;
  assert.ok((await actionsOf(model)).includes("a give-back"));
});

// Breaks when a unit that was added between two runs starts before its data has returned.
Deno.test("the data is given back before any unit", async () => {
  const model = await new Origin().killAt("take-over");
  for (const host of Object.values(model.hosts)) {
    host.pending = { ...host.pending!, taken: host.pending!.taken!.filter((it) => it.isCopy) };
  }
  const { taken = [] } = (await model.apply("a", true)).pending;
  assert.deepEqual(taken.map(({ id }) => id), ["systemd:app", "systemd:app", "volume:data"]);
});

// Breaks when a repeated setup has no way back, or a verified cluster can be taken apart.
Deno.test("a setup with a copy can be undone until it is verified", async () => {
  const model = await new Origin().killAt("command");
  assert.equal((await model.apply("a", true)).pending.isSetUp, true);
  model.beforeOrder = (order) => {
    if (order.action === "remember" && order.pending === null) throw new Killed();
  };
  await assert.rejects(model.apply("a"), Killed);
  assert.equal((await model.apply("a", true)).pending.isSetUp, false);
});

// Breaks when the failure of the new disk keeps the intact originals from their service.
Deno.test("a failed disk obstructs the undo only after the last pass", async () => {
  for (const action of ["finish-copy", "adopt"] as const) {
    const model = await new Origin().killAt(action);
    const { target, survey, choices, hosts: [a, ...others] } = await model.situation();
    const disk: DiskFacts = { holds: "unusable", why: "I/O error" };
    const hosts = [{ ...a!, replicas: a!.replicas.map((it) => ({ ...it, disk })) }, ...others]
      .map((it) => ({ ...it, revisions: [] }));
    const situation = new Situation(target, { ...survey, hosts }, choices);
    const steps = undoSetUpSteps(situation, a!.pending!.taken!);
    assert.equal(typeof steps === "string", action === "adopt");
  }
});

// Breaks when the proof of an interrupted undo lets a release hide newer originals.
Deno.test("a copy that was returned is not released", async () => {
  const { target, survey, choices } = await (await new Origin().killAt("finish-copy")).situation();
  const hosts = survey.hosts.map((it) => ({ ...it, keeper: "a" }));
  const { obstacles } = releasePlan(target, { ...survey, hosts }, choices);
  assert.match(obstacles.join(), /incomplete or outdated copy/);
});

// Breaks when a run accepts the stop with which an interrupted undo has begun.
Deno.test("a repeated run starts the group of its copy", async () => {
  const model = await new Stoppable().killAt("command");
  model.isStopped = true;
  await model.apply("a");
  assert.equal(model.isStopped, false);
});

// Breaks when an undo erases the record of the run before the data and the units have returned.
Deno.test("an interrupted undo in a running cluster is not forgotten", async () => {
  const model = new Stoppable(WITHOUT_GROUP);
  for (const host of Object.values(model.hosts)) host.service = false;
  await model.apply("a");
  model.hosts.a!.file = FILE.replace('prefer = ["b"]', "").replace("systemd:app", "systemd:broken");
  await model.killAt("dissolve");
  assert.ok(model.hosts.a!.pending?.taken?.some(({ isCopy }) => isCopy));
  assert.match(await obstaclesOf(model), /has not ended/);
});

// Breaks when a unit that is not merely enabled can start at boot on the empty directories.
Deno.test("the units are gated before their originals are set aside", async () => {
  const actions = await actionsOf(Object.assign(new Origin(), { host: { needsGates: true } }));
  assert.match(actions.join(), /take-over,a gate-units,a finish-copy.*a verify,a gate-units/);
});

// Breaks when the agent changes a setting of NetworkManager that the plan has not announced.
Deno.test("the plan names the interfaces whose carrier will be ignored", async () => {
  const notesWith = async (ignoredCarriers: string[]) =>
    (await Object.assign(new Origin(), { host: { ignoredCarriers } }).apply("a", true)).notes;
  assert.match((await notesWith(["eth0"])).join(), /agent on a will set ignore-carrier for eth0 /);
  assert.doesNotMatch((await notesWith([])).join(), /ignore-carrier/);
});

// Breaks when the undo needs a node that cannot have any of the data.
Deno.test("an origin that has never served the volume takes its data back alone", async () => {
  for (const action of ["finish-copy", "adopt", "start-agent"] as const) {
    const model = new Undoing();
    assert.match(await model.lose("b", action), /services run on a again/);
    assert.deepEqual(model.givenBack, ["a volume:data", "a systemd:app"]);
    assert.deepEqual([model.hosts.a!.running, model.hosts.w!.running], [null, null]);
  }
  for (const action of ["finish-copy", "adopt"] as const) {
    const model = await Undoing.running();
    assert.match(await model.lose("b", action), /services run on a again/);
    assert.deepEqual(model.givenBack, ["a volume:data"]);
    assert.deepEqual([model.hosts.a!.file, model.hosts.a!.running], [WITHOUT_GROUP, WITHOUT_GROUP]);
  }
});

// Breaks when the originals return although the unreachable node may have newer data.
Deno.test("a volume that has served is not returned without the other nodes", async () => {
  for (const model of [new Undoing(), await Undoing.running()]) {
    assert.match(await model.lose("b", "command"), /may be set aside on a/);
    assert.deepEqual([model.givenBack, model.hosts.a!.running === null], [[], false]);
  }
});

// Breaks when the stop of the origin's agent is taken for proof that it had not begun to serve.
Deno.test("an agent that begins to serve during the undo is started again", async () => {
  const model = new Undoing();
  model.beforeOrder = ({ action }, node) => {
    if (action === "start-agent" && node === "a") model.lost = "b";
    if (action === "retire-agent") model.hosts.a!.disks.get(DISK)!.replica!.served = true;
  };
  await assert.rejects(model.apply("a"), /may be set aside on a/);
  assert.deepEqual([model.givenBack, model.hosts.a!.running === null], [[], false]);
});

// Breaks when the run after an interrupted undo refuses, and leaves the originals aside.
Deno.test("the next run completes an interrupted undo in a running cluster", async () => {
  const model = await Undoing.running(FILE.replace("systemd:app", "systemd:broken"));
  await model.killAt("give-back");
  assert.deepEqual(await actionsOf(model), ["a verify", "a give-back"]);
  await model.killAt("give-back");
  await model.apply("a");
  assert.deepEqual(model.givenBack, ["a volume:data"]);
  assert.deepEqual(await actionsOf(model), []);
});

// Breaks when the file is restored, but the repeated run refuses it while the disk is a replica.
Deno.test("an undo that is killed at any order returns the data when it is repeated", async () => {
  for (let number = 1, wasKilled = true; wasKilled; number++) {
    const model = await Undoing.running(FILE.replace("systemd:app", "systemd:broken"));
    let orders = 0;
    model.beforeOrder = () => {
      if (model.isStopped && ++orders === number) throw new Killed();
    };
    wasKilled = await model.apply("a").catch((error) => error) instanceof Killed;
    model.beforeOrder = () => {};
    const plan = await model.apply("a").catch((error) => assert.ok(error instanceof Restored));
    assert.deepEqual(plan?.obstacles ?? [], [], `order ${number}`);
    assert.deepEqual(model.givenBack, ["a volume:data"], `order ${number}`);
    assert.deepEqual([model.hosts.a!.running, await actionsOf(model)], [WITHOUT_GROUP, []]);
    assert.ok(wasKilled || number > 10);
  }
});

// Breaks when the proof from before an interruption is trusted, although the volume has served since.
Deno.test("a repeated undo does not erase a replica that has continued alone", async () => {
  const model = await Undoing.running(FILE.replace("systemd:app", "systemd:broken"));
  await model.killAt("dissolve");
  const steps = ["a verify", "b dissolve", "a dissolve", "a give-back", "b erase"];
  assert.deepEqual(await actionsOf(model), steps);
  model.ahead = "b";
  assert.match(await obstaclesOf(model), /on a is not known to be up to date[^]*has not ended/);
  model.ahead = "a";
  assert.equal(await obstaclesOf(model), "");
  model.skipped = "b";
  assert.match(await obstaclesOf(model), /has not ended/);
});

// Breaks when the repeated draft is refused, because the undo has already dissolved a replica.
Deno.test("the rejected configuration completes an undo that has dissolved a replica", async () => {
  const file = FILE.replace("systemd:app", "systemd:broken");
  for (const isOriginDissolved of [false, true]) {
    const model = await Undoing.running(file);
    await model.killAt(isOriginDissolved ? "give-back" : "dissolve");
    delete model.hosts.b!.disks.get("/dev/b-data")!.replica;
    model.hosts.a!.file = file.replace('prefer = ["b"]', "");
    await assert.rejects(model.apply("a"), /the interrupted undo was completed/);
    assert.deepEqual([model.givenBack, model.hosts.a!.file], [["a volume:data"], WITHOUT_GROUP]);
  }
});

// Breaks when the undo stops the group, and only then finds that it cannot go back.
Deno.test("a way back that must write to a disk is refused before anything stops", () => {
  const create = {
    node: "b",
    action: "create-replica",
    volume: "v",
    disk: "/dev/v",
    interrupts: [],
  };
  const plan = { obstacles: [], steps: [create] } as unknown as Plan;
  assert.match(obstaclesToReturn(plan).join(), /^b would have to create/);
});

// Breaks when a run takes the services of two servers, which its undo could not give back.
Deno.test("the data of two origins is not copied in one run", async () => {
  const second = `[groups.db]\norigin = "b"\nresources = ["volume:db", "mount:/db"]\n`;
  const model = new Origin(`${FILE}${volume("db", 6942)}${second}`);
  const { target, survey, choices } = await model.situation(model.hosts.a!.file!);
  const originals = survey.hosts[0]!.originals!;
  const hosts = survey.hosts.map((it) => it.node === "b" ? { ...it, originals } : it);
  const { obstacles } = makePlan(target, { ...survey, hosts }, { ...choices, release: undefined });
  assert.match(obstacles.join(), /in the same run as that of group db on b/);
});

// Breaks when a setup whose replicas are partly dissolved can be neither completed nor undone.
Deno.test("the next run completes the interrupted undo of a setup", async () => {
  const model = await new Undoing().killAt("command");
  const resumed = async () => {
    const { target, survey, choices } = await model.situation();
    const hosts = survey.hosts.map((it) => ({ ...it, revisions: [] }));
    return resumedUndo(new Situation(target, { ...survey, hosts }, choices))?.steps
      .filter((it) => "disk" in it || "service" in it).map((it) => `${it.node} ${it.action}`);
  };
  model.host = { keeper: "a" };
  assert.equal(await resumed(), undefined);
  delete model.hosts.b!.disks.get("/dev/b-data")!.replica;
  const returns = ["a give-back", "b give-back", "a give-back"];
  assert.deepEqual(await resumed(), ["a dissolve", ...returns]);
  delete model.hosts.a!.disks.get(DISK)!.replica;
  assert.deepEqual(await resumed(), returns);
  assert.equal((await model.apply("a", true)).isUndo, true);
  model.host = {};
  assert.equal(await resumed(), undefined);
});
