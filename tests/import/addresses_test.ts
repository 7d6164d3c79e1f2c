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
