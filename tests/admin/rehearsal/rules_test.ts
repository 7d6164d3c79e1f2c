/** The pure parts of rehearsals: the plan, the schedule, the overlays and the reports. */
import assert from "node:assert/strict";
import { overlaidPaths } from "../../../src/admin/rehearsal/sandbox.ts";
import { RehearsalHistory } from "../../../src/agent/rehearsal/rehearsal_history.ts";
import { underPolicy } from "../../../src/agent/rehearsal/security_policy.ts";
import { planRehearsal } from "../../../src/config/constraints/rehearsal_plan.ts";
import { parseMountTable } from "../../../src/os/disk/mount_table.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import { rehearsalFindings } from "../../../src/status/health/rehearsal_findings.ts";
import { type RehearsalStatus, rehearsedLines } from "../../../src/status/rehearsal_status.ts";
import { configOf, edited, problemsOf } from "../../config/sample.ts";
import { HEALTHY } from "../../status/fixtures.ts";

const textOf = (resources: string, settings = "") =>
  edited(
    ['"volume:logs"', resources],
    ['prefer = ["a"]', `endpoint = "http://192.0.2.3/"\nrehearsal = { ${settings} }`],
  );
const groupOf = (...text: Parameters<typeof textOf>) => configOf(textOf(...text)).groups[0]!;

// Breaks when a service is started without what it needs, which would cause a false warning.
Deno.test("a rehearsal names what it cannot isolate, and what may depend on that", () => {
  const omitted = (resources: string, settings = "") =>
    planRehearsal(groupOf(resources, settings)).omitted.map(({ id }) => id).join(" ");
  const mixed = '"mount:/srv", "systemd:a", "container:b", "systemd:c"';
  assert.equal(omitted('"mount:/srv", "systemd:a"'), "");
  assert.match(omitted(mixed), /^container:b systemd:c\S* endpoint$/);
  assert.equal(omitted(mixed, 'skip = ["container:b"]'), "container:b endpoint");
  assert.match(omitted('"mount:/srv", "systemd:nfs-server"'), /^systemd:nfs-server/);
  assert.match(omitted('"systemd:srv.mount", "systemd:a"'), /^volume:data .* systemd:a/);
  assert.equal(omitted('"systemd:srv.mount", "systemd:a"', 'mounts = { "/srv" = "data" }'), "");
});

Deno.test("a rehearsal is incomplete while SELinux is enforcing", () => {
  const plan = planRehearsal(groupOf('"mount:/srv", "systemd:a"'));
  assert.deepEqual(underPolicy(plan, "permissive").omitted, []);
  assert.match(underPolicy(plan, "enforcing").omitted[0]!.id, /SELinux/);
});

Deno.test("the configuration check refuses rehearsals that could never run", () => {
  const check = (service: string, settings: string) =>
    problemsOf(textOf(`"mount:/srv", "${service}"`, settings)).join();
  assert.match(check("systemd:a", 'every = "1h"'), /volume data has no snapshot store/);
  assert.match(check("container:a", 'every = "1h"'), /no service that can be isolated/);
  assert.match(check("systemd:a", 'skip = ["mount:/srv"]'), /no service or address/);
  assert.match(check("systemd:a", 'mounts = { "/x" = "data" }'), /no unknown device on \/x/);
});

// Breaks when an overlay keeps the device of another group open.
Deno.test("the sandbox has overlays only of the machine's own local file systems", () => {
  const mounts = ["8:1 / ext4", "8:2 /var xfs", "8:3 /srv ext4", "8:3 /alias ext4"]
    .concat("43:0 /mnt ext4", "0:5 /home nfs4", "0:6 /home/a tmpfs", "0:7 /run tmpfs");
  const lines = mounts.map((text, id) => {
    const [device, path, type] = text.split(" ");
    return `${id} ${path === "/home/a" ? 5 : 0} ${device} / ${path} rw - ${type} x rw`;
  });
  const { resources } = groupOf('"mount:/srv"');
  assert.deepEqual(overlaidPaths(parseMountTable(lines.join("\n")), resources), ["/", "/var"]);
});

Deno.test("a schedule retries, keeps a failure, and reports when it gets no result", () => {
  const history = new RehearsalHistory({ group: "web", source: "snapshot" });
  const at = (minutes: number) => ({ wall: 60_000 * minutes, uptime: 60_000 * minutes });
  const due = (...minutes: number[]) => minutes.map((it) => history.isDue(3_600_000, 0, at(it)));
  assert.deepEqual(due(0, 1), [false, true]);
  history.ended({ outcome: "failed" }, [], at(2));
  assert.deepEqual(due(16, 17), [false, true]);
  history.ended({ outcome: "interrupted", reason: "a start" }, [], at(18));
  assert.deepEqual([due(47, 48), history.overdue], [[false, true], undefined]);
  assert.deepEqual([due(61), history.overdue], [[true], "a start"]);
  assert.ok(history.record.failure);
  history.ended({ outcome: "passed" }, [], at(62));
  assert.deepEqual([due(121, 122, 123), history.record.failure], [[false, false, true], undefined]);
  history.ended({ outcome: "impossible", reason: "no FUSE" }, [], at(124));
  assert.deepEqual([due(125), history.overdue], [[false], "no FUSE"]);
  assert.deepEqual([history.isDue(undefined, 0, at(999)), history.overdue], [false, undefined]);
});

Deno.test("a failure warns without blocking a failover, and a part does not count as passed", () => {
  const health = (status: Partial<RehearsalStatus>) =>
    healthOf({ ...HEALTHY, rehearsals: [{ group: "web", source: "snapshot", ...status }] });
  const failed = health({ failure: { outcome: "failed", reason: "a", output: ["b"] } });
  assert.deepEqual([failed.verdict, failed.problems[0]!.details], ["DEGRADED", ["a", "b"]]);
  assert.ok(failed.failover[0]!.ready);
  assert.match(failed.failover[0]!.doubt!, /its rehearsal has failed/);
  assert.equal(health({ overdue: "no FUSE" }).problems[0]!.code, "rehearsal-overdue");
  const line = (...omitted: string[]) =>
    rehearsedLines(health({ passed: { at: 0, omitted } }).failover[0]!).join();
  assert.match(line(), /^web last passed a rehearsal on \w+ at 1970-01-01 00:00 UTC$/);
  assert.match(line("vm:a", "endpoint"), /partly .*not rehearsed: vm:a and 1 more/);
});

// Breaks when a failover hides an unusable backup, or leaves a warning that nothing can end.
Deno.test("only a later rehearsal ends the failure of a backup", () => {
  const [live, backup] = (["snapshot", "backup"] as const).map((source) => {
    const history = new RehearsalHistory({ group: "web", source });
    history.ended({ outcome: "failed" }, [], { wall: 5000, uptime: 0 });
    history.groupStarted();
    return history.record;
  });
  assert.equal(live!.failure, undefined);
  const afterSuccess = (source: RehearsalStatus["source"], at: number) => {
    const rehearsals = [{ group: "web", source, passed: { at, omitted: [] } }];
    const findings = rehearsalFindings({ ...HEALTHY, rehearsals });
    const nodes = HEALTHY.nodes.map((it) => it.name === "node2" ? { ...it, findings } : it);
    return healthOf({ ...HEALTHY, nodes, rehearsals: [backup!] });
  };
  assert.equal(afterSuccess("snapshot", 6000).verdict, "DEGRADED");
  assert.equal(afterSuccess("backup", 4000).problems[0]!.remedies[0]!.steps[1]!.node, "node2");
  const { verdict, failover } = afterSuccess("backup", 6000);
  assert.deepEqual([verdict, failover[0]!.rehearsed], ["OK", undefined]);
});
