/** The guide for virtual machines, with Debian's libvirt under systemd and the guest of `tests/resource/vm`. */
import assert from "node:assert/strict";
import { type Change, follow, mustRun, type Site } from "../../guides/runner.ts";
import { guideText } from "../../guides/steps.ts";
import type { Lab } from "../lab.ts";
import { buildGuest } from "../../resource/vm/hosts.ts";
import { buildUefiGuest, uefiDomain } from "../../resource/vm/uefi_guest.ts";
import type { Guest } from "../guest.ts";
import { PUSH } from "./installation.ts";

/**
 * A script that prepares a host as the guide requires. The machines come from one image, so they
 * initially have the same IDs.
 */
export const VM_HOST = `cat >/usr/local/lib/bridge.sh <<'END'
modprobe -a bridge tun
read -r _ card _ address _ < <(ip -o address show to 10.89.0.0/24)
ip link add br0 address $(</sys/class/net/$card/address) type bridge
ip address flush $card; ip link set $card master br0
ip address add $address dev br0; ip link set br0 up
END
cat >/etc/systemd/system/bridge.service <<END
[Unit]
Before=bascule.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=bash -e /usr/local/lib/bridge.sh
[Install]
WantedBy=multi-user.target
END
echo "host_uuid = \\"$(</proc/sys/kernel/random/uuid)\\"" >>/etc/libvirt/libvirtd.conf
qemu-img create -f qcow2 /root/guest.qcow2 32M
qemu-io -c 'write -P 7 31M 4k' /root/guest.qcow2
systemctl enable --now bridge ssh libvirtd libvirt-guests`;

const BOOT = "/var/lib/libvirt/boot";
const CONSOLE = "/var/log/libvirt/qemu/console";

/** The guest is emulated, and has drivers for simple devices only. */
const TINY: readonly Change[] = [
  ["type='kvm'", "type='qemu'"],
  // It answers ping, but has no TCP.
  [/endpoint = .*/g, ""],
  [">2048<", ">16<"],
  [
    "migrate = true",
    'migrate = true, start_timeout = "5m", monitor_interval = "1m", monitor_timeout = "2m"',
  ],
  [/<vcpu>.*|<cpu .*|<graphics .*| firmware='efi'/g, ""],
  ["</os>", `<kernel>${BOOT}/guest</kernel></os>`],
  ["dev='vda' bus='virtio'", "dev='hda' bus='ide'"],
  ["<model type='virtio'/>", "<model type='ne2k_pci'/><rom enabled='no'/>"],
  ["<serial type='pty'/>", `<serial type='file'><source path='${CONSOLE}' append='on'/></serial>`],
];

async function install(lab: Lab, name: string, build: (path: string) => Promise<void>) {
  const kernel = await Deno.makeTempFile();
  await build(kernel);
  // Send the file in pieces, because the terminal of User-mode Linux hangs on commands over 4 KiB.
  const pieces = Deno.readFileSync(kernel).toBase64().match(/.{1,2000}/g)!;
  await Deno.remove(kernel);
  for (const host of [lab.a, lab.b]) {
    for (const piece of pieces) await host.must(`base64 -d <<<${piece} >>${BOOT}/${name}`);
  }
}

function succeeds(lab: Lab, host: Guest, script: string): Promise<unknown> {
  return lab.until(
    `${host.name}: ${script}`,
    async () => (await host.run(`sleep 5; ${script}`)).code === 0,
  );
}

/** Follows the guide, and then restarts the agent, reboots one host and isolates the other. */
export async function followVmGuide(site: Site, lab: Lab, disk: readonly Change[]): Promise<void> {
  await install(lab, "guest", (path) => buildGuest(path, 19));
  await mustRun(site, "node1", "ssh node2 'umask 077; cat >.ssh/id_ed25519' <~/.ssh/id_ed25519");
  await follow(site, guideText("virtual-machines"), [...disk, ...TINY]);
  // The adopted image has reached the second replica.
  await mustRun(site, "node2", "qemu-io -rU -f raw -c 'read -P 7 31M 4k' /dev/vdc");

  const events = (host: string) =>
    mustRun(site, host, `grep -aoE 'boot|stale|error|shutdown' ${CONSOLE}`);
  const writes = `tail -n 0 -f ${CONSOLE} | grep -m 20 record`;
  const log = await lab.logFromNow(lab.b);
  await lab.b.must("bascule restart");
  await mustRun(site, "node2", `systemctl restart libvirtd; virsh list; ${writes}`);
  assert.deepEqual(
    [await events("node1"), await events("node2")],
    ["boot\n", "boot\n"],
    await log(),
  );

  await lab.b.shutDown();
  lab.b.powerOn();
  assert.equal(await events("node2"), "boot\nshutdown\n");

  const bootsAgain = `test $(grep -ac boot ${CONSOLE}) = 2`;
  await succeeds(lab, lab.a, `${bootsAgain} && ${IS_HEALTHY}`);
  assert.equal(await lab.a.must("ps -o user:20= -C qemu-system-x86"), "libvirt-qemu\n");
  assert.equal(
    (await lab.b.must("systemctl start libvirt-guests; virsh list --all --name")).trim(),
    "",
  );
  await site.connect("node1", false);
  await succeeds(lab, lab.b, bootsAgain);
  await lab.a.must("! ps -o stat= -C qemu-system-x86 | grep -v '^[TZ]'");
  await site.connect("node1", true);
  await succeeds(lab, lab.b, IS_HEALTHY);
  await mustRun(site, "node2", writes);
  assert.equal(await events("node2"), "boot\nshutdown\nboot\n");
  await keepsFirmware(site, lab);
}

const IS_HEALTHY = 'bascule health --json | grep -q \'"verdict": *"OK\'';

/** Replaces the guest with an adopted one that counts in its TPM and in a UEFI variable. */
async function keepsFirmware(site: Site, lab: Lab): Promise<void> {
  const { a, b } = lab;
  const shows = (host: Guest, word: string, count: number) =>
    succeeds(lab, host, `grep -a '${word} 00${count}' ${CONSOLE}`);
  const boots = async (host: Guest, count: number) => {
    for (const word of ["variable", "tpm"]) await shows(host, word, count);
  };
  const increment = async (host: Guest, count: number) => {
    await host.must("virsh send-key guest --holdtime 1 KEY_A");
    await shows(host, "counted", count);
  };
  await install(lab, "uefi", buildUefiGuest);
  await a.write("/root/uefi.xml", uefiDomain(`${BOOT}/uefi`, CONSOLE));
  await a.must("bascule stop guest && virsh define /root/uefi.xml && virsh start guest");
  await boots(a, 0);
  await increment(a, 1);
  await mustRun(
    site,
    "node1",
    `virsh destroy guest; rm /etc/bascule/guest.xml
    bascule vm adopt guest --yes; ${PUSH}; bascule start guest || true`,
  );
  await boots(a, 1);
  await increment(a, 2);
  // The group last ran on node2, which refuses to boot it with a blank TPM. The cluster must become
  // healthy without `bascule cleanup`.
  await succeeds(lab, a, IS_HEALTHY);
  await a.run("bascule move guest node2");
  await succeeds(lab, b, "virsh domstate guest | grep running");
  await increment(b, 3);
  await succeeds(lab, a, IS_HEALTHY);
  await b.powerCut();
  await boots(a, 3);
}
