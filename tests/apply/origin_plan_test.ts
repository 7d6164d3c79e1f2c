/** The plan of a copy from the origin, against the model: an interruption at every order, and refusals. */
import assert from "node:assert/strict";
import type {
  CopyState,
  DiskFacts,
  OriginFacts,
  Survey,
  Target,
} from "../../src/admin/apply/facts.ts";
import { releasePlan, undoSetUpSteps } from "../../src/admin/apply/plan/release.ts";
import { Situation } from "../../src/admin/apply/plan/situation.ts";
import type { Order } from "../../src/admin/apply/requests.ts";
import { configOf } from "../config/sample.ts";
import { Killed, Model } from "./model.ts";

const volume = (name: string, port: number) =>
  `[volumes.${name}]
size = "8MiB"
replicas.a = { disk = "/dev/a-${name}", address = "192.0.2.1:${port}" }
replicas.b = { disk = "/dev/b-${name}", address = "192.0.2.2:${port}" }
`;
const BIND = '{ kind = "mount", path = "/var/mail", bind = "/srv/mail" }';
const FILE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
prefer = ["b"]
origin = "a"
resources = ["volume:data", "mount:/srv", ${BIND}, "systemd:app"]
${volume("data", 6941)}`;
const DISK = "/dev/a-data";

/** The service on the origin writes a new version of its data before every order. */
class Origin extends Model {
  copy: CopyState = "none";
  version = 0;
  facts: Partial<OriginFacts> = {};

  constructor(file = FILE) {
    super();
    Object.assign(this.hosts.a!, { file, program: true });
  }

  override async survey(target: Target): Promise<Survey> {
    const { hosts: [a, ...others], ...rest } = await super.survey(target);
    const like = { uid: 8, gid: 8, mode: 0o2775 };
    const directories = [{ path: "/var/mail", kept: "/var/mail.before-bascule", like }];
    const originals = a!.replicas.map(({ volume }) => {
      const copy = volume === "data" ? this.copy : "none";
      return { volume, copy, isAside: copy === "complete", directories, flaws: [], ...this.facts };
    });
    const replicas = a!.replicas.map((it) =>
      it.disk.holds === "data" && this.copy !== "none"
        ? { ...it, disk: { ...it.disk, copy: this.copy } }
        : it
    );
    const layout = [{ path: "/srv", place: "" }, { path: "/var/mail", place: "mail" }];
    const open = { disk: DISK, folder: "/copies/data", kept: ["/kept/mail"], layout };
    const openCopies = this.copy === "complete" ? [{ ...open, isComplete: true }] : [];
    return { ...rest, hosts: [{ ...a!, replicas, originals, openCopies }, ...others] };
  }

  /** Runs the command until it is about to give this order. */
  async killAt(action: Order["action"]): Promise<this> {
    this.beforeOrder = (order) => {
      if (order.action === action) throw new Killed();
    };
    await assert.rejects(this.apply("a"), Killed);
    this.beforeOrder = () => {};
    return this;
  }

  async situation(): Promise<Situation> {
    const target = { config: configOf(FILE), text: FILE };
    const choices = { self: "a", release: "a", adopt: new Map(), ignoreChecks: false };
    return new Situation(target, await this.survey(target), choices);
  }

  override probe(): never {
    return [null] as never;
  }

  override order(node: string, order: Order): Promise<void> {
    const { service, disks } = this.hosts.a!;
    if (service) this.version++;
    if (order.action === "adopt" && this.copy === "partial") assert.fail("the copy is incomplete");
    if (order.action === "remember" && order.pending === null && node === "a") {
      return super.order(node, order).then(() => void (this.copy = "none"));
    }
    if (
      !["copy-data", "finish-copy"].includes(order.action) && !("disk" in order && "files" in order)
    ) {
      return super.order(node, order);
    }
    this.beforeOrder(order);
    assert.deepEqual([node, disks.get(DISK)?.replica], ["a", undefined]);
    assert.equal(this.copy, order.action === "format" ? "none" : "partial");
    assert.ok(order.action !== "finish-copy" || !service);
    this.copy = order.action === "finish-copy" ? "complete" : "partial";
    disks.set(DISK, { data: `version ${this.version}` });
    return Promise.resolve();
  }
}

const actionsOf = async (model: Model) =>
  (await model.apply("a", true)).steps.map(({ node, action }) => `${node} ${action}`);
const obstaclesOf = async (model: Model) => (await model.apply("a", true)).obstacles.join("\n");

// Breaks when a step that is not needed for the last pass lengthens the interruption.
Deno.test("the service stops only between the early passes and the start of the group", async () => {
  const actions = await actionsOf(new Origin());
  assert.deepEqual(actions.filter((it) => !it.includes("install")), [
    ...["a format", "a copy-data", "b create-replica", "b copy", "w copy"],
    ...["a take-over", "b take-over", "a finish-copy", "a adopt"],
    ...["a start-agent", "b start-agent", "w start-agent", "a push"],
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

const WITHOUT_GROUP = FILE.slice(0, FILE.indexOf("[groups.web]"));

// Breaks when a run succeeds although the originals stay aside.
Deno.test("only a configuration that continues an interrupted copy is accepted", async () => {
  const model = await new Origin().killAt("adopt");
  for (
    const file of [
      WITHOUT_GROUP,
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

/** A running cluster, in which the group of the copy can be stopped. */
class Stoppable extends Origin {
  isStopped = false;

  override async status(node: string) {
    const status = await super.status(node);
    if (status === null || !this.isStopped) return status;
    const stop = { owner: null, state: "stopped", why: { rule: "operator-stop" }, resources: [] };
    return { ...status, groups: status.groups.map((it) => Object.assign(it, stop)) };
  }

  override order(node: string, order: Order): Promise<void> {
    if (order.action === "command" && order.command.type === "start") this.isStopped = false;
    if (order.action === "command" && order.command.type === "stop") this.isStopped = true;
    return super.order(node, order);
  }
}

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
