/** The status port reveals the listed fields of the status document, and nothing else. */
import assert from "node:assert/strict";
import { withoutQueries } from "../../src/base/urls.ts";
import { urlsOf } from "../../src/status/endpoints/wording.ts";
import { healthOf } from "../../src/status/health/health.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { publicLog, publicStatus, withDetails } from "../../src/status/web/public_status.ts";
import { RELEASES } from "../released/releases.ts";
import { documentOf } from "../scenarios/commands.ts";
import { group, node } from "./changes.ts";
import { DOCUMENT, ENDPOINT, HEALTHY } from "./fixtures.ts";
import { build, THREE } from "./forecast_worlds.ts";

/** The paths of all values, without the positions in lists. */
function pathsOf(value: unknown, path = ""): string[] {
  if (typeof value !== "object" || value === null) return [path];
  return Object.entries(value).flatMap(([key, field]) =>
    pathsOf(field, Array.isArray(value) ? path : `${path}.${key}`)
  );
}

// Breaks when the list lacks a field that a released version has served.
Deno.test("public status: every field of the released versions stays public", () => {
  // The first release has no recorded status.
  for (const release of RELEASES.slice(1)) {
    const file = new URL(`../released/${release}.status.json`, import.meta.url);
    const document = JSON.parse(Deno.readTextFileSync(file));
    document.config.changes ??= { live: [], restart: [], refused: [] };
    const kept = pathsOf(withDetails(publicStatus(document)));
    assert.deepEqual([...new Set(pathsOf(document))].filter((it) => !kept.includes(it)), []);
  }
  assert.deepEqual(publicStatus(DOCUMENT), DOCUMENT);
});

// Breaks when a field reaches the network because nobody has masked it.
Deno.test("public status: a field that is not listed stays private at any depth", () => {
  const secret = { password: "hunter2" };
  const [group] = DOCUMENT.groups;
  const document = {
    ...DOCUMENT,
    ...secret,
    version: secret,
    nodes: DOCUMENT.nodes.map((node) => ({ ...node, ...secret, reach: { gateway: secret } })),
    groups: [{ ...group, resources: [{ id: "systemd:web", ...secret, more: [secret] }] }],
  };
  const shown = publicStatus(document as unknown as StatusDocument);
  assert.doesNotMatch(JSON.stringify(shown), /hunter2|password/);
  assert.deepEqual(shown.groups[0]!.resources, [{ id: "systemd:web" }]);
});

Deno.test("public status: the query of an endpoint is shown neither on the port nor in problems", () => {
  const endpoint = { ...ENDPOINT, url: "http://192.0.2.3/ready?token=hunter2&x=1" };
  const groups = [{ ...DOCUMENT.groups[0]!, endpoint }];
  const hidden = "http://192.0.2.3/ready?…";
  assert.equal(publicStatus({ ...DOCUMENT, groups }).groups[0]!.endpoint!.url, hidden);
  assert.equal(urlsOf(endpoint), hidden);
  assert.equal(
    withoutQueries(`Requests to ${endpoint.url}, or "${endpoint.url}", fail.`),
    `Requests to ${hidden}, or "${hidden}", fail.`,
  );
  assert.equal(
    withoutQueries("Is it http://192.0.2.3/? Or not?"),
    "Is it http://192.0.2.3/? Or not?",
  );
});

Deno.test("the public events have only the facts that the dashboard uses", () => {
  const known = { link: 1, silentForMs: 5, file: "private" };
  const event = { id: 1, time: "", level: "info", rule: "x", node: "a", text: "", known } as const;
  const log = { node: "a", sources: [], cursor: "", full: true };
  const { events } = publicLog({ ...log, events: [event, { ...event, group: "web" }] });
  assert.deepEqual(events.map((each) => each.known), [{ link: 1, silentForMs: 5 }, known]);
});

function served(document: StatusDocument): StatusDocument {
  return withDetails(publicStatus({ ...document, health: healthOf(document) }));
}

// Breaks when a program's text reaches the port through a text that the agent has derived from it.
Deno.test("public status: a failure has its resource and exit code, but not the program's text", () => {
  const reason = "process:app did not start: it exited with code 7: hunter2\nhunter2";
  const output = ["hunter2 is wrong"];
  const failure = { count: 1, reason, latest: reason, output };
  const own = { failure: "hunter2 (exit code 7 of start)", doubt: "hunter2", output };
  const findings = [{ code: "resource-unknown", name: "web", detail: reason, output }];
  const against = `is banned after a failure (${reason})`;
  const text = `No node can run the group: node1 ${against}`;
  const shown = served({
    ...HEALTHY,
    ...node({ node2: { findings, unfit: reason } }),
    ...group({
      state: "failed",
      reason: text,
      why: { action: "wait", rule: "no-candidate", text, known: { node1: against } },
      candidates: [{ node: "node1", against, objection: { code: "banned" }, reaches: null, of: 0 }],
      failed: { node1: reason },
      failures: { node1: failure, node2: { ...failure, cause: reason } },
      unready: { node2: reason },
      resources: [{ id: "process:app", kind: "process", state: "failed", ...own }],
    }),
  });
  assert.doesNotMatch(JSON.stringify(shown), /hunter2/);
  const failed = shown.health!.problems.find(({ code }) => code === "group-failed")!;
  assert.deepEqual(failed.details, ["process:app did not start (exit code 7)"]);
  const [{ reason: decision, resources }] = shown.groups as [typeof shown.groups[0]];
  assert.equal(
    decision,
    "No node can run the group: node1 is banned after a failure (process:app did not start " +
      '(exit code 7)). Fix the cause, then run "bascule cleanup web" to retry immediately',
  );
  assert.equal(resources[0]!.failure, "exit code 7");
});

// Breaks when the agent's diagnosis is withheld, or when it makes another node's text public.
Deno.test("public status: only the texts that their nodes have marked are shown whole", () => {
  const own = "ip:192.0.2.3/24 did not start: no interface of node1 has an address in the network";
  const quoted = `${own}: hunter2`;
  const text = `The group has failed (${quoted}). All other nodes are banned`;
  const shown = served({
    ...HEALTHY,
    ...group({
      state: "failed",
      reason: text,
      why: { action: "none", rule: "retrying", text, known: { owner: "node2" } },
      failed: { node1: own, node2: quoted },
      failures: {
        node1: { count: 1, reason: own, public: true, output: ["hunter2"] },
        node2: { count: 1, reason: quoted },
      },
      unready: { node1: own, node2: quoted },
      unreadyPublic: ["node1"],
      resources: [{
        id: "ip:192.0.2.3/24",
        kind: "ip",
        state: "failed",
        failure: own,
        public: true,
      }],
    }),
  });
  assert.doesNotMatch(JSON.stringify(shown), /hunter2/);
  const { failed, unready, reason, resources } = shown.groups[0]!;
  const masked = "ip:192.0.2.3/24 did not start (details are shown only on the nodes)";
  assert.deepEqual([failed, unready], Array(2).fill({ node1: own, node2: masked }));
  assert.equal(resources[0]!.failure, own);
  assert.ok(reason!.startsWith(`The group has failed (${masked}). All other nodes are banned or`));

  const event = {
    id: 1,
    time: "",
    level: "error",
    node: "a",
    group: "web",
    rule: "failed",
  } as const;
  const marked = { ...event, text: own, known: { reason: own }, public: true };
  const log = { node: "a", sources: [], cursor: "", full: true };
  const { events } = publicLog({ ...log, events: [marked, { ...marked, public: false }] });
  assert.deepEqual(events.map(({ text, known }) => [text, known.reason]), [[own, own], [
    masked,
    masked,
  ]]);
});

// Breaks when the health needs a field that is not public, or a harmless text is withheld.
Deno.test("public status: problems that quote no program keep their details", () => {
  for (const history of ["crash node2; run 9s", "crash node2; crash witness; run 9s"]) {
    const stage = build([THREE, history, "DEGRADED"]);
    const document = documentOf(stage, stage.machine("node1"));
    assert.deepEqual(served(document).health, healthOf(document));
  }
});

Deno.test("the public events quote no program, whichever release has stored them", () => {
  const withheld = "details are shown only on the nodes";
  const moved = "Failover: group web moved from a to b because";
  const cases = [
    ["resource", "hunter2", withheld],
    ["of-another-release", "hunter2 exited with code 3", "exit code 3"],
    ["restart", "ocf:db: it was terminated by SIGSEGV: hunter2", "ocf:db (signal SIGSEGV)"],
    ["restart", "ocf:db: exit code 12345678, signal SIGHUNTER", `ocf:db (${withheld})`],
    ["failover", `${moved} it failed on a: hunter2`, `${moved} it failed on a (${withheld})`],
    ["failover", `${moved} a stopped responding`, `${moved} a stopped responding`],
    ["peer-dead", "Node a is down: no heartbeat", "Node a is down: no heartbeat"],
    ["config-file", 'environment was "hunter2", becomes "x"', "environment changes"],
  ] as const;
  for (const [rule, text, expected] of cases) {
    const known = { reason: "ocf:db: hunter2" };
    const event = { id: 1, time: "", level: "info", node: "a", group: "web", known } as const;
    const log = { node: "a", sources: [], cursor: "", full: true };
    const [shown] = publicLog({ ...log, events: [{ ...event, rule, text }] }).events;
    assert.deepEqual([shown!.text, shown!.known], [expected, { reason: `ocf:db (${withheld})` }]);
  }
});
