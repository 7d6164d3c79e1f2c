/** The resource agents that move an address in a cloud. */
import assert from "node:assert/strict";
import { configOf } from "../config/sample.ts";
import { cib, importedWith, ocf, pair, unit } from "./importing.ts";

const machine = (name: string, last: number) => ({ name, addresses: [`10.0.0.${last}`] });
const ANSWERS = { servers: [machine("a", 1), machine("b", 2)], witness: machine("w", 9) };
const LOCAL = ocf("ip", "IPaddr2", pair("ip", "10.0.0.7") + pair("cidr_netmask", "24"));
const SECONDARY = ocf("vip", "awsvip", pair("secondary_private_ip", "10.0.0.7"));
const elastic = (more = "") =>
  ocf(
    "eip",
    "awseip",
    pair("elastic_ip", "203.0.113.7") + pair("allocation_id", "eipalloc-1") + more,
  );
const route = (more = "") =>
  ocf(
    "move",
    "aws-vpc-move-ip",
    pair("address", "192.168.1.9") + pair("routing_table", "rtb-1,rtb-2") +
      pair("interface", "ens5") + more,
  );

/** Imports a group, completes the provider as the result asks, and describes the resources. */
function resourcesOf(...primitives: string[]): string[] {
  let id = 0;
  const text = importedWith(ANSWERS, cib(`<group id="web">${primitives.join("")}</group>`));
  assert.doesNotMatch(text, /hunter2/);
  const completed = text.replace('# region = "…"', 'region = "eu-west-1"')
    .replace(/^# ((servers|interfaces) = .*)/gm, (_, line) => line.replace(/…/g, () => ++id));
  return configOf(completed).groups[0]!.resources.map((each) =>
    each.kind === "ip"
      ? [each.id, each.provider?.kind, ...each.routeTables ?? []].join(" ")
      : each.kind
  );
}

Deno.test("a cloud agent and the IPaddr2 of its address become one resource", () => {
  assert.deepEqual(resourcesOf(SECONDARY, LOCAL), ["ip:10.0.0.7/24 aws"]);
  const floating = ocf("f", "floating_ip", pair("ip", "10.0.0.7") + pair("api_token", "hunter2"));
  assert.deepEqual(resourcesOf(LOCAL, floating.replace("heartbeat", "hetzner")), [
    "ip:10.0.0.7/24 hetzner",
  ]);
});

Deno.test("aws-vpc-move-ip becomes an address with route tables, unless it assumes a role", () => {
  assert.deepEqual(resourcesOf(route()), ["ip:192.168.1.9/32 aws rtb-1 rtb-2"]);
  assert.deepEqual(resourcesOf(route(pair("routing_table_role", "arn:x"))), ["ocf"]);
});

Deno.test("awseip becomes an external address, or follows its secondary address", () => {
  assert.deepEqual(resourcesOf(unit("nginx"), elastic()), ["systemd", "external"]);
  assert.deepEqual(resourcesOf(elastic()), ["ocf"]);
  assert.deepEqual(resourcesOf(SECONDARY, LOCAL, elastic(pair("private_ip_address", "10.0.0.7"))), [
    "ip:10.0.0.7/24 aws",
  ]);
});
