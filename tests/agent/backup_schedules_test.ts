/** Tests how the agent supervises its backup commands. A script takes the place of the command. */
import assert from "node:assert/strict";
import { cancelBackups, type CancelParts } from "../../src/backup/schedule/backup_cancel.ts";
import { BackupSchedule, type ScheduleParts } from "../../src/backup/schedule/backup_schedule.ts";
import { runCopy } from "../../src/backup/schedule/copy_command.ts";
import { RepositoryWatch } from "../../src/backup/schedule/repository_watch.ts";
import { RestoreRecordFile } from "../../src/backup/schedule/restore_record.ts";
import { RestoreSchedule } from "../../src/backup/schedule/restore_schedule.ts";
import type { RestoreTestSettings } from "../../src/config/backup_types.ts";
import { readTextOrEmpty } from "../../src/os/best_effort.ts";
import { pause } from "../../src/os/process/timers.ts";
import { type CopyMemory, digestOf, placeOf, withSighting } from "../../src/wire/copy_memory.ts";
import { configOf, SAMPLE } from "../config/sample.ts";
import { lives, never } from "../resource/fixtures.ts";
import { until } from "../wait.ts";

const HANGS = "exec sleep 100";
const ends = (outcome: string) => `echo '{"result":{"outcome":"${outcome}","text":""}}'`;
const EVERY = 100;
const RESTORE_TEST = { every: EVERY, timeout: 60_000 } as RestoreTestSettings;

/** An active node without a peer, which is therefore responsible for the backups. */
class Node {
  readonly dir = Deno.makeTempDirSync({ prefix: "bascule-schedule-" });
  readonly config = { ...configOf(SAMPLE), paths: { state: this.dir, runtime: this.dir } };
  readonly rules: string[] = [];
  readonly opened: { close(): void }[] = [];
  /** The age of every event. Only a test advances it. */
  age = 0;
  readonly parts = {
    node: "a",
    volume: "data",
    kind: "backup",
    every: EVERY,
    warnAfter: 600_000,
    context: { config: this.config, agesOf: () => () => this.age },
    report: () => ({ role: "Primary", disk: "UpToDate", store: {}, peers: [] }),
    note: (_: string, rule: string) => this.rules.push(rule),
  } as unknown as ScheduleParts;

  /** The process ids of all commands so far. */
  get runs(): number[] {
    return readTextOrEmpty(`${this.dir}/runs`).split("\n").slice(0, -1).map(Number);
  }

  /** Closes the schedule at the end of the test. */
  own<T extends { close(): void }>(schedule: T): T {
    this.opened.push(schedule);
    return schedule;
  }
}

function withCommand(name: string, script: string, body: (node: Node) => Promise<void>): void {
  // A killed command is reaped after its schedule has been closed.
  Deno.test(name, { sanitizeOps: false, sanitizeResources: false }, async () => {
    const [node, { execPath }] = [new Node(), Deno];
    const text = `#!/bin/sh\ncd '${node.dir}' || exit\necho $$ >>runs\n${script}\n`;
    Deno.writeTextFileSync(`${node.dir}/bascule`, text, { mode: 0o755 });
    Deno.execPath = () => `${node.dir}/bascule`;
    try {
      await body(node);
    } finally {
      for (const schedule of node.opened) schedule.close();
      Deno.execPath = execPath;
      Deno.removeSync(node.dir, { recursive: true });
    }
  });
}

/** A command that fails in its first run, and hangs in all later ones. */
const once = (failure: string) => `[ -e tried ] && ${HANGS}; : >tried; ${failure}`;

const SCHEDULES = {
  "backup": ({ parts }: Node) => new BackupSchedule(parts),
  "restore test": ({ parts }: Node) => new RestoreSchedule(parts, RESTORE_TEST),
  "key check": ({ parts, dir }: Node) => new RepositoryWatch(parts, `${dir}/key`),
};

for (const [what, create] of Object.entries(SCHEDULES)) {
  withCommand(`a stopping agent kills its ${what} and logs no failure`, HANGS, async (node) => {
    const schedule = node.own(create(node));
    await until("the command runs", () => node.runs.length > 0);
    schedule.close();
    await until("the command has ended", () => !node.runs.some(lives));
    await pause(2 * EVERY);
    assert.deepEqual([node.runs.length, node.rules], [1, []]);
  });
}

withCommand("a cancellation pauses the schedule although the peer is down", HANGS, async (node) => {
  const schedule = node.own(new BackupSchedule(node.parts));
  await until("the backup runs", () => node.runs.length > 0);
  const volumes = { operate: () => Promise.resolve("it is unreachable") };
  const parts = { ...node.parts, schedules: [schedule], volumes } as unknown as CancelParts;
  assert.match((await cancelBackups(parts, "data"))!, /on a, but not on b: it is unreachable/);
  await until("the backup has ended", () => !schedule.isRunning && !node.runs.some(lives));
  await pause(2 * EVERY);
  assert.deepEqual([node.runs.length, node.rules], [1, ["backup-cancelled"]]);
  node.age = EVERY;
  await until("the schedule resumes", () => node.runs.length === 2);
});

withCommand("a locked repository is retried quietly", once(ends("busy")), async (node) => {
  const schedule = node.own(new BackupSchedule(node.parts));
  await until("the backup is retried", () => node.runs.length === 2);
  assert.deepEqual([schedule.status!.failure, node.rules], [undefined, []]);
});

const orderOf = ({ config }: Node) =>
  ({ config, node: "a", volume: "data", task: "backup", patience: 1000 }) as const;

withCommand("a backup that shows no progress is killed", HANGS, async (node) => {
  const result = await runCopy(orderOf(node), never());
  assert.deepEqual(result, { outcome: "hung", text: "there was no progress for 1 s" });
  await until("the backup has ended", () => !node.runs.some(lives));
});

const VERIFIES = `echo '{"progress":"verifying"}'; sleep 4; ${ends("done")}`;

withCommand("a verification may be silent for longer", VERIFIES, async (node) => {
  // Breaks when the verification of a large repository is killed as hung.
  const result = await runCopy({ ...orderOf(node), patience: 3000 }, never());
  assert.equal(result.outcome, "done");
});

withCommand(
  "a killed restore test is reported after a restart",
  once("kill -9 $$"),
  async (node) => {
    const first = node.own(new RestoreSchedule(node.parts, RESTORE_TEST));
    const file = new RestoreRecordFile(node.dir, "data");
    await until("the failure is stored", async () => (await file.read()).failure);
    first.close();
    assert.deepEqual(node.rules, ["restore-test-error"]);
    const second = node.own(new RestoreSchedule(node.parts, undefined));
    await until("the record has been read", () => second.status);
    assert.match(second.status!.failure!, /SIGKILL/);
  },
);

const NEEDS_KEY = `if test -e key; then ${ends("done")}; else ${ends("wrong-key")}; fi`;

withCommand("a missing backup key is reported until it is installed", NEEDS_KEY, async (node) => {
  const watch = node.own(new RepositoryWatch(node.parts, `${node.dir}/key`));
  await until("the key is reported", () => watch.problems.includes("backup-key-wrong"));
  Deno.writeTextFileSync(`${node.dir}/key`, "");
  await until("the problem has ended", () => watch.problems.length === 0, { timeout: 30_000 });
});

const FAILS_ON_CUE = once(`until [ -e cue ]; do sleep 0.05; done; ${ends("failed")}`);

withCommand(
  "a repository that returned while it was being found missing is checked again",
  FAILS_ON_CUE,
  async (node) => {
    const to = "ssh://vault/data";
    const config = { ...node.config, volumes: [{ name: "data", backup: { to } }] };
    const seenBy = (name: string) => ({
      place: placeOf(config.cluster.name, to),
      node: digestOf(name),
      id: 1,
    });
    let backup: CopyMemory = { version: 2, seen: [seenBy("a"), seenBy("b")] };
    const report = () => ({
      role: "Primary",
      store: { lineage: "l", copied: { memory: { backup } } },
    });
    node.own(new RepositoryWatch({ ...node.parts, context: { config }, report } as never));
    await until("the first check runs", () => node.runs.length === 1);
    // Afterwards, the sighting of the other node is the same as before the check.
    backup = withSighting(backup, { ...seenBy("b"), problem: "missing" })!;
    backup = withSighting(backup, { ...seenBy("a"), problem: "missing" })!;
    backup = withSighting(backup, seenBy("b"))!;
    Deno.writeTextFileSync(`${node.dir}/cue`, "");
    await until("the second check runs", () => node.runs.length === 2, { timeout: 30_000 });
  },
);
