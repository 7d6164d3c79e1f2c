/** The simulated administrator must not resolve an outage that the cluster has to resolve. */
import assert from "node:assert/strict";
import { primaryToKeep } from "../../src/sim/faults/administrator.ts";
import { simulatedConfig } from "../../src/sim/ground/configuration.ts";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";

Deno.test("a primary is demoted only for a partner of lower priority that may not run there", () => {
  const kept = (ties: string, node: string) => {
    const layout = "web@n1=data,job1,ip1;app@n2=ip2";
    const { groups } = simulatedConfig({ ...DEFAULT_OPTIONS, runners: 3, layout, ties });
    return primaryToKeep(groups, "app", node);
  };
  assert.equal(kept("web:togetherWith:app", "n3"), "n1");
  assert.equal(kept("web:togetherWith:app", "n2"), undefined, "web has a replica on n2");
  assert.equal(kept("app:togetherWith:web", "n3"), undefined, "web displaces app");
  assert.equal(kept("web:neverWith:app", "n3"), undefined);
  assert.equal(kept("", "n3"), undefined);
});
