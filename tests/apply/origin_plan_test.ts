/** The plan of a copy from the origin, against the model: an interruption at every order, and refusals. */
import assert from "node:assert/strict";
import type { CopyState, OriginFacts, Survey, Target } from "../../src/admin/apply/facts.ts";
import { releasePlan } from "../../src/admin/apply/plan/release.ts";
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
    return { ...rest, hosts: [{ ...a!, replicas, originals }, ...others] };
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
