/** A virtual machine on an ordinary volume, with real agents, libvirt and QEMU. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { identityOf, isRunning } from "../../../src/os/process/process.ts";
import { long } from "../../long.ts";
import { testUnless, whyNot } from "../../needs.ts";
import { untilAdoptable } from "../../e2e/adoptable.ts";
import { type Cluster, DEADTIME, withCluster } from "../../e2e/cluster.ts";
import { e2eTest, must } from "../../e2e/network.ts";
import type { Node } from "../../e2e/node.ts";
import { GUEST_ADDRESS, Hosts, NEEDS } from "./hosts.ts";

e2eTest(
  "a virtual machine is restarted, adopted, shut down and guarded",
  NEEDS,
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      // On a busy machine, a restart in place can outlast the hold, so the lease must cover it.
      cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
      const hosts = new Hosts(cluster);
      await hosts.prepare('monitor_interval = "1s"');
      const { stdout, stderr } = await alpha.bascule("check", "--host");
      assert.doesNotMatch(stdout + stderr, /vm:guest: /);
      await cluster.start();
      await hosts.assertRuns(alpha, 1);
      await must(network.on("client", ["ping", "-c1", "-w20", GUEST_ADDRESS]));
      // Breaks when a node does not learn the memory of the running guest or of the other host.
      await cluster.until("the witness knows the memory of both hosts", async () => {
        const { nodes = [] } = await cluster.witness.status() ?? {};
        return nodes.filter(({ memory }) => memory?.guests.web === 16).length === 2;
      });

      // Neither a hung libvirt daemon nor a restart of the agent reboots the guest.
      await hosts.signalLibvirt(alpha, "STOP");
      await must(alpha.command("restart", "--disconnect"));
      await cluster.waitForOwner(alpha);
      await hosts.signalLibvirt(alpha, "KILL");
      await hosts.startLibvirt(alpha);
      await hosts.assertRuns(alpha, 1);

      const isAtRisk = async () =>
        JSON.stringify(await beta.status()).includes("guest-data-at-risk");
      assert.equal(await isAtRisk(), false);
      await hosts.shell(
        alpha,
        "virsh snapshot-create-as guest --disk-only --no-metadata --diskspec hda,file=/run/overlay",
      );
      await cluster.until("the overlay is reported", isAtRisk);
      await hosts.shell(
        alpha,
        `virsh blockcommit guest hda --active --wait
        virsh suspend guest; virsh blockjob guest hda --pivot; virsh resume guest`,
      );
      await cluster.until("the remedy has worked", async () => !await isAtRisk());

      Deno.kill((await hosts.qemu(alpha))!, "SIGKILL");
      await hosts.assertRuns(alpha, 2);

      await cluster.waitInSync(alpha);
      await must(alpha.command("move", "web"));
      await hosts.assertRuns(beta, 3);
      assert.equal(hosts.reported("shutdown").length, 1);

      // Only the guard is left to stop this copy.
      await cluster.waitInSync(beta);
      await hosts.signalLibvirt(beta, "KILL");
      await beta.kill();
      await cluster.until("alpha starts the guest", async () => !!await hosts.qemu(alpha));
      assert.equal(await hosts.qemu(beta), undefined);
      await hosts.assertRuns(alpha, 4);
      hosts.assertRecords(alpha);
    }),
);

long(e2eTest)(
  "a guest whose pid file is lost is adopted, and is stopped before another node starts it",
  NEEDS,
  () =>
    withCluster({}, async (cluster) => {
      const [{ alpha, beta }, hosts] = [cluster, new Hosts(cluster)];
      cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
      await hosts.prepare('monitor_interval = "1s"');
      await cluster.start();
      await hosts.assertRuns(alpha, 1);
      const qemu = identityOf((await hosts.qemu(alpha))!)!;
      await hosts.shell(alpha, "rm /run/libvirt/qemu/guest.pid");
      await must(alpha.command("restart", "--disconnect"));
      await cluster.waitForOwner(alpha);
      await cluster.waitInSync(alpha);
      assert.ok(isRunning(qemu));
      assert.doesNotMatch(alpha.log, /powered off or crashed/);
      await must(alpha.command("move", "web"));
      assert.ok(!isRunning(qemu));
      await hosts.assertRuns(beta, 2);
    }),
);

/** While the file `hold-COMMAND` exists, that command waits. It then fails without any effect. */
const HOLDING_VIRSH = `#!/bin/sh
cd "$(dirname "$0")"
for word; do
  [ -e "hold-$word" ] || continue
  touch held; while [ -e "hold-$word" ]; do sleep 0.05; done; exit 1
done
PATH=\${PATH#*:} exec virsh "$@"`;

async function interruptions(cluster: Cluster): Promise<void> {
  const [{ alpha, beta, network }, hosts] = [cluster, new Hosts(cluster)];
  const bin = `${network.directory}/bin`;
  cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
  await hosts.prepare('monitor_interval = "1s"');
  Deno.mkdirSync(bin);
  Deno.writeTextFileSync(`${bin}/virsh`, HOLDING_VIRSH, { mode: 0o755 });
  const path = `PATH=${bin}:${Deno.env.get("PATH")}`;
  for (const node of [alpha, beta]) node.enter = [...node.enter, "env", path];
  const crashAt = async (command: string, node: Node, cause: () => unknown, pauses = false) => {
    Deno.writeTextFileSync(`${bin}/hold-${command}`, "");
    const caused = cause();
    await cluster.until(`virsh ${command} is called`, () => existsSync(`${bin}/held`));
    await untilAdoptable(cluster, node);
    await node.kill();
    const state = async () => (await hosts.virsh(node, "domstate", "guest")).stdout;
    await cluster.until("the guest waits", async () => !pauses || /paused/.test(await state()));
    for (const name of ["held", `hold-${command}`]) Deno.removeSync(`${bin}/${name}`);
    node.start();
    await caused;
  };

  // Breaks when a paused domain is resumed that the previous agent has not vouched for.
  await cluster.createVolumes();
  await crashAt("resume", alpha, () => cluster.nodes.forEach((node) => node.start()));
  await hosts.assertRuns(alpha, 1);
  await cluster.waitInSync(alpha);
  await must(alpha.command("move", "web", "beta"));
  await hosts.assertRuns(beta, 2);

  // Breaks when a guest that has paused for lack of its export is powered off.
  await crashAt("shutdown", beta, () => must(alpha.command("stop", "web")), true);
  assert.equal(hosts.reported("shutdown").length, 2);
  hosts.assertRecords(beta);
}

long(e2eTest)(
  "a crash of the agent during the start or the stop of a guest never powers it off",
  NEEDS,
  () => withCluster({}, interruptions),
);

/** Puts QEMU into the run state that a KVM internal error sets. */
async function breakGuest(pid: number): Promise<void> {
  const calls = ["request_prepare()", "request(2)"]
    .flatMap((call) => ["-ex", `call (void)qemu_system_vmstop_${call}`]);
  await must([
    "gdb",
    "-batch",
    "-readnever",
    "-iex",
    "set auto-solib-add off",
    "-p",
    `${pid}`,
    ...calls,
  ]);
}

async function startGuest(cluster: Cluster): Promise<Hosts> {
  cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
  const hosts = new Hosts(cluster);
  await hosts.prepare('monitor_interval = "1s"');
  await cluster.start();
  await hosts.assertRuns(cluster.alpha, 1);
  return hosts;
}

async function internalError(cluster: Cluster): Promise<void> {
  const [{ alpha }, hosts] = [cluster, await startGuest(cluster)];
  await breakGuest((await hosts.qemu(alpha))!);
  await cluster.until("the guest boots again", () => hosts.reported("boot").length === 2);
  assert.match(alpha.log, /paused \(internal error\)/);
}

async function unusableDevices(cluster: Cluster): Promise<void> {
  const [{ beta, network }, hosts] = [cluster, await startGuest(cluster)];
  const xml = `${network.directory}/guest.xml`;
  const source = `<source pool='p' volume='${beta.disk.split("/").at(-1)}'/>`;
  const disk = `<disk type='volume'>${source}<target dev='hdb'/></disk>`;
  const original = Deno.readTextFileSync(xml);
  const edit = (from: string, to: string) =>
    Deno.writeTextFileSync(xml, original.replace(from, to));
  const check = async () => JSON.stringify(await beta.bascule("check", "--host"));
  edit("<devices>", "$&<interface type='network'><source network='n'/></interface>");
  await hosts.shell(beta, "echo '<network><name>n</name></network>' | virsh net-define /dev/stdin");
  assert.match(await check(), /virsh net-start n/);
  edit("<devices>", `$&${disk}`);
  assert.match(await check(), /hdb cannot be used, because it was not found/);
  await hosts.shell(beta, `virsh pool-create-as p dir --target ${beta.directory}`);
  assert.match(await check(), /hdb is the backing disk of volume data/);
}

/** On some processors, GDB 13 cannot write the registers, and so cannot call a function. */
function debuggerTest(name: string, body: () => Promise<void>): void {
  const reason = whyNot(["gdb"], [
    "gdb -batch -readnever -ex 'set breakpoint pending on' -ex 'break exit' -ex run " +
    "-ex 'call (int)getpid()' /bin/true",
    "a gdb that can call functions on this processor",
  ]);
  if (reason === undefined) e2eTest(name, NEEDS, body);
  else testUnless(reason, name, body);
}

long(debuggerTest)("an internal error of QEMU is detected", () => withCluster({}, internalError));

e2eTest(
  "an inactive network and a backing disk in a storage pool are detected",
  NEEDS,
  () => withCluster({}, unusableDevices),
);
