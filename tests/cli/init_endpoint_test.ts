/** The endpoint that `init` derives from the configuration of a service. */
import assert from "node:assert/strict";
import { proposedEndpoint } from "../../src/cli/init/endpoint.ts";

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
