/** The how-to guides, step by step on fresh machines. The witness is also the client. */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { textOf } from "../../../tools/source_tree.ts";
import { type Change, follow, mustRun, type Site } from "../../guides/runner.ts";
import { guideText } from "../../guides/steps.ts";
import { startWebServers, withBmcs } from "../../guides/surroundings.ts";
import { becomes } from "../../soak/waiting.ts";
import type { Debian } from "../debian.ts";
import { followVmGuide, VM_HOST } from "./virtual_machines.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import type { Trial } from "../trial.ts";
import { followIpvsGuide } from "./ipvs.ts";
import { prepareSsh } from "./installation.ts";
import { SMALL_INNODB } from "./mariadb.ts";

/** The lab has other addresses, small disks, slow processors, and no initramfs of its own. */
const CHANGES: readonly Change[] = [
  [/192\.0\.2\.3\b/g, VIRTUAL_ADDRESS],
  [/(192\.0\.2|198\.51\.100)\.9\b/g, "$1.3"],
  ['"20GiB"', '"128MiB"'],
  [" 20G\n", " 128M\n"],
  ["--size 21G", "--size 136M"],
  ["--size 8G", "--size 48M"],
  ['keepalive = "500ms"', 'keepalive = "2s"\n   realtime = false'],
  ['deadtime = "3s"', 'deadtime = "30s"'],
  [/, health = /g, ', monitor_timeout = "2m", health = '],
  [/"systemd:([^"]+)"/g, '{ kind = "systemd", unit = "$1", monitor_timeout = "2m" }'],
  [
    'kind = "command",',
    'kind = "command", start_timeout = "4m", stop_timeout = "4m", monitor_timeout = "2m",',
  ],
  ["luksFormat", "luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000"],
  // The command gives up waiting after a minute. The next step checks that the group has moved.
  [/bascule move \w+ node1/g, "$& || true"],
  ["update-initramfs -u", "true"],
  // Only check that the packages are present. They are preinstalled, and guests can reach no
  // mirror.
  ["apt install", "dpkg-query --show"],
];
const PLAIN_DISK: readonly Change[] = [["/dev/vg0/data", "/dev/vdc"]];

/** Lets udev name the data disk as the guide does. */
const UDEV = `mkdir -p /etc/udev/rules.d
echo 'KERNEL=="ubdc|vdc", SYMLINK+="disk/by-partlabel/data"' >/etc/udev/rules.d/61-lab.rules
udevadm control --reload
udevadm trigger --subsystem-match=block
udevadm settle
modprobe -a dm-crypt xts`;

/** Enables and starts a service, as `apt install` does. The image has removed its links. */
const started = (name: string) =>
  `update-rc.d -f ${name} remove; update-rc.d ${name} defaults; systemctl enable --now ${name}`;

function siteOf(lab: Lab, deadtime = "30s"): Site {
  const relax = `sed -i -e '/^keepalive/c keepalive = "2s"\\nrealtime = false' ` +
    `-e '/^deadtime/c deadtime = "${deadtime}"' /etc/bascule/bascule.toml`;
  const guest = (host: string) => lab.guests.find(({ name }) => name === host) ?? lab.witness;
  return {
    prefix: "10.89",
    changes: CHANGES,
    patience: 400_000,
    run: (host, script) =>
      guest(host).run(script.startsWith("bascule init") ? `${script} && ${relax}` : script),
    connect: (host, connected, network) => lab.isolate(guest(host), !connected, network),
    async power(host, on) {
      if (on) return guest(host).powerOn();
      // Sync the files from the earlier steps. At a person's pace, they would have reached the disk
      // by now.
      await guest(host).must("sync -f /etc");
      await guest(host).powerCut();
    },
  };
}

/** `before` runs on both data nodes, ahead of the guide. */
function guide(
  debian: Debian,
  name: string,
  before: string,
  play: (site: Site, lab: Lab) => Promise<void>,
): Trial {
  return {
    name: `guide-${name}`,
    about: "every step of the guide works, including its failover test",
    plan: {
      ...PLAIN,
      sizeMiB: 128,
      installed: debian,
      fresh: true,
      unpackaged: true,
      memoryMiB: 1024,
    },
    async play(lab) {
      await prepareSsh(lab);
      const unit = textOf("config/bascule.service");
      for (const guest of lab.guests) {
        await guest.write("/etc/systemd/system/bascule.service", unit);
      }
      const site = siteOf(lab);
      await Promise.all(["node1", "node2"].map((host) => mustRun(site, host, before)));
      await play(site, lab);
    },
  };
}

/** Breaks when a client loses its lock in a failover: Linux then fails its writes with EIO. */
async function keepsLock(site: Site): Promise<void> {
  const writer = "exec 7<>/mnt/locked; flock 7; " +
    "while echo x | dd conv=fsync status=none >&7; do echo >>/run/written; sleep 1; done";
  const writes = `: >/run/written
    until [ $(wc -l </run/written) -ge 3 ]; do systemctl is-active writer; sleep 2; done`;
  await mustRun(site, "client", `systemd-run --unit writer bash -c '${writer}'\n${writes}`);
  await site.power("node1", false);
  await mustRun(site, "client", writes);
  assert.match(await mustRun(site, "node2", "cat /proc/fs/nfsd/clients/*/states"), /type: lock/);
}

/** Breaks when the filter lets LVM see the backing disk, or a stop leaves a mapped device. */
async function passiveNodeIsClean(site: Site): Promise<void> {
  assert.equal(await mustRun(site, "node2", "pvs --noheadings; ls /dev/mapper"), "control\n");
  const unfiltered = "pvs --noheadings --config 'devices { global_filter = [ \"a|.*|\" ] }'";
  assert.match(await mustRun(site, "node2", unfiltered), /shared/);
}

/** User-mode Linux has no nftables for IPv4. The lab has no registry, so it builds the image. */
const DOCKER_NODE = `update-alternatives --set iptables /usr/sbin/iptables-legacy
${started("docker")} || { journalctl -n 9 -t dockerd; false; }
mkdir -p /run/image/bin
cp /usr/bin/busybox /run/image/bin/
for name in sh sleep date test httpd; do ln -s busybox /run/image/bin/$name; done`;

/** Breaks when Docker applies "restart: always" at boot, even if the agent then stops the stack. */
async function staysDownAfterBoot(site: Site): Promise<void> {
  const signs = "docker ps -q; pgrep 'httpd|docker-init' || :; " +
    "journalctl -b -t systemd | grep 'docker-.*scope' || :";
  assert.equal(await mustRun(site, "node1", signs), "");
  assert.match(await mustRun(site, "node2", signs), /Started docker-/);
}

/** Breaks when systemd stops Docker or the containers before the agent has stopped the stack. */
async function shutsDownInOrder(site: Site): Promise<void> {
  const before = (unit: string) => mustRun(site, "node2", `systemctl show -p Before ${unit}`);
  assert.match(await before("'docker-*.scope'"), /before-bascule.target/);
  assert.match(await before("docker"), /engines-before-bascule.target/);
}

/** MariaDB shrinks its redo log when it starts. */
const SMALL_MARIADB = `printf '%s\\n' '[mysqld]' ${SMALL_INNODB} \\
  >/etc/mysql/mariadb.conf.d/99-lab.cnf
${started("mariadb")}`;

/** Breaks when a timer does not follow its group, or its job can run on the passive node. */
async function jobRunsOnActiveNode(site: Site): Promise<void> {
  const job = "systemctl start analyze.service; systemctl show -p ActiveState analyze.timer";
  // Without the start gate, the job would fail on node1, which has no server.
  assert.equal(await mustRun(site, "node1", job), "ActiveState=inactive\n");
  assert.equal(await mustRun(site, "node2", job), "ActiveState=active\n");
  const exit = "systemctl show -p ExecMainExitTimestampMonotonic analyze.service";
  assert.match(await mustRun(site, "node2", exit), /=[1-9]/);
}

/** A job that only node1 has, and that must follow the group. */
const JOB = `cd /etc/systemd/system
printf '[Service]\\nType=oneshot\\nExecStart=/usr/bin/mariadb-check --analyze app\\n' >analyze.service
printf '[Timer]\\nOnCalendar=daily\\n' >analyze.timer`;
const WITH_JOB: Change = ["bascule add mariadb", "bascule add mariadb analyze.timer"];

/** Breaks when the sandbox cannot mount the volume, or the start gate refuses the rehearsed units. */
export async function rehearsesOnPassiveNode(site: Site): Promise<void> {
  await mustRun(site, "node1", "bascule rehearse db");
  assert.equal(await mustRun(site, "node1", "pgrep mariadbd || :; losetup --all"), "");
}

/** Breaks when a released node boots without a bind mount, and the service finds no data. */
async function servesAfterRelease(site: Site): Promise<void> {
  // systemd waits for each device of fstab, and udev does not know the lab's name of this one.
  const disk = (await mustRun(site, "node2", "readlink -f /dev/vdc")).trim();
  const rule = `KERNEL=="${basename(disk)}", SYMLINK+="vdc"`;
  await mustRun(
    site,
    "node2",
    `cd /etc/udev; mkdir -p rules.d; echo '${rule}' >rules.d/61-lab.rules`,
  );
  await mustRun(site, "node1", "bascule apply --yes --release node2");
  await site.power("node2", false);
  await site.power("node2", true);
  const read = `mariadb -h ${VIRTUAL_ADDRESS} -u app -pchange-me app -e "SELECT state FROM test"`;
  const hasRow = async () => (await site.run("client", read)).stdout.includes("committed");
  assert.ok(await becomes(site.patience, hasRow), "the released node does not serve the row");
  const source = await mustRun(site, "node2", "findmnt --nofsroot -no SOURCE /var/lib/mysql");
  assert.equal(source, `${disk}\n`);
  await mustRun(site, "node2", "! systemctl is-active bascule");
}

/** `onNode2` runs ahead of the guide, and `check` after its failover to node2. */
export const anyServiceOn = (debian: Debian, check = rehearsesOnPassiveNode, onNode2 = ""): Trial =>
  guide(debian, "any-service", SMALL_MARIADB, async (site) => {
    await mustRun(site, "node1", JOB);
    await mustRun(site, "node2", onNode2);
    await follow(site, guideText("any-service"), [...PLAIN_DISK, WITH_JOB]);
    await jobRunsOnActiveNode(site);
    await check(site);
    await servesAfterRelease(site);
  });

/** One trial for each procedure. */
export const guidesOn = (debian: Debian): Trial[] => [
  anyServiceOn(debian),
  guide(
    debian,
    "postgresql",
    started("postgresql"),
    (site) =>
      follow(site, guideText("postgresql"), [...PLAIN_DISK, [/\b15\b/g, `${debian.postgresql}`]]),
  ),
  guide(debian, "nfs", "systemctl enable --now nfs-server", async (site) => {
    await follow(site, guideText("nfs"), PLAIN_DISK);
    await keepsLock(site);
  }),
  guide(
    debian,
    "active-active",
    started("nginx"),
    // Keep the deadtime moderate, because OCFS2's wait for a dead node grows with it.
    (_, lab) => follow(siteOf(lab, "15s"), guideText("active-active"), PLAIN_DISK),
  ),
  // This trial restarts an agent in place, and a guest needs a long lease for that.
  guide(
    debian,
    "virtual-machines",
    VM_HOST,
    (_, lab) => followVmGuide(siteOf(lab, "45s"), lab, PLAIN_DISK),
  ),
  guide(debian, "compose", DOCKER_NODE, async (site) => {
    await follow(site, guideText("compose"), [
      ...PLAIN_DISK,
      ["docker pull", "tar -c -C /run/image . | docker import -"],
      ["interval: 2s", "interval: 20s"],
      ['engine = "docker"', '$&, monitor_interval = "30s", monitor_timeout = "2m"'],
    ]);
    await staysDownAfterBoot(site);
    await shutsDownInOrder(site);
  }),
  guide(debian, "haproxy", started("haproxy"), async (site) => {
    await startWebServers(site);
    await follow(site, guideText("haproxy"));
  }),
  ...(["nat", "direct"] as const).map((method) =>
    guide(
      debian,
      `ipvs-${method}`,
      "systemctl add-wants --no-reload multi-user.target keepalived",
      (site) => followIpvsGuide(site, method),
    )
  ),
  guide(
    debian,
    "two-nodes",
    "true",
    (site) => withBmcs(site, () => follow(site, guideText("two-nodes"), PLAIN_DISK)),
  ),
  guide(
    debian,
    "lvm-luks-below",
    UDEV,
    (site) => follow(site, guideText("lvm-luks", "Below the volume")),
  ),
  guide(debian, "lvm-luks-on-top", UDEV, async (site) => {
    await follow(site, guideText("lvm-luks", "On top of the volume"));
    await passiveNodeIsClean(site);
  }),
];
