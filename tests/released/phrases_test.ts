import assert from "node:assert/strict";
import { PHRASE, withElapsed } from "../../src/base/phrases.ts";
import { parseChange } from "../../src/config/changes/change_text.ts";
import { restartKind } from "../../src/config/changes/restart_kind.ts";

Deno.test("the phrases that other versions recognize keep their wording", () => {
  assert.deepEqual(Object.values(PHRASE), [
    "is locked by process",
    "is in use by another process",
    "is in use",
    "permission to open",
    "direct I/O",
    "the I/O thread crashed",
    "is already in use",
    "was replaced",
    "To resume",
    "was DELETED",
    "While all",
    "IS FULL",
    "Events are",
    "The agent may",
    "To continue with the data on",
    "fails the required check",
    "bascule volume promote",
    "disk",
    "blank firmware state",
    "did not start",
    "timed out",
    "is not supported",
  ]);
});

Deno.test("the duration of an operation has the form that older versions of drill read", () => {
  const stored = "process:web started in 1.5 s";
  assert.equal(withElapsed("process:web started", 1500), stored);
});

Deno.test("the configuration changes that older agents report imply the right kind of restart", () => {
  const kinds = {
    "volumes.logs is new": "in-place",
    "groups.db is new": "in-place",
    "volumes.data.export changes": "in-place",
    "volumes.export is removed": "in-place",
    'cluster.keepalive was "1s", becomes "2s"': "in-place",
    "nodes.w: w is no longer listed in the configuration": "in-place",
    "groups.web is taken out": "switchover",
    "groups.web is removed": "switchover",
    "groups.web.candidates changes": "switchover",
    "groups.web.resources differ: volume:logs is new": "switchover",
  };
  for (const [line, kind] of Object.entries(kinds)) {
    assert.equal(restartKind("majority", [parseChange(line)]), kind, line);
  }
});
