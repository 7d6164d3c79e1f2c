/** Scenarios of routes, virtual MAC addresses and announcements, which ip_test.ts runs. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { boottimeMs } from "../../src/os/clock.ts";
import { deleteAddress, interfaceByName, listAddresses } from "../../src/os/net/netlink.ts";
import type { RouteResource } from "../../src/config/resource_types.ts";
import { decodeAttributes } from "../../src/os/net/netlink_message.ts";
import { NETLINK, request } from "../../src/os/net/netlink_socket.ts";
import { addRoute, deleteRoute, hasGroupSource, routeDeletion } from "../../src/os/net/routes.ts";
import { PacketSocket } from "../../src/os/net/packet.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { ResourceContext } from "../../src/resource/kind.ts";
import { nextAnnouncement } from "../../src/resource/kinds/address_keeper.ts";
import { createResource } from "../../src/resource/runner/resource.ts";
import { sweepLeftovers } from "../../src/resource/sweep.ts";
import { deletionsEnded } from "../../src/resource/virtual_mac.ts";
import { configOf, edited } from "../config/sample.ts";
import { eventually, never, testContext } from "./fixtures.ts";
import { record } from "./ip_network.ts";
import { run } from "./other_machine.ts";
import { standStill } from "../os/stand_still.ts";
import { addressPresent } from "../../src/resource/service_address.ts";

const MAC = 'mac = "02:00:00:00:01:01"';

async function started(toml: string, context: Partial<ResourceContext> = {}) {
  const config = configOf(edited(['"ip:192.0.2.3/24"', toml])).groups[0]!.resources.at(-1)!;
  const kind = createResource(config, testContext(context));
  await kind.start(never());
  return Object.assign(kind, { config });
}

const routes = () => run("ip route show table all proto 98");

const allRoutes = async () =>
  await run("ip route") + await run("ip -6 route show root fd00::/8") +
  await run("ip -6 route show default");

/** Sends a prepared message once, whatever the answer. */
function sendLikeGuard(message: Uint8Array): void {
  const [header, attributes] = [message.slice(16, 28), decodeAttributes(message.slice(), 28)];
  request(NETLINK.ROUTE, message[4]!, 0, header, [...attributes], "send the message");
}

/** The end of a deletion is reported only in a later turn of the event loop. */
function isDeleting(): Promise<boolean> {
  return Promise.race([deletionsEnded().then(() => false), Promise.resolve().then(() => true)]);
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "a route overrides the node's own route, and never removes it"() {
    for (const [net, far] of [["10.9.0.", "10.1.1.1"], ["fd00:9::", "fd01::1"]]) {
      await run(`ip route add default via ${net}7`);
      // The kernel prefers the gateway that has answered recently, if it regards the routes as equal.
      await run(`ip neighbour replace ${net}7 lladdr 02:00:00:00:00:07 dev v0 nud reachable`);
      await run(`ip neighbour replace ${net}8 dev v0 nud incomplete`);
      for (const gateway of [`${net}8`, `${net}7`]) {
        const route = await started(`"route:default via ${gateway}"`);
        assert.match(await run(`ip route get ${far}`), new RegExp(`via ${gateway} `));
        await route.stop(never(), false);
        await route.stop(never(), false);
        assert.equal(await routes(), "");
        assert.match(await run(`ip route get ${far}`), new RegExp(`via ${net}7 `));
      }
    }
  },

  async "the routes of two groups are deleted separately, and the node's own routes stay"() {
    for (const [net, metrics] of [["10.9.0.", [0, 1, 2]], ["fd00:9::", [1022, 1023, 0]]] as const) {
      // The node's own route has the same metric as one of the others.
      await run(`ip route add default via ${net}7`);
      const own = await allRoutes();
      const groups = metrics.map((metric) =>
        `[groups.g${metric}]\nresources = [{ kind = "route", destination = "default", ` +
        `gateway = "${net}8", metric = ${metric} }]\n`
      );
      const configs = configOf(edited() + groups.join("")).groups.slice(1)
        .map(({ resources }) => resources[0] as RouteResource);
      for (const leaving of configs) {
        const staying = configs.filter((each) => each !== leaving);
        for (const each of staying) addRoute(each);
        const expected = await allRoutes();
        const route = createResource(leaving, testContext());
        const removals = [
          () => route.suspend!(),
          () => route.stop(never(), false),
          () => sweepLeftovers([leaving], "/none", testContext()),
          () => sendLikeGuard(routeDeletion(leaving)),
        ];
        for (const remove of removals) {
          assert.ok(addRoute(leaving));
          // The second removal finds no route of its own.
          await remove();
          await remove();
          assert.equal(await allRoutes(), expected);
        }
        for (const each of staying) deleteRoute(each);
        assert.equal(await allRoutes(), own);
      }
    }
  },

  async "a route makes an address the source, also after each removal of that address"() {
    for (const [net, subnet] of [["10.9.0.", "0/24"], ["fd00:9::", "/64"]] as const) {
      const isIpv6 = net.includes(":");
      await run(`ip route add default via ${net}7`);
      const own = await allRoutes();
      const prefix = `${net}5/${isIpv6 ? 64 : 24}`;
      const keys = `kind = "route", source = "${net}5", metric = ${isIpv6 ? 50 : 0}`;
      const all = [
        await started(`"ip:${prefix}"`),
        await started(`{ ${keys}, destination = "${net}${subnet}", interface = "v0" }`),
        await started(`{ ${keys}, destination = "default", gateway = "${net}7" }`),
      ];
      const assertSource = async (host: number) => {
        for (const peer of [`${net}9`, isIpv6 ? "fd01::1" : "10.1.1.1"]) {
          assert.match(await run(`ip route get ${peer}`), new RegExp(`src ${net}${host} `));
          assert.equal(hasGroupSource(peer), host === 5);
        }
      };
      await assertSource(5);
      for (const each of all) each.suspend!();
      assert.equal(await allRoutes(), own);
      await assertSource(1);
      for (const each of all) each.resume!();
      await assertSource(5);
      // The kernel dates an address in steps of 10 ms, so it must be older than that to be told apart.
      await sleep(20);
      await run(`ip address delete ${prefix} dev v0`);
      for (const each of all) assert.equal((await each.monitor(never())).state, "running");
      await assertSource(5);
      for (const each of all.toReversed()) await each.stop(never(), false);
      assert.equal(await allRoutes(), own);
    }
  },

  async "a stop removes an address from the interface that has replaced its own"() {
    for (const [address, prefix] of [["10.6.0.5", 24], ["fd06::5", 64]] as const) {
      const create = () => run("ip link add lan up type veth peer name other");
      await create();
      const line = `{ kind = "ip", address = "${address}/${prefix}", interface = "lan" }`;
      const kind = await started(line, { addresses: record() });
      await run("ip link delete lan");
      await create();
      await run(`ip address add ${address}/${prefix} dev lan`);
      assert.equal((await kind.monitor(never())).state, "failed");
      await kind.stop(never(), false);
      assert.deepEqual(listAddresses(address), []);
      await run("ip link delete lan");
    }
  },

  async "a stop removes a route whose interface name now means another interface"() {
    for (const destination of ["10.1.0.0/16", "fd01::/64"]) {
      await run("ip link add old type veth peer name new");
      for (const name of ["old", "new"]) await run(`ip link set ${name} up`);
      const route = await started(
        `{ kind = "route", destination = "${destination}", interface = "old" }`,
      );
      // Linux before 6.2 renames only an interface that is down, which has no routes.
      const rename = (from: string, to: string) =>
        run(`ip link set ${from} name ${to}`).catch(async () => {
          for (const verb of ["down", `name ${to} up`]) await run(`ip link set ${from} ${verb}`);
        });
      await rename("old", "former");
      assert.equal((await route.monitor(never())).state, "failed");
      await rename("new", "old");
      assert.equal((await route.monitor(never())).state, "running");
      assert.match(await routes(), /dev old/);
      await route.stop(never(), false);
      assert.equal(await routes(), "");
      await run("ip link delete old");
    }
  },

  async "a route is restored only under a lease, and fails without its interface"() {
    let holds = true;
    const toml = 'destination = "10.1.0.0/16", interface = "v0", table = 1000, metric = 5';
    const route = await started(`{ kind = "route", ${toml} }`, { leaseHolds: () => holds });
    holds = false;
    await run("ip route flush table 1000");
    await route.monitor(never());
    assert.equal(await routes(), "");
    holds = true;
    await route.monitor(never());
    assert.match(await routes(), /^10.1.0.0\/16 dev v0 table 1000 scope link metric 5 \n$/);
    route.suspend!();
    assert.equal(await routes(), "");
    route.resume!();
    assert.notEqual(await routes(), "");
    await run("ip link set v0 down");
    assert.equal((await route.monitor(never())).state, "failed");
    await assert.rejects(route.start(never()), /add route 10.1.0.0\/16/);
    await route.stop(never(), false);
  },

  async "a route does not fail while its source address is being restored"() {
    // Breaks when the reload of a network manager restarts a group that has a route.
    const address = await started('"ip:10.9.0.5/24"');
    const toml = 'destination = "10.1.0.0/16", interface = "v0", source = "10.9.0.5"';
    const route = await started(`{ kind = "route", ${toml} }`);
    // The address cannot be restored before the health check has begun.
    execFileSync("ip", ["address", "delete", "10.9.0.5/24", "dev", "v0"]);
    assert.deepEqual(await route.monitor(never()), { state: "running" });
    assert.match(await routes(), /src 10.9.0.5/);
    await route.stop(never(), false);
    await address.stop(never(), false);
  },

  async "in a container, an address has a lifetime that ends before its lease"() {
    Deno.env.set("BASCULE_CONTAINER", "1");
    let left = 900_000;
    const [leaseEnd, leaseHolds] = [() => boottimeMs() + left, () => left > 0];
    const kind = await started('"ip:10.9.0.5/24"', {
      addressLifetime: 1_000,
      leaseEnd,
      leaseHolds,
    });
    const lifetime = () => listAddresses("10.9.0.5")[0]?.validLifetime;
    await eventually("a lifetime within the lease", () => lifetime() === 898);
    left = 1_400;
    await eventually("the shortest lifetime", () => lifetime() === 1);
    left = 0;
    await eventually("the expiry", () => lifetime() === undefined);
    await kind.monitor(never());
    assert.equal(lifetime(), undefined);
    await kind.stop(never(), false);
  },

  async "addresses share a virtual MAC address until the last one stops"() {
    const first = await started(`{ kind = "ip", address = "10.9.0.5/32", label = "a", ${MAC} }`);
    const second = await started(`{ kind = "ip", address = "fd00:9::5/64", ${MAC} }`);
    const shown = () => run("ip address show up type macvlan");
    assert.match(await shown(), /@v0[^@]*10.9.0.5.* v0:a[^@]*fd00:9::5/);
    await second.stop(never(), false);
    assert.match(await shown(), /10.9.0.5/);
    await second.start(never());
    for (const each of [first, second]) each.suspend!();
    assert.equal(await shown(), "");
    await second.stop(never(), false);
    assert.equal(await isDeleting(), false);
    first.resume!();
    assert.match(await shown(), /10.9.0.5/);
    await first.stop(never(), false);
    assert.equal(await shown(), "");
    await deletionsEnded();
    assert.equal(await run("ip link show type macvlan"), "");
  },

  async "the parent gets its ARP settings back with its last virtual MAC address"() {
    // Breaks when a node no longer answers for its other addresses after a group has left it.
    const path = (key: string) => `/proc/sys/net/ipv4/conf/v0/arp_${key}`;
    const settings = () => ["ignore", "announce"].map((key) => +Deno.readTextFileSync(path(key)));
    const start = (n: number) =>
      started(`{ kind = "ip", address = "10.9.0.${n}/24", mac = "02:00:00:00:01:0${n}" }`);
    const [first, second, third] = [await start(5), await start(6), await start(7)];
    await first.stop(never(), false);
    assert.deepEqual(settings(), [1, 2]);
    await Promise.all([second.stop(never(), false), third.stop(never(), false)]);
    assert.deepEqual(settings(), [0, 0]);
    await first.start(never());
    Deno.writeTextFileSync(path("ignore"), "2");
    await first.stop(never(), false);
    assert.deepEqual(settings(), [2, 0], "the administrator's setting stays");
    await deletionsEnded();
  },

  async "a stop does not wait for the deletion of a virtual MAC address, but the next start does"() {
    // Breaks when the deletion is part of every switchover, or takes a restarted address with it.
    const kind = await started(`{ kind = "ip", address = "10.9.0.5/24", probe = false, ${MAC} }`);
    for (let round = 0; round < 10; round++) {
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
      assert.deepEqual(listAddresses("10.9.0.5"), []);
      assert.equal(await isDeleting(), true);
      await kind.start(never());
      await deletionsEnded();
      assert.match(await run("ip address show up type macvlan"), /10.9.0.5/);
    }
    await kind.stop(never(), false);
    await deletionsEnded();
  },

  async "a link-local address is independent on each interface"() {
    // Breaks when a start or a sweep removes the address of a different network.
    await run("ip link set down0 up");
    await run("ip address add fe80::1/64 dev down1 nodad");
    const on = (name: string) => `{ kind = "ip", address = "fe80::1/64", interface = "${name}" }`;
    const holders = () =>
      ["v0", "down0", "down1"].filter((name) =>
        addressPresent("fe80::1", interfaceByName(name)!.index)
      );
    const context = { addressLifetime: 60, addresses: new Set<string>() };
    const [first, second] = [await started(on("v0"), context), await started(on("down0"), context)];
    assert.deepEqual(holders(), ["v0", "down0", "down1"]);
    await first.stop(never(), false);
    await sweepLeftovers([first.config], "/none", testContext(context));
    assert.deepEqual(holders(), ["down0", "down1"]);
    await sweepLeftovers([second.config], "/none", testContext(context));
    assert.deepEqual(holders(), ["down1"]);
    await second.stop(never(), false);
  },

  async "a sweep removes routes and virtual MAC addresses"() {
    let holds = true;
    const context = { leaseHolds: () => holds };
    const all = [
      await started(`{ kind = "ip", address = "10.9.0.5/24", ${MAC} }`, context),
      await started('"route:10.1.0.0/16 via 10.9.0.8"', context),
    ];
    holds = false;
    const swept = await sweepLeftovers(all.map(({ config }) => config), "/none", testContext());
    assert.deepEqual([swept.removed.length, swept.failed], [3, []]);
    assert.equal(await routes() + await run("ip link show type macvlan"), "");
    for (const each of all) await each.stop(never(), false);
  },

  async "announcements follow their count and their interval"() {
    const times = (count?: number, interval?: number, last = 0): number[] =>
      last > 20_000
        ? []
        : [last, ...times(count, interval, nextAnnouncement(last, count, interval))];
    assert.deepEqual(times(), [0, 200, 400, 600, 800, 1000, 5000, 10_000]);
    assert.deepEqual(times(2, 8000), [0, 200, 5000, 10_000, 18_000]);
    using socket = new PacketSocket(interfaceByName("v1")!, 0x0806);
    const began = performance.now();
    const keys = 'announce_count = 1, announce_interval = "1s"';
    const address = await started(`{ kind = "ip", address = "10.9.0.5/24", ${keys} }`);
    let replies = 0;
    await eventually("four announcements", () => socket.receive()?.[21] === 2 && ++replies === 4);
    assert.ok(performance.now() - began > 2900);
    await address.stop(never(), false);
  },

  async "an address that is lost in a pause of the agent has not failed"() {
    // Breaks when repeated snapshots of a virtual machine use up the restarts of its address.
    let holds = true;
    const address = await started('"ip:10.9.0.5/24"', {
      addressLifetime: 2,
      leaseHolds: () => holds,
    });
    const { index } = interfaceByName("v0")!;
    deleteAddress(index, "10.9.0.5", 24);
    standStill(1100);
    assert.deepEqual(await address.monitor(never()), { state: "running" });
    holds = false;
    address.suspend!();
    address.resume!();
    assert.deepEqual(await address.monitor(never()), { state: "running" });
    assert.ok(!addressPresent("10.9.0.5", index));
    holds = true;
    await eventually("the address", () => addressPresent("10.9.0.5", index));
    await address.stop(never(), false);
  },
};

await scenarios[Deno.args[0]!]!();
