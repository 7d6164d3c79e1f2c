/** Fence agents and `requires_fence` in the configuration file. */
import assert from "node:assert/strict";
import { configOf, type Edit, edited, problemsOf } from "./sample.ts";

const fence = (node: string, method: string): Edit => [
  `[nodes.${node}]`,
  `[nodes.${node}]\nfence = ${method}`,
];
const REQUIRED: Edit = ["resources = [", "requires_fence = true\nresources = ["];
const DUMMY = fence("b", '{ agent = "dummy" }');

Deno.test("configuration: a fence agent has defaults, and a method may have several devices", () => {
  const pdu = '{ agent = "fence_apc", parameters = { plug = 3, ssh = true }, action = "reboot" }';
  const text = edited(
    fence("a", `[{ devices = [${pdu}, { agent = "/opt/pdu" }] }]`),
    DUMMY,
    REQUIRED,
  );
  const { nodes, groups } = configOf(text);
  const defaults = {
    parameters: {},
    parameterFiles: {},
    action: "off",
    timeout: 60_000,
    monitorInterval: 300_000,
  };
  const first = { parameters: { plug: "3", ssh: "true" }, action: "reboot" };
  assert.deepEqual(nodes[0]!.fence, [{
    devices: [{ agent: "/usr/sbin/fence_apc", ...defaults, ...first }, {
      agent: "/opt/pdu",
      ...defaults,
    }],
  }]);
  assert.deepEqual([groups[0]!.requiresFence, problemsOf(text)], [true, []]);
});

Deno.test("configuration: mistakes in a fence agent are explained", () => {
  const mistakes = {
    '{ agent = "../x" }': /is not a fence agent/,
    '{ parameters = { ip = "x" } }': /agent: this key is missing/,
    '{ agent = "x", parameters = { action = "status" } }': /bascule selects the agent's action/,
    '{ agent = "x", parameters = { ip = "x\\naction=on" } }': /cannot contain a line break/,
    '{ agent = "x", parameters = { "a=b" = "c" } }': /is not a parameter name/,
    '{ agent = "x", parameter_files = { password = "file" } }': /absolute path/,
    '{ agent = "x", parameters = { a = 1 }, parameter_files = { a = "/a" } }':
      /also set in parameters/,
    '{ devices = [{ command = ["/bin/true"] }] }': /agent: this key is missing/,
  };
  for (const [method, expected] of Object.entries(mistakes)) {
    assert.match(problemsOf(edited(fence("a", method), DUMMY, REQUIRED)).join("\n"), expected);
  }
});

Deno.test("configuration: a group that requires fencing needs a method for each of its nodes", () => {
  assert.match(
    problemsOf(edited(DUMMY, REQUIRED)).join(),
    /a can run the group but cannot be fenced/,
  );
});
