/** Tests the messages about `bascule quorum force`. */
import assert from "node:assert/strict";
import { checkCommand } from "../../src/api/commands.ts";
import { forcedQuorumRisk } from "../../src/cli/operate/quorum_force.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { makeConfig } from "../cluster/configs.ts";
import { DOCUMENT } from "../status/fixtures.ts";

const ALONE: StatusDocument = {
  ...DOCUMENT,
  quorum: { ...DOCUMENT.quorum, have: false, votes: 1 },
  nodes: DOCUMENT.nodes.map((node) =>
    node.name === DOCUMENT.node ? node : { ...node, state: "offline" }
  ),
  groups: DOCUMENT.groups.map((group) => ({ ...group, state: "frozen" })),
};

Deno.test("the prompt names the unreachable nodes, the risk and the effect on each group", () => {
  const text = forcedQuorumRisk(ALONE, makeConfig({ groups: ["app"] }).groups).join("\n");
  assert.match(text, /^node1 has 1 of 3 votes\. Unreachable nodes: node2/);
  assert.match(text, /group web: stays stopped.*"bascule volume promote data --force"/);
  assert.match(text, /group app: starts on a remaining node/);
  assert.match(text, /WARNING: [^]* run twice/);
});

Deno.test("the prompt warns that a group which another node serves will be stopped", () => {
  const groups = ALONE.groups.map((group) => ({ ...group, owner: "b", state: "running" as const }));
  const text = forcedQuorumRisk({ ...ALONE, groups }, makeConfig().groups).join("\n");
  assert.match(text, /group web: runs on b and WILL BE STOPPED/);
});

Deno.test("the API accepts forceQuorum, and no further keys with it", () => {
  assert.deepEqual(checkCommand({ type: "forceQuorum" }), { type: "forceQuorum" });
  assert.throws(() => checkCommand({ type: "forceQuorum", group: "web" }), /group/);
});
