/** The drill at the end of `bascule apply`, on nodes that differ in ways of which bascule knows nothing. */
import assert from "node:assert/strict";
import type { StatusDocument } from "../../../src/status/types.ts";
import { long } from "../../long.ts";
import { until } from "../../wait.ts";
import { siteTestOnBothSystems } from "./both_systems.ts";
import { type Administrator, FILE, interruptedBy, siteTest } from "./site.ts";

/** A web server, and what makes node2 unfit for it. */
interface Service {
  readonly name: string;
  /** The shell commands that set up the nodes. ADDRESS stands for the virtual IP address. */
  readonly node1?: string;
  readonly node2?: string;
  /** Python statements that run before the server listens on `address`. */
  readonly start?: string;
  /** A Python expression for the HTTP status. An exception yields 500. */
  readonly status?: string;
  readonly port?: number;
  readonly user?: string;
  readonly hasEndpoint?: false;
  /** Further keys of the resource. */
  readonly keys?: string;
}

const SERVER = `import http.server, os, socket, socketserver, sys, time
address = ("", int(sys.argv[1]))
exec(sys.argv[2])
class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(*_): pass
    def do_GET(self):
        try: status = eval(sys.argv[3])
        except OSError as error: status = 500; print(error, flush=True)
        self.send_response(status)
        self.end_headers()
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(address, Handler).serve_forever()`;

const addressOf = (index: number) => `10.88.0.${20 + index}`;
const portOf = ({ port }: Service, index: number) => port ?? 8000 + index;

function groupTable(service: Service, index: number): string {
  const { name, start = "", status = "200", user = "root", hasEndpoint = true } = service;
  const port = portOf(service, index);
  const command = JSON.stringify(["python3", "-SE", "/etc/server.py", `${port}`, start, status]);
  return `[groups.${name}]
prefer = ["node1"]
${hasEndpoint ? `endpoint = "http://${addressOf(index)}:${port}/"` : ""}
resources = [
  { kind = "process", name = "${name}", user = "${user}", command = ${command}${
    service.keys ?? ""
  } },
  "ip:${addressOf(index)}/24",
]`;
}

/** Prepares the nodes, and writes a configuration with one group for each service. */
async function install(admin: Administrator, services: readonly Service[]): Promise<void> {
  admin.declinesDrill = false;
  for (const host of ["node1", "node2"] as const) {
    const setUp = services.map((it, index) => it[host]?.replace("ADDRESS", addressOf(index)) ?? "");
    await admin.sh(host, `cat >/etc/server.py <<'END'\n${SERVER}\nEND\n${setUp.join("\n")}`);
  }
  await admin.sh(
    "node1",
    `bascule init --cluster web --server node1=10.88.0.1,10.88.1.1 \\
      --server node2=10.88.0.2,10.88.1.2 --witness-node witness=10.88.0.9,10.88.1.9
    cat >>${FILE} <<'END'\n${services.map(groupTable).join("\n")}\nEND`,
  );
  await admin.edit('/^deadtime/c deadtime = "20s"');
}

async function statusOf(admin: Administrator, host = "node1"): Promise<StatusDocument> {
  return JSON.parse((await admin.site.run(host, "bascule status --json")).stdout);
}

async function assertServesOnNode1(admin: Administrator, service: Service, index: number) {
  const { groups } = await statusOf(admin);
  const { owner, state, movedTo } = groups.find(({ name }) => name === service.name)!;
  assert.deepEqual([owner, state, movedTo], ["node1", "running", null], service.name);
  const url = `http://${addressOf(index)}:${portOf(service, index)}/`;
  await admin.sh("witness", `until curl -sf -m 5 ${url}; do sleep 0.1; done`);
}

const PROGRAMS = { programs: ["python3", "curl"] };
const MISSING_PAGE: Service = {
  name: "shop",
  node1: "touch /var/index.html",
  status: "200 if os.path.exists('/var/index.html') else 403",
};

siteTestOnBothSystems(
  "apply drills a new group, which returns from a node that answers differently",
  async (admin) => {
    await install(admin, [MISSING_PAGE]);
    const { code, stdout, stderr } = await admin.site.run("node1", "bascule apply --yes --json");
    const result = JSON.parse(stdout);
    assert.deepEqual([code, result.outcome, result.revision], [1, "applied", 1], stderr);
    assert.deepEqual(interruptedBy(result), ["process:shop", "ip:10.88.0.20/24"]);
    assert.match(
      result.error,
      /On node2, the result was HTTP status 403\n.*node1.*HTTP status 200/,
    );
    await assertServesOnNode1(admin, MISSING_PAGE, 0);
    const { problems } = (await statusOf(admin)).health!;
    assert.ok(problems.some(({ id }) => id === "endpoint-differs:shop:node2"));

    await admin.sh("node2", MISSING_PAGE.node1!);
    await admin.sh("node1", "bascule drill shop --yes");
    const status = await admin.sh("node1", "bascule status || :");
    assert.match(status, /^shop +node1 +running +yes$[^]*^shop last served from node2 at 2/m);
    await admin.sh(
      "node2",
      "until grep -q answers /var/lib/bascule/evidence.json; do sleep 0.1; done",
    );
  },
  PROGRAMS,
);

// Breaks when a drill leaves a node before the service's own test has run there.
long(siteTest)("a drill waits for a health command, which counts as served", async (admin) => {
  await install(admin, [{ name: "open" }]);
  await admin.sh(
    "node1",
    `sed -i '/^endpoint/s|http\\(.*\\)/"|tcp\\1"|' ${FILE}; touch /var/passwords
    cat >>${FILE} <<'END'
[groups.mail]
prefer = ["node1"]
endpoint = "tcp://${addressOf(1)}:8001"
resources = [
  { kind = "systemd", unit = "mail", health = ["test", "-e", "/var/passwords"], start_timeout = "8s" },
  "ip:${addressOf(1)}/24",
]
END`,
  );
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      `printf '[Service]\\nExecStart=python3 -SE /etc/server.py 8001 pass 200\\n' \\
        >/etc/systemd/system/mail.service; systemctl daemon-reload`,
    );
  }
  const { stdout, stderr } = await admin.site.run("node1", "bascule apply --yes --json");
  assert.match(JSON.parse(stdout).error ?? "", /mail failed on node2: .*health check/, stderr);

  await admin.sh("node2", "touch /var/passwords");
  await admin.sh("node1", "bascule cleanup mail");
  await admin.awaitHealth("node1", "^OK");
  await admin.sh("node1", "bascule drill mail --yes");
  const status = await admin.sh("node1", "bascule status");
  assert.match(status, /^mail +node1 +running +yes$[^]*^mail last served from node2/m);
  assert.match(status, /^open +node1 +running +only started$[^]*Only a TCP connection was tested/m);
  assert.doesNotMatch(status, /outage at/);
  await admin.sh(
    "node2",
    "until grep -q 'healthPassed.:true' /var/lib/bascule/evidence.json; do sleep 0.1; done",
  );
}, PROGRAMS);

// Breaks when a drill gives up after two minutes, although the start timeout of a unit is longer.
long(siteTest)("a drill waits for a service that works long before it answers", async (admin) => {
  await install(admin, []);
  await admin.sh(
    "node1",
    `cat >>${FILE} <<'END'
[groups.slow]
prefer = ["node1"]
resources = [{ kind = "systemd", unit = "slow", health = ["test", "-e", "/run/ready"] }]
END`,
  );
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      `cat >/etc/slow.py <<'END'
import os, time
end = time.time() + 135
while os.uname().nodename == "node2" and time.time() < end:
    busy = time.process_time() + 0.05
    while time.process_time() < busy: pass
    time.sleep(0.5)
open("/run/ready", "w").close()
time.sleep(3600)
END
      printf '[Service]\\nExecStart=python3 -SE /etc/slow.py\\n' >/etc/systemd/system/slow.service
      systemctl daemon-reload`,
    );
  }
  await admin.apply("applied", "--yes --no-drill");
  await admin.awaitHealth("node1", "^OK");
  await admin.sh("node1", "(bascule drill slow --yes; echo exit $?) >/run/log 2>&1 &");
  const log = () => admin.sh("node1", "cat /run/log");
  await until("the drill has ended", async () => /^exit /m.test(await log()), {
    timeout: 240_000,
    interval: 2000,
  });
  assert.match(await log(), /^The drill succeeded/m);
  assert.match(await admin.sh("node1", "bascule status"), /^slow +node1 +running +yes$/m);
}, PROGRAMS);

/** Each difference, and what the failed run must report about it. */
const DIFFERENCES: readonly (Service & { readonly error: RegExp })[] = [{
  name: "closed-directory",
  node1: "install -d -m 755 /var/site",
  node2: "install -d -m 700 /var/site",
  user: "nobody",
  status: "200 if os.access('/var/site', os.R_OK) else 403",
  error: /HTTP status 403/,
}, {
  name: "licensed-host",
  status: "200 if socket.gethostname() == 'node1' else 402",
  error: /HTTP status 402/,
}, {
  name: "unknown-backend",
  node1: "echo 10.88.0.9 backend >/etc/hosts",
  status: "socket.gethostbyname('backend') and 200",
  error: /HTTP status 500/,
}, {
  name: "full-spool",
  node1: "mkdir /var/queue",
  node2: "mkdir /var/queue; mount -t tmpfs -o size=4k none /var/queue; echo x >/var/queue/old",
  status: "open('/var/queue/new', 'wb', 0).write(b'x') and 200",
  error: /HTTP status 500[^]*No space left on device/,
}, {
  name: "policy-routing",
  node2: "ip rule add from ADDRESS ipproto 6 blackhole",
  error: /the address does not answer/,
}, {
  name: "loopback-only",
  node1: "printf 0.0.0.0 >/var/listen",
  node2: "printf 127.0.0.1 >/var/listen",
  start: "address = (open('/var/listen').read(), address[1])",
  error: /the connection was refused/,
}, {
  name: "privileged-port",
  node1: "echo 80 >/proc/sys/net/ipv4/ip_unprivileged_port_start",
  node2: "echo 1024 >/proc/sys/net/ipv4/ip_unprivileged_port_start",
  user: "nobody",
  port: 80,
  error: /Permission denied/,
}, {
  name: "missing-plugin",
  node1: "mkdir /var/plugins; touch /var/plugins/billing.py",
  start: "sys.path.append('/var/plugins'); import billing",
  error: /No module named 'billing'/,
}, {
  name: "read-only-state",
  node1: "mkdir /var/state",
  node2: "mkdir /var/state; mount -t tmpfs -o ro none /var/state",
  start: "open('/var/state/pid', 'w')",
  error: /Read-only file system/,
}, {
  // It counts as started, and exits only afterwards.
  name: "stale-lock",
  node2: "touch /var/app.lock",
  start: "os.path.exists('/var/app.lock') and (time.sleep(0.5), sys.exit('already running'))",
  hasEndpoint: false,
  // The drill then waits long enough for that exit, however busy the machine is.
  keys: ', health = ["true"], monitor_interval = "25s"',
  error: /already running/,
}];

// Breaks when the forecast trusts a node on which the group has not worked, or a drill strands a group.
long(siteTest)("no difference between the nodes is forecast to fail over", async (admin) => {
  const services: Service[] = [...DIFFERENCES, { name: "equal" }];
  await install(admin, services);
  await admin.sh(
    "node1",
    "(bascule apply --yes --json >/run/result || :; touch /run/done) 2>/run/log &",
  );
  const promised = new Set<string>();
  await until("the run has ended", async () => {
    const hasEnded = (await admin.site.run("node1", "test -e /run/done")).code === 0;
    const { stdout } = await admin.site.run("node1", "bascule status");
    for (const [, name] of stdout.matchAll(/^(\S+) +\S+ +running +(?:yes|only started)$/gm)) {
      // While a group visits node2, the forecast is about node1.
      if (new RegExp(`^${name} +node1 `, "m").test(stdout)) promised.add(name!);
    }
    return hasEnded;
  }, { timeout: 900_000, interval: 1000 });
  const log = await admin.sh("node1", "cat /run/log");
  assert.deepEqual([...promised], ["equal"], log);
  const { outcome, error } = JSON.parse(await admin.sh("node1", "cat /run/result"));
  assert.equal(outcome, "applied", log);
  const reports: string[] = error.split("the drill of group ");
  for (const { name, error } of DIFFERENCES) {
    assert.match(reports.find((it) => it.startsWith(`${name} `)) ?? "", error, `${name}: ${log}`);
  }
  for (const [index, each] of services.entries()) await assertServesOnNode1(admin, each, index);

  // Lifting a ban must not turn a failed test into a promise.
  for (const { name } of DIFFERENCES) await admin.sh("node1", `bascule cleanup ${name}`);
  await until(
    "the bans are lifted",
    async () => (await statusOf(admin)).health!.failover.every(({ ready }) => ready),
  );
  const { failover } = (await statusOf(admin)).health!;
  assert.deepEqual(failover.filter(({ untested }) => !untested).map((it) => it.group), ["equal"]);
}, PROGRAMS);
