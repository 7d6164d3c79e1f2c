import assert from "node:assert/strict";
import { formatDifferences } from "../../src/config/changes/change_text.ts";
import { UNCLEAN_STOP } from "../../src/protocol/wording.ts";
import { findingsOf } from "../../src/status/health/findings.ts";
import { decodeStatus } from "../../src/api/released_answers.ts";
import { finding, groupFailure } from "../../src/wire/fault_shapes.ts";
import { releasedChange } from "../../src/base/released_text.ts";
import { withElapsed } from "../../src/base/phrases.ts";
import { restartKind } from "../../src/config/changes/restart_kind.ts";
import { HEALTHY } from "../status/fixtures.ts";
import { group, node, resource } from "../status/changes.ts";

Deno.test("the causes in the findings of released agents are recognized", () => {
  const texts = [
    ["disk-failed", "/d is in use by another process or another volume. Find the", "disk-locked"],
    ["disk-failed", "/d is in use outside bascule: it is mounted", "disk-in-use"],
    ["disk-failed", "bind 192.0.2.1:6941: Address already in use (EADDRINUSE)", "port-taken"],
    ["disk-failed", "write: the device no longer exists (errno 19)", "disk-io"],
    ["disk-failed", "/d does not exist. Create it", "disk-missing"],
    ["disk-failed", "/dev/disk/by-id/dm-uuid-LVM-…", undefined],
    ["disk-file-lost", "/d was replaced", "file-replaced"],
    ["state-directory", "The disk of /s on a IS FULL. Events are being lost", "state-full"],
    ["split-brain", "discarded", "discarded"],
    ["guest-data-at-risk", "vm:db: disk vda is /a, but the XML file", "guest-disks-differ"],
    ["constructor", "discarded", undefined],
  ];
  for (const [code, detail, cause] of texts) {
    assert.equal(finding({ code, name: "", detail }, "").cause, cause, detail);
  }
  assert.equal(groupFailure({ reason: UNCLEAN_STOP.reason, count: 1 }, "").code, "unclean-stop");
});

Deno.test("a released agent finds the values of a finding in its text", () => {
  const through = { node: "witness", address: "192.0.2.9" };
  const link = {
    address: "udp://b:1",
    up: false,
    narrow: true,
    frequentLoss: 0.2,
    needsDeadtimeMs: 900,
    through,
  };
  const findings = findingsOf({
    ...HEALTHY,
    ...node({ node2: { links: [link] }, witness: { links: [link] } }),
    ...resource({ state: "unclean", recentRestarts: 9 }),
  }).filter(({ values }) => values);
  assert.equal(new Set(findings.map(({ code }) => code)).size, 7);
  for (const sent of findings) {
    const { code, name, detail } = sent;
    assert.deepEqual(finding({ code, name, detail }, ""), sent);
  }
});

Deno.test("the line of a change has the facts that released commands read from it", () => {
  const path = { section: "volumes", name: "data" };
  const { live, changes } = formatDifferences({
    live: [
      { ...path, kind: "added" },
      { ...path, kind: "removed" },
      { ...path, kind: "changed", key: "diskTimeout", before: '"1s"', after: '"2s"' },
      { ...path, kind: "changed", key: "device", before: "not set", after: '"/d"', wasUnset: true },
    ],
    restart: [],
    refused: [],
  });
  assert.deepEqual(live.map(releasedChange), changes.live);
});

Deno.test("the status of a released agent gains its objections and the suggested promotion", () => {
  const candidates = ["is assigned to group db (never_with)", "fails the required check up"].map((
    against,
  ) => ({ node: "node2", against, reaches: null, of: 0 }));
  const reason = 'To continue with the data on b, run "bascule volume promote data --force" on b';
  const { config: _, ...document } = { ...HEALTHY, ...group({ candidates, reason }) };
  const [decoded] = decodeStatus(document).groups;
  assert.deepEqual(decoded!.promotion, { volume: "data", holders: ["b"] });
  assert.deepEqual(decoded!.candidates!.map(({ objection }) => objection), [
    { code: "constraint" },
    { code: "check-failed", check: "up" },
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
    assert.equal(restartKind("majority", [releasedChange(line)]), kind, line);
    assert.equal(
      finding({ code: "restart-required", name: "", detail: line }, "").name,
      kind,
      line,
    );
  }
});
