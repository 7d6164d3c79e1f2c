/**
 * Turns the data nodes of a test cluster into hosts of the guest in `guest.c`. Each has a libvirt
 * daemon with private directories, and a bridge to the LAN. The machine's own libvirt is not used.
 */
import assert from "node:assert/strict";
import { type Cluster, VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { must, type Outcome, run } from "../../e2e/network.ts";
import type { Node } from "../../e2e/node.ts";

export const NEEDS = ["libvirtd", "virsh", "qemu-system-x86_64", "ping", "/usr/bin/python3"];
export const GUEST_ADDRESS = "10.88.0.50";

/**
 * Mounts a host's private directories in the mount namespace that `ip netns exec` has created. No
 * cgroups are mounted there, so libvirt cannot change those of the machine.
 */
const ENTER = `top=$(dirname "$0"); own=$top/$1; shift
mount --bind $own/root/run /run
for each in lib log cache; do mount --bind $own/root/$each /var/$each; done
mount -t overlay overlay -o lowerdir=$own/root/etc:/etc /etc
mount -t tmpfs libvirt /etc/libvirt; cp $own/qemu.conf /etc/libvirt
exec "$@"`;

/** libvirt waits until an exited QEMU has been reaped, which can take a container's init seconds. */
const REAPER = `import contextlib, ctypes, os, sys
PR_SET_CHILD_SUBREAPER = 36
ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:])
with contextlib.suppress(ChildProcessError):
    while True: os.wait()`;

/** The daemon sees only harmless devices, so it behaves alike on machines with and without KVM. */
const DAEMON = `hostname $1
mkdir -p /run/devices; mount -t tmpfs devices /run/devices
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/net /run/devices
mount --bind /run/devices /dev
own=$(dirname "$0")/$1
/usr/bin/python3 -c '${REAPER}' libvirtd --daemon --listen --config $own/libvirtd.conf >>$own/agent.log 2>&1 &`;

const QEMU_CONF = `user = "root"
group = "root"
swtpm_user = "root"
swtpm_group = "root"
security_driver = "none"
dynamic_ownership = 0
remember_owner = 0
stdio_handler = "file"
cgroup_controllers = []
namespaces = []`;

function domainXml(directory: string): string {
  return `<domain type='qemu'>
  <name>guest</name>
  <uuid>6c1d1c0e-5b1f-4a53-9d0a-0d1c6a7e0050</uuid>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type><kernel>${directory}/kernel</kernel></os>
  <features><acpi/></features>
  <devices>
    <disk type='network' device='disk'>
      <driver name='qemu' type='raw' cache='none' error_policy='stop' rerror_policy='stop'/>
      <source protocol='nbd' name='data'><host transport='unix' socket='/run/data.sock'/></source>
      <target dev='hda' bus='ide'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:00:00:50'/><source bridge='br0'/>
      <model type='ne2k_pci'/><rom enabled='no'/>
    </interface>
    <serial type='file'><source path='${directory}/console' append='on'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>`;
}

/** Compiles the guest's kernel. Fewer timer ticks, but at least 19 a second, save processor time. */
export async function buildGuest(path: string, ticks = 100): Promise<void> {
  const flags = "-m32 -O1 -ffreestanding -nostdlib -static -fno-pie -fno-stack-protector " +
    "-mgeneral-regs-only -fno-toplevel-reorder -Wl,-N,-Ttext=0x100000,--build-id=none";
  const source = `${import.meta.dirname}/guest.c`;
  await must(["cc", ...flags.split(" "), `-DTICKS_PER_SECOND=${ticks}`, source, "-o", path]);
}

/** The hosts of the guest, and what the guest has reported. */
export class Hosts {
  readonly #cluster: Cluster;
  readonly #directory: string;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#directory = cluster.network.directory;
  }

  /**
   * Replaces the virtual IP of group `web` with the guest, and adds `keys` to its configuration.
   */
  async prepare(keys: string): Promise<void> {
    const [cluster, directory] = [this.#cluster, this.#directory];
    await buildGuest(`${directory}/kernel`);
    const files = {
      "host": ENTER,
      "daemon": DAEMON,
      "guest.xml": domainXml(directory),
      "console": "",
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${directory}/${name}`, text);
    }
    cluster.reconfigure(
      [
        `"ip:${VIRTUAL_ADDRESS}/24"`,
        `{ kind = "vm", name = "guest", xml = "${directory}/guest.xml", ${keys} }`,
      ],
      ["[volumes.data]", '[volumes.data]\nexport = "unix:/run/data.sock"'],
    );
    await Promise.all([cluster.alpha, cluster.beta].map((node) => this.#install(node)));
  }

  async #install(node: Node): Promise<void> {
    const { network } = this.#cluster;
    const own = network.address(node.name, 1);
    for (const name of ["run", "lib/swtpm-localca", "log/libvirt", "cache", "etc/libvirt"]) {
      Deno.mkdirSync(`${node.directory}/root/${name}`, { recursive: true });
    }
    const files = {
      "qemu.conf": `${QEMU_CONF}\nmigration_host = "${own}"`,
      "libvirtd.conf": `listen_tls = 0\nlisten_tcp = 1\nlisten_addr = "${own}"\nauth_tcp = "none"
        auth_unix_rw = "none"\nauth_unix_ro = "none"\nhost_uuid = "${crypto.randomUUID()}"`,
      "root/etc/hosts": ["alpha", "beta"].map((n) => `${network.address(n, 1)} ${n}`).join("\n"),
      // Debian's libvirt looks this account up before it reads qemu.conf.
      "root/etc/passwd": "root:x:0:0::/:/bin/sh\nlibvirt-qemu:x:64055:64055::/:/bin/false",
      "root/etc/group": "root:x:0:\nlibvirt-qemu:x:64055:",
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${node.directory}/${name}`, `${text}\n`);
    }
    node.enter = [...node.enter, "sh", "-e", `${this.#directory}/host`, node.name];
    await this.shell(
      node,
      `ip link add br0 type bridge; ip address flush eth0; ip link set eth0 master br0
      ip address add ${network.address(node.name, 0)}/24 dev br0; ip link set br0 up`,
    );
    await this.startLibvirt(node);
  }

  /** Runs a script on a node. */
  shell(node: Node, script: string): Promise<string> {
    return must([...node.enter, "sh", "-ec", script]);
  }

  async startLibvirt(node: Node): Promise<void> {
    await this.shell(node, `unshare --uts sh -e ${this.#directory}/daemon ${node.name}`);
    await this.#cluster.until(
      "libvirt answers",
      async () => (await this.virsh(node, "list")).code === 0,
    );
  }

  async signalLibvirt(node: Node, signal: "STOP" | "CONT" | "KILL"): Promise<void> {
    await this.shell(node, `kill -${signal} $(cat /run/libvirtd.pid)`);
  }

  virsh(node: Node, ...args: string[]): Promise<Outcome> {
    return run([...node.enter, "virsh", "--quiet", "--connect", "qemu:///system", ...args]);
  }

  /** The pid of the guest's QEMU process on a node. */
  async qemu(node: Node): Promise<number | undefined> {
    for (const pid of await this.#cluster.network.pids(node.name)) {
      const line = await Deno.readTextFile(`/proc/${pid}/cmdline`).catch(() => "");
      if (line.includes("guest=guest,")) return pid;
    }
    return undefined;
  }

  /** The numbers that the guest has printed after `word` on its console, on any host. */
  reported(word: string): number[] {
    const text = Deno.readTextFileSync(`${this.#directory}/console`);
    return [...text.matchAll(new RegExp(`${word} (\\d+)\n`, "g"))].map((found) => Number(found[1]));
  }

  /** Waits until the guest writes on `node` and has no other copy. It must have booted `boots` times. */
  async assertRuns(node: Node, boots: number): Promise<void> {
    const cluster = this.#cluster;
    await cluster.waitForOwner(node);
    await cluster.until(
      "the other host has no copy",
      async () => !await this.qemu(cluster.other(node)),
    );
    const before = this.reported("record").length;
    await cluster.until("the guest writes", () => this.reported("record").length > before + 2);
    assert.equal(this.reported("boot").length, boots, "the number of boots");
    assert.deepEqual([this.reported("stale"), this.reported("error")], [[], []]);
  }

  /**
   * Asserts that no record was acknowledged twice and that the node's replica has them all. Returns
   * the number of records.
   */
  assertRecords(node: Node): number {
    const records = this.reported("record");
    const words = new Uint32Array(Deno.readFileSync(node.disk).buffer);
    assert.deepEqual(records.filter((each, index) => each <= (records[index - 1] ?? 0)), []);
    assert.deepEqual(records.filter((each) => words[128 * each + 127] !== each), []);
    return records.length;
  }
}
