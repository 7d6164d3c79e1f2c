/** What a run tests, overwrites and takes back, judged from the facts of the nodes. */
import assert from "node:assert/strict";
import { tryChanges } from "../../../src/admin/apply/change_trial.ts";
import type { Course } from "../../../src/admin/apply/course.ts";
import { draftFiles, type Sources } from "../../../src/admin/apply/draft_files.ts";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { isRestoredBy } from "../../../src/admin/apply/plan/changed_files.ts";
import { conflicts } from "../../../src/admin/apply/plan/conflicts.ts";
import { makePlan } from "../../../src/admin/apply/plan/plan.ts";
import { Situation } from "../../../src/admin/apply/plan/situation.ts";
import type { Nodes } from "../../../src/admin/apply/ports.ts";
import { canUndo } from "../../../src/admin/apply/run.ts";
import { jsonState } from "../../../src/cli/config/config_history.ts";
import type { Revision } from "../../../src/revisions/revision.ts";
import { configOf } from "../../config/sample.ts";
import { Model } from "./model.ts";

const TEXT = `[cluster]
name = "web"
alert = { command = ["/opt/alert"] }
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
checks = ["gw"]
resources = ["volume:data"]
[checks]
gw = { command = ["/opt/gw"] }
[volumes.data]
size = "1GiB"
replicas.a = { disk = "/dev/a", address = "192.0.2.1:7788", store = "/var/store" }
replicas.b = { disk = "/dev/b", address = "192.0.2.2:7788", store = "/var/store" }
backup = { to = "/backup", key_file = "/etc/secret" }
`;
const TARGET = { config: configOf(TEXT), text: TEXT };
const CHOICES = { self: "a", adopt: new Map(), ignoreChecks: false };
const REVISION: Revision = {
  ...{ number: 1, time: 0, hash: TARGET.config.hash, text: TEXT, isApplied: true },
  files: ["/opt/alert", "/opt/gw", "/etc/secret"]
    .map((path) => ({ path, digest: "old", isStored: path.startsWith("/opt"), mode: 0o755 })),
};

/** A cluster that runs revision 1. `more` replaces facts of b, which runs `textOfB`. */
async function surveyWith(more: Partial<HostFacts>, textOfB = TEXT) {
  const model = new Model();
  for (const [node, host] of Object.entries(model.hosts)) {
    const file = node === "b" ? textOfB : TEXT;
    Object.assign(host, { running: file, file, program: true, unit: true, service: false });
    host.disks.set(`/dev/${node}`, { data: "data", replica: { served: true, size: 2 ** 30 } });
  }
  const hosts = (await model.survey(TARGET)).hosts
    .map((it) => ({
      ...it,
      revisions: [REVISION],
      ...it.node === "b" && more,
    }));
  return { hosts, leaving: [] };
}

// Breaks when Ctrl-C removes a healthy group whose service cannot be given back.
Deno.test("the undo is not offered after an adoption in a running cluster", () => {
  const offers = (isSetUp: boolean, isCopy: boolean) => {
    const taken = [{ volume: "data", isCopy, wasRunning: true }];
    const pending = { previous: isSetUp ? null : TEXT, isSetUp, taken };
    return canUndo({ choices: {}, plan: { pending } } as unknown as Course);
  };
  assert.ok(!offers(false, false) && offers(false, true) && offers(true, false));
});

// Breaks when an undo reverts a script that was corrected by hand, or a witness supplies a script.
Deno.test("a return restores only the selected scripts, and none from a witness", async () => {
  const restored = async (restores: Sources["restores"], holder = "a") => {
    const files = ["/opt/alert", "/opt/gw"]
      .map((path) => ({ path, kind: "script", nodes: ["a"], digest: "new" } as const));
    const inventories = ["a", "w"].map((node) => (
      { node, files, revisions: node === holder ? [REVISION] : [], hasVoted: true }
    ));
    const read: Sources["read"] = (_node, { path, kind }) =>
      Promise.resolve({ path, kind, base64: "", mode: 0, folderMode: 0 });
    const origin = { witnesses: ["w"], local: undefined, directory: undefined, revision: REVISION };
    return (await draftFiles({ ...origin, inventories, restores, read }, [], false))
      .map(({ parcel }) => parcel.path);
  };
  const { config } = TARGET;
  assert.deepEqual(await restored(undefined), ["/opt/alert", "/opt/gw"]);
  assert.deepEqual(await restored(undefined, "w"), []);
  assert.deepEqual(await restored(isRestoredBy(config, [], ["web"])), ["/opt/gw"]);
  assert.deepEqual(await restored(isRestoredBy(config, [{ files: ["/opt/alert"] }], [])), [
    "/opt/alert",
  ]);
});

// Breaks when a run silently keeps the old script of a node.
Deno.test("an inaccessible file in the directory of --files fails the run", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    Deno.symlinkSync("gw", `${directory}/gw`);
    const files = [{ path: "/gw", kind: "script", nodes: ["a"], digest: "old" } as const];
    const inventories = [{ node: "a", files, revisions: [], hasVoted: true }];
    const sources = { witnesses: [], local: "a", directory, revision: undefined, inventories };
    const read = () => assert.fail("no node is asked");
    await assert.rejects(draftFiles({ ...sources, read }, [], false), /gw: cannot be read/);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

// Breaks when a check or script is refused although the same run delivers what it needs.
Deno.test("a failed test is not final on a node that receives more", async () => {
  const nodes = { probe: () => Promise.resolve(["fails"]) } as unknown as Nodes;
  const counts = async (more: Partial<HostFacts>) => {
    const situation = new Situation(TARGET, await surveyWith(more), CHOICES);
    const { checks, flaws } = await tryChanges(nodes, situation, ["web"]);
    return [checks.length, flaws.length];
  };
  assert.deepEqual(await counts({ files: ["/opt/gw"] }), [1, 1]);
  assert.deepEqual(await counts({ files: ["/opt/gw", "/etc/secret"] }), [0, 1]);
  const preparation = {
    ...{ renumberings: [], restarts: [], additions: {}, differing: [], surplus: [], packages: {} },
  } as unknown as NonNullable<HostFacts["preparation"]>;
  assert.deepEqual(await counts({ files: ["/opt/gw"], preparation }), [0, 0]);
});

// Breaks when the restart of one agent lets a colleague overwrite the only copy of an edit.
Deno.test("a file that one agent runs is a conflict unless it is a revision", async () => {
  const edit = TEXT.replace("[nodes]", "realtime = false\n$&");
  const fileHash = configOf(edit).hash;
  const found = async (history: string[]) =>
    conflicts(new Situation(TARGET, await surveyWith({ fileHash, history }, edit), CHOICES)).join();
  assert.match(await found([]), /on b has an edit that was not applied/);
  assert.equal(await found([fileHash]), "");
});

// Breaks when a renewal on all nodes counts as work, or a plan hides that a secret is not restored.
Deno.test("a changed secret is work only if it is copied, and then has no way back", async () => {
  const planWith = async (more: Partial<HostFacts>) =>
    makePlan(TARGET, await surveyWith(more), CHOICES);
  const digests = { "/etc/secret": "new" };
  assert.deepEqual((await planWith({ digests })).steps, []);
  assert.notDeepEqual((await planWith({ digests: { "/opt/gw": "new" } })).steps, []);
  const { notes } = await planWith({ digests, files: ["/etc/secret"] });
  assert.match(notes.join(), /secret, the previous file is not restored/);
});

// Breaks when a program that was written for version 0.4.0 no longer finds these states.
Deno.test("the history in JSON names undone revisions and stages", () => {
  const revisions = [{ number: 1 }, { number: 2, goal: "" }, { number: 3 }, {
    number: 4,
    undoes: 3,
  }];
  const states = [1, 2, 3].map((number) => jsonState(revisions, { number, state: "replaced" }));
  assert.deepEqual(states, ["replaced", "stage", "undone"]);
});
