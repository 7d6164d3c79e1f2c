/**
 * Tests the responses and the access control of the status port, with real sockets and its process.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { formatDifferences } from "../../src/config/changes/change_text.ts";
import type { StatusConfig } from "../../src/config/types.ts";
import { spawnConfinedJob } from "../../src/resource/process/job.ts";
import { forEachLine } from "../../src/resource/process/output/lines.ts";
import type { JournalEntry } from "../../src/status/journal_entries.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { parseFromPort } from "../../src/status/web/messages.ts";
import { StatusPort } from "../../src/status/web/port.ts";
import { exchange } from "./exchange.ts";
import { freePort } from "../ports.ts";
import { DOCUMENT, exchangeOf, PROGRAM, RUNNING } from "./fixtures.ts";

const EVIL = `<img src=x onerror="alert('1')">&`;

const WEB_RUNS: StatusDocument = {
  ...DOCUMENT,
  groups: [{ ...DOCUMENT.groups[0]!, resources: [] }, DOCUMENT.groups[1]!],
};

interface Rig {
  readonly port: number;
  readonly notes: string[];
  /** The processes that have served the port, oldest first. */
  readonly children: Deno.ChildProcess[];
  /** Sends a request that consists of these lines, and returns the complete response. */
  ask(...lines: string[]): Promise<string>;
  get(path: string): Promise<string>;
  listen(status: Partial<StatusConfig> | null): void;
  /** Resolves to the text of the next logged event. */
  noted(): Promise<string>;
  /** The findings of the port, as lines. */
  faults(): string;
}

function portTest(
  name: string,
  body: (rig: Rig) => Promise<void>,
  document: StatusDocument = DOCUMENT,
  events: readonly JournalEntry[] = [],
): void {
  Deno.test(`status port: ${name}`, async () => {
    const notes: string[] = [];
    const children: Deno.ChildProcess[] = [];
    let next = Promise.withResolvers<string>();
    const port = freePort();
    const served = new StatusPort({
      status: () => document,
      exchange: exchangeOf(events),
      note: (_level, _rule, text) => {
        notes.push(text);
        next.resolve(text);
        next = Promise.withResolvers();
      },
    }, async () => {
      children.push(await spawnConfinedJob("status", PROGRAM));
      return children.at(-1)!;
    });
    const nodes = [{ name: "Node1", witness: false, links: [], fence: [], resyncMax: null }];
    const rig: Rig = {
      port,
      notes,
      children,
      ask: (...lines) => exchange(port, [...lines, "", ""].join("\r\n")),
      get: (path) => rig.ask(`GET ${path} HTTP/1.1`, "Host: 127.0.0.1"),
      listen: (status) => {
        const all = { listen: `127.0.0.1:${port}`, host: "127.0.0.1", port, allow: [], names: [] };
        served.follow({
          nodes,
          volumes: [],
          ...(status !== null && { status: { ...all, ...status } }),
        });
      },
      noted: () => next.promise,
      faults: () => served.findings.map(({ code, detail }) => `${code}: ${detail}`).join("\n"),
    };
    try {
      const ready = rig.noted();
      rig.listen({ names: ["example.org"] });
      assert.match(await ready, /is listening on 127\.0\.0\.1:/);
      await body(rig);
    } finally {
      await served.close();
    }
  });
}

const event: JournalEntry = {
  id: 1,
  time: "2026-12-19T03:00:00.000Z",
  level: "warning",
  rule: "restart",
  node: "node1",
  text: EVIL,
  known: { why: EVIL },
  group: "web",
};

portTest(
  "the page escapes all text, and its policy allows only its own scripts",
  async ({ get }) => {
    const answer = await get("/");
    const [head = "", body = ""] = answer.split("\r\n\r\n");
    assert.match(head, /^HTTP\/1\.1 200 OK\r\n/);
    assert.ok(!body.includes("<img"));
    assert.ok(body.includes("&lt;img src=x onerror=&quot;alert(&#39;1&#39;)&quot;&gt;&amp;"));
    const policy = /content-security-policy: (.*)/.exec(head)![1]!;
    assert.match(policy, /^default-src 'none'; /);
    assert.ok(!policy.includes("unsafe"));
    const inline = [...body.matchAll(/<(style|script)[^>]*>([^]*?)<\/\1>/g)];
    assert.equal(inline.length, 5);
    for (const [, tag, content = ""] of inline) {
      const hash = createHash("sha256").update(content).digest("base64");
      assert.ok(policy.split(`${tag}-src`)[1]!.split(";")[0]!.includes(`'sha256-${hash}'`), tag);
    }
    // The initial HTML contains the full status without running the script.
    for (const text of ["node2", "resync to node2: 25 %", "witness is unreachable"]) {
      assert.ok(body.includes(text), text);
    }
    const { view } = JSON.parse((await get("/page.json")).split("\r\n\r\n")[1]!);
    assert.equal(view[0], "main");
  },
  { ...DOCUMENT, groups: [{ ...DOCUMENT.groups[0]!, reason: EVIL, state: "failed" }] },
  [event],
);

portTest("each path returns the expected status code and a reason", async ({ get }) => {
  const answers = async (path: string) => {
    const [head = "", body] = (await get(path)).split("\r\n\r\n");
    return `${head.split(" ")[1]} ${body}`;
  };
  assert.equal(
    await answers("/health/groups/web"),
    "503 web is active on node1, but the state of ip:192.0.2.3/24 is suspended\n",
  );
  assert.equal(
    await answers("/health/groups/mail"),
    "503 mail is stopped: no candidate is online\n",
  );
  assert.match(
    await answers("/health/groups/x"),
    /^404 unknown group x \(configured: web, mail\)\n$/,
  );
  assert.equal(
    await answers("/health/volumes"),
    "503 data is degraded: the replica on node2 is out of sync\n",
  );
  assert.equal(await answers("/health/volumes/data"), await answers("/health/volumes"));
  assert.match(
    await answers("/health"),
    /^503 DOWN: Group mail is not running: no candidate is online/,
  );
  assert.match(await answers("/"), /no candidate is online/);
  assert.match(await answers("/metrics"), /^200 .*[^]*^bascule_quorum 1$/m);
  assert.match(await answers("/v1/status?x=1"), /^200 \{"cluster":"web"/);
  assert.match(await answers("/v1/command"), /^404 /);
});

portTest(
  "the HTTP status line contains the sanitized reason for a load balancer's log",
  async ({ get }) => {
    const [first] = (await get("/health/groups/mail")).split("\r\n");
    assert.equal(first, "HTTP/1.1 503 mail is stopped: EVIL?header: ? no candidate");
  },
  {
    ...DOCUMENT,
    groups: [{
      ...DOCUMENT.groups[1]!,
      reason: "EVIL\x00header:\r\n é no candidate",
      why: {
        action: "wait",
        rule: "no-quorum",
        text: "EVIL\x00header:\r\n é no candidate",
        known: {},
      },
    }],
  },
);

portTest("a port that is in use is reported, and is bound once it is free", async (rig) => {
  const other = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = other.addr;
  const refused = rig.noted();
  rig.listen({ port, listen: `127.0.0.1:${port}` });
  assert.match(await refused, /cannot listen on 127\.0\.0\.1:\d+: .*in use.*Retrying every 2 s$/);
  assert.match(rig.faults(), /^status-port-failed: .*in use/);
  const served = rig.noted();
  other.close();
  assert.match(await served, /is listening on/);
  assert.equal(rig.faults(), "");
});

portTest("the port is read-only, and rejects methods other than GET and HEAD", async ({ ask }) => {
  const command = JSON.stringify({ type: "standby", node: "node1", on: true });
  for (const method of ["POST", "PUT", "DELETE", "OPTIONS"]) {
    const length = `Content-Length: ${command.length}`;
    const answer = await ask(
      `${method} /v1/command HTTP/1.1`,
      "Host: localhost",
      length,
      "",
      command,
    );
    assert.match(answer, /^HTTP\/1\.1 405 [^]*\r\nallow: GET, HEAD\r\n/, method);
  }
  const head = await ask("HEAD /metrics HTTP/1.1", "Host: localhost");
  assert.match(head, /^HTTP\/1\.1 200 OK\r\n[^]*content-length: [1-9]\d+\r\n\r\n$/);
});

portTest("an unknown Host header is rejected to prevent DNS rebinding", async ({ ask }) => {
  const codeFor = async (...headers: string[]) =>
    (await ask("GET /v1/status HTTP/1.1", ...headers)).split(" ")[1];
  for (
    const good of [
      "node1:6940",
      "192.0.2.1:80",
      "[2001:db8::1]:80",
      "LocalHost",
      "a.example.org.",
    ]
  ) {
    assert.equal(await codeFor(`Host: ${good}`), "200", good);
  }
  for (
    const bad of [
      "evil.net",
      "node1.evil.net",
      "evil.node1",
      "badexample.org",
      "192.0.2.1.evil.net",
      "",
    ]
  ) {
    assert.equal(await codeFor(`Host: ${bad}`), "421", bad);
  }
  assert.equal(await codeFor(), "400");
  assert.equal(await codeFor("Host: localhost", "Host: evil.net"), "400");
  // Load balancers send HTTP/1.0 requests without a Host header.
  assert.match(await ask("GET /health HTTP/1.0"), /^HTTP\/1\.1 503 /);
});

portTest("health paths answer OPTIONS, which HAProxy sends by default", async ({ ask }) => {
  assert.match(await ask("OPTIONS /health/groups/web HTTP/1.0"), /^HTTP\/1\.1 200 web is running/);
  assert.match(await ask("OPTIONS /health/groups/mail HTTP/1.0"), /^HTTP\/1\.1 503 mail is/);
  assert.match(await ask("POST /health HTTP/1.0"), / 405 [^]*\r\nallow: GET, HEAD, OPTIONS\r\n/);
  assert.match(await ask("OPTIONS /healthy HTTP/1.0"), / 405 /);
}, WEB_RUNS);

portTest("a probe with an unlisted host name gets the status code only", async ({ ask }) => {
  const probe = (path: string) => ask(`GET ${path} HTTP/1.1`, "Host: node1.example.net:6940");
  for (const [group, code] of [["web", 200], ["mail", 503], ["x", 404]]) {
    const answer = await probe(`/health/groups/${group}`);
    assert.ok(answer.startsWith(`HTTP/1.1 ${code} add node1.example.net to status.names`), answer);
    assert.doesNotMatch(answer, /web|mail/);
  }
  assert.match(await probe("/metrics"), /^HTTP\/1\.1 421 /);
  assert.match(await probe("/health/../v1/status"), /^HTTP\/1\.1 404 /);
}, WEB_RUNS);

portTest("the absolute form and leading empty lines are accepted", async ({ ask }) => {
  const cases: [string[], number][] = [
    [["GET http://node1:6940/metrics?x HTTP/1.1", "Host: evil.net"], 200],
    [["GET HTTP://[2001:db8::1] HTTP/1.0"], 200],
    [["GET http://node1?x HTTP/1.0"], 200],
    [["GET http://evil.net/metrics HTTP/1.1", "Host: node1"], 421],
    [["GET http://evil.net@node1/metrics HTTP/1.0"], 400],
    [["GET http:///metrics HTTP/1.0"], 400],
    [["GET ftp://node1/metrics HTTP/1.0"], 400],
    [["", "GET /metrics HTTP/1.0"], 200],
    [["", "", "GET /metrics HTTP/1.0"], 200],
  ];
  for (const [lines, code] of cases) {
    assert.equal((await ask(...lines)).split(" ")[1], String(code), lines.join("|"));
  }
});

portTest("a client outside the allowed networks gets no response and is logged", async (rig) => {
  const served = rig.noted();
  rig.listen({ allow: [{ bytes: [192, 0, 2, 0], prefix: 24 }] });
  await served;
  assert.equal(rig.children.length, 1, "only a new address needs a new process");
  const refused = rig.noted();
  assert.equal(await rig.get("/"), "");
  assert.match(
    await refused,
    /refused a connection from 127\.0\.0\.1, .* listed in status\.allow$/,
  );
});

portTest("a configuration change moves, closes or reopens the port", async (rig) => {
  const port = freePort();
  const moved = rig.noted();
  rig.listen({ port, listen: `127.0.0.1:${port}` });
  await moved;
  assert.match(await exchange(port, "GET / HTTP/1.0\r\n\r\n"), /^HTTP\/1\.1 200 /);
  assert.equal(await rig.get("/"), "");
  // Close and immediately reopen the port, as two consecutive pushes would.
  rig.listen(null);
  const back = rig.noted();
  rig.listen({});
  await back;
  assert.match(await rig.get("/"), /^HTTP\/1\.1 200 /);
});

portTest("a killed process is reported and restarted", async (rig) => {
  const failed = rig.noted();
  rig.children[0]!.kill("SIGKILL");
  assert.match(await failed, /will be restarted in 0\.25 s: its process received SIGKILL$/);
  assert.match(rig.faults(), /^status-port-failed: .*SIGKILL$/);
  assert.match(await rig.noted(), /is listening on/);
  assert.match(await rig.get("/"), /^HTTP\/1\.1 200 /);
});

portTest(
  "configuration values, which may be passwords, are not revealed",
  async ({ get }) => {
    for (const path of ["/", "/page.json", "/v1/status"]) {
      const answer = await get(path);
      assert.match(answer, /^HTTP\/1\.1 200 /);
      assert.ok(!answer.includes("hunter2"), path);
    }
    assert.match(await get("/v1/status"), /"groups\.web\.resources changes"/);
  },
  {
    ...DOCUMENT,
    config: {
      ...RUNNING,
      ...formatDifferences({
        live: [],
        refused: [],
        restart: [{
          kind: "changed",
          section: "groups",
          name: "web",
          key: "resources",
          before: '["hunter2"]',
          after: '\n["hunter2"]',
        }],
      }),
      problem: '/etc/bascule/bascule.toml:3:1: cluster.quorum: "hunter2" is not known here',
    },
  },
  [{
    ...event,
    rule: "config-file",
    text: 'the file is not good any more: /etc/b.toml:3:1: cluster.quorum: "hunter2" is not known',
  }],
);

Deno.test("status port: health checks fail if the agent's main thread does not respond", async () => {
  const child = await spawnConfinedJob("status", PROGRAM);
  const port = freePort();
  const served = Promise.withResolvers<void>();
  // The requests for a snapshot are deliberately ignored.
  const read = forEachLine(child.stdout, (line) => line.includes("listening") && served.resolve());
  const status = { listen: "", host: "127.0.0.1", port, allow: [], names: [] };
  const message = { type: "settings", settings: { status, host: status.host, nodes: [] } };
  const input = child.stdin.getWriter();
  await input.write(new TextEncoder().encode(`${JSON.stringify(message)}\n`));
  await served.promise;
  const answer = await exchange(port, "GET /health/groups/web HTTP/1.0\r\n\r\n");
  assert.match(answer, /^HTTP\/1\.1 503 [^]*the agent is running but is not responding\n$/);
  const page = await exchange(port, "GET / HTTP/1.0\r\n\r\n");
  assert.match(page, /^HTTP\/1\.1 503 [^]*text\/html[^]*This page keeps trying/);
  await Promise.all([input.close(), read, child.stderr.cancel()]);
  assert.equal((await child.status).code, 0, "the process exits when its input ends");
});

// Breaks when the agent would take a process without clients for one that hangs.
Deno.test("status port: an idle process shows that it is alive", async () => {
  const child = await spawnConfinedJob("status", PROGRAM);
  const alive = Promise.withResolvers<void>();
  const read = forEachLine(child.stdout, (line) => {
    if (parseFromPort(line).type === "alive") alive.resolve();
  });
  await alive.promise;
  await Promise.all([child.stdin.close(), read, child.stderr.cancel(), child.status]);
});
