/** The guide for virtual machines, with Debian's libvirt under systemd and the guest of `tests/vm`. */
import assert from "node:assert/strict";
import { type Change, follow, mustRun, type Site } from "../../guides/runner.ts";
import { guideText } from "../../guides/steps.ts";
import type { Lab } from "../lab.ts";
import { buildGuest } from "../../vm/hosts.ts";

/** What the guide requires of a host. The machines come from one image, and so share their IDs. */
export const VM_HOST = `modprobe -a bridge tun
read -r _ card _ address _ < <(ip -o address show to 10.89.0.0/24)
ip link add br0 address $(</sys/class/net/$card/address) type bridge
ip address flush $card; ip link set $card master br0
ip address add $address dev br0; ip link set br0 up
echo "host_uuid = \\"$(</proc/sys/kernel/random/uuid)\\"" >>/etc/libvirt/libvirtd.conf
qemu-img create -f qcow2 /root/guest.qcow2 32M
systemctl enable --now libvirtd libvirt-guests`;

const CONSOLE = "/var/log/libvirt/qemu/console";

/** The guest is emulated, and has drivers for simple devices only. */
const TINY: readonly Change[] = [
  ["type='kvm'", "type='qemu'"],
  [">2048<", ">16<"],
  ["migrate = true", 'migrate = true, start_timeout = "5m", monitor_interval = "1m"'],
  [/<vcpu>.*|<cpu .*|<graphics .*/g, ""],
  ["</os>", "<kernel>/var/lib/libvirt/boot/guest</kernel></os>"],
  ["dev='vda' bus='virtio'", "dev='hda' bus='ide'"],
  ["<model type='virtio'/>", "<model type='ne2k_pci'/><rom enabled='no'/>"],
  ["<serial type='pty'/>", `<serial type='file'><source path='${CONSOLE}' append='on'/></serial>`],
];

/** Follows the guide, and then restarts the agent and shuts the host down under the running guest. */
export async function followVmGuide(site: Site, lab: Lab, disk: readonly Change[]): Promise<void> {
  const kernel = await Deno.makeTempFile();
  await buildGuest(kernel, 19);
  // The terminal of User-mode Linux stops reading after a command of more than 4 KiB.
  const pieces = Deno.readFileSync(kernel).toBase64().match(/.{1,2000}/g)!;
  await Deno.remove(kernel);
  for (const host of [lab.a, lab.b]) {
    for (const piece of pieces) {
      await host.must(`base64 -d <<<${piece} >>/var/lib/libvirt/boot/guest`);
    }
  }
  await mustRun(site, "node1", "ssh node2 'umask 077; cat >.ssh/id_ed25519' <~/.ssh/id_ed25519");
  await follow(site, guideText("virtual-machines"), [...disk, ...TINY]);

  const events = (host: string) =>
    mustRun(site, host, `grep -aoE 'boot|stale|error|shutdown' ${CONSOLE}`);
  const writes = `tail -n 0 -f ${CONSOLE} | grep -m 20 record`;
  // The agent refuses to restart while the machine is too busy to start the new program in time.
  await lab.until(
    "the agent restarts",
    async () => (await lab.b.run("bascule restart")).code === 0,
  );
  await mustRun(site, "node2", `systemctl restart libvirtd; virsh list; ${writes}`);
  assert.deepEqual([await events("node1"), await events("node2")], ["boot\n", "boot\n"]);

  await lab.b.shutDown();
  lab.b.powerOn();
  assert.equal(await events("node2"), "boot\nshutdown\n");
}
