import assert from "node:assert/strict";
import { claimState, requireOwnState } from "../../src/agent/state/state_owner.ts";
import { sh, testWhere } from "../shell.ts";

const key = (value: number) => ({
  active: 1,
  keys: new Map([[1, new Uint8Array(32).fill(value)]]),
});

testWhere("true", "a state directory is refused if both name and key differ", async (dir) => {
  // Breaks when an agent votes with the log of another cluster, or a renamed cluster cannot start.
  await sh(dir, "touch voter.log");
  requireOwnState(dir, "web", key(1));
  claimState(dir, "web", key(1));
  requireOwnState(dir, "renamed", key(1));
  requireOwnState(dir, "web", key(2));
  assert.throws(() => requireOwnState(dir, "mail", key(2)), /holds the state of cluster web/);
  await sh(dir, "rm voter.log");
  requireOwnState(dir, "mail", key(2));
});
