/** The parts of the inspection that need no cluster. */
import assert from "node:assert/strict";
import { sh, testWhere } from "../shell.ts";
import { inspect } from "../../src/admin/host_checks/inspection.ts";
import { ConflictWatch } from "../../src/agent/host/conflict_watch.ts";
import { condensed } from "../../src/agent/host/host_watch.ts";
import { InspectionRecord, Inspector } from "../../src/agent/host/inspector.ts";
import { shortages, SpaceWatch } from "../../src/agent/host/space_watch.ts";
import type { IpResource } from "../../src/config/types.ts";
import * as frames from "../../src/os/net/frames.ts";
import type { Finding } from "../../src/protocol/config_hints.ts";
import { first } from "../status/changes.ts";
import { withDirectory } from "../status/fixtures.ts";

const codes = (findings: readonly Finding[]) => findings.map(({ code }) => code).join(" ");
const FAULT = { code: "host-check-failed", name: "machine 0", detail: "a program is missing" };
const MOUNT = { group: "web", path: "/srv" };

Deno.test("free space is judged by its share and its amount, and does not flap", () => {
  const judge = (free: number, total: number, before: Finding[] = []) =>
    shortages(MOUNT, { space: { free, total }, inodes: { free: 0, total: 0 } }, before);
  assert.equal(codes(judge(11e7, 1e9)), "");
  assert.equal(codes(judge(11e7, 1e9, judge(9e7, 1e9))), "file-system-filling");
  assert.equal(codes(judge(13e7, 1e9, judge(9e7, 1e9))), "");
  assert.equal(codes(judge(1e11, 1e14)), "");
  assert.equal(first({ host: { findings: judge(4096, 1e9) } }).severity, "critical");
  const usage = { space: { free: 1e9, total: 1e9 }, inodes: { free: 0, total: 1000 } };
  assert.match(
    first({ host: { findings: shortages(MOUNT, usage, []) } }).summary,
    /has run out of inodes/,
  );
});

withDirectory(
  "a file system that cannot be measured is reported, and hides no other",
  async (dir) => {
    const script = '#!/bin/sh\n[ "$4" = /srv ] && echo "4096 100 5 0 100 50 /srv"';
    await Deno.writeTextFile(`${dir}/stat`, script, { mode: 0o755 });
    const watch = new SpaceWatch(`${dir}/stat`, 120_000);
    for (const expected of ["", "file-system-full", "host-unchecked file-system-full"]) {
      await watch.look([{ group: "web", path: "/broken" }, MOUNT]);
      assert.equal(codes(watch.findings), expected);
    }
    await watch.look([]);
    assert.deepEqual(watch.findings, []);
  },
);

Deno.test("a finding needs two inspections, and a failed inspection does not end it", () => {
  const record = new InspectionRecord(1000, 0);
  const take = (result: Finding[] | string) => {
    record.take(result, 0);
    return `${record.dueAt} ${codes(record.findings)}`;
  };
  assert.deepEqual([[], [FAULT], [FAULT], "hung", "failed", []].map(take), [
    "1000 ",
    "100 ",
    "200 host-check-failed",
    "100 host-check-failed",
    "200 host-unchecked host-check-failed",
    "400 ",
  ]);
});

Deno.test("an inspection that fails, hangs or prints nonsense has no findings but a reason", async () => {
  const order = { file: "", text: "", node: "a", paths: { state: "", runtime: "" } };
  const [program, { execPath }] = [Deno.makeTempFileSync(), Deno];
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(program));
  cleanup.defer(() => void (Deno.execPath = execPath));
  Deno.execPath = () => program;
  const run = (script: string, inspector = new Inspector()) => {
    Deno.writeTextFileSync(program, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    return inspector.run(order);
  };
  assert.match(String(await run("exec sleep 600", new Inspector(50))), /did not finish/);
  assert.match(String(await run("echo broken >&2; exit 3")), /code 3: broken/);
  assert.equal(typeof await run("echo nonsense"), "string");
  assert.equal(typeof await run("true"), "string");
  assert.deepEqual(await run(`echo '{"result":[]}'`), []);
});

Deno.test("many findings take few places, whose names change with every finding", () => {
  const names = (texts: string) =>
    condensed([...texts].map((detail) => ({ ...FAULT, detail }))).map(({ name }) => name);
  assert.equal(names("abcdefgh").length, 4);
  assert.notEqual(names("abcdefgh")[3], names("abcdefgi")[3]);
});

Deno.test("a conflict needs two answers, and outlasts a lost one", async () => {
  let answers: string[] = [];
  const watch = new ConflictWatch(() => Promise.resolve(answers));
  let seen = "";
  for (const round of "x---xx-x---") {
    answers = round === "x" ? ["02:00:00:00:00:01"] : [];
    await watch.look([{ group: "web", resource: { id: "ip", address: "10.0.0.1" } as IpResource }]);
    seen += watch.findings.length;
  }
  assert.equal(seen, "00000111110");
});

Deno.test("the probe of another machine is not an answer", () => {
  const bytes = (length: number) => new Uint8Array(length).fill(2);
  const all = [
    frames.arpProbe(bytes(6), bytes(4)),
    frames.duplicateAddressSolicitation(bytes(6), bytes(16)),
    frames.arpGratuitousReply(bytes(6), bytes(4)),
    frames.neighbourAdvertisement(bytes(6), bytes(16)),
  ];
  assert.deepEqual(all.map(frames.isProbe), [true, true, false, false]);
});

withDirectory("a finding omits the arguments of a script, as its digest is public", async (dir) => {
  const nodes = [1, 2, 3].map((n) => `nodes.n${n}.links = ["udp://127.0.0.${n}:6940"]`);
  const text = ['cluster.name = "c"', ...nodes, 'groups.g.resources = ["heartbeat:No::hunter2"]']
    .join("\n");
  const paths = { state: dir, runtime: dir };
  const found = JSON.stringify(await inspect({ file: `${dir}/file`, text, paths, node: "n1" }));
  assert.match(found, /heartbeat:No#1/);
  assert.doesNotMatch(found, /hunter2/);
});

// Breaks when a full file system counts as repaired from a restart or a move until the next round.
testWhere("unshare -m true", "a file system is measured as soon as it is running", async (path) => {
  const fill = `mount -t tmpfs -o size=4k none ${path}; echo >${path}/file`;
  const run = `${Deno.execPath()} run -A ${import.meta.dirname}/full_mount.ts ${path}`;
  const command = `BASCULE_INSPECTION_INTERVAL=24h unshare -m sh -ec '${fill}; ${run}'`;
  assert.equal((await sh(import.meta.dirname!, command)).trim(), "file-system-full");
});

Deno.test("a check without an answer ends no finding, and an upgrade ends none either", () => {
  const record = new InspectionRecord(1000, 0);
  const fault = { code: "host-check-failed", name: "new name", detail: "" };
  const unknown = { ...fault, code: "host-unchecked" };
  record.restore([{ ...fault, name: "old name" }], 0);
  const course = [[fault], [unknown], [unknown], []].map((result) => {
    record.take(result, 0);
    return codes(record.findings);
  });
  assert.deepEqual(course, [fault.code, fault.code, `${unknown.code} ${fault.code}`, ""]);
});
