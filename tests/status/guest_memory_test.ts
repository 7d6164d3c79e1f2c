/** The failover forecast for virtual machines that may not fit into the memory of their next host. */
import assert from "node:assert/strict";
import { obstacles } from "../../src/admin/update/plan.ts";
import type { GuestMemory } from "../../src/protocol/config_hints.ts";
import { causeOf } from "../../src/status/health/acknowledged.ts";
import { type Intervention, outagesOf } from "../../src/status/health/command_forecast.ts";
import { healthOf } from "../../src/status/health/health.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { node } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

function guest(name: string, ...nodes: [string, ...string[]]): GroupStatus {
  return {
    ...HEALTHY.groups[0]!,
    name,
    owner: nodes[0],
    resources: [{ id: `vm:${name}`, kind: "vm", state: "running" }],
    candidates: nodes.map((node) => ({ node, against: null, reaches: null, of: 0 })),
  };
}

function cluster(groups: GroupStatus[], ...hosts: (GuestMemory | undefined)[]): StatusDocument {
  const changes = hosts.map((memory, at) => [HEALTHY.nodes[at]!.name, memory ? { memory } : {}]);
  return { ...HEALTHY, volumes: [], groups, ...node(Object.fromEntries(changes)) };
}

/** The verdict, and the column CAN FAIL OVER. */
function forecast(document: StatusDocument): string {
  const { verdict, failover } = healthOf(document);
  const words = failover.map(({ ready, doubt }) => doubt ? "uncertain" : ready ? "yes" : "no");
  return [verdict, ...words].join(" ");
}

const [A, B] = [guest("a", "node1", "node2"), guest("b", "node1", "node2")];
const host = (total: number, guests: Record<string, number> = { a: 4096, b: 4096 }) => (
  { total, guests }
);

Deno.test("guests that fit one by one, but not together, are not promised a failover", () => {
  assert.equal(forecast(cluster([A, B], host(16384), host(9000))), "OK yes yes");
  assert.equal(forecast(cluster([A, B], host(16384), host(8192))), "OK uncertain uncertain");
  const small = cluster([A, B], host(16384), host(6144));
  assert.equal(forecast(small), "DEGRADED no no");
  const { failover: [first], problems: [problem, ...others] } = healthOf(small);
  assert.match(first!.reason!, /^node2 has 6\S* GiB of memory, .* of a and b would need 8\S* GiB$/);
  assert.ok(first!.stoppedBy.some(({ kind, node }) => kind === "node" && node === "node1"));
  assert.deepEqual([problem!.id, others], ["guest-memory-short:node2:node1", []]);
  assert.match(JSON.stringify(problem!.remedies), /Add memory/);
  const refused = (command: Intervention) => outagesOf(small, command).map(({ group }) => group);
  assert.deepEqual(refused({ type: "standby", node: "node1" }), ["a", "b"]);
  assert.deepEqual(refused({ type: "move", group: "a" }), []);
});

Deno.test("an acknowledged overcommitment is no promise, and permits no update", () => {
  // Breaks when an update moves the guests to a host that cannot hold them.
  const small = cluster([A, B], host(16384), host(6144));
  const problem = obstacles(small, null)[0]!;
  const entry = { problem: problem.id, reason: "", by: "", node: "node1", at: "", until: null };
  const accepted = { ...small, acknowledgements: [{ ...entry, cause: causeOf(problem) }] };
  assert.equal(forecast(accepted), "OK no no");
  assert.deepEqual(obstacles(accepted, null).map(({ id }) => id), [problem.id]);
});

Deno.test("the guests that a host already runs count, and those that would not arrive do not", () => {
  const beside = (other: GroupStatus) => forecast(cluster([A, other], host(16384), host(6144)));
  assert.equal(beside(guest("b", "node2", "node1")), "DEGRADED no yes");
  assert.equal(beside(guest("b", "node1")), "OK yes no");
  const why = { ...B.why!, rule: "operator-stop" } as const;
  assert.match(beside({ ...B, owner: null, state: "stopped", why }), / yes no$/);
});

Deno.test("each guest is counted on the node that would take it", () => {
  const third = HEALTHY.nodes[2]!.name;
  const spread = (...order: string[]) =>
    forecast(cluster([A, guest("b", "node1", ...order)], host(16384), host(6144), host(6144)));
  assert.equal(spread(third, "node2"), "OK yes yes");
  assert.equal(spread("node2", third), "DEGRADED no no");
});

Deno.test("the next host's own definition counts, and otherwise that of the running guest", () => {
  const next = (guests: Record<string, number>) =>
    forecast(cluster([A], host(16384, { a: 8192 }), host(6144, guests)));
  assert.equal(next({}), "DEGRADED no");
  assert.equal(next({ a: 4096 }), "OK yes");
});

Deno.test("unknown memory is neither a promise nor an alarm", () => {
  // Breaks when the neighbour of an upgraded node makes the cluster DEGRADED.
  assert.equal(forecast(cluster([A], host(16384), undefined)), "OK uncertain");
  assert.equal(forecast(cluster([A], undefined, host(16384, {}))), "OK uncertain");
  assert.equal(forecast(cluster([A], undefined, host(16384))), "OK yes");
  assert.equal(forecast(cluster([A, B], undefined, host(2048, { a: 4096 }))), "DEGRADED no no");
  const inherited = guest("constructor", "node1", "node2");
  assert.equal(forecast(cluster([inherited], host(1, {}), host(1, {}))), "OK uncertain");
  assert.equal(forecast(HEALTHY), "OK yes");
});
