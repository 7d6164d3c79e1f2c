/** Tests how `health` and the commands report on the newest copies of a volume. */
import assert from "node:assert/strict";
import { type CopyFacts, CopyJudge } from "../../src/backup/schedule/copy_judge.ts";
import { serviceName } from "../../src/api/snapshot_sets.ts";
import type { Subject } from "../../src/api/snapshots.ts";
import type { CopyProblem } from "../../src/status/backup_status.ts";
import { labelOfCopy } from "../../src/wire/copy_origin.ts";
import { Replicas } from "../backup/model/replicas.ts";
import { commands, first, group, ids, volume } from "../status/changes.ts";

const label = (at: number, kind = "backup") => ({
  id: `${at}`,
  name: `${at}`,
  at,
  kind,
  frozen: false,
  size: 0,
});

for (const kind of ["backup", "offsite"] as const) {
  // Breaks when health is OK after a repair, while the responsibility for copies passes to the
  // other node.
  Deno.test(`both nodes report ${kind}-suspect from the moment of a repair`, () => {
    const replicas = new Replicas(1);
    const judges = [new CopyJudge(kind), new CopyJudge(kind)];
    const suspect = (record = {}) => [
      judges[0]!.isSuspect({ store: replicas.report(0).store, record: {} }, "peer"),
      judges[1]!.isSuspect({ store: replicas.report(1).store, record }, "self"),
    ];
    replicas.order({ what: "cut", label: label(1, kind) });
    assert.deepEqual(suspect(), [false, false]);
    replicas.pair.world.nodes[1].disk.write(5, 7, true);
    replicas.operate("verify-repair");
    replicas.synchronize();
    assert.deepEqual(suspect(), [true, true]);
    replicas.order({ what: "cut", label: label(2, kind) });
    assert.deepEqual(suspect(), [false, true]);
    const snapshot = labelOfCopy(replicas.report(1).store!.snapshots.at(-1)!);
    assert.deepEqual(suspect({ newest: { lineage: "first", snapshot } }), [false, false]);
  });
}

// Breaks when every run of a set raises an alarm, or a single or cancelled backup raises none.
Deno.test("after a backup of only one volume, a group's backups are unmatched until all are backed up together", () => {
  const facts = (newestAt: number, ...bases: number[]): CopyFacts => ({
    record: { newestAt },
    store: { snapshots: bases.map((at) => label(at)), usedBytes: 0, sizeBytes: 1, droppedTotal: 0 },
  });
  const judge = new CopyJudge("backup");
  const steps = [
    ["a set", facts(1, 1), facts(1, 1), true, false],
    ["a run in progress", facts(2, 1, 2), facts(1, 1, 2), false, false],
    ["the run was killed", facts(2, 1, 2), facts(1, 1, 2), true, true],
    ["the next run", facts(2, 2, 3), facts(1, 1, 3), false, true],
    ["its end", facts(3, 3), facts(3, 3), true, false],
    ["a single backup by the other node", facts(3, 4), facts(3, 3), true, true],
  ] as const;
  for (const [what, data, wal, isIdle, expected] of steps) {
    assert.equal(judge.isUnmatched([data, wal], isIdle), expected, what);
  }
});

// Breaks when a remedy makes a backup that matches none of the group's other volumes.
Deno.test("suspect or unmatched copies degrade the health, and the remedies copy the whole group", () => {
  const resources = ["data", "wal"].map((
    name,
  ) => ({ id: `volume:${name}`, kind: "volume", state: "running" } as const));
  const expect = (code: CopyProblem, command: string) => {
    const change = { ...volume({ copyProblems: [code] }), ...group({ resources }) };
    assert.equal(ids(change), `DEGRADED ${code}:data`);
    assert.deepEqual(commands(change), [`node1: bascule ${command}`]);
  };
  for (const fault of ["suspect", "unmatched"] as const) {
    expect(`backup-${fault}`, "backup run data --group");
    expect(`offsite-${fault}`, "offsite run data");
  }
});

// Breaks when the remedy for a difference hides that it overwrites one side.
Deno.test("a difference between the replicas has one remedy for keeping each replica", () => {
  const change = volume({ differs: true });
  assert.deepEqual(first(change).remedies.map(({ destroys }) => destroys), ["node2", "node1"]);
  assert.equal(commands(change)[1], "node1: bascule move web node2");
});

// Breaks when a rollback recommends "bascule start @data", which leaves the service stopped.
Deno.test("the service of a shared volume is the group that attaches it", () => {
  const groups = [
    { name: "@data", resources: [{ kind: "volume", volume: "data" }] },
    { name: "web", resources: [{ kind: "attachment", volume: "data" }] },
  ];
  const subject = { config: { groups }, volume: { name: "data" } } as unknown as Subject;
  assert.equal(serviceName(subject), "web");
});
