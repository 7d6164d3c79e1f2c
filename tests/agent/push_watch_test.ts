/** What an agent remembers of pushes from one run to the next. */
import assert from "node:assert/strict";
import { PushWatch, readSeenPush } from "../../src/agent/push_watch.ts";
import { makeConfig } from "../cluster/configs.ts";
import { withDirectory } from "../status/fixtures.ts";
import type { ClusterState } from "../../src/cluster/cluster.ts";

withDirectory("a pushed file that has not run yet is older than a later push", async (state) => {
  // Breaks when a node that was stopped between two pushes serves the address of the first.
  await Deno.writeTextFile(`${state}/seen-push`, "ran\npushed\n");
  const seen = ["ran", "pushed", "edited"].map((hash) => {
    const config = makeConfig({ hash });
    return readSeenPush({ ...config, paths: { ...config.paths, state } });
  });
  assert.deepEqual(seen, ["pushed", "pushed", null]);
});

withDirectory("an agent that ends right after a push has remembered it", async (state) => {
  const pushed = makeConfig({ hash: "ran" });
  const watch = new PushWatch(state, () => {});
  for (const seen of ["", "pushed"]) {
    watch.look({ pushed, lastPush: { seen }, registers: new Map(), file: null } as ClusterState);
  }
  await watch.close();
  assert.equal(readSeenPush({ ...pushed, paths: { ...pushed.paths, state } }), "pushed");
});
