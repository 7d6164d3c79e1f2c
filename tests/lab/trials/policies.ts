/**
 * The quick start and the guide for any service, on Debian 13 systems that enforce a security
 * policy. `guest/apparmor.sh` and `guest/selinux.sh` describe these systems.
 */
import assert from "node:assert/strict";
import { mustRun, type Site } from "../../guides/runner.ts";
import { DEBIAN } from "../debian.ts";
import type { Guest } from "../guest.ts";
import type { Policy } from "../installed_image.ts";
import type { Lab } from "../lab.ts";
import type { Trial } from "../trial.ts";
import { anyServiceOn, rehearsesOnPassiveNode } from "./guides.ts";
import { installationOn } from "./installation.ts";

/** Debian has no profile for either service, so these are what an administrator would write. */
const PROFILES = {
  nginx: `/etc/nginx/** r, /srv/{,**} r, /usr/{lib,share}/nginx/** mr, /run/nginx.pid* rw,
    /var/{lib,log}/nginx/** rw, capability chown dac_override setgid setuid net_bind_service,`,
  mariadbd: `/etc/{mysql/**,hosts.*} r, /usr/share/mariadb/** r, /usr/lib/mysql/plugin/{,*} mr,
    /{proc,sys}/** r, /run/{mysqld/*,systemd/notify} rw, /tmp/{,**} rwk,
    include if exists <local/usr.sbin.mariadbd>`,
};

/** Removes the server and its data, and offers its package in a local repository. */
const WITHOUT_MARIADB = `DEBIAN_FRONTEND=noninteractive dpkg --purge mariadb-server
rm -rf /var/lib/mysql /etc/mysql/mariadb.conf.d/99-lab.cnf
cd /var/cache; file=server.deb; mv mariadb-server_*.deb $file
{ dpkg-deb --field $file; stat --printf 'Filename: ./%n\nSize: %s\n' $file
  echo "SHA256: $(sha256sum <$file | cut -c -64)"; } >Packages
echo 'deb [trusted=yes] file:/var/cache ./' >/etc/apt/sources.list
apt-get -qq update`;

/** What the `semanage` command in the prerequisites of the quick start does. */
const DOCUMENT_ROOT = `set -e
echo /srv /var/www >/etc/selinux/default/contexts/files/file_contexts.subs
restorecon /srv; stat -c %C /srv | grep httpd_sys_content_t`;

/**
 * Sets a boolean at every boot. Debian's policy needs it for the bind mounts in /etc/fstab of a released
 * node. The cluster's own mounts must work without it.
 */
const MOUNT_ANYWHERE = `cat >/etc/systemd/system/lab-mounts.service <<'UNIT'
[Unit]
DefaultDependencies=no
Before=local-fs-pre.target
Wants=local-fs-pre.target

[Service]
Type=oneshot
WorkingDirectory=/sys/fs/selinux
ExecStart=bash -ec 'echo 1 >booleans/allow_mount_anyfile; echo 1 >commit_pending_bools'

[Install]
WantedBy=sysinit.target
UNIT
systemctl enable lab-mounts.service`;

async function confine(guest: Guest, program: keyof typeof PROFILES): Promise<void> {
  const file = `usr.sbin.${program}`;
  await guest.write(
    `/etc/apparmor.d/${file}`,
    `include <tunables/global>
    profile ${program} /usr/sbin/${program} flags=(attach_disconnected) {
      include <abstractions/base>
      include <abstractions/nameservice>
      ${PROFILES[program]}
    }\n`,
  );
  await guest.must(`apparmor_parser --replace /etc/apparmor.d/${file}`);
}

/** Opens the ports that the manual names, and checks that the guests are what they should be. */
async function openPorts(lab: Lab, service: number): Promise<void> {
  const ports = ["6940/udp", "6941/tcp", `${service}/tcp`].map((it) => `--add-port=${it}`).join(
    " ",
  );
  await lab.everywhere(`set -e; systemctl is-system-running --wait || systemctl --failed
    [ "$(getenforce)" = Enforcing ]; [ "$(sysctl -n kernel.io_uring_disabled)" = 2 ]
    firewall-cmd ${ports}; firewall-cmd --permanent ${ports}; iptables -S INPUT | grep REJECT`);
  for (const guest of [lab.a, lab.b]) {
    assert.equal(await guest.must("blockdev --getss /dev/vdc"), "4096\n");
  }
}

const contextOf = (unit: string) => `cat /proc/$(systemctl show -P MainPID ${unit})/attr/current`;

/** Breaks when the policy would not apply to a service that the cluster has started. */
async function servesConfined(lab: Lab, context: RegExp): Promise<void> {
  assert.match(await (await lab.owner()).must(contextOf("nginx")), context);
  for (const guest of [lab.a, lab.b]) await guest.must("bascule check --host");
}

/**
 * Breaks when the copy loses its labels, when the policy keeps a rehearsal from running, or when that
 * passes although the policy does not apply to it.
 */
async function keepsLabels(site: Site): Promise<void> {
  assert.match(await mustRun(site, "node2", contextOf("mariadb")), /:mysqld_t:/);
  assert.match(await mustRun(site, "node2", "stat -c %C /var/lib/mysql/ibdata1"), /:mysqld_db_t:/);
  const { stdout, stderr } = await site.run("node1", "bascule rehearse db");
  assert.match(stdout + stderr, /incomplete[^]*SELinux policy/);
  await usesOwnTools(site);
  await mustRun(site, "node2", MOUNT_ANYWHERE);
}

const BACKUP =
  `printf '[volumes.db.backup]\\nto = "/var/tmp/backups"\\n' >>/etc/bascule/bascule.toml
bascule apply --yes`;

/** Breaks when the policy refuses the label of a device's socket, or confines a restore test. */
async function usesOwnTools(site: Site): Promise<void> {
  const sockets = "stat -L -c '%F %C' /proc/$(systemctl show -P MainPID bascule)/fd/* || :";
  assert.match(await mustRun(site, "node2", sockets), /^socket .*:kernel_t:/m);
  await mustRun(site, "node2", "bascule snapshot create db one");
  await mustRun(site, "node2", 'blkid -p "$(bascule snapshot attach db one)" | grep ext4');
  await mustRun(site, "node2", "bascule snapshot detach db one; bascule snapshot delete db one");
  for (const node of ["node1", "node2"]) await mustRun(site, node, "mkdir /var/tmp/backups");
  await mustRun(site, "node1", BACKUP);
  await mustRun(site, "node2", "bascule backup run db; bascule backup test db");
}

/** Breaks when the profile that only node1 had is not copied to node2, or not loaded there. */
async function keepsProfile(site: Site): Promise<void> {
  assert.match(await mustRun(site, "node2", contextOf("mariadb")), /^mariadbd \(enforce\)/);
  await rehearsesOnPassiveNode(site);
}

function under(
  policy: Policy,
  trial: Trial,
  before: (lab: Lab) => Promise<void>,
  after?: (lab: Lab) => Promise<void>,
): Trial {
  return {
    ...trial,
    name: `${policy}-${trial.name}`,
    plan: { ...trial.plan, policy },
    async play(lab, round) {
      await before(lab);
      const figures = await trial.play(lab, round);
      await after?.(lab);
      return figures;
    },
  };
}

/** The trials, which always run Debian 13. */
export const POLICIES: readonly Trial[] = [
  under("apparmor", installationOn(DEBIAN[13]), async (lab) => {
    for (const guest of [lab.a, lab.b]) await confine(guest, "nginx");
  }, (lab) => servesConfined(lab, /^nginx \(enforce\)/)),
  under("apparmor", anyServiceOn(DEBIAN[13], keepsProfile, WITHOUT_MARIADB), async (lab) => {
    await lab.a.write("/etc/apparmor.d/local/usr.sbin.mariadbd", "/var/lib/mysql/{,**} rwk,\n");
    await confine(lab.a, "mariadbd");
  }),
  under(
    "selinux",
    installationOn(DEBIAN[13]),
    async (lab) => {
      await openPorts(lab, 80);
      await lab.everywhere(DOCUMENT_ROOT);
    },
    (lab) => servesConfined(lab, /:httpd_t:/),
  ),
  under(
    "selinux",
    anyServiceOn(DEBIAN[13], keepsLabels, WITHOUT_MARIADB),
    (lab) => openPorts(lab, 3306),
  ),
];
