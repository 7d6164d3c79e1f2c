/**
 * Scenarios of the ip resource, each run by ip_test.ts in a network namespace of its own that has a
 * veth pair `v0`–`v1`: what v0 sends, a packet socket on v1 sees.
 *
 * Usage: ip_scenarios.ts NAME
 */

import assert from "node:assert/strict";
import type { IpResource } from "../../src/config/types.ts";
import { addAddress, interfaceByName, listAddresses } from "../../src/os/net/netlink.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { findingsOf } from "./checks.ts";
import { formatIp, formatMac } from "../../src/base/ip.ts";
import { IpKind } from "../../src/resource/kinds/ip.ts";
import { sweepLeftovers } from "../../src/resource/sweep.ts";
import { eventually, never, testContext, TIMES } from "./fixtures.ts";
import { heard, record, removeAddress, set, where } from "./ip_network.ts";
import { addressConflict, conflictInSwitchover, holdersOfOneMac } from "./other_machine.ts";

function config(address: string, prefix: number, change: Partial<IpResource> = {}): IpResource {
  const family = address.includes(":") ? 6 : 4;
  return {
    kind: "ip",
    id: `ip:${address}/${prefix}`,
    ...TIMES,
    address,
    prefix,
    family,
    ...change,
  };
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "an address is added by a start, renewed while it runs, and removed by a stop"() {
    const kind = new IpKind(
      config("10.9.0.5", 24),
      testContext({ addressLifetime: 60 }),
    );
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.start(never());
    kind.useAddressLifetime(2);
    assert.equal(where("10.9.0.5"), "v0 2");
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    await sleep(3_200);
    assert.match(where("10.9.0.5"), /^v0 [12]$/, "renewed beyond its lifetime");
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.equal(where("10.9.0.5"), "");
    assert.equal(where("10.9.0.1"), "v0 Infinity", "the machine's own address stays");
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },

  async "the machine's own address survives a virtual IP address, and becomes primary again"() {
    // Breaks when, after a network restart, a switchover or an agent exit also removes the server's
    // own address.
    const kind = new IpKind(
      config("10.7.0.5", 24, { interface: "v1" }),
      testContext({ addressLifetime: 2 }),
    );
    await kind.start(never());
    set("10.7.0.1", 24, "v1");
    const isFirst = (address: string) =>
      listAddresses().some((entry) => entry.address === address && !entry.secondary);
    assert.ok(!isFirst("10.7.0.1"));
    kind.suspend();
    assert.equal(where("10.7.0.1"), "v1 Infinity");

    removeAddress("10.7.0.1");
    kind.resume();
    set("10.7.0.1", 24, "v1");
    assert.ok(!isFirst("10.7.0.1"));
    await eventually("the machine's own address before the service's", () => isFirst("10.7.0.1"));
    assert.notEqual(where("10.7.0.5"), "");
    await kind.stop(never(), false);
    assert.equal(where("10.7.0.1"), "v1 Infinity");
  },

  async "the expiry of a virtual IP address removes no other address"() {
    const kind = new IpKind(
      config("10.7.0.5", 24, { interface: "v1" }),
      testContext({ addressLifetime: 2, leaseHolds: () => lease }),
    );
    let lease = true;
    await kind.start(never());
    set("10.7.0.1", 24, "v1");
    lease = false;
    await eventually("the address has expired", () => where("10.7.0.5") === "");
    assert.equal(where("10.7.0.1"), "v1 Infinity");
    await kind.stop(never(), false);
  },

  async "stopping one of two virtual IP addresses in a subnet keeps the other"() {
    const kinds = ["10.7.0.5", "10.7.0.6"].map((address) =>
      new IpKind(config(address, 24, { interface: "v1" }), testContext())
    );
    for (const kind of kinds) await kind.start(never());
    await kinds[0]!.stop(never(), false);
    assert.equal(where("10.7.0.5"), "");
    assert.match(where("10.7.0.6"), /^v1/);
    await kinds[1]!.stop(never(), false);
  },

  async "a start puts a statically configured address under the cluster's control"() {
    // Breaks when a formerly static address outlives its agent, or stays behind when its group
    // moves.
    set("10.7.0.5", 24, "v1");
    set("10.7.0.1", 24, "v1");
    set("10.7.0.5", 32, "v0");
    const addresses = record();
    const context = testContext({ addresses });
    const resource = config("10.7.0.5", 24, { interface: "v1" });
    assert.match(
      (await findingsOf(resource)).join(),
      /has put 10\.7\.0\.5 on v1, so every boot adds it/,
    );
    const kind = new IpKind(resource, context);
    await kind.start(never());
    assert.match(where("10.7.0.5"), /^v1 [23]$/);
    assert.deepEqual(await findingsOf(resource), []);
    assert.match(context.lines.join(), /was already on (v0, v1|v1, v0) .* network configuration/);
    assert.ok(addresses.has("10.7.0.5"));
    await kind.stop(never(), false);
    assert.equal(where("10.7.0.5"), "");
    assert.equal(where("10.7.0.1"), "v1 Infinity");
  },

  async "existing addresses on the loopback interface are never removed"() {
    // Breaks when a real server of a load balancer stops answering, or a machine loses 127.0.0.1.
    set("10.9.0.5", 32, "lo");
    const context = testContext({ addresses: record("10.9.0.5") });
    const onLoopback = () =>
      listAddresses().filter(({ interfaceIndex, address }) =>
        interfaceIndex === interfaceByName("lo")!.index && !address.includes(":")
      ).map(({ address, validLifetime }) => `${address} ${validLifetime}`).toSorted();
    const before = ["10.9.0.5 Infinity", "127.0.0.1 Infinity"];
    await sweepLeftovers([config("10.9.0.5", 24), config("127.0.0.1", 8)], "/none", context);
    assert.deepEqual(onLoopback(), before);
    for (const one of [config("10.9.0.5", 24), config("127.0.0.1", 8)]) {
      const kind = new IpKind(one, context);
      await kind.start(never());
      assert.deepEqual(await kind.monitor(never()), { state: "running" });
      await kind.stop(never(), false);
      assert.deepEqual(onLoopback(), before);
    }
  },

  async "an address expires after its agent is killed"() {
    const child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", new URL(import.meta.url).pathname, "hold for ever"],
      stdin: "null",
      stdout: "null",
    }).spawn();
    try {
      await eventually("the address", () => where("10.9.0.6") !== "");
      child.kill("SIGKILL");
      assert.notEqual(where("10.9.0.6"), "");
      await eventually("the address has expired", () => where("10.9.0.6") === "");
    } finally {
      await child.status;
    }
  },

  async "hold for ever"() {
    const kind = new IpKind(config("10.9.0.6", 24), testContext({ addressLifetime: 2 }));
    await kind.start(never());
    await sleep(60_000);
  },

  async "an address is neither renewed nor announced without a lease"() {
    let lease = true;
    const kind = new IpKind(
      config("10.9.0.5", 24),
      testContext({ addressLifetime: 2, leaseHolds: () => lease }),
    );
    await kind.start(never());
    lease = false;
    const calls = await heard(0x0806, () => sleep(700));
    assert.equal(calls.length, 0, "the address must not be announced without a lease");
    await eventually("the address has expired", () => where("10.9.0.5") === "");
    lease = true;
    await eventually("the address", () => where("10.9.0.5") !== "");
    await kind.stop(never(), false);
  },

  async "an address is not added until the lease is valid"() {
    // Breaks when a node that is paused after the probe adds the address although it has lost the
    // group.
    let lease = false;
    const kind = new IpKind(
      config("10.9.0.5", 24),
      testContext({ addressLifetime: 2, leaseHolds: () => lease }),
    );
    const calls = await heard(0x0806, () => kind.start(never()).then(() => sleep(700)));
    assert.equal(calls.length, 0);
    assert.equal(where("10.9.0.5"), "");
    lease = true;
    await eventually("the address", () => where("10.9.0.5") !== "");
    await kind.stop(never(), false);
  },

  async "a health check waits for an address that cannot be added for a moment"() {
    const kind = new IpKind(config("fd00:9::5", 64), testContext());
    const disableIpv6 = (value: string) =>
      Deno.writeTextFileSync("/proc/sys/net/ipv6/conf/v0/disable_ipv6", value);
    await kind.start(never());
    disableIpv6("1");
    const health = kind.monitor(never());
    disableIpv6("0");
    assert.deepEqual(await health, { state: "running" });
    disableIpv6("1");
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.stop(never(), false);
  },

  async "a suspension removes an address, and resuming adds and announces it again"() {
    const kind = new IpKind(config("10.9.0.5", 24), testContext());
    await kind.start(never());
    kind.suspend();
    assert.equal(where("10.9.0.5"), "");
    assert.equal((await kind.monitor(never())).state, "stopped");
    await sleep(1_600);
    assert.equal(where("10.9.0.5"), "", "nothing renews a suspended address");
    await heard(0x0806, async (soFar) => {
      kind.resume();
      assert.match(where("10.9.0.5"), /^v0/);
      await eventually("it is announced again", () => soFar().length >= 2);
    });
    kind.suspend();
    kind.suspend();
    await kind.stop(never(), true);
    assert.equal(where("10.9.0.5"), "");
  },

  async "an IPv4 address is announced six times, by ARP request and ARP reply"() {
    const kind = new IpKind(config("10.9.0.5", 24), testContext());
    const frames = await heard(0x0806, async (soFar) => {
      await kind.start(never());
      // There are six announcements, each with an ARP request and an ARP reply.
      await eventually("twelve frames", () => soFar().length >= 12);
      await sleep(150);
    });
    await kind.stop(never(), false);
    assert.equal(frames.length, 12);
    const mac = formatMac(interfaceByName("v0")!.mac!);
    frames.forEach((frame, nth) => {
      assert.equal(frame[21], nth % 2 === 0 ? 1 : 2, "ARP request, then reply");
      assert.equal(formatMac(frame.subarray(22, 28)), mac);
      assert.equal(formatIp(frame.subarray(28, 32)), "10.9.0.5");
      assert.equal(formatIp(frame.subarray(38, 42)), "10.9.0.5");
    });
  },

  async "an address is announced again when its interface's MAC address changes"() {
    // Breaks when neighbours keep sending to the failed interface's MAC address after a bond fails
    // over.
    const kind = new IpKind(config("10.9.0.5", 24), testContext({ addressLifetime: 2 }));
    const senders = async (mac: string) => {
      await new Deno.Command("ip", { args: ["link", "set", "v0", "address", mac] }).output();
      const frames = await heard(
        0x0806,
        (soFar) => eventually("it is announced", () => soFar().length >= 2),
      );
      return [...new Set(frames.map((frame) => formatMac(frame.subarray(22, 28))))];
    };
    await kind.start(never());
    const first = "02:00:00:00:00:07";
    assert.deepEqual(await senders(first), [first]);
    // Wait until the initial burst is over, so that no regular announcement is due for seconds.
    await sleep(2_000);
    const second = "02:00:00:00:00:08";
    assert.deepEqual(await senders(second), [second]);
    await kind.stop(never(), false);
  },

  async "an IPv6 address is usable immediately, and announced by a neighbour advertisement"() {
    const kind = new IpKind(config("fd00:9::5", 64), testContext());
    await heard(0x86dd, async (soFar) => {
      await kind.start(never());
      const entry = listAddresses().find(({ address }) => address === "fd00:9::5");
      assert.equal(entry?.tentative, false);
      await eventually("it is announced", () => {
        const told = soFar().filter((frame) => frame[20] === 58 && frame[54] === 136);
        return told.some((frame) => formatIp(frame.subarray(62, 78)) === "fd00:9::5");
      });
    });
    await kind.stop(never(), false);
    assert.equal(where("fd00:9::5"), "");
  },

  async "the neighbour advertisements of an IPv6 router have the router flag"() {
    // Breaks when a gateway's advertisement makes the hosts behind it remove it from their routing
    // tables.
    const flags = async () => {
      const kind = new IpKind(config("fd00:9::5", 64), testContext());
      const isTold = (frame: Uint8Array) =>
        frame[20] === 58 && frame[54] === 136 && formatIp(frame.subarray(62, 78)) === "fd00:9::5";
      const frames = await heard(0x86dd, async (soFar) => {
        await kind.start(never());
        await eventually("it is announced", () => soFar().some(isTold));
      });
      await kind.stop(never(), false);
      return [...new Set(frames.filter(isTold).map((frame) => frame[58]))];
    };
    assert.deepEqual(await flags(), [0x20]);
    await Deno.writeTextFile("/proc/sys/net/ipv6/conf/v0/forwarding", "1");
    assert.deepEqual(await flags(), [0xa0]);
  },

  async "outgoing connections prefer the node's own IPv6 address to a virtual one"() {
    // Breaks when replication stops with each move of a group.
    const kind = new IpKind(config("fd00:9::5", 64), testContext({ addressLifetime: 2 }));
    const source = async (to: string) => {
      const { stdout } = await new Deno.Command("ip", { args: ["-6", "route", "get", to] })
        .output();
      return /src (\S+)/.exec(new TextDecoder().decode(stdout))?.[1];
    };
    await kind.start(never());
    for (let renewals = 0; renewals < 2; renewals++) {
      assert.equal(await source("fd00:9::4"), "fd00:9::1");
      assert.match(where("fd00:9::5"), /^v0 [12]$/);
      await sleep(1_200);
    }
    // If it is the node's only address in that network, it is still used as the source.
    removeAddress("fd00:9::1");
    assert.equal(await source("fd00:9::4"), "fd00:9::5");
    await kind.stop(never(), false);
  },

  "every start waits while another machine has the IPv4 address": () =>
    addressConflict(config("10.9.0.5", 24)),
  "every start waits while another machine has the IPv6 address": () =>
    addressConflict(config("fd00:9::5", 64)),
  "a prepared switchover detects a remaining holder of the IPv4 address": () =>
    conflictInSwitchover(config("10.9.0.5", 24)),
  "a prepared switchover detects a remaining holder of the IPv6 address": () =>
    conflictInSwitchover(config("fd00:9::5", 64)),
  "two holders with the same MAC address are not taken for one": holdersOfOneMac,

  async "a manually removed address is added again, with a warning"() {
    const context = testContext({ addressLifetime: 3_600 });
    const kind = new IpKind(config("10.9.0.5", 24), context);
    await kind.start(never());
    removeAddress("10.9.0.5");
    // Breaks when a health check during the reload of a network manager restarts the group.
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    assert.notEqual(where("10.9.0.5"), "");
    // Breaks when the address waits for its next renewal.
    removeAddress("10.9.0.5");
    await eventually("the address", () => where("10.9.0.5") !== "");
    assert.match(context.lines.join(), /had disappeared from v0 and was added again/);
    await kind.stop(never(), false);
  },

  async "an interface is chosen by subnet or name, and must exist and be up"() {
    const start = (change: Partial<IpResource>, address = "10.9.0.5") =>
      new IpKind(config(address, 24, change), testContext(), () => Infinity).start(never());
    await assert.rejects(start({}, "192.0.2.5"), /no interface .* in the network of 192\.0\.2\.5/);
    await assert.rejects(start({ interface: "eth77" }), /interface eth77 does not exist on a/);
    await assert.rejects(start({ interface: "down0" }), /down0 is down\. Run "ip link set/);
    // A /32 address, as is usual in clouds, which is also on the loopback for direct routing.
    set("10.9.0.7", 32, "lo");
    const single = new IpKind(config("10.9.0.7", 32), testContext());
    await single.start(never());
    assert.match(where("10.9.0.7", "v0"), /^v0/);
    await single.stop(never(), false);
    assert.match((await findingsOf(config("127.0.0.1", 8))).join(), /no other machine can reach/);
    const named = new IpKind(config("192.0.2.5", 32, { interface: "v1" }), testContext());
    await named.start(never());
    assert.match(where("192.0.2.5"), /^v1/);
    await named.stop(never(), false);
    const local = new IpKind(config("127.0.0.9", 8), testContext());
    await local.start(never());
    assert.match(where("127.0.0.9"), /^lo/);
    await local.stop(never(), false);
  },

  async "a start shortly after a boot waits for its interface to appear"() {
    // Breaks when a group fails on every node after a cluster-wide power cut, because the bridges
    // were not up yet.
    const kind = new IpKind(config("192.0.2.5", 24), testContext(), () => 60_000);
    const started = kind.start(never());
    await sleep(300);
    addAddress(interfaceByName("v1")!.index, "192.0.2.1", 24);
    await started;
    assert.match(where("192.0.2.5"), /^v1/);
    await kind.stop(never(), false);

    // Breaks when the start waits for the interface until it times out, although another node could
    // serve.
    const hasty = config("198.51.100.5", 24, { startTimeout: 600 });
    const vain = new IpKind(hasty, testContext(), () => 60_000).start(never());
    await assert.rejects(vain, /no interface .* in the network/);
  },

  async "the cleanup removes a previous agent's addresses, but not the machine's own"() {
    // All versions of the agent give their addresses a lifetime of a few seconds.
    const left = { validLifetime: 3 };
    addAddress(interfaceByName("v0")!.index, "10.9.0.5", 24, left);
    addAddress(interfaceByName("v1")!.index, "fd00:9::5", 64, left);
    for (const address of ["10.9.0.6", "10.9.0.7"]) set(address, 24, "v0");
    const context = testContext({ addresses: record("10.9.0.7") });
    const swept = await sweepLeftovers(
      [
        config("10.9.0.5", 24),
        config("fd00:9::5", 64),
        config("10.9.0.6", 24),
        config("10.9.0.7", 24),
        config("10.9.0.77", 24),
      ],
      "/none",
      context,
    );
    const by = "by the previous agent process or added at boot";
    assert.deepEqual(swept, {
      removed: [
        `removed ip:10.9.0.5/24 from v0, where it was left ${by}`,
        `removed ip:fd00:9::5/64 from v1, where it was left ${by}`,
        `removed ip:10.9.0.7/24 from v0, where it was left ${by}`,
      ],
      failed: [],
    });
    assert.equal(where("10.9.0.5") + where("fd00:9::5") + where("10.9.0.7"), "");
    assert.equal(where("10.9.0.1") + where("10.9.0.6"), "v0 Infinityv0 Infinity");
    assert.match(
      context.lines.join(),
      /network configuration has put 10\.9\.0\.6 on v0, and bascule does not remove it/,
    );
  },
};

const scenario = scenarios[Deno.args[0] ?? ""];
if (scenario === undefined) throw new Error(`no scenario ${Deno.args[0]}`);
await scenario();
