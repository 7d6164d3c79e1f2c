/** A UEFI guest with a TPM, under real agents, libvirt, OVMF and swtpm. Each boot takes seconds. */
import assert from "node:assert/strict";
import { type Cluster, DEADTIME, withCluster } from "../../e2e/cluster.ts";
import { e2eTest, must } from "../../e2e/network.ts";
import type { Node } from "../../e2e/node.ts";
import { Hosts, NEEDS } from "./hosts.ts";
import { buildUefiGuest, uefiDomain } from "./uefi_guest.ts";

/** Compares the counters that the guest reads at each boot with the keys that were pressed. */
class Counters {
  #boots = 0;
  #count = 0;

  constructor(readonly cluster: Cluster, readonly hosts: Hosts) {}

  async assertBoots(count = this.#count): Promise<void> {
    const boot = this.#boots++;
    await this.cluster.until("the guest boots", () => this.hosts.reported("tpm").length > boot);
    const found = ["variable", "tpm"].map((word) => this.hosts.reported(word).slice(boot));
    assert.deepEqual(found, [[count], [count]]);
  }

  async increment(node: Node): Promise<void> {
    const count = ++this.#count;
    await this.hosts.shell(node, "virsh send-key guest --holdtime 1 KEY_A");
    await this.cluster.until(
      "the guest counts",
      () => this.hosts.reported("counted").includes(count),
    );
  }
}

/** Runs the guest outside the cluster, adopts it, undoes that, and adopts it again. */
async function adopt(counters: Counters): Promise<void> {
  const { cluster, hosts, cluster: { alpha, network: { directory } } } = counters;
  const xml = `${directory}/guest.xml`;
  const refusal = async () => (await alpha.bascule("vm", "adopt", "guest", "--yes")).stderr;
  await buildUefiGuest(`${directory}/kernel`);
  Deno.writeTextFileSync(xml, uefiDomain(`${directory}/kernel`, `${directory}/console`));
  await hosts.shell(alpha, `virsh define ${xml}; virsh autostart guest; virsh start guest`);
  await counters.assertBoots();
  await counters.increment(alpha);
  assert.match(await refusal(), /it is running/);
  await hosts.shell(alpha, "virsh destroy guest");
  assert.match(await refusal(), /already exists/);
  Deno.removeSync(xml);
  const plan = await must(alpha.command("vm", "adopt", "guest", "--dry-run"));
  assert.match(plan, /TPM state.*\n.*UEFI variables/);
  assert.throws(() => Deno.statSync(xml));

  const dump = () => hosts.shell(cluster.alpha, "virsh dumpxml --security-info guest");
  const original = await dump();
  const output = await must(alpha.command("vm", "adopt", "guest", "--yes"));
  await assert.rejects(dump());
  // A migration deletes the TPM state on its source.
  await hosts.shell(alpha, "rm -r /var/lib/libvirt/swtpm/*");
  await hosts.shell(alpha, output.match(/(virsh define|install -D) [^"]*/g)!.join("\n"));
  assert.equal(await dump(), original);
  await must(alpha.command("vm", "adopt", "guest", "--yes"));
  assert.match(Deno.readTextFileSync(xml), /passwd='secret'/);
  assert.equal(Deno.statSync(xml).mode! & 0o777, 0o600);
}

/** Cuts the power of a host when the other host's replica has the present files. */
async function cutPower({ cluster, hosts }: Counters, node: Node): Promise<void> {
  await cluster.waitInSync(cluster.alpha);
  await cluster.until("the change is replicated", async () => {
    const sums = await hosts.shell(
      node,
      "cd /var/lib/libvirt; sha256sum swtpm/*/*/tpm* qemu/nvram/*",
    );
    const disk = Deno.readTextFileSync(cluster.other(node).disk);
    const slot = disk.match(/"state".*?\}\}\}/g)?.at(-Number(disk.split(" ", 2)[1]));
    return sums.match(/^\w+/gm)!.every((sum) => slot?.includes(sum));
  });
  await node.powerCut();
}

async function survive(cluster: Cluster): Promise<void> {
  const { alpha, beta, witness } = cluster;
  const hosts = new Hosts(cluster);
  const counters = new Counters(cluster, hosts);
  await hosts.prepare('migrate = "qemu+tcp://{node}/system", state = "volume:data"');
  cluster.reconfigure(
    ["[volumes.data]", "[volumes.data]\nshared = true"],
    [`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"'],
  );
  await adopt(counters);
  assert.doesNotMatch(JSON.stringify(await beta.bascule("check", "--host")), /vm:guest: /);
  await cluster.createVolumes();
  beta.start();
  await cluster.until(
    "beta predicts its refusal",
    () => /fail: vm:guest: only alpha/.test(beta.log),
  );
  for (const node of [alpha, witness]) node.start();
  await cluster.waitForOwner(alpha);
  await cluster.waitInSync(alpha);
  await counters.assertBoots();
  await cluster.until("beta is ready", () => beta.log.includes("beta now has everything"));

  await counters.increment(alpha);
  await must(witness.command("stop", "web"));
  await must(witness.command("start", "web"));
  await counters.assertBoots();

  // Nothing changes on beta, so alpha boots with the files that the migration has written there.
  await must(alpha.command("restart"));
  await cluster.waitForOwner(alpha);
  await counters.increment(alpha);
  await must(witness.command("move", "web", "beta"));
  await cutPower(counters, beta);
  await counters.assertBoots();

  await hosts.startLibvirt(beta);
  await beta.powerOn();
  await cluster.waitInSync(alpha);
  await must(witness.command("move", "web", "beta"));
  await counters.increment(beta);
  await must(witness.command("move", "web", "alpha", "--cold"));
  await counters.assertBoots();

  await counters.increment(alpha);
  await cutPower(counters, alpha);
  await counters.assertBoots();
}

/** Breaks when the blank state of a failover replaces the original in the migration back. */
async function returnBlank(cluster: Cluster): Promise<void> {
  const { alpha, witness, network: { directory } } = cluster;
  const hosts = new Hosts(cluster);
  const counters = new Counters(cluster, hosts);
  await hosts.prepare('migrate = "qemu+tcp://{node}/system"');
  cluster.reconfigure(
    ["[volumes.data]", "[volumes.data]\nshared = true"],
    [`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"'],
  );
  await buildUefiGuest(`${directory}/kernel`);
  const definition = uefiDomain(`${directory}/kernel`, `${directory}/console`);
  Deno.writeTextFileSync(`${directory}/guest.xml`, definition);
  await cluster.start();
  await counters.assertBoots();
  await counters.increment(alpha);
  await must(witness.command("move", "web", "beta", "--cold"));
  await counters.assertBoots(0);
  await must(witness.command("move", "web", "alpha"));
  const isReported = async () =>
    JSON.stringify(await witness.status()).includes("Boot the guest with its original state");
  await cluster.until("the blank state is reported", isReported);
  await must(alpha.command("restart", "web"));
  await counters.assertBoots();
  await cluster.until("the problem has ended", async () => !await isReported());
}

e2eTest(
  "a guest that migrates back with a blank TPM gets the original at its next boot",
  [...NEEDS, "swtpm_setup", "/usr/share/OVMF/OVMF_CODE_4M.fd"],
  () => withCluster({ sizeMiB: 8 }, returnBlank),
);
e2eTest(
  "TPM state and UEFI variables survive an adoption, a stop, a migration and a power cut",
  [...NEEDS, "swtpm_setup", "/usr/share/OVMF/OVMF_CODE_4M.fd"],
  () => withCluster({ sizeMiB: 8 }, survive),
);
