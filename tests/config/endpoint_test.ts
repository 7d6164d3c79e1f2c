/** The keys that name addresses through which a group is tested: `endpoint` and `ping`. */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { diffLines } from "./diff_lines.ts";

function parse(written: string, resources = '"ip:192.0.2.3/24", "ip:2001:db8::3/64"') {
  const nodes = [1, 2, 9].map((n) => `[nodes.n${n}]\nlinks = ["udp://192.0.2.${n}:6940"]\n`);
  const group = `[groups.web]\nendpoint = "${written}"\nresources = [${resources}]\n`;
  return parseConfig(
    `[cluster]\nname = "t"\n${nodes.join("")}${group}`,
    "/t",
  );
}

function read(written: string, resources?: string) {
  const { config, problems } = parse(written, resources);
  const found = config?.groups[0]?.endpoint;
  return found ? `${found.address} ${found.port}` : problems.map(({ message }) => message).join();
}

Deno.test("an endpoint is requested through a virtual IP address", () => {
  assert.equal(read("192.0.2.3:5432"), "192.0.2.3 5432");
  assert.equal(read("tcp://[2001:DB8:0::3]:25"), "2001:db8::3 25");
  assert.equal(read("http://192.0.2.3"), "192.0.2.3 80");
  assert.equal(read("https://shop.example/health?full"), "192.0.2.3 443");
  assert.equal(read("tcp://192.0.2.50:22", '"systemd:guest"'), "192.0.2.50 22");
});

Deno.test("an endpoint that would not test the group is refused", () => {
  for (
    const bad of ["", "192.0.2.3", "udp://192.0.2.3:53", "http://192.0.2.3:0", "192.0.2.3:80/a"]
  ) {
    assert.match(read(bad), /expected a TCP address/, bad);
  }
  assert.match(read("http://192.0.2.1/"), /not a virtual IP address of the group/);
  assert.match(read("http://me:secret@192.0.2.3/"), /must not contain a user/);
  assert.match(read("http://shop.example/", '"systemd:shop"'), /not resolved/);
  assert.match(read("http://127.0.0.1/", '"systemd:shop"'), /other nodes cannot request/);
});

Deno.test("an endpoint in an application's protocol has the port of that protocol", () => {
  assert.equal(read("imaps://192.0.2.3"), "192.0.2.3 993");
  assert.equal(read("dns://192.0.2.3/example.org."), "192.0.2.3 53");
  assert.equal(read("postgres://app@192.0.2.3:5433/shop"), "192.0.2.3 5433");
  assert.match(read("dns://192.0.2.3/a..b"), /dns:\/\/ADDRESS\/DOMAIN/);
  assert.match(read("postgresql://192.0.2.3/shop"), /USER@/);
  assert.match(read("postgresql://app:secret@192.0.2.3"), /must not contain a user or a password/);
  assert.match(read("smtp://192.0.2.3/path"), /expected a TCP address/);
  assert.match(read("constructor://192.0.2.3:1"), /expected a TCP address/);
});

Deno.test("a group's own virtual IP address is reported as a useless ping target", () => {
  const nodes = [1, 2, 9].map((n) => `[nodes.n${n}]\nlinks = ["udp://192.0.2.${n}:6940"]\n`);
  const group = '[groups.web]\nping = ["192.0.2.3"]\nresources = ["ip:192.0.2.3/24"]\n';
  const { config, problems } = parseConfig(
    `[cluster]\nname = "t"\n${nodes.join("")}${group}`,
    "/t",
  );
  assert.ok(config, "earlier versions accept the file");
  assert.match(problems.map(({ message }) => message).join(), /ping the gateway instead/);
});

Deno.test("a changed endpoint is shown as a URL", () => {
  const [before, after] = [parse("http://192.0.2.3/?token=1"), parse("192.0.2.3:81")];
  assert.deepEqual(diffLines(before.config!, after.config!, "n1").live, [
    'groups.web.endpoint was "http://192.0.2.3/…", becomes "tcp://192.0.2.3:81"',
  ]);
});
