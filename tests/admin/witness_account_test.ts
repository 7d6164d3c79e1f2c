/** The rule by which a witness keeps root, and the restrictions under which it runs otherwise. */
import assert from "node:assert/strict";
import { whyVoteIsNeeded } from "../../src/admin/witness_account/change.ts";
import { rootWarnings } from "../../src/admin/witness_account/notes.ts";
import { witnessFindings } from "../../src/agent/host/witness_findings.ts";
import { whyRoot } from "../../src/config/secrets/witness_privileges.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { testUnless, whyNot } from "../needs.ts";
import { sh } from "../shell.ts";
import { HEALTHY } from "../status/fixtures.ts";

function configWith({ cluster = "", rest = "", port = 6940 }) {
  const { config, problems } = parseConfig(
    `[cluster]\nname = "web"\n${cluster}\n[nodes]
    a = { links = ["udp://10.0.0.1:6940"] }
    b = { links = ["udp://10.0.0.2:6940"] }
    w = { links = ["udp://10.0.0.3:${port}"], witness = true }
    [groups.web]\nresources = ["ip:10.0.0.50/24"]\n${rest}`,
    "bascule.toml",
  );
  assert.ok(config, JSON.stringify(problems));
  return config;
}

function reasonFor(parts: Parameters<typeof configWith>[0] & { mayPing?: boolean }): string | null {
  const config = configWith(parts);
  return whyRoot(config, config.nodes[2]!, parts.mayPing ?? false);
}

const hook = (keys: string) => `[hooks.page]\ncommand = ["/bin/true"]\n${keys}`;
const channel = (keys: string) => `[notify.channels.ops]\n${keys}`;
const MAIL = 'kind = "mail"\nto = ["root@example.org"]';
const PING = 'ping = ["10.0.0.254"]';

// Breaks when a released configuration loses a privilege that its witness uses.
Deno.test("a witness keeps root for programs, secret files, devices and low ports", () => {
  const cases = [
    [{ rest: hook('on = ["problem"]') }, /hook page/],
    [{ cluster: 'alert = { command = ["/bin/true"] }' }, /cluster\.alert/],
    [{ rest: channel(MAIL) }, /sendmail/],
    [{ rest: channel('kind = "ntfy"\nurl_file = "/etc/bascule/url"') }, /reads a file/],
    [{ rest: '[power]\nups = { w = "ups@10.0.0.9" }' }, /UPS/],
    [{ rest: '[status]\nlisten = "127.0.0.1:80"' }, /port 80/],
    [{ port: 694 }, /port 694/],
    [{ cluster: 'key_file = "/root/key"' }, /\/root\/key/],
    [{ cluster: PING }, /ping_group_range/],
  ] as const;
  for (const [parts, reason] of cases) assert.match(reasonFor(parts) ?? "none", reason);
});

Deno.test("what only the data nodes do is no reason for root", () => {
  const cases = [
    {},
    { rest: hook('on = ["active"]') },
    { rest: hook('on = ["problem"]\nnodes = ["a", "b"]') },
    { rest: channel(`${MAIL}\nnodes = ["a", "b"]`) },
    { rest: channel('kind = "ntfy"\nurl = "https://example.org/ops"') },
    { rest: '[power]\nups = { a = "ups@10.0.0.9" }' },
    { rest: '[status]\nlisten = "127.0.0.1:6940"' },
    { cluster: PING, mayPing: true },
  ];
  for (const parts of cases) assert.equal(reasonFor(parts), null);
});

// Breaks when nothing tells that an alert cannot be sent until both data nodes are down.
Deno.test("a configuration that needs root is reported as an edit, and when it runs", () => {
  const [plain, alert] = [{}, { cluster: 'alert = { command = ["/bin/true"] }' }].map(configWith);
  const findings = (running = plain!, found = plain!) =>
    witnessFindings(running, "w", { found, problem: null }, undefined)
      .map(({ code, name, detail }) => `${code} ${name}: ${detail}`);
  const reason = "w runs the command in cluster.alert";
  assert.deepEqual(findings(), []);
  assert.deepEqual(findings(plain, alert), [`witness-needs-root edit: ${reason}`]);
  assert.deepEqual(findings(alert, alert), [`witness-needs-root running: ${reason}`]);
  const warnings = (config = alert!, confined = true) =>
    rootWarnings(config, { nodes: [{ ...HEALTHY.nodes[2]!, name: "w", confined }] });
  assert.match(warnings().join(), /cluster\.alert.*"bascule confine" on w/);
  assert.deepEqual([...warnings(plain), ...warnings(alert, false)], []);
});

// Breaks when an upgrade restarts the witness while the active node needs it for a majority.
Deno.test("the vote of a witness is needed unless the other nodes are steady and connected", () => {
  const reasonWith = (change: object) =>
    whyVoteIsNeeded({
      ...HEALTHY,
      node: "witness",
      nodes: HEALTHY.nodes.map((node) => node.name === "node2" ? { ...node, ...change } : node),
    });
  const misses = (name: string) => [{ code: "link-down", name: "0", detail: "", values: [name] }];
  assert.equal(reasonWith({}), null);
  assert.equal(reasonWith({ state: "offline" }), "node2 is offline");
  assert.equal(reasonWith({ state: "late" }), "node2 is late");
  assert.equal(reasonWith({ stopping: true }), "node2 is shutting down");
  assert.equal(
    reasonWith({ findings: misses("node1") }),
    "node1 and node2 do not reach each other",
  );
});

// Breaks when the drop-in loses a restriction, or has a line that systemd does not accept.
testUnless(whyNot(["systemd-analyze"]), "systemd rates a confined witness below 2.5", async () => {
  const folder = await Deno.makeTempDir();
  try {
    await sh(folder, `cp -r ${ROOT}/config/bascule*.service* .; cp -r *.d bascule.service.d`);
    for (const unit of ["bascule.service", "bascule-witness@.service"]) {
      const said = await sh(folder, `systemd-analyze security --offline=true ./${unit} 2>&1`);
      assert.ok(Number(/exposure level.*: ([\d.]+) /.exec(said)?.[1]) < 2.5, said);
      assert.doesNotMatch(said, /witness-account\.conf/);
    }
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
