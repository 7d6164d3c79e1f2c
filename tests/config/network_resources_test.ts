import assert from "node:assert/strict";
import { diffLines } from "./diff_lines.ts";
import { configOf, edited, problemsOf } from "./sample.ts";

const problems = (resources: string, rest = "") =>
  problemsOf(edited(['"ip:192.0.2.3/24"', resources]) + rest).join("\n");
const ip = (keys: string, address = "192.0.2.3/24") =>
  `{ kind = "ip", address = "${address}", ${keys} }`;

Deno.test("configuration: unusable labels, MAC addresses and routes are errors", () => {
  for (
    const [resource, message] of [
      [ip('label = ""'), /not a valid label/],
      [ip('label = "web"', "fd00::3/64"), /no labels for IPv6/],
      [ip('label = "frontend", interface = "enp0s31f6"'), /more than 15 characters/],
      [ip('mac = "01:00:5e:00:00:01"'), /not a unicast MAC/],
      [ip('mac = "00:00:00:00:00:00"'), /not a unicast MAC/],
      [ip("announce_count = 0"), /not between 1 and 100/],
      ['"route:10.0.0.0/8"', /this is not a route/],
      ['"route:10.0.0.1/8 via 192.0.2.7"', /write 10.0.0.0\/8/],
      ['"route:10.0.0.0/8 via fd00::1"', /different IP versions/],
      ['"route:default via fe80::1"', /link-local; add interface/],
      ['"route:default via 192.0.2.7", "route:0.0.0.0/0 via 192.0.2.8"', /already used/],
      ['{ kind = "route", destination = "default" }', /no next hop/],
      ['{ kind = "route", destination = "default", interface = { a = "e" } }', /no interface on b/],
    ] as const
  ) assert.match(problems(resource), message);
});

Deno.test("configuration: two groups cannot have one MAC address on one network", () => {
  const on = (device: string, host: number) =>
    ip(`mac = "02:00:00:00:00:0A", interface = "${device}"`, `192.0.2.${host}/24`);
  const other = (device: string) => `[groups.db]\nresources = [${on(device, 5)}]`;
  assert.equal(problems(`${on("eth0", 3)}, ${on("eth0", 4)}`, other("eth1")), "");
  assert.match(problems(on("eth0", 3), other("eth0")), /already used by groups.web/);
  assert.match(problems(ip('mac = "02:00:00:00:00:0a"'), other("eth0")), /already used/);
});

Deno.test("configuration: two groups can route one destination with different metrics", () => {
  const route = (gateway: string, metric?: number) =>
    `{ kind = "route", destination = "default", gateway = "${gateway}"` +
    `${metric === undefined ? "" : `, metric = ${metric}`} }`;
  const other = (resource: string) => `[groups.db]\nresources = [${resource}]`;
  const [v4, v6] = ["192.0.2.7", "fd00::7"];
  for (
    const [gateway, one, two] of [[v4, undefined, 0], [v6, undefined, 1023], [v6, 0, 1024]] as const
  ) {
    assert.match(problems(route(gateway, one), other(route(gateway, two))), /a different metric/);
    assert.equal(problems(route(gateway, one), other(route(gateway, 5))), "");
  }
  assert.match(problems(`${route(v4, 1)}, ${route(v4, 2)}`), /in group web is already used/);
  // Breaks when a second group changes, and therefore restarts, the route of the first one.
  const first = (rest: string) =>
    configOf(edited(['"ip:192.0.2.3/24"', route(v4)]) + rest).groups[0];
  assert.deepEqual(first(other(route(v4, 5))), first(""));
  const second = (rest: string) => configOf(edited(['"ip:192.0.2.3/24"', route(v4, 5)]) + rest);
  assert.doesNotMatch(
    diffLines(second(""), second(other(route(v4))), "a").live.join(),
    /groups\.web/,
  );
});

Deno.test("configuration: IPsrcaddr is valid, but has a warning with its replacement", () => {
  for (const resource of ['"ocf:heartbeat:IPsrcaddr"', '"heartbeat:IPsrcaddr::192.0.2.3"']) {
    configOf(edited(['"ip:192.0.2.3/24"', resource]));
    assert.match(problems(resource), /rewrites the node's own routes.*kind = "route"/);
  }
});
