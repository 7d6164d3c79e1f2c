/** The program and the packages recognize the same agents as too old. */
import assert from "node:assert/strict";
import { obstacles } from "../../src/admin/update/plan.ts";
import { findHealth } from "../../src/cli/inspect/local_status.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { nodesWithOldAgents } from "../../src/status/health/old_agents.ts";
import type { NodeStatus, StatusDocument } from "../../src/status/types.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { long } from "../long.ts";
import { releasedFile, RELEASES } from "../released/releases.ts";
import { ran, testWhere } from "../shell.ts";

function statusOf(release: string): StatusDocument {
  return JSON.parse(Deno.readTextFileSync(releasedFile(`${release}.status.json`)));
}

/** The status of a node of 0.6.0, whose two peers report no version. */
function withPeers(change: Partial<NodeStatus>): StatusDocument {
  const { nodes, ...status } = statusOf("483b1a72");
  const unversioned = ({ version: _, ...node }: NodeStatus) => ({ ...node, ...change });
  return { ...status, nodes: nodes.map((it) => it.name === status.node ? it : unversioned(it)) };
}

const CASES: readonly (readonly [StatusDocument, string[]])[] = [
  ...RELEASES.slice(1, 6).map((it): [StatusDocument, string[]] => [statusOf(it), ["serveur-b"]]),
  [statusOf("483b1a72"), []],
  [withPeers({}), ["temoin"]],
  [withPeers({ state: "standby" }), ["serveur-a", "temoin"]],
  [withPeers({ state: "offline" }), []],
  // A frame has arrived from the nodes, but no heartbeat yet.
  [withPeers({ state: "online", config: null }), []],
];

// Breaks when an old agent goes unnoticed, or a node of an unknown version counts as old.
Deno.test("health and update report the reachable agents before 0.6.0", async () => {
  const named = (problems: ReturnType<typeof obstacles>) =>
    problems.filter(({ code }) => code === "agent-unsupported").map(({ subject }) => subject.name);
  for (const [status, expected] of CASES) {
    assert.deepEqual(nodesWithOldAgents(status), expected);
    // Version 0.1.0 reports no health.
    if (status.health === undefined) continue;
    assert.deepEqual(named([...(await findHealth(status)).problems]), expected);
    assert.deepEqual(named(obstacles(status, null)), expected);
  }
  const status = withPeers({});
  const health = healthOf(status);
  assert.deepEqual(named([...health.problems]), ["temoin"]);
  assert.deepEqual(await findHealth({ ...status, health }), health);
});

/** Runs the packages' check on a machine whose installed program is this script. */
async function checkWith(dir: string, program: string): Promise<[code: number, errors: string]> {
  await Deno.writeTextFile(`${dir}/bascule`, `#!/bin/sh\n${program}\n`, { mode: 0o755 });
  const script = `mount -t tmpfs run /run; mount --bind ${dir} /usr/local/bin
    . ${ROOT}/tools/package/refuse_old_agents.sh; refuse_old_agents`;
  const [code, , errors] = await ran(["unshare", "-m", "sh", "-ec", script]);
  return [code, errors];
}

const testWithMounts = testWhere.bind(null, "unshare -m true");

testWithMounts("the packages refuse the same agents", async (dir) => {
  for (const [status, expected] of CASES) {
    await Deno.writeTextFile(`${dir}/status`, JSON.stringify(status, null, 2));
    const [code, errors] = await checkWith(dir, `cat ${dir}/status`);
    assert.deepEqual(errors.match(/(?<=the agent on )\S+/g) ?? [], expected);
    assert.equal(code, Number(expected.length > 0));
    assert.equal(errors.includes("Upgrade every node to 0.6.0 first"), code === 1);
  }
  assert.deepEqual(await checkWith(dir, "echo no agent is listening >&2; exit 1"), [0, ""]);
});

long(testWithMounts)("a program that hangs does not stop a package", async (dir) => {
  assert.equal((await checkWith(dir, "trap '' TERM; sleep 1d"))[0], 0);
});
