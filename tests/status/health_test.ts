import assert from "node:assert/strict";
import type { Change as Edit } from "../../src/config/changes/change.ts";
import { formatDifferences } from "../../src/config/changes/change_text.ts";
import { groupHealth, nodeHealth, syncHealth } from "../../src/status/web/health.ts";
import { findingsOf, forHeartbeat } from "../../src/status/health/findings.ts";
import { healthOf, isAlarm } from "../../src/status/health/health.ts";
import { DOCUMENT, ENDPOINT, HEALTHY as WELL } from "./fixtures.ts";
import {
  type Change,
  commands,
  config,
  first,
  group,
  ids,
  node,
  peer,
  quorum,
  resource,
  volume,
} from "./changes.ts";

const OFF = { state: "offline" } as const;
const ALONE = {
  ...node({ node2: OFF, witness: OFF }),
  ...quorum({ have: false, votes: 1 }),
  ...group({ state: "frozen" }),
};
const PAIR = { ...ALONE, nodes: ALONE.nodes!.slice(0, 2) };
const SIDE = { dirtyBlocks: 1, lastWrite: 0, primarySince: 0 };
const SPLIT = { reason: "both were written", blocks: 2, own: SIDE, peer: SIDE };
const WATCHDOG = { device: "/dev/watchdog", timeout: 5, required: false, problem: "busy" };
const FENCE = { node: "node2", state: "pending", attempts: 1, detail: "" } as const;
const LINK = WELL.nodes[1]!.links[0]!;
const faulty = (name: string, fault: "no-carrier" | "isolated" | "silent") =>
  node({ [name]: { interfaceFaults: [{ name: "eth0", links: [], groups: ["web"], fault }] } });

const EDIT: Edit = { kind: "changed", section: "cluster", key: "k", before: "secret", after: "" };
const edited = (edits: { restart?: Edit[]; refused?: Edit[] }) =>
  formatDifferences({ live: [], restart: [], refused: [], ...edits });

/** The conditions that only node1 can see. */
const LOCAL: readonly (readonly [string, Change])[] = [
  ["DEGRADED state-directory:node1", { stateFault: { cause: "state-full", text: "full" } }],
  ["DEGRADED watchdog-failed:node1", { watchdog: { ...WATCHDOG, state: "failed" } }],
  ["DEGRADED watchdog-resetting:node1", { watchdog: { ...WATCHDOG, state: "resetting" } }],
  ["DEGRADED config-invalid:node1", config({ problem: "/f:1:2: bad secret" })],
  ["DEGRADED config-not-applied:node1", config({ file: "cccc", ...edited({ refused: [EDIT] }) })],
  ["DOWN group-frozen:web", group({ state: "frozen" })],
  ["DEGRADED stray-copy:web:node1", group({ strays: ["process 7"] })],
  [
    "DOWN group-interrupted:web resource-failed:web:node1:ip:x",
    group({ resources: [{ id: "ip:x", kind: "ip", state: "unclean" }] }),
  ],
  ["DOWN group-interrupted:web", resource({ state: "starting", failure: "it exited" })],
  ["DOWN group-interrupted:web", resource({ failure: "systemd is restarting it" })],
  ["DOWN group-in-transition:web", resource({ transition: "systemd is restarting it" })],
  ["DOWN group-in-transition:web", resource({ state: "starting" })],
  ["DOWN group-in-transition:web", resource({ state: "stopped" })],
  ["DOWN group-in-transition:web", group({ state: "stopping" })],
  ["DEGRADED guest-data-at-risk:web:node1:process:s", resource({ risk: "disk vda is /overlay" })],
  ["DEGRADED guest-state-local:web", resource({ unreplicated: "TPM state" })],
  ["DEGRADED resource-unknown:web", resource({ doubt: "systemd does not answer" })],
  ["DEGRADED locks-blocked:web", resource({ blocked: "node2 is unreachable on the lock network" })],
  ["DEGRADED flush-behind:web:node1", resource({ unflushed: "/srv has not been flushed" })],
  ["DEGRADED flush-failed:web:node1", resource({ flushFailure: "the flusher cannot start" })],
  ["OK", { crashes: 2, ...resource({ recentRestarts: 2 }) }],
  ["DEGRADED agent-unstable:node1", { crashes: 3 }],
  ["DEGRADED resource-unstable:web:node1:process:s", resource({ recentRestarts: 3 })],
  ["OK", volume({ reconnections: 2 })],
  ["DEGRADED device-unstable:data:node1", volume({ reconnections: 3 })],
  ["DEGRADED link-lossy:0", node({ node2: { links: [{ ...LINK, frequentLoss: 0.6 }] } })],
  [
    "OK",
    node({ node2: { links: [{ ...LINK, address: "serial:/dev/ttyS0", frequentLoss: 0.4 }] } }),
  ],
  ["DEGRADED split-brain:data", volume({ split: SPLIT, standAlone: "diverged" })],
  ["DEGRADED disk-failed:data:node1", volume({ failure: "I/O error" })],
  ["DEGRADED disk-file-lost:data:node1", volume({ fileLost: "/d was deleted" })],
  ["DOWN disk-full:data:node1", volume({ full: true })],
  ["DOWN disk-unresponsive:data:node1", volume({ unresponsive: true })],
  ["DOWN volume-frozen:data", volume({ frozen: true })],
  ["DEGRADED export-unusable:data:node1", volume({ exportProblem: "no key" })],
  ["DEGRADED volume-cannot-grow:data:node1", volume({ growth: { size: 1, problem: "no room" } })],
  ["DEGRADED replication-down:data", volume(peer({ why: "refused" }))],
  ["DEGRADED replication-mtu:data", volume(peer({ path: "1500 bytes" }))],
  ["DEGRADED replication-stopped:data:node1", volume({ standAlone: "disconnected" })],
  ["DEGRADED link-down:0", node({ node2: { links: [{ ...LINK, up: false }] } })],
  ["DEGRADED link-mtu:0", node({ node2: { links: [{ ...LINK, narrow: true }] } })],
  [
    "DEGRADED link-slow:0:node1:node2",
    node({ node2: { links: [{ ...LINK, needsDeadtimeMs: 1500 }] } }),
  ],
];

const SHARED: readonly (readonly [string, Change])[] = [
  ["OK", {}],
  ["OK", node({ node2: { state: "late" } })],
  ["DOWN no-quorum:web", ALONE],
  ["DEGRADED no-quorum:web", { ...ALONE, ...group({}) }],
  ["DOWN not-a-member:node1", { ...ALONE, unknownTo: ["node2"] }],
  ["DOWN waiting-for-peer:web", { ...PAIR, ...quorum({ have: false, joint: false }) }],
  ["DOWN fencing-pending:node2", { ...PAIR, ...quorum({ have: false, fence: FENCE }) }],
  ["DOWN fencing-failed:node2", {
    ...PAIR,
    ...quorum({ have: false, fence: { ...FENCE, detail: "no" } }),
  }],
  ["DEGRADED voters-blocked:web", quorum({ problem: "a change is incomplete" })],
  ["DOWN key-mismatch:node1", { ...ALONE, otherKey: true, otherKeyFrom: ["node2", "witness"] }],
  ["DOWN key-mismatch:web", { ...PAIR, otherKey: true, otherKeyFrom: ["node2"] }],
  ["DEGRADED key-mismatch:node2", {
    ...node({ node2: OFF }),
    otherKey: true,
    otherKeyFrom: ["node2"],
  }],
  [
    "DEGRADED node-unreachable:node2 foreign-key:web",
    { ...node({ node2: OFF }), otherKey: true, otherKeyFrom: [] },
  ],
  [
    "DEGRADED key-removed:node2",
    { ...node({ node2: OFF }), removedKeys: [{ node: "node2", key: 1, refused: true }] },
  ],
  ["DEGRADED channel-failed:web:pager", { failedChannels: [{ name: "pager", nodes: ["node1"] }] }],
  ["DEGRADED maintenance:web", { maintenance: true }],
  ["DEGRADED node-standby:node2", node({ node2: { state: "standby" } })],
  ["DEGRADED node-joining:witness", node({ witness: { voter: false } })],
  ["DEGRADED node-unfit:node2", node({ node2: { unfit: "no watchdog" } })],
  ["OK slow-votes:witness", node({ witness: { voteTime: 300 } })],
  ["DOWN client-network-down:node1:eth0", faulty("node1", "no-carrier")],
  ["DEGRADED client-network-down:node2:eth0", faulty("node2", "isolated")],
  ["DEGRADED client-network-uncertain:node1:eth0", faulty("node1", "silent")],
  ["DEGRADED client-network-down:node1:eth0", {
    ...faulty("node1", "isolated"),
    ...group({ endpoint: ENDPOINT }),
  }],
  ["DOWN endpoint-down:web", group({ endpoint: { ...ENDPOINT, state: "down", failure: "x" } })],
  ["DEGRADED endpoint-unverified:web", group({ endpoint: { ...ENDPOINT, observers: ["node1"] } })],
  ["DEGRADED ping-failed:node2", node({ node2: { reach: { "192.0.2.254": false } } })],
  ["DEGRADED config-mismatch:node1", { ...config({}), ...node({ node1: { config: "bbbb" } }) }],
  ["DEGRADED config-intermediate:web", { intermediate: true }],
  [
    "DEGRADED config-unverified:web",
    node({
      node2: {
        findings: [{ code: "config-unverified", name: "", detail: "", values: ["2", "1"] }],
      },
    }),
  ],
  ["DEGRADED voters-outdated:web", config({ voters: "witness has no vote yet" })],
  ["DEGRADED push-waiting:web", config({ waitsFor: "witness to join" })],
  ["OK file-differs:web:/s", { files: [{ path: "/s", hashes: { node1: "aa", node2: "bb" } }] }],
  ["DOWN group-down:web", group({ state: "stopped", owner: null })],
  ["DOWN group-failed:web", group({ state: "failed", failed: { node1: "x", node2: "y" } })],
  ["DOWN group-in-transition:web", group({ state: "starting" })],
  [
    "DEGRADED group-stopped:web",
    group({
      state: "stopped",
      why: { action: "none", rule: "operator-stop", text: "", known: {} },
    }),
  ],
  ["DEGRADED group-banned:web:node2", group({ failed: { node2: "it did not stop" } })],
  ["DEGRADED group-unready:web:node2", group({ unready: { node2: "no such user" } })],
  ["OK stray-search:web", group({ searching: ["node2"] })],
  ["OK no-failover-target:web", group({ candidates: WELL.groups[0]!.candidates!.slice(0, 1) })],
  [
    "DEGRADED failover-blocked:web",
    group({ candidates: [{ node: "node2", against: "has an old copy", reaches: null, of: 0 }] }),
  ],
  ["DEGRADED disk-changed:data:node2", volume({ changed: { node2: "it was mounted" } })],
  ["DEGRADED replica-out-of-sync:data:node2", volume({ upToDate: ["node1"] })],
  ["DEGRADED resync-running:data:node2", { volumes: DOCUMENT.volumes }],
];

Deno.test("each condition is exactly one problem", () => {
  for (const [expected, change] of [...LOCAL, ...SHARED]) assert.equal(ids(change), expected);
});

// Breaks when a database's checkpoint on a slow disk wakes an administrator.
Deno.test("a slow flush is no alarm at first, but a failed one is", () => {
  assert.equal(isAlarm(first(resource({ unflushed: "/srv has not been flushed" }))), false);
  assert.equal(isAlarm(first(resource({ flushFailure: "files may be damaged" }))), true);
});

Deno.test("the forecast names the unreplicated guest state that a failover would lose", () => {
  const [forecast] = healthOf({ ...WELL, ...resource({ unreplicated: "TPM state" }) }).failover;
  assert.deepEqual([forecast!.ready, forecast!.without], [true, "the TPM state of process:s"]);
});

Deno.test("a witness reports what only another node can see, under the same id", () => {
  const replicas = ["node1", "node2"].map((node) => ({
    node,
    disk: "UpToDate",
    outOfSyncBytes: 0,
  }));
  for (const [expected, change] of LOCAL) {
    const findings = forHeartbeat(findingsOf({ ...WELL, ...change }));
    const seen = {
      node: "witness",
      ...node({ node1: { findings } }),
      ...volume({ role: "Unknown", disk: "Diskless", connection: "StandAlone", peers: replicas }),
    };
    assert.equal(ids(seen), expected);
    assert.doesNotMatch(JSON.stringify([findings, first(change)]), /secret/);
  }
});

Deno.test("a replica that is still being opened is not a failed disk", () => {
  const peers = ["node1", "node2"].map((node) => ({ node, disk: "Diskless", outOfSyncBytes: 0 }));
  const opening = volume({ role: "Unknown", peers, upToDate: ["node2"] });
  assert.equal(ids(opening), "DEGRADED replica-out-of-sync:data:node1");
});

Deno.test("link-down is reported for a late node with one link down, but not with all links down", () => {
  const late = (...states: boolean[]) =>
    node({
      node1: { links: [LINK, LINK] },
      node2: { state: "late", links: states.map((up) => ({ ...LINK, up })) },
    });
  assert.equal(ids(late(true, false)), "DEGRADED link-down:1");
  assert.equal(ids(late(false, false)), "OK");
});

Deno.test("the findings in a heartbeat are limited in number and length", () => {
  const many = Array.from(
    { length: 100 },
    () => ({ code: "c", name: "n", detail: "x".repeat(5000) }),
  );
  assert.ok(JSON.stringify(forHeartbeat(many)).length < 1200);
});

Deno.test("a dead node is one problem, and a node that was shut down is not an alarm", () => {
  const lost = (stopping?: true) => ({
    ...node({ node2: { ...OFF, ...(stopping && { stopping }), links: [{ ...LINK, up: false }] } }),
    ...volume({ upToDate: ["node1"], ...peer({ why: "nothing was heard" }) }),
  });
  assert.equal(ids(lost()), "DEGRADED node-unreachable:node2");
  assert.equal(ids(lost(true)), "DEGRADED node-stopped:node2");
  assert.deepEqual([isAlarm(first(lost())), isAlarm(first(lost(true)))], [true, false]);
});

Deno.test("the way to continue alone depends on the quorum mode and on the volumes", () => {
  const waiting = { ...PAIR, ...quorum({ have: false, mode: "fencing", joint: false }) };
  assert.equal(commands(ALONE)[2], "node1: bascule volume promote data --force");
  assert.equal(first(ALONE).remedies[2]!.destroys, "node2");
  assert.equal(commands({ ...ALONE, volumes: [] })[2], "node1: bascule quorum force");
  assert.equal(commands(waiting)[1], "node1: bascule volume promote data --force");
  assert.equal(commands({ ...waiting, volumes: [] })[1], "node1: bascule confirm-off node2");
});

Deno.test("a split brain offers both choices by name, even while the peer is offline", () => {
  const split = { ...node({ node2: OFF }), ...volume({ split: SPLIT }) };
  assert.deepEqual(first(split).remedies.map(({ destroys }) => destroys), ["node2", "node1"]);
  assert.equal(commands(split)[0], "node2: bascule volume discard data");
  assert.match(commands(split)[1]!, /node2: bascule volume promote.*node1: bascule volume discard/);
  assert.deepEqual(commands(volume({ split: SPLIT, discard: true })), []);
});

Deno.test("no remedy recreates or closes the only replica that has all writes", () => {
  const losses = [{ failure: "I/O error", failureCause: "disk-io" }, {
    fileLost: "/d was deleted",
    fileLostCause: "file-deleted",
  }] as const;
  for (const loss of losses) {
    assert.deepEqual(commands(volume({ ...loss, upToDate: ["node1"] })), [""]);
  }
});

Deno.test("agents are restarted for a pushed configuration in one problem, the active node last", () => {
  const findings = [{ code: "restart-required", name: "", detail: "cluster.keepalive changes" }];
  const pushed = {
    ...config({ pushed: "bbbb", file: "bbbb", ...edited({ restart: [EDIT] }) }),
    ...node({ node2: { findings }, witness: { config: "bbbb" } }),
  };
  assert.equal(ids(pushed), "DEGRADED restart-required:web");
  assert.deepEqual(commands(pushed), [
    "node2: bascule apply",
    "node2: bascule restart; node1: bascule restart",
  ]);
  const pushing = (...restart: Edit[]) =>
    config({ pushed: "bbbb", file: "bbbb", ...edited({ restart }) });
  for (
    const change of [
      quorum({ mode: "fencing" }),
      pushing(EDIT, { kind: "removed", section: "groups", name: "db" }),
    ]
  ) {
    assert.match(commands({ ...pushed, ...change })[1]!, /^node2: systemctl restart bascule; /);
  }
  assert.equal(first(pushed).planned, undefined);
});

Deno.test("/health passes only if the verdict is OK", () => {
  assert.deepEqual(nodeHealth(WELL), { well: true, text: "node1 is healthy (3 of 3 votes)" });
  assert.equal(syncHealth(WELL.volumes, "node1").well, true);
  assert.equal(groupHealth(WELL.groups[0]!, "node1").well, true);
  assert.deepEqual(nodeHealth({ ...WELL, volumes: DOCUMENT.volumes }), {
    well: false,
    text: "DEGRADED: The replica of volume data on node2 is being resynchronized.",
  });
  assert.equal(nodeHealth({ ...WELL, ...node({ node2: { state: "standby" } }) }).well, false);
  const lost = first(volume({ fileLost: "/d was deleted" }));
  assert.equal(syncHealth(WELL.volumes, "node1", [lost]).well, false);
});

Deno.test("a group's health check fails on any node that does not run all of its resources", () => {
  const group = WELL.groups[0]!;
  const [first, ...rest] = group.resources;
  for (
    const [other, node, why] of [
      [group, "node2", "web is running on node1, not on node2"],
      [{ ...group, state: "frozen" }, "node1", "web is frozen on node1"],
      [
        { ...group, owner: null, state: "stopped" },
        "node1",
        "web is stopped",
      ],
      [
        { ...group, resources: [{ ...first!, state: "failed" }, ...rest] },
        "node1",
        "web is active on node1, but the state of volume:data is failed",
      ],
    ] as const
  ) assert.deepEqual(groupHealth(other, node), { well: false, text: why });
});

Deno.test("a witness judges the health of replicas from the cluster state", () => {
  const seen = {
    ...WELL.volumes[0]!,
    role: "Unknown" as const,
    disk: "Diskless" as const,
    connection: "StandAlone" as const,
    peers: ["node1", "node2"].map((node) => ({
      node,
      disk: "UpToDate",
      outOfSyncBytes: 0,
    })),
  };
  assert.equal(ids({ node: "witness", volumes: [seen] }), "OK");
  assert.equal(syncHealth([seen], "witness").well, true);
  assert.match(
    syncHealth([{ ...seen, upToDate: ["node1"] }], "witness").text,
    /node2 is out of sync/,
  );
});

Deno.test("a replica that a starting agent has not opened yet is not an alarm", () => {
  const alarms = (opening: object, change: Change) =>
    healthOf({ ...WELL, ...change, ...node({ node2: opening }) }).problems.filter(isAlarm).length;
  const symptoms = [
    group({ state: "stopped", owner: null }),
    volume(peer({ why: "refused" })),
    volume({ upToDate: ["node1"] }),
  ];
  for (const change of symptoms) {
    assert.deepEqual([alarms({}, change), alarms({ opening: true }, change)], [1, 0]);
  }
  assert.equal(alarms({ opening: true }, volume({ failure: "I/O error" })), 1);
});

Deno.test("a node that reaches all nodes but has no quorum yet reports both facts", () => {
  assert.match(first(quorum({ have: false })).summary, /all nodes, but has not established quorum/);
});

Deno.test("a group is not down because its former active node still has it suspended", () => {
  const findings = [
    { code: "group-frozen", name: "web", detail: "" },
    { code: "volume-frozen", name: "data", detail: "" },
  ];
  assert.equal(ids(node({ node2: { findings } })), "OK");
});

Deno.test("a failover in progress names the new active node, not the previous one", () => {
  assert.match(first(group({ state: "taking", owner: "node2" })).summary, /taken over by node1/);
});

Deno.test("a group is down if its active node can use neither replica", () => {
  // Breaks when maintenance mode keeps a group without a disk, and it still counts as serving.
  const failed = { failure: "I/O error", upToDate: ["node2"] };
  assert.match(ids(volume(failed)), /^DEGRADED disk-failed/);
  assert.match(ids({ ...volume(failed), ...node({ node2: OFF }) }), /^DOWN disk-failed/);
  assert.match(ids(volume({ ...failed, ...peer({ why: "timeout" }) })), /^DOWN disk-failed/);
});

Deno.test("an outage reaches the other nodes although a heartbeat has too many findings", () => {
  // Breaks when the witness reports DEGRADED, because lesser findings have used up the room.
  const lesser = Array(20).fill({ code: "resource-unknown", name: "other", detail: "" });
  const outages = [
    resource({ state: "starting" }),
    resource({ state: "starting", failure: "exited" }),
    volume({ frozen: true }),
  ];
  for (const outage of outages) {
    const findings = forHeartbeat([...lesser, ...findingsOf({ ...WELL, ...outage })]);
    assert.match(ids({ node: "witness", ...node({ node1: { findings } }) }), /^DOWN/);
  }
});

Deno.test("a failed channel is tested on a node that may use it", () => {
  // Breaks when the command of the remedy skips the channel and succeeds.
  const testedOn = (...nodes: string[]) =>
    first({ failedChannels: [{ name: "pager", nodes }] }).remedies[0]!.steps[0]!.node;
  assert.deepEqual([testedOn("witness", "node1"), testedOn("witness")], ["node1", "witness"]);
});

Deno.test("the check of a group fails while systemd restarts its unit", () => {
  // Breaks when a load balancer gets status 200 for a group whose verdict is DOWN.
  const passes = (caveat: object) => groupHealth(resource(caveat).groups[0]!, "node1").well;
  assert.equal(passes({ failure: "systemd is restarting it" }), false);
  assert.equal(passes({ transition: "systemd is restarting it" }), false);
  assert.equal(passes({ doubt: "systemd does not answer" }), true);
});
