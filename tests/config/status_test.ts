import assert from "node:assert/strict";
import { configOf, reports, SAMPLE } from "./sample.ts";

const LAST = `[groups.web]\n`;
const withStatus = (...lines: string[]) =>
  [[LAST, `[status]\n${lines.join("\n")}\n${LAST}`]] as const;

Deno.test("configuration: [status] is optional, and its listen, allow and names are parsed", () => {
  assert.equal(configOf(SAMPLE).status, undefined);
  const text = SAMPLE + `[status]
listen = "[::]:6940"
allow = ["192.0.2.0/24", "2001:db8::/32"]
names = ["Example.org"]
`;
  const { status } = configOf(text);
  assert.equal(status?.listen, "[::]:6940");
  assert.deepEqual([status.host, status.port, status.names], ["::", 6940, ["example.org"]]);
  assert.deepEqual(status.allow[0], { bytes: [192, 0, 2, 0], prefix: 24 });
  const local = configOf(SAMPLE + `[status]\nlisten = "127.0.0.1:6940"\n`);
  assert.deepEqual(local.status?.allow, []);
});

reports(
  "a remotely reachable status port without an allow list",
  withStatus(`listen = "0.0.0.0:6940"`),
  [
    "29:10: status.listen: any host that can reach 0.0.0.0:6940 could read the cluster status; " +
    'list the client networks: allow = ["192.0.2.0/24"]',
  ],
);

reports(
  "a status address that only one node can have",
  withStatus(`listen = "192.0.2.1:6940"`, `allow = ["192.0.2.0/24"]`),
  [
    "29:10: status.listen: 192.0.2.1:6940 can exist on only one node, but all nodes use the " +
    'same configuration file; write "0.0.0.0:6940" to listen on all addresses of each node, ' +
    'or "127.0.0.1:6940" for local clients only',
  ],
);

reports(
  "a status port that a volume already uses",
  withStatus(`listen = "0.0.0.0:6942"`, `allow = ["192.0.2.0/24"]`),
  [
    "29:10: status.listen: port 6942 is already used by volumes.logs.replicas; choose a " +
    "different port",
  ],
);

reports(
  "an invalid host name and an unknown key in [status]",
  withStatus(`listen = "127.0.0.1:6940"`, `names = ["example.org:6940"]`, `port = 6940`),
  [
    '30:10: status.names[0]: "example.org:6940" is not a valid host name; write for example ' +
    '"example.org", without a port',
    "31:1: status.port: unknown key; the valid keys are listen, allow, names",
  ],
);
