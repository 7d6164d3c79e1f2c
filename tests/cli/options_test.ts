import assert from "node:assert/strict";
import type { GlobalOptions } from "../../src/cli/base/options.ts";
import { findLocalNode, nodeOfHost } from "../../src/config/selection.ts";
import { makeConfig } from "../cluster/configs.ts";

Deno.test("the host name identifies a node regardless of case and domain", () => {
  const find = (host: string, ...names: readonly string[]) =>
    nodeOfHost(
      names.map((name) => ({ name, links: [], witness: false, fence: [], resyncMax: null })),
      host,
    )?.name;
  assert.equal(find("node1", "node2", "node1"), "node1");
  assert.equal(find("NODE1", "node2", "node1"), "node1");
  assert.equal(find("Node1.example.org", "node2", "node1"), "node1");
  assert.equal(
    find("node1", "node2.example.org", "Node1.example.org"),
    "Node1.example.org",
  );
  assert.equal(find("a.lyon", "a", "a.lyon"), "a.lyon");
  assert.equal(find("a", "a.lyon", "a.paris"), undefined);
  assert.equal(find("a.nice", "a.lyon", "b"), undefined);
  assert.equal(find("node", "node1"), undefined);
});

Deno.test("--node is case-insensitive", () => {
  const node = findLocalNode(makeConfig(), { node: "A" } as GlobalOptions);
  assert.equal(node?.name, "a");
});
