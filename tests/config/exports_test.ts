import assert from "node:assert/strict";
import { inNetwork, parseIp, parseNetwork } from "../../src/config/values/address.ts";
import { configOf, edited, reports } from "./sample.ts";

// Tests the keys `export` and `freeze_limit` of a volume.

/** Parses the sample with this value as the export of the volume `logs`. */
function exportOf(value: string) {
  const config = configOf(edited(['size = "512MiB"', `size = "512MiB"\nexport = ${value}`]));
  return config.volumes[1]!.export;
}

Deno.test("configuration: an export on loopback needs neither TLS nor an allow list", () => {
  assert.deepEqual(exportOf('"tcp://127.0.0.1:10809"'), {
    address: "tcp://127.0.0.1:10809",
    path: "",
    tcp: { host: "127.0.0.1", port: 10809, tls: null, allow: [] },
  });
  assert.equal(exportOf('"tcp://[::1]:10809"').tcp?.host, "::1");
});

reports("an export that every local user can access", [
  ['size = "512MiB"', 'size = "512MiB"\nexport = "tcp://127.0.0.1:10809"'],
], [
  "24:10: volumes.logs.export: warning: any local user can read and write the volume at " +
  "tcp://127.0.0.1:10809; to require credentials, set tls = " +
  '{ psk = "/etc/bascule/nbd.psk" }, or add anonymous = true to the export if all these users ' +
  "are trusted",
]);

Deno.test("configuration: a TCP export accepts TLS, an allow list and a connection limit", () => {
  const { tcp, connections } = exportOf(
    '{ address = "tcp://0.0.0.0:10809", tls = { certificate = "/e/cert.pem", key = "/e/key.pem" }, ' +
      'allow = ["192.0.2.0/24", "198.51.100.7", "2001:db8::/32"], connections = 8 }',
  );
  assert.deepEqual(tcp?.tls, { certificate: "/e/cert.pem", key: "/e/key.pem" });
  assert.deepEqual(tcp?.allow.map(({ bytes, prefix }) => [bytes.slice(0, 4), prefix]), [
    [[192, 0, 2, 0], 24],
    [[198, 51, 100, 7], 32],
    [[0x20, 0x01, 0x0d, 0xb8], 32],
  ]);
  assert.equal(connections, 8);
});

Deno.test("configuration: TLS can be disabled explicitly for a TCP export", () => {
  const { tcp } = exportOf(
    '{ address = "tcp://192.0.2.3:10809", tls = "none", allow = ["192.0.2.0/24"] }',
  );
  assert.equal(tcp?.tls, null);
});

Deno.test("configuration: volumes with identical export settings can share a socket", () => {
  const address = "unix:/run/bascule//data.sock";
  assert.equal(exportOf(`"${address}"`).path, "/run/bascule/data.sock");
  const tcp = '{ address = "tcp://127.0.0.1:10809", connections = 3 }';
  const both = configOf(edited(
    ['size = "20GiB"', `size = "20GiB"\nexport = ${tcp}`],
    ['size = "512MiB"', `size = "512MiB"\nexport = ${tcp}`],
  ));
  assert.deepEqual(both.volumes[0]!.export, both.volumes[1]!.export);
});

reports("a shared socket with different settings", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "unix:/run/bascule/data.sock", connections = 3 }',
]], [
  "24:10: volumes.logs.export: socket /run/bascule/data.sock is shared with volumes.data (line " +
  "16), which has different settings for tls, allow or connections; use the same settings " +
  "for both",
]);

reports("an export that is neither a unix socket nor TCP", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = "tcp:0.0.0.0:10809"`,
]], [
  '24:10: volumes.logs.export: "tcp:0.0.0.0:10809" is neither a Unix socket nor a TCP address; ' +
  "write unix:/run/bascule/NAME.sock or tcp://ADDRESS:10809",
]);

reports("a TCP export with a host name", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = "tcp://localhost:10809"`,
]], [
  '24:10: volumes.logs.export: "localhost" is not an IP address, and host names are not ' +
  "resolved; write the IP address",
]);

reports("a remotely reachable export without a tls setting", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = "tcp://192.0.2.3:10809"`,
]], [
  "24:10: volumes.logs.export: tcp://192.0.2.3:10809 is reachable from other machines, but tls " +
  'is not set; write export = { address = "tcp://192.0.2.3:10809", tls = { certificate = ' +
  '"/etc/bascule/nbd.pem", key = "/etc/bascule/nbd-key.pem", ca = "/etc/bascule/clients.pem" }, ' +
  'allow = ["192.0.2.0/24"] }',
]);

reports("a remotely reachable export without an allow list", [[
  'size = "512MiB"',
  `size = "512MiB"\nexport = { address = "tcp://0.0.0.0:10809", tls = "none" }`,
]], [
  "24:10: volumes.logs.export: any host that can reach tcp://0.0.0.0:10809 could read and " +
  'write the volume; list the client networks: export = { address = "tcp://0.0.0.0:10809", ' +
  'allow = ["192.0.2.0/24"], … }',
]);

Deno.test("configuration: tls accepts a client CA or a pre-shared key file", () => {
  const tls = (table: string) =>
    exportOf(`{ address = "tcp://127.0.0.1:10809", tls = { ${table} } }`).tcp!.tls;
  assert.deepEqual(tls('certificate = "/c.pem", key = "/k.pem", ca = "/e//ca.pem"'), {
    certificate: "/c.pem",
    key: "/k.pem",
    ca: "/e/ca.pem",
  });
  assert.deepEqual(tls('psk = "/e/nbd.psk"'), { psk: "/e/nbd.psk" });
});

reports("a tls table with the key clients, relative paths and no server certificate", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "tcp://127.0.0.1:10809", tls = { clients = "/ca.pem", ca = "c", key = "k.pem" } }',
]], [
  '24:53: volumes.logs.export.tls.certificate: this key is missing; add certificate = "/etc/bascule/nbd.pem"',
  "24:55: volumes.logs.export.tls.clients: client certificates are verified against a " +
  "certificate authority; specify its file with ca",
  '24:81: volumes.logs.export.tls.ca: "c" is not an absolute path; start it with /',
  '24:92: volumes.logs.export.tls.key: "k.pem" is not an absolute path; start it with /',
]);

reports("an invalid ca in an otherwise valid tls table", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "tcp://127.0.0.1:10809", tls = { certificate = "/c", key = "/k", ca = 1 } }',
]], ["24:92: volumes.logs.export.tls.ca: this is an integer; write a string in quotes"]);

reports("pre-shared keys combined with a certificate", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "tcp://127.0.0.1:10809", tls = { psk = "k", certificate = "/c" } }',
]], [
  '24:61: volumes.logs.export.tls.psk: "k" is not an absolute path; start it with /',
  "24:66: volumes.logs.export.tls.certificate: psk authenticates both sides with a pre-shared " +
  "key, without certificates; remove either certificate or psk",
]);

reports("a boolean value for tls", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "tcp://127.0.0.1:10809", tls = true }',
]], [
  '24:53: volumes.logs.export.tls: write tls = { certificate = "/etc/bascule/nbd.pem", key = ' +
  '"/etc/bascule/nbd-key.pem", ca = "/etc/bascule/clients.pem" }, or tls = ' +
  '{ psk = "/etc/bascule/nbd.psk" }',
]);

reports("invalid keys and values in an export table", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "unix:/run/x.sock", tls = "none", allow = ["10.0.0.1/8"], connections = 0, alow = [] }',
]], [
  "24:48: volumes.logs.export.tls: tls does not apply to a Unix socket, where the file mode " +
  "controls access; remove the key",
  "24:64: volumes.logs.export.allow: allow does not apply to a Unix socket, where the file " +
  "mode controls access; remove the key",
  '24:65: volumes.logs.export.allow[0]: "10.0.0.1/8" is a host address, not a network; write ' +
  "10.0.0.0/8",
  "24:94: volumes.logs.export.connections: 0 is not between 1 and 1024",
  '24:97: volumes.logs.export.alow: unknown key; did you mean "allow"?',
]);

reports("an export on a replication address", [[
  'size = "512MiB"',
  'size = "512MiB"\nexport = { address = "tcp://192.0.2.1:6941", tls = { psk = "/p" }, allow = ["192.0.2.0/24"] }',
]], [
  "24:10: volumes.logs.export: address 192.0.2.1:6941 is already used by " +
  "volumes.data.replicas.a.address (line 19); it can be used only once",
]);

reports("a freeze limit shorter than a failover", [[
  'size = "512MiB"',
  'size = "512MiB"\nfreeze_limit = "1s"',
]], ["24:16: volumes.logs.freeze_limit: 1s is too short; the minimum is 2s"]);

Deno.test("a network contains exactly the addresses of its family that match its prefix", () => {
  const holds = (network: string, ip: string) => {
    const read = parseNetwork(network);
    assert.ok("value" in read, network);
    return inNetwork(parseIp(ip)!.bytes, read.value);
  };
  assert.ok(holds("192.0.2.0/24", "192.0.2.255"));
  assert.ok(!holds("192.0.2.0/24", "192.0.3.0"));
  assert.ok(holds("192.0.2.128/25", "192.0.2.200"));
  assert.ok(!holds("192.0.2.128/25", "192.0.2.127"));
  assert.ok(holds("0.0.0.0/0", "203.0.113.9"));
  assert.ok(!holds("0.0.0.0/0", "::1"));
  assert.ok(holds("2001:db8::/32", "2001:db8:ffff::1"));
  assert.ok(!holds("2001:db8::/33", "2001:db8:ffff::1"));
  assert.ok(holds("198.51.100.7", "198.51.100.7"));
  assert.ok(!holds("198.51.100.7", "198.51.100.6"));
  for (const wrong of ["192.0.2.0/33", "192.0.2.0/", "host/8", "192.0.2.1/24", "::1/-1"]) {
    assert.ok("error" in parseNetwork(wrong), wrong);
  }
});
