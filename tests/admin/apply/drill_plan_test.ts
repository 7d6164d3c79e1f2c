/** Which groups get a drill at the end of a run, and when that drill is skipped. */
import assert from "node:assert/strict";
import { prepare } from "../../../src/admin/apply/course.ts";
import { ATTENTION_MS, drillNewGroups } from "../../../src/admin/apply/first_drill.ts";
import type { Job } from "../../../src/admin/apply/job.ts";
import type { Ports } from "../../../src/admin/apply/ports.ts";
import { CommandError } from "../../../src/base/exit.ts";
import { planLines } from "../../../src/cli/apply/plan_text.ts";
import type { Difference, GroupComparison } from "../../../src/status/comparison/types.ts";
import type { GroupStatus, StatusDocument } from "../../../src/status/types.ts";
import { configOf, edited } from "../../config/sample.ts";
import { ENDPOINT, HEALTHY } from "../../status/fixtures.ts";
import { Killed, Model } from "./model.ts";

const FILE = edited(['"ip:192.0.2.3/24",', '"systemd:app", "ip:192.0.2.3/24",']);
const MAIL = '[groups.mail]\nresources = ["ip:192.0.2.4/24"]\n';

/** Hosts on which both volumes already have their data. */
function freshModel(): Model {
  const model = new Model();
  for (const disk of ["/dev/sdb", "/dev/sdc"]) model.hosts.a!.disks.set(disk, { data: disk });
  for (const volume of ["data", "logs"]) model.adopt.set(volume, "a");
  return model;
}

function modelWith(text: string, model = freshModel()): Model {
  model.hosts.a!.file = text;
  return model;
}

/** Returns the plan as the command prints it. */
async function planOf(model: Model, drills = true): Promise<string> {
  const text = model.hosts.a!.file!;
  const ports = { nodes: model, timeout: 0, say() {}, pause: async () => {}, now: () => 0 };
  const choices = { self: "a", adopt: model.adopt, ignoreChecks: false, drills };
  const { plan } = await prepare(ports, { config: configOf(text), text }, choices);
  return planLines(plan).join("\n");
}

const drilledIn = (plan: string) =>
  [...plan.matchAll(/move group (\S+) to each/g)].map((it) => it[1]);

Deno.test("the plan announces the drill of a new group, unless it is declined", async () => {
  const plan = await planOf(modelWith(FILE));
  assert.match(plan, /--no-drill\):\n {2}move group web .*\n {2}INTERRUPTS web \(.*systemd:app/);
  assert.match(plan, /web runs on a\. Its failover to b is untested until the drill\./);
  const declined = await planOf(modelWith(FILE), false);
  assert.doesNotMatch(declined, /drill/);
  assert.match(declined, /web runs on a\. Its failover to b is untested\./);
});

// Breaks when an ordinary edit, or the start of stopped agents, interrupts a service in production.
Deno.test("only the run that creates a group drills it", async () => {
  const model = modelWith(FILE);
  await model.apply("a");
  assert.deepEqual(drilledIn(await planOf(modelWith(FILE + MAIL, model))), ["mail"]);
  assert.deepEqual(drilledIn(await planOf(modelWith(FILE.replace("0.2.3/", "0.2.8/"), model))), []);
  for (const host of Object.values(model.hosts)) host.running = null;
  assert.deepEqual(drilledIn(await planOf(modelWith(FILE, model))), []);
});

Deno.test("a run that was killed after the start of a new group still drills it", async () => {
  const model = modelWith(FILE);
  model.beforeOrder = (order) => {
    if (order.action === "remember" && order.pending === null) throw new Killed();
  };
  await assert.rejects(model.apply("a"), Killed);
  assert.deepEqual(drilledIn(await planOf(model)), ["web"]);
});

Deno.test("a drill that would interrupt another group is not planned", async () => {
  for (const key of ["together_with", "never_with"]) {
    const plan = await planOf(modelWith(`${FILE}${MAIL}${key} = ["web"]`));
    assert.deepEqual(drilledIn(plan), []);
  }
  const plan = await planOf(modelWith(`${FILE}${MAIL}after = ["web"]`));
  assert.deepEqual(drilledIn(plan), ["mail"]);
  assert.match(plan, /Note: Group web gets no drill, because that would interrupt mail\./);
});

// Breaks when the evidence of a machine is credited to its replacement, which has the same name.
Deno.test("the plan shows only the evidence of the machine that it has surveyed", async () => {
  const model = modelWith(FILE);
  await model.apply("a");
  const evidence = [{ node: "b", at: "2030-01-01T00:00:00.000Z", epoch: 1 }];
  const survey = model.survey.bind(model);
  const withEvidence = (status: StatusDocument | null) =>
    status && { ...status, groups: status.groups.map((group) => ({ ...group, evidence })) };
  model.survey = async (...all) => {
    const found = await survey(...all);
    return {
      ...found,
      hosts: found.hosts.map((it) => ({ ...it, status: withEvidence(it.status) })),
    };
  };
  const tested = /can fail over to b, where only its start was tested at 2030/;
  model.hosts.b!.running = null;
  assert.match(await planOf(model), tested);
  model.hosts.b = freshModel().hosts.b!;
  assert.match(await planOf(model), /Its failover to b is untested\./);
});

const COMPARED: GroupComparison = { group: "web", nodes: ["a", "b"], differences: [], gaps: [] };
const SERVED = { node: "a", at: "2030-01-01T00:00:00.000Z", epoch: 1 };

/** A status that allows the drill of web. */
function ready(group: Partial<GroupStatus> = {}, compared = COMPARED): StatusDocument {
  const names = ["a", "b", "w"];
  const web = {
    ...HEALTHY.groups[0]!,
    owner: "a",
    epoch: 1,
    endpoint: { ...ENDPOINT, observers: ["b"] },
    candidates: ["a", "b"].map((node) => ({ node, against: null, reaches: null, of: 0 })),
    evidence: [SERVED, { node: "b" }],
  };
  return {
    ...HEALTHY,
    node: "a",
    nodes: HEALTHY.nodes.map((node, at) => ({ ...node, name: names[at]! })),
    groups: [{ ...web, ...group }],
    volumes: [],
    comparison: [compared],
  };
}

function differing(kind: Difference["kind"], own: string, other: string): StatusDocument {
  const sides = [{ node: "a", value: own }, { node: "b", value: other }];
  return ready({}, { ...COMPARED, differences: [{ kind, name: "app", sides }] });
}

/** Runs the drill of web in simulated time, and returns the output and the orders. */
async function drill(statusAt: (ms: number) => StatusDocument, failure?: string): Promise<string> {
  const lines: string[] = [];
  let now = 0;
  const nodes = {
    status: () => Promise.resolve(statusAt(now)),
    order: () => failure ? Promise.reject(new CommandError(failure)) : lines.push("ORDERED"),
  };
  const pause = () => Promise.resolve(void (now += 1000));
  const ports = {
    nodes,
    timeout: 300_000,
    say: (it: string) => lines.push(it),
    pause,
    now: () => now,
  };
  const drills = [{ node: "a", action: "drill", group: "web", interrupts: [] }];
  const job = { target: { config: configOf(FILE) }, choices: { self: "a" }, plan: { drills } };
  const audience = { confirmedAt: 0, whileAttended: <T>(wait: () => Promise<T>) => wait() };
  await drillNewGroups(ports as unknown as Ports, job as unknown as Job, audience);
  return lines.join("\n");
}

function resyncing(): StatusDocument {
  const peers = [{ node: "b", disk: "Inconsistent", outOfSyncBytes: 1 }] as const;
  const volume = {
    ...HEALTHY.volumes[0]!,
    connection: "SyncSource",
    peers,
    upToDate: ["a"],
  } as const;
  return { ...ready(), volumes: [volume] };
}

Deno.test("the drill waits for the resync and for the comparison of the nodes", async () => {
  assert.match(await drill((ms) => ms < ATTENTION_MS - 1000 ? resyncing() : ready()), /ORDERED/);
  const early = { ...ready(), comparison: [] };
  assert.match(
    await drill((ms) => ms < 20_000 ? early : ready()),
    /not been compared\n.*\nORDERED/,
  );
});

Deno.test("a missing package or a different file is for the drill to judge", async () => {
  assert.match(await drill(() => differing("package", "1.0", "missing")), /ORDERED/);
  assert.match(await drill(() => differing("file", "content 1", "content 2")), /ORDERED/);
  const sides = [{ node: "a", value: "content 1" }, { node: "b", value: "content 2" }];
  const differences = [{ kind: "program", name: "/opt/app", directory: true, sides }] as const;
  assert.match(await drill(() => ready({}, { ...COMPARED, differences })), /ORDERED/);
});

Deno.test("a drill that is unsafe or unexpected is skipped without an error", async () => {
  const cases: [StatusDocument, RegExp][] = [
    [{ ...ready(), maintenance: true }, /the cluster is in maintenance mode/],
    [differing("package", "2.0", "1.0"), /the nodes have different versions of app/],
    [differing("program", "content 1", "content 2"), /the nodes have different versions of app/],
    [differing("user", "uid 1", "uid 2"), /its data are in doubt\. The user app/],
    [ready({ hiddenFiles: ["/srv/upload"] }), /its data are in doubt/],
    [ready({}, { ...COMPARED, gaps: [{ node: "b", reason: "timeout" }] }), /compared: timeout/],
    [ready({ evidence: [SERVED] }), /b has not reported the tests/],
    [ready({ evidence: [{ node: "a" }, { node: "b" }] }), /no other node has got an answer/],
    [resyncing(), /more than 15 minutes/],
  ];
  for (const [status, reason] of cases) {
    const output = await drill(() => status);
    assert.match(output, new RegExp(`^The drill of group web is skipped, .*${reason.source}`, "m"));
    assert.doesNotMatch(output, /ORDERED/);
  }
});

Deno.test("a failed drill fails the run with its cause", async () => {
  await assert.rejects(drill(() => ready(), "HTTP status 403"), /HTTP status 403/);
});
