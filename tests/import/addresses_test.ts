/** Labels, announcements, virtual MAC addresses and routes are imported. */

import assert from "node:assert/strict";
import { cib, errorsOf, imported, importedWith, ocf, pair, topOf } from "./importing.ts";

const servers = [{ name: "a", addresses: ["10.0.0.1"] }, { name: "b", addresses: ["10.0.0.2"] }];

Deno.test("import: keepalived's virtual MAC address, announcements and routes", () => {
  const text = importedWith(
    { servers, survivor: true },
    `global_defs {
    vrrp_garp_master_refresh 60;vrrp_garp_master_repeat 9;}
    vrrp_instance V {;interface eth0;virtual_router_id 51;use_vmac;garp_master_repeat 2
    virtual_ipaddress {;10.0.0.5/24;10.0.1.5/24 dev eth1 label eth1:1;}
    virtual_routes {;src 10.0.0.5 to 10.1.0.0/16 via 10.0.0.9 dev vrrp.51 metric 5 table 7
    blackhole 10.2.0.0/16;10.3.0.0/16 via 10.0.0.8 or 10.0.0.9;};}`.replaceAll(";", "\n"),
  );
  assert.deepEqual(errorsOf(text), []);
  assert.match(text, /mac = "00:00:5e:00:01:33", announce_count = 2, announce_interval = "1m"/);
  assert.match(text, /"eth1", label = "eth1:1", announce_count/);
  assert.deepEqual(text.match(/destination = .*/g), [
    'destination = "10.1.0.0/16", gateway = "10.0.0.9", source = "10.0.0.5", metric = 5, table = 7 },',
  ]);
  assert.match(topOf(text), /blackhole.* or 10.0.0.9": the route is not added/);
  assert.match(topOf(text), /table 7": the group fails if the route cannot be added/);
});

Deno.test("import: the labels and routes of Pacemaker and Heartbeat", () => {
  const agent = (type: string, parameters: Record<string, string>) =>
    imported(cib(ocf("r", type, Object.entries(parameters).map((it) => pair(...it)).join(""))));
  assert.match(
    agent("IPaddr2", { ip: "10.0.0.5", iflabel: "web", arp_count: "9" }),
    /label = "web", announce_count = 9/,
  );
  const route = { destination: "default", device: "eth0" };
  assert.match(agent("Route", { ...route, family: "ip6" }), /"route", destination = "::\/0"/);
  assert.match(agent("Route", { ...route, table: "uplink" }), /agent = "heartbeat:Route"/);
  assert.match(imported("a IPaddr2::10.0.0.5/24/eth0:1\n"), /"eth0", label = "eth0:1"/);
});

const routesIn = (text: string) =>
  text.match(/(?<=kind = "route", ).*?(?=, monitor_interval| },)/g);

function withSource(vip: string, source: string): string {
  return importedWith(
    { servers, survivor: true },
    `node a\nnode b\nprimitive vip IPaddr2 params ${vip} op monitor interval=5s
primitive src IPsrcaddr params ${source} op monitor interval=5s\ngroup web vip src\n`,
  );
}

Deno.test("import: IPsrcaddr becomes routes, which are invalid until the gateway is entered", () => {
  const text = withSource("ip=10.0.0.5 cidr_netmask=24 nic=eth0", "ipaddress=10.0.0.5 metric=100");
  assert.deepEqual(routesIn(text), [
    'destination = "10.0.0.0/24", interface = "eth0", source = "10.0.0.5"',
    'destination = "default", gateway = "ENTER THE GATEWAY", interface = "eth0", source = "10.0.0.5"',
  ]);
  assert.match(topOf(text), /Enter the gateway in the routes of group web.*"ip route show"/);
  assert.doesNotMatch(topOf(text), /ENTER THE|no translation/);
  assert.equal(errorsOf(text).length, 1);
  assert.deepEqual(errorsOf(text.replace("ENTER THE GATEWAY", "10.0.0.9")), []);
  const old = imported("a 10.0.0.5/24/eth0 IPsrcaddr::10.0.0.5\n");
  assert.deepEqual(routesIn(old), routesIn(text));
});

Deno.test("import: the facts that IPsrcaddr finds on the node are never guessed", () => {
  for (
    const [vip, source, route, step] of [
      [
        "",
        "",
        /^destination = "ENTER THE SUBNET", interface = "ENTER/,
        /the subnet, the interface and the gateway/,
      ],
      ["cidr_netmask=32 nic=e", "", /"ENTER THE SUBNET"/, /Enter the subnet and the gateway/],
      ["cidr_netmask=32 nic=e", "cidr_netmask=255.255.0.0", /"10.0.0.0\/16"/, /Enter the gateway/],
      [
        "nic=e",
        "destination=10.7.0.0/16 table=7",
        /^[^;]*"10.7.0.0\/16".*table = 7$/,
        /replace IPsrcaddr/,
      ],
      ["nic=e", "destination=10.7.0.0/16 table=up", /table = "ENTER/, /"ip route show table up"/],
      ["nic=e", "destination=10.7.0.0/16 table=local", /^none$/, /route of the type local/],
      ["nic=e", "destination=x", /^none$/, /malformed/],
    ] as const
  ) {
    const text = withSource(`ip=10.0.0.5 ${vip}`, `ipaddress=10.0.0.5 ${source}`);
    assert.match(routesIn(text)?.join(";") ?? "none", route);
    assert.match(topOf(text), step);
    assert.doesNotMatch(text, /heartbeat:IPsrcaddr"/);
  }
  assert.match(topOf(withSource("ip=10.0.0.6", "ipaddress=10.0.0.5")), /does not add 10.0.0.5/);
  const ipv6 = withSource(
    "ip=fd00::5 cidr_netmask=64",
    "ipaddress=fd00::5 destination=::/0 pref=high",
  );
  assert.match(routesIn(ipv6)!.join(";"), /"fd00::\/64".*metric = 50;.*INTERFACE.*metric = 50$/);
});

Deno.test("import: instances with the same route get different metrics", () => {
  const withRoute = (route: string) =>
    importedWith(
      { servers, survivor: true },
      [1, 2, 3].map((id) =>
        `vrrp_instance V${id} {;interface eth0;virtual_router_id ${id}
        virtual_ipaddress {;10.0.1.${id}/24;};virtual_routes {;${route};};};`
      ).join("").replaceAll(";", "\n"),
    );
  for (
    const [route, metrics, isStep] of [
      ["0.0.0.0/0 via 10.0.1.9", [undefined, "1", "2"], true],
      ["default via 10.0.1.9 metric 1", ["1", "0", "2"], true],
      ["default via 10.0.1.9 metric 100", ["100", "99", "98"], false],
      ["default via fd00::9", [undefined, "1022", "1021"], false],
    ] as const
  ) {
    const text = withRoute(route);
    assert.deepEqual(errorsOf(text), []);
    assert.deepEqual(routesIn(text)!.map((it) => /metric = (\d+)/.exec(it)?.[1]), metrics);
    assert.equal(/give that route a metric above/.test(text), isStep);
  }
});
