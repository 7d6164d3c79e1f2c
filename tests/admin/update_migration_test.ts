/** When a stopped update explains the migration of data. `tests/services/manual` follows the steps. */
import assert from "node:assert/strict";
import { migrationAdvice } from "../../src/admin/update/migration.ts";
import type { Progress } from "../../src/admin/update/progress_file.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { configOf } from "../config/sample.ts";

const FILE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.db]
resources = ["volume:data", "mount:/srv", "systemd:db"]
[groups.proxy]
resources = ["systemd:proxy"]
[volumes.data]
size = "8MiB"
replicas.a = { disk = "/dev/data", store = "/dev/store", address = "192.0.2.1:6941" }
replicas.b = { disk = "/dev/data", store = "/dev/store", address = "192.0.2.2:6941" }
`;
const FAILED = { name: "db", owner: "a", failed: { b: "exit 1" } };

function adviceFor(
  groups: readonly Partial<GroupStatus>[],
  { file = FILE, state = "online", done = ["w", "b"] } = {},
): string {
  const status = { groups, nodes: [{ name: "a", state }] } as unknown as StatusDocument;
  const progress: Progress = { began: "", done, current: { node: "a", step: "standby" } };
  const texts = { command: "apt-get upgrade", again: "continue" };
  return migrationAdvice({ config: configOf(file), status, progress, ...texts }).join("\n");
}

Deno.test("a group that has failed on an updated node gets the steps for its active node", () => {
  const commands = [...adviceFor([FAILED]).matchAll(/^ {2}\d\. On a, .*?: (.*)/gm)];
  assert.deepEqual(commands.map(([, command]) => command), [
    "bascule snapshot create --group data",
    "bascule maintenance on",
    "apt-get upgrade",
    "bascule maintenance off",
    "bascule cleanup db",
  ]);
  assert.equal(adviceFor([{ ...FAILED, owner: null }]), adviceFor([FAILED]));
});

Deno.test("a volume without a snapshot store must be backed up", () => {
  const file = FILE.replaceAll('store = "/dev/store", ', "");
  assert.match(adviceFor([FAILED], { file }), /1\. On a, back up the data of db/);
});

// Breaks when another package starts its service on the active node, although it runs elsewhere.
Deno.test("the whole command is not repeated while another group runs on another node", () => {
  const advice = adviceFor([FAILED, { name: "proxy", owner: "b" }]);
  assert.match(advice, /upgrade only the packages of db/);
  assert.doesNotMatch(advice, /apt-get/);
  assert.match(adviceFor([FAILED, { name: "proxy", owner: "a" }]), /apt-get/);
});

Deno.test("no steps are given unless an old node has the data that a new one has failed on", () => {
  assert.equal(adviceFor([{ ...FAILED, name: "proxy" }]), "");
  assert.equal(adviceFor([{ ...FAILED, failed: {} }]), "");
  assert.equal(adviceFor([FAILED], { done: ["w"] }), "");
  assert.equal(adviceFor([FAILED], { done: ["w", "b", "a"] }), "");
  assert.equal(adviceFor([{ ...FAILED, owner: null, failed: { a: "exit 1", b: "exit 1" } }]), "");
  assert.equal(adviceFor([{ ...FAILED, owner: null }], { state: "standby" }), "");
});
