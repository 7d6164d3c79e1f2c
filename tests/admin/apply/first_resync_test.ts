/** When a gained volume is synchronized in a temporary group, and what that stage contains. */
import assert from "node:assert/strict";
import { resyncStages } from "../../../src/admin/apply/plan/first_resync.ts";
import { Situation } from "../../../src/admin/apply/plan/situation.ts";
import { volumeNotes } from "../../../src/admin/apply/plan/volumes.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import { configOf } from "../../config/sample.ts";
import { HEALTHY } from "../../status/fixtures.ts";
import { type Disk, Model } from "./model.ts";

const BASE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["systemd:other"]
`;
const EDIT = `${BASE.replace('"systemd:other"', '"volume:wal", $&')}[volumes.wal]
size = "2GiB"
snapshots = { size = "1GiB", every = "1h" }
backup = { to = "/backups", at = "02:30", test = { every = "24h" } }
offsite.to = "/offsite"
replicas.a = { disk = "/dev/wal", store = "/store", address = "192.0.2.1:6941" }
replicas.b = { disk = "/dev/wal", store = "/store", address = "192.0.2.2:6941" }
`;
const USED: Disk = { data: "rows", replica: { served: true, size: 2 ** 30 } };

const targetOf = (text: string) => ({ config: configOf(text), text });
const stageOf = (situation: Situation, from = BASE) => resyncStages(situation, targetOf(from))[0];

/** The group runs on node a, and node b has this disk. */
async function situationOf(disk: Disk, running = BASE, edit = EDIT): Promise<Situation> {
  const model = new Model();
  for (const host of Object.values(model.hosts)) {
    Object.assign(host, { running, file: running, service: edit.includes("systemd:app") });
  }
  model.hosts.b!.disks.set("/dev/wal", disk);
  const choices = { self: "a", adopt: new Map([["wal", "b"]]), ignoreChecks: false };
  return new Situation(targetOf(edit), await model.survey(targetOf(edit)), choices);
}

Deno.test("the temporary group neither grows nor copies its volume", async () => {
  // Breaks when the file system keeps its size, or a backup matches none of the other volumes.
  const { size, snapshots, backup, offsite } = stageOf(await situationOf(USED))!.target.config
    .volumes[0]!;
  assert.deepEqual([size, snapshots!.size, backup!.to], [2 ** 30, 2 ** 30, "/backups"]);
  assert.equal(snapshots!.every ?? backup!.every ?? backup!.test ?? offsite, undefined);
});

Deno.test("the loss of the temporary group is no outage", () => {
  // Breaks when the verdict is DOWN although every service runs, or a real outage is hidden.
  const web = HEALTHY.groups[0]!;
  const resources = [{ id: "volume:wal", kind: "volume", state: "stopped" }] as const;
  const verdictOf = (name: string, isStage: boolean) => {
    const groups = [web, { ...web, name, resources, owner: null, state: "unknown" as const }];
    return healthOf({ ...HEALTHY, groups, ...(isStage && { intermediate: true }) }).verdict;
  };
  assert.equal(verdictOf("web-resync", true), "DEGRADED");
  assert.equal(verdictOf("web-resync", false), "DOWN");
  assert.equal(verdictOf("export", true), "DOWN");
});

Deno.test("a disk that a running service may write to is added directly", async () => {
  // Breaks when writes bypass the replication during the resync.
  const disk = { data: "rows" };
  assert.ok(stageOf(await situationOf(disk)));
  const takeOver = EDIT.replace('"systemd:other"', '$&, "systemd:app"');
  assert.equal(stageOf(await situationOf(disk, BASE, takeOver)), undefined);
  const user = BASE.replace(
    '"systemd:other"',
    '{ kind = "process", name = "db", command = ["/bin/db", "/dev/wal"] }',
  );
  assert.equal(stageOf(await situationOf(disk, user), user), undefined);
});

Deno.test("data on a node in standby mode gets no temporary group", async () => {
  // Breaks when the run waits for a group that cannot start, instead of being refused.
  const situation = await situationOf({ data: "rows" });
  Object.assign(situation.status!.nodes[1]!, { state: "standby" });
  assert.equal(stageOf(situation), undefined);
});

Deno.test("a run that is resumed without stages warns about the unfinished resync", async () => {
  // Breaks when the plan promises a failover although only one node has the data.
  const { text } = stageOf(await situationOf(USED))!.target;
  assert.match(volumeNotes(await situationOf(USED, text)).join(), /web cannot fail over until/);
});
