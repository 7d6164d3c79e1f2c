/** The endpoint and the health checks that `init` derives from a service. */
import assert from "node:assert/strict";
import { configurationOf } from "../../src/cli/init/answers.ts";
import { proposedEndpoint, withObservedHealth } from "../../src/cli/init/endpoint.ts";
import { probeService } from "../../src/admin/discovery/probe.ts";
import type { Listener } from "../../src/os/net/listeners.ts";

type Files = Readonly<Record<string, string>>;

function proposed(services: string, files: Files, address = "192.0.2.3/24") {
  const read = (pattern: string) => pattern in files ? [files[pattern]!] : [];
  return proposedEndpoint({ services: services.split(" "), addresses: [address] }, read);
}

const nginx = (site: string) => ({
  "/etc/nginx/nginx.conf": "http {\n  include sites-enabled/*;\n}\n#mail { listen 110; }",
  "/etc/nginx/sites-enabled/*": `server { ${site} }`,
});
const PG = "/etc/postgresql/15/main";

Deno.test("init proposes the port that a service opens on the virtual IP address", () => {
  const cases: [string, Files, number][] = [
    ["nginx", nginx("listen 80 default_server; listen [::]:80;\n# listen 443 ssl;\n"), 80],
    ["mariadb systemd:nginx.service", nginx("listen 80; listen *:443 ssl;"), 443],
    ["nginx", nginx("listen 127.0.0.1:80; listen 192.0.2.3:8080; include nginx.conf;"), 8080],
    [
      "haproxy",
      { "/etc/haproxy/haproxy.cfg": "listen stats\n bind :8404\nfrontend a\n bind *:80" },
      80,
    ],
    ["lsb:apache2", {
      "/etc/apache2/apache2.conf": "<Directory />\n</Directory>\nInclude ports.conf",
      "/etc/apache2/ports.conf": "Listen 80\n<IfModule ssl_module>\n Listen 443\n</IfModule>",
    }, 80],
    ["postgresql@15-main", {
      [`${PG}/postgresql.conf`]: "data_directory = '/srv'\nport = 5432\ninclude_dir = 'conf.d'",
      [`${PG}/conf.d/*.conf`]: "listen_addresses = 'localhost, 192.0.2.3' # both",
      "/srv/postgresql.auto.conf": "port = '5433'",
    }, 5433],
    ["redis-server", { "/etc/redis/redis.conf": "bind * -::*" }, 6379],
  ];
  for (const [services, files, port] of cases) {
    const scheme = /postgresql|redis/.exec(services)?.[0] ?? "tcp";
    assert.equal(proposed(services, files), `${scheme}://192.0.2.3:${port}`, services);
  }
  assert.equal(
    proposed("nginx", nginx("listen [::]:80;"), "2001:db8::3/64"),
    "tcp://[2001:db8::3]:80",
  );
});

// Breaks when a guessed port makes a working cluster appear down, or MariaDB blocks a node.
Deno.test("init proposes no endpoint without evidence", () => {
  const override = { "/etc/systemd/system/nginx.service.d/*.conf": "[Service]\nExecStart=" };
  const cases: [string, Files, string?][] = [
    ["nginx", {}],
    ["redis", {}],
    ["mariadb", {}],
    ["nginx app", nginx("listen 80;")],
    ["nginx", nginx("listen 80;"), "2001:db8::3/64"],
    ["nginx", nginx("listen [::]:80;"), "fe80::3/64"],
    ["nginx", nginx("listen 192.0.2.1:80; listen 53 udp; listen unix:/run/a;")],
    ["nginx", nginx("listen 8080; listen 8081;")],
    ["nginx", { ...nginx("listen 80;"), ...override }],
    ["postgresql@15-main", { [`${PG}/postgresql.conf`]: "#listen_addresses = '*'\nport = 5432" }],
    ["redis-server", { "/etc/redis/redis.conf": "bind 127.0.0.1 -::1\nport 6379" }],
    ["redis-server", { "/etc/redis/redis.conf": "port 0\ntls-port 6379" }],
  ];
  for (const each of cases) assert.equal(proposed(...each), undefined, JSON.stringify(each));
});

/** Each socket has the form `PROTOCOL ADDRESS PORT`. The service answers every URL except `mute`. */
function observed(service: string, sockets: string, mute = /^$/) {
  const listeners = sockets.split(", ").map((each) => each.split(" "))
    .map(([protocol, address, port]) => ({ protocol, address, port: Number(port) }) as Listener);
  return probeService(service, ["192.0.2.3/24"], {
    listenersOf: () => Promise.resolve(listeners),
    answers: ({ url }) => Promise.resolve(!mute.test(url)),
  });
}

// Breaks when init writes a check that would restart a working service, on this node or the other.
Deno.test("init derives its checks from the answers of a running service", async () => {
  const cases: [string, string, string?, string?, RegExp?][] = [
    ["postfix@-", "tcp * 587, tcp * 25", "smtp://localhost", "smtp://192.0.2.3"],
    ["dovecot", "tcp 127.0.0.1 143, tcp * 993", "imap://localhost", "imaps://192.0.2.3"],
    ["lsb:apache2", "tcp * 8080", "http://localhost:8080/", "http://192.0.2.3:8080/"],
    ["nginx", "tcp * 80, tcp * 443", "https://localhost/", "https://192.0.2.3/", /^http:/],
    ["slapd", "tcp 192.0.2.3 389", "ldap://192.0.2.3", "ldap://192.0.2.3"],
    [
      "postgresql",
      "tcp * 5432",
      "postgresql://localhost",
      "postgresql://bascule@192.0.2.3/postgres",
    ],
    ["mariadb.service", "tcp 127.0.0.1 3306", "mysql://localhost"],
    ["unbound", "udp ::1 53, tcp * 8953", "dns://[::1]"],
    ["vsftpd", "tcp 192.0.2.1 21"],
    ["nginx", "tcp * 8080, tcp * 8081"],
    ["haproxy", "tcp * 80"],
  ];
  for (const [service, sockets, health, endpoint, mute] of cases) {
    const found = await observed(service, sockets, mute);
    assert.deepEqual([found.health, found.endpoint], [health, endpoint], service);
  }
  assert.deepEqual(await observed("nginx", "tcp * 80", /./), {});
});

Deno.test("init gives each service its check, unless the user has chosen a URL", () => {
  const answers = { file: "", paths: {}, servers: [], disks: [], addresses: [] };
  const seen = new Map([
    ["postfix", { health: "smtp://localhost" }],
    ["nginx", { health: "http://localhost/", endpoint: "http://192.0.2.3/" }],
  ]);
  const checks = (endpoint: string) =>
    configurationOf(withObservedHealth({ ...answers, services: [...seen.keys()], endpoint }, seen))
      .match(/(?<=health = ")[^"]+/g);
  for (const endpoint of ["none", "http://192.0.2.3/", "tcp://192.0.2.3:80"]) {
    assert.deepEqual(checks(endpoint), ["smtp://localhost", "http://localhost/"]);
  }
  assert.deepEqual(checks("http://192.0.2.3/a"), ["smtp://localhost", "http://192.0.2.3/a"]);
});

Deno.test("a service whose ports are unknown does not count as one without ports", async () => {
  const probe = probeService("nginx", ["192.0.2.3/24"], {
    listenersOf: () => Promise.reject(new Error("systemctl timed out")),
    answers: () => Promise.resolve(true),
  });
  await assert.rejects(probe, /cannot find the ports of nginx: systemctl timed out/);
});
