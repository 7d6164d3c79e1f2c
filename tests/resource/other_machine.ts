/** Another machine on the network of the ip scenarios: a namespace at the far end of the veth pair. */

import assert from "node:assert/strict";
import type { IpResource } from "../../src/config/types.ts";
import { formatMac } from "../../src/base/ip.ts";
import { interfaceByName } from "../../src/os/net/netlink.ts";
import { announceAddress, findHolders } from "../../src/os/net/packet.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { confirmationFor } from "../../src/resource/kinds/address_probe.ts";
import { IpKind } from "../../src/resource/kinds/ip.ts";
import { addressPresent } from "../../src/resource/service_address.ts";
import { eventually, never, testContext } from "./fixtures.ts";

/** Runs a command that must succeed, and returns its output. */
export async function run(line: string): Promise<string> {
  const [program = "", ...args] = line.split(" ");
  const { success, stdout, stderr } = await new Deno.Command(program, { args }).output();
  assert.ok(success, `${line}: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

/** Moves `v1` into a new namespace, which ends with this process at the latest. `ip` runs a command in it. */
async function withOtherMachine(
  use: (ip: (line: string) => Promise<string>) => Promise<void>,
): Promise<void> {
  const holder = new Deno.Command("unshare", { args: ["--net", "cat"], stdin: "piped" }).spawn();
  const namespaceOf = (pid: number) => Deno.readLinkSync(`/proc/${pid}/ns/net`);
  const ip = (line: string) => run(`nsenter --target ${holder.pid} --net ip ${line}`);
  try {
    await eventually("the namespace", () => namespaceOf(holder.pid) !== namespaceOf(Deno.pid));
    await run(`ip link set v1 netns ${holder.pid}`);
    await ip("link set v1 up");
    await use(ip);
  } finally {
    await holder.stdin.close();
    await holder.status;
  }
}

/** Breaks when a second start skips the probe, or when a failure ends while the other machine answers. */
export function addressConflict(config: IpResource): Promise<void> {
  const { address, prefix, family } = config;
  const inUse = new RegExp(`${address} is in use by ${formatMac(interfaceByName("v1")!.mac!)}`);
  const isTaken = () => addressPresent(address, interfaceByName("v0")!.index);
  return withOtherMachine(async (ip) => {
    let runsElsewhere = false;
    const kind = new IpKind(config, testContext({ runsElsewhere: () => runsElsewhere }));
    await ip(`address add ${address}/${prefix} dev v1${family === 6 ? " nodad" : ""}`);
    await eventually("the answer", () => kind.ready().then(() => false, () => true));
    for (let attempt = 0; attempt < 2; attempt++) {
      await assert.rejects(kind.start(AbortSignal.timeout(150)), inUse);
      await kind.stop(never(), false);
      await assert.rejects(kind.ready(), inUse);
    }
    runsElsewhere = true;
    await kind.ready();
    runsElsewhere = false;

    const start = kind.start(never());
    await sleep(200);
    assert.equal(isTaken(), false);
    await ip(`address del ${address}/${prefix} dev v1`);
    await start;
    assert.equal(isTaken(), true);
    await kind.stop(never(), false);
    await kind.ready();
  });
}

/** Breaks when the probe before a switchover makes the start overlook a holder of the address. */
export function conflictInSwitchover(config: IpResource): Promise<void> {
  const { address, prefix, family } = config;
  return withOtherMachine(async (ip) => {
    const change = (how: string, on: string) =>
      ip(`address ${how} ${address}/${prefix} dev ${on}${family === 6 ? " nodad" : ""}`);
    const context = testContext();
    const kind = new IpKind(config, context);
    const switchOver = async (
      release: () => Promise<unknown>,
      signal = AbortSignal.timeout(150),
    ) => {
      await eventually("the answer", () => kind.ready().then(() => false, () => true));
      await kind.prepareHandover();
      await release();
      kind.warmUp();
      await kind.start(signal).finally(() => kind.stop(never(), false));
    };
    await change("add", "v1");
    await switchOver(() => change("del", "v1"), never());
    assert.doesNotMatch(context.lines.join(), /in use/);

    // A machine that answers slowly may have acquired the address during a long stop.
    let releasedAt = 0;
    await change("add", "v1");
    await switchOver(async () => {
      await Promise.all([change("del", "v1"), sleep(110)]);
      releasedAt = performance.now();
    }, never());
    assert.ok(performance.now() - releasedAt >= confirmationFor([]).timeoutMs!);

    await change("add", "v1");
    await assert.rejects(switchOver(() => Promise.resolve()), /is in use by/);

    await ip("link add foreign link v1 up type macvlan");
    await change("add", "foreign");
    await assert.rejects(switchOver(() => change("del", "v1")), /is in use by/);
  });
}

/** Breaks when the probe counts MAC addresses instead of answers. */
export async function holdersOfOneMac(): Promise<void> {
  const survey = async (answers: number) => {
    const options = { count: 1, timeoutMs: 100, findsAll: true };
    const holders = findHolders(interfaceByName("v0")!, "fd00:9::5", options);
    while (answers-- > 0) announceAddress(interfaceByName("v1")!, "fd00:9::5");
    return [...(await holders).values()];
  };
  assert.deepEqual((await survey(1)).map(Number.isFinite), [true]);
  assert.deepEqual(confirmationFor(await survey(2)), confirmationFor([]));
}
