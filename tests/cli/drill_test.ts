import assert from "node:assert/strict";
import { drillBlockers, pendingAfterMove, routeOf } from "../../src/status/health/drill_checks.ts";
import { AgentWatch, ClientWatch, probeOf } from "../../src/admin/drill/watch.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { GroupStatus, StatusDocument, VolumeStatus } from "../../src/status/types.ts";

const GROUP: GroupStatus = {
  name: "web",
  owner: "a",
  state: "running",
  resources: [{ id: "volume:data", kind: "volume", state: "running" }],
  candidates: ["a", "b"].map((node) => ({ node, against: null, reaches: 1, of: 1 })),
};
const VOLUME: VolumeStatus = {
  name: "data",
  role: "Primary",
  disk: "UpToDate",
  connection: "Connected",
  peers: [{ node: "b", disk: "UpToDate", outOfSyncBytes: 0 }],
  upToDate: ["a", "b"],
  generation: "1",
};
const HEALTHY: StatusDocument = {
  cluster: "web",
  node: "a",
  quorum: { have: true, mode: "majority", votes: 3, expected: 3 },
  nodes: ["a", "b", "w"].map((name) => ({
    name,
    state: "online",
    role: "data",
    links: [{ address: `udp://${name}:6940`, up: true }],
  })),
  groups: [GROUP],
  volumes: [VOLUME],
};

Deno.test("a drill reports each condition that makes it unsafe to start", () => {
  const found = (document: Partial<StatusDocument>, change: Partial<GroupStatus> = {}) => {
    const group = { ...GROUP, ...change };
    return drillBlockers({ ...HEALTHY, groups: [group], ...document }, group);
  };
  const node = (change: object) => ({
    nodes: HEALTHY.nodes.with(0, { ...HEALTHY.nodes[0]!, ...change }),
  });
  assert.deepEqual(found({}), []);
  const cases: [Partial<StatusDocument>, Partial<GroupStatus>, RegExp][] = [
    [
      { maintenance: true },
      {},
      /^the cluster is in maintenance mode\. Run "bascule maintenance off"$/,
    ],
    [{ quorum: { ...HEALTHY.quorum, have: false } }, {}, /^there is no quorum/],
    [node({ state: "late" }), {}, /^a is late/],
    [node({ state: "standby" }), {}, /"bascule unstandby a"$/],
    [
      node({ links: [{ address: "udp://192.0.2.1:6940", up: false }] }),
      {},
      /^a is unreachable on udp/,
    ],
    [node({ sameConfig: false }), {}, /^configuration mismatch on a\./],
    [
      node({
        interfaceFaults: [{ name: "eth0", fault: "no-carrier", links: [], groups: ["web"] }],
      }),
      {},
      /^a has no carrier on eth0, which web needs/,
    ],
    [{}, { state: "frozen" }, /^web is frozen/],
    [{}, { failures: { b: { reason: "it exited", count: 1 } } }, /"bascule cleanup web"$/],
    [{}, { candidates: GROUP.candidates!.slice(0, 1) }, /^no other node is a candidate for web$/],
    [
      {},
      { candidates: [{ ...GROUP.candidates![1]!, against: "cannot run any group" }] },
      /^a move to b would leave web without a node: b cannot run any group$/,
    ],
    [
      {},
      { candidates: [GROUP.candidates![0]!, { ...GROUP.candidates![1]!, reaches: 0 }] },
      /^b reaches fewer ping targets than a$/,
    ],
    [{ volumes: [{ ...VOLUME, connection: "SyncSource" }] }, {}, /^volume data is SyncSource$/],
    [{ volumes: [{ ...VOLUME, upToDate: ["a"] }] }, {}, /is degraded \(in sync: a\)/],
    [{ volumes: [{ ...VOLUME, upToDate: ["edf7a1"] }] }, {}, /in sync: an unavailable replica/],
    // This is the volume status that a witness reports.
    [
      { volumes: [{ ...VOLUME, role: "Unknown", disk: "Diskless", upToDate: [] }] },
      {},
      /is degraded \(in sync: no node\)/,
    ],
  ];
  for (const [document, group, text] of cases) {
    const lines = found(document, group);
    assert.equal(lines.length, 1, `${text}: ${lines.join("\n")}`);
    assert.match(lines[0]!, text);
  }
});

Deno.test("a drill visits the other nodes, returns, and checks the group after each move", () => {
  assert.deepEqual(routeOf(GROUP), { home: "a", stops: ["b", "a"] });
  assert.deepEqual(pendingAfterMove(HEALTHY, "web", "a"), []);
  assert.deepEqual(pendingAfterMove(HEALTHY, "web", "b"), ["web is running on a"]);
  const resources = [{ id: "process:x", kind: "process", state: "failed" } as const];
  const broken = { ...HEALTHY, groups: [{ ...GROUP, resources }] };
  assert.deepEqual(pendingAfterMove(broken, "web", "a"), ["process:x is failed"]);
});

Deno.test("client downtime is measured even if the delayed probes eventually succeed", async () => {
  let open: () => void = () => {};
  const gate = new Promise<void>((resolve) => open = resolve);
  let asked = 0;
  const watch = new ClientWatch(async () => {
    if (++asked > 5) await gate;
    return true;
  });
  while (asked <= 5) await sleep(10);
  const began = performance.now();
  await sleep(400);
  open();
  await sleep(50);
  const silence = await watch.stop();
  // The downtime began with the last response, shortly before `began`.
  assert.ok(silence > 200 && silence < performance.now() - began + 5000, `${silence}`);
  assert.ok(asked <= 60, "the number of probes is bounded");
});

/** Whether a probe succeeds. It is retried because it can time out on a loaded machine. */
async function isAnswered(url: string): Promise<boolean> {
  const probe = probeOf(url);
  for (let tries = 0; tries < 20; tries++) if (await probe()) return true;
  return false;
}

Deno.test("--probe accepts a TCP address or an HTTP URL, and rejects other forms", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  const accepted = listener.accept().then((connection) => connection.close());
  assert.equal(await isAnswered(`tcp://127.0.0.1:${port}`), true);
  await accepted;
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => new Response(null, { status: request.url.endsWith("/broken") ? 503 : 404 }),
  );
  try {
    const base = `http://127.0.0.1:${server.addr.port}`;
    assert.deepEqual([await isAnswered(`${base}/`), await isAnswered(`${base}/broken`)], [
      true,
      false,
    ]);
  } finally {
    await server.shutdown();
  }
  for (const wrong of ["192.0.2.3:80", "tcp://192.0.2.3", "udp://192.0.2.3:53", ""]) {
    assert.throws(() => probeOf(wrong), /is not a valid probe\. Use tcp:\/\/ADDRESS:PORT/);
  }
});

Deno.test("a move that happens between two status polls still counts as downtime", async () => {
  const status = { groups: [{ ...GROUP, owner: "b" }] } as unknown as StatusDocument;
  const watch = new AgentWatch("web", { from: "a", to: "b" }, () => Promise.resolve(status));
  assert.ok(await watch.stop() > 0);
});

Deno.test("a drill takes groups with colocation constraints along, and waits for them", () => {
  const ties = { placed: ["web", "app"], partners: ["web", "app"], rivals: [] };
  const against = "is not the node of group app (together_with)";
  const objection = { code: "constraint" } as const;
  const candidates = [GROUP.candidates![0]!, { ...GROUP.candidates![1]!, against, objection }];
  const web = { ...GROUP, ties, candidates };
  const withApp = (change: object) => ({
    ...HEALTHY,
    groups: [web, { ...web, name: "app", resources: [], ...change }],
  });
  assert.deepEqual(drillBlockers(withApp({}), web), []);
  assert.match(drillBlockers(withApp({ state: "failed" }), web).join(), /^app is failed/);
  assert.deepEqual(pendingAfterMove(withApp({ state: "starting" }), "web", "a"), [
    "app is starting",
  ]);
});

Deno.test("an HTTP probe follows redirects, as in version 0.2.0", async () => {
  // Breaks when the redirect of a proxy hides the downtime of the application behind it.
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ url }) =>
      new Response(null, {
        status: url.endsWith("/app") ? 503 : 302,
        headers: { location: "/app" },
      }),
  );
  assert.equal(await probeOf(`http://127.0.0.1:${server.addr.port}/`)(), false);
});

Deno.test("a running scrub does not prevent a drill", () => {
  const volumes = [{ ...VOLUME, connection: "VerifySource" } as const];
  assert.deepEqual(drillBlockers({ ...HEALTHY, volumes }, GROUP), []);
});
