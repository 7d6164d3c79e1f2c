/**
 * Live migration with real agents, libvirt and QEMU. `deno task repeat migrations` runs more rounds, and
 * reports the longest gap between the guest's answers to pings in each of them.
 */
import assert from "node:assert/strict";
import { printLine } from "../../../src/cli/base/output.ts";
import { type Cluster, withCluster } from "../../e2e/cluster.ts";
import { e2eTest, must } from "../../e2e/network.ts";
import { withOwnFiles } from "../../e2e/own_files.ts";
import type { Node } from "../../e2e/node.ts";
import { long } from "../../long.ts";
import { sized } from "../../size.ts";
import { GUEST_ADDRESS, Hosts, NEEDS } from "./hosts.ts";

const ROUNDS = Number(Deno.env.get("BASCULE_MIGRATIONS") ?? sized(1, 2));

/** Pings the guest before, during and after some work. */
async function pinged(cluster: Cluster, what: string, work: () => Promise<void>): Promise<void> {
  const file = `${cluster.network.directory}/pings`;
  Deno.writeTextFileSync(file, "");
  const script = `exec ping -n -D -i 0.02 ${GUEST_ADDRESS} >${file}`;
  const [program, ...args] = cluster.network.on("client", ["sh", "-c", script]);
  await using _ping = new Deno.Command(program!, { args, stdin: "null" }).spawn();
  const times = () =>
    [...Deno.readTextFileSync(file).matchAll(/^\[(.*)\] 64 bytes/gm)].map(([, at]) => 1000 * +at!);
  const answers = (since: number) =>
    cluster.until("the guest answers", () => times().at(-1)! > since);
  await answers(0);
  await work();
  await answers(Date.now());
  const gap = Math.max(...times().map((time, index, all) => time - (all[index - 1] ?? time)));
  if (ROUNDS > 1) printLine(`${what}: no answer for ${gap.toFixed(0)} ms`);
}

/** Begins a move whose memory cannot reach the target, and interrupts it. Returns the error message. */
async function interrupted(
  cluster: Cluster,
  hosts: Hosts,
  source: Node,
  interrupt: () => Promise<unknown>,
): Promise<string> {
  await hosts.shell(
    source,
    `nft 'add table ip slow; add chain ip slow out { type filter hook output priority 0; }
    add rule ip slow out tcp dport 49152-49215 tcp sport > 32767 meta length > 1000 counter drop'`,
  );
  const move = cluster.witness.bascule("move", "web");
  // Also require an open connection, because the counter includes retransmissions of closed ones.
  const progress =
    "ss -Htn state established 'dport >= 49152 and dport <= 49215'; nft list table ip slow";
  await cluster.until(
    "the memory is being sent",
    async () => /^\d.*packets [1-9]/s.test(await hosts.shell(source, progress)),
  );
  await interrupt();
  const { code, stderr } = await move;
  await hosts.shell(source, "nft delete table ip slow");
  return code === 0 ? "" : stderr;
}

e2eTest("a guest survives migrations and their failures, and boots after a crash", [
  ...NEEDS,
  "nft",
  "ssh",
  "sshd",
], () =>
  withCluster({}, async (cluster) => {
    const { alpha, witness, network } = cluster;
    const hosts = new Hosts(cluster);
    const ssh = ROUNDS > 1 ? await withOwnFiles(cluster) : "";
    await hosts.prepare('migrate = "qemu+tcp://{node}/system"');
    cluster.reconfigure(["[volumes.data]", "[volumes.data]\nshared = true"]);
    // Without ARP, the client finds a migrated guest only if QEMU has announced it to the switch.
    const entry = `ip neigh add ${GUEST_ADDRESS} lladdr 52:54:00:00:00:50 dev eth0`;
    await must(network.on("client", entry.split(" ")));
    await cluster.start();
    await hosts.assertRuns(alpha, 1);
    let owner = alpha;
    const migrate = (...command: string[]) =>
      pinged(cluster, command[0]!, async () => {
        await must(witness.command(...command));
        await hosts.assertRuns(owner = cluster.other(owner), 1);
      });
    const fail = (what: string, interrupt: () => Promise<unknown>) =>
      pinged(cluster, what, async () => {
        assert.match(
          await interrupted(cluster, hosts, owner, interrupt),
          /failed, so the group stays/,
        );
        await hosts.assertRuns(owner, 1);
        await cluster.until("libvirt has ended its job", async () =>
          /None/.test((await hosts.virsh(owner, "domjobinfo", "guest")).stdout));
      });

    await migrate("standby", "alpha");
    await must(witness.command("unstandby", "alpha"));
    await fail("cancelled migration", () =>
      must(witness.command("unmove", "web")));
    if (ROUNDS > 1) {
      await fail("crash of the target", () => alpha.powerCut());
      await hosts.startLibvirt(alpha);
      await alpha.powerOn();
      await cluster.waitInSync(owner);
      await fail("crash of the target's QEMU", async () => {
        Deno.kill((await hosts.qemu(alpha))!, "SIGKILL");
        // Unblock the traffic, because the source notices the crash only when a packet is refused.
        await hosts.shell(owner, "nft flush table ip slow");
      });
      await fail("crash of the source's libvirt", async () => {
        await hosts.signalLibvirt(owner, "KILL");
        await hosts.startLibvirt(owner);
      });
      await fail("hang of the target's libvirt", async () => {
        await hosts.signalLibvirt(alpha, "STOP");
        await hosts.shell(owner, "nft flush table ip slow");
        await cluster.until("the pause ends", () => owner.log.includes("guest was paused for"));
        await hosts.signalLibvirt(alpha, "CONT");
      });
      await cluster.until("all is healthy", async () =>
        (await witness.status())?.health?.verdict === "OK");
      await migrate("update", "--run=true", "--watch=1s", "--yes", ssh);
    }
    for (let round = 0; round < ROUNDS; round++) {
      await migrate("move", "web");
    }

    await pinged(cluster, "crash of the host", async () => {
      await interrupted(cluster, hosts, owner, async () => {
        await owner.powerCut();
        // Unlike a real system, this guest sends nothing at boot, so the bridges need ARP to find it.
        // That must not wait for the command, which ends several seconds after the boot.
        await must(network.on("client", entry.replace("add", "del").split(" ")));
      });
      await hosts.assertRuns(cluster.other(owner), 2);
    });
    const records = hosts.assertRecords(cluster.other(owner));
    if (ROUNDS > 1) {
      printLine(`all ${records} acknowledged records are on the disk`);
    }
  }));

/** Operations that take too long for the default run. */
async function operate(cluster: Cluster): Promise<void> {
  const { alpha, beta, witness } = cluster;
  const hosts = new Hosts(cluster);
  await hosts.prepare('migrate = "qemu+tcp://{node}/system", start_timeout = "40s", restarts = 1');
  cluster.reconfigure(["[volumes.data]", "[volumes.data]\nshared = true"]);
  await cluster.start();
  await hosts.assertRuns(alpha, 1);
  await cluster.waitUntilDrillable(alpha);
  assert.match(await must(alpha.command("drill", "web", "--yes")), /pauses briefly/);
  await hosts.assertRuns(alpha, 1);

  const error = await interrupted(cluster, hosts, alpha, async () => {
    for (const [node, word] of [[alpha, "web"], [beta, "--disconnect"]] as const) {
      assert.match((await node.bascule("restart", word)).stderr, /web is migrating/);
    }
    const standby = must(witness.command("standby", "alpha"));
    await cluster.until(
      "the status warns of the guest",
      async () => JSON.stringify(await witness.status()).includes("Do not power alpha off"),
    );
    await hosts.shell(alpha, "nft flush table ip slow");
    await standby;
  });
  assert.equal(error, "");
  await must(witness.command("unstandby", "alpha"));
  await hosts.assertRuns(beta, 1);

  await must(witness.command("move", "web", "--cold"));
  await hosts.assertRuns(alpha, 2);
  assert.equal(hosts.reported("shutdown").length, 1);

  await hosts.signalLibvirt(alpha, "STOP");
  Deno.kill((await hosts.qemu(alpha))!, "SIGKILL");
  await hosts.assertRuns(beta, 3);
  assert.match(alpha.log, /timed out after 10 s/);
  hosts.assertRecords(beta);
}

long(e2eTest)("a drill, a cold move, and a failover from a host whose libvirt hangs", [
  ...NEEDS,
  "nft",
], () => withCluster({}, operate));
