import assert from "node:assert/strict";
import { findLocalNode, type GlobalOptions, nodeOfHost } from "../../src/cli/base/options.ts";
import { makeConfig } from "../cluster/configs.ts";

Deno.test("a host is found by its name in any case, with and without its domain", () => {
  const find = (host: string, ...names: readonly string[]) =>
    nodeOfHost(
      names.map((name) => ({ name, links: [], witness: false, fence: [], resyncMax: null })),
      host,
    )?.name;
  assert.equal(find("serveur-a", "serveur-b", "serveur-a"), "serveur-a");
  assert.equal(find("SERVEUR-A", "serveur-b", "serveur-a"), "serveur-a");
  assert.equal(find("Serveur-A.example.org", "serveur-b", "serveur-a"), "serveur-a");
  assert.equal(
    find("serveur-a", "serveur-b.example.org", "Serveur-A.example.org"),
    "Serveur-A.example.org",
  );
  assert.equal(find("a.lyon", "a", "a.lyon"), "a.lyon");
  assert.equal(find("a", "a.lyon", "a.paris"), undefined);
  assert.equal(find("a.nice", "a.lyon", "b"), undefined);
  assert.equal(find("serveur", "serveur-a"), undefined);
});

Deno.test("--node names a node whatever its case", () => {
  const node = findLocalNode(makeConfig(), { node: "A" } as GlobalOptions);
  assert.equal(node?.name, "a");
});
