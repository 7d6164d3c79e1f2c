/** Tests that no service starts on a volume whose rollback has not finished. */
import assert from "node:assert/strict";
import { promotionObstacle, startObstacle } from "../../src/agent/volumes/rollback_guard.ts";
import type { Volumes } from "../../src/agent/volumes/volumes.ts";
import type { ReadonlyState } from "../../src/cluster/queries.ts";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import { configOf, SAMPLE } from "../config/sample.ts";

/** Only the group's second volume has this store. */
const volumesWith = (store: object) =>
  ({ report: (name: string) => name === "logs" ? { store } : null }) as unknown as Volumes;

Deno.test("a group does not start during or after an unfinished rollback of any volume", () => {
  const state = { config: configOf(SAMPLE), membership: { peers: new Map() } };
  const obstacle = (store: object) =>
    startObstacle(state as unknown as ReadonlyState, volumesWith(store), "web");
  assert.equal(obstacle({}), null);
  assert.match(obstacle({ rollback: "noon" })!, /volume logs has not finished/);
  assert.match(obstacle({ rollingBack: 0 })!, /volume logs has not finished/);
});

Deno.test("a partly rolled back volume is promoted only without its services", () => {
  const obstacle = (store: object, record: Partial<GroupRecord>) =>
    promotionObstacle(volumesWith(store), "logs", record as GroupRecord);
  assert.equal(obstacle({}, {}), null);
  assert.match(obstacle({ rollback: "noon" }, {})!, /repeat the rollback or restore/);
  assert.equal(obstacle({ rollback: "noon" }, { stopped: true, bare: true }), null);
});
