/** `bascule apply` on hardened hosts, and on hosts without systemd. */
import assert from "node:assert/strict";
import { homedir } from "node:os";
import { long } from "../../long.ts";
import { sh } from "../../shell.ts";
import { ADD_CLIENT, HARMLESS, siteTest, stepsOf, UNINSTALL } from "./site.ts";

const SUDOER = `echo 'admin:*:4000:4000::/var/admin:/bin/bash' >>/etc/passwd
mkdir -p /var/admin /var/tmp /etc/pam.d
cp -r /var/root/.ssh /var/admin; rm /var/root/.ssh/authorized_keys
echo 'printf Welcome; umask 077' >/var/admin/.bashrc; chown -R admin /var/admin
printf '%s required pam_permit.so\\n' auth account session >/etc/pam.d/sudo
printf 'Defaults use_pty,!fqdn,secure_path=/usr/bin\\nadmin ALL=(ALL) ALL\\n' >/etc/sudoers
mount -t tmpfs -o noexec empty /var/tmp`;
/** The line that cloud-init puts before root's keys, without its pause. */
const CLOUD_IMAGE = String
  .raw`{ printf %s 'command="echo Please login as the user admin.;echo;exit 142" '
cat /var/admin/.ssh/authorized_keys; } >/var/root/.ssh/authorized_keys`;
/** systemd still runs sshd, but bascule no longer detects it. */
const WITHOUT_SYSTEMD = `${UNINSTALL}; rm -r /run/systemd/system`;
const REMOVE_CLIENT = "/^\\[nodes.client/,$d";

siteTest(
  "apply works through sudo, with a login message and a noexec /var/tmp",
  async (admin) => {
    await admin.sh("witness", UNINSTALL);
    await admin.init();
    for (const host of ["node2", "witness"]) await admin.sh(host, SUDOER);
    await admin.refuses(/cannot log in with ssh/, "--yes --sudo");
    await admin.sh("node2", CLOUD_IMAGE);
    await admin.refuses(/node2: .*Please login as the user admin.*\n.*add --sudo/);
    await admin.sh("node1", "echo User admin >~/.ssh/config");
    await admin.refuses(/node2: .*Add --sudo\nwitness: .*Add --sudo/);
    await admin.refuses(/node2: sudo: a password is required/, "--yes --sudo");
    for (const host of ["node2", "witness"]) {
      await admin.sh(host, "sed -i 's/ALL$/NOPASSWD:&/' /etc/sudoers");
    }
    await admin.apply("applied", "--yes --sudo");
    assert.equal(
      await admin.sh(
        "witness",
        "stat -c %U%a /etc/bascule/key /usr/local/bin/* /var/*/bascule.* || :",
      ),
      "bascule-witness600\nroot755\n",
    );
    // Breaks when a node that has no package is restarted by needrestart.
    await admin.sh(
      "witness",
      "grep override_rc /etc/needrestart/conf.d/bascule.conf; systemctl cat bascule-witness@a",
    );
    await admin.edit(HARMLESS);
    await admin.apply("applied", "--yes --sudo");
    // Breaks when a node refuses a draft to an ordinary user, who could apply it from any other machine.
    await admin.sh("node1", `${SUDOER}; sed -i 's/ALL$/NOPASSWD:&/' /etc/sudoers`);
    const printed = await admin.sh(
      "node2",
      `cd /var/admin; bascule config show >draft; chown admin draft
      setpriv --reuid admin --regid 4000 --clear-groups --reset-env bascule apply draft --sudo --json`,
    );
    assert.match(printed, /"outcome": "unchanged"/);
  },
  { programs: ["sudo", "setpriv"] },
);

long(siteTest)("apply waits for the administrator on a host with only BusyBox", async (admin) => {
  await admin.init();
  await admin.edit(ADD_CLIENT);
  await admin.sh("client", `${WITHOUT_SYSTEMD}; busybox --install -s /usr/local/bin`);
  const [result] = await Promise.all([
    admin.apply("applied"),
    admin.sh(
      "client",
      `until [ -e /var/lib/bascule/apply-pending.json ]; do sleep 0.2; done
        setsid bascule run >/var/log/bascule 2>&1 & echo $! >/run/pid`,
    ),
  ]);
  assert.ok(stepsOf(result).includes("client await-agent"));
  await admin.edit(REMOVE_CLIENT);
  assert.match((await admin.apply("failed")).error!, /agent on client .* Stop it yourself/);
  await admin.sh(
    "client",
    "read pid </run/pid; kill $pid; while kill -0 $pid; do sleep 0.2; done",
  );
  await admin.apply("applied");
}, { more: ["client"], programs: ["/usr/share/doc/busybox-static"] });

siteTest("apply installs, starts and retires an agent under OpenRC", async (admin) => {
  // OpenRC is only unpacked, because its package replaces the init scripts of this machine.
  // The machines have their own /tmp and /var.
  const root = Deno.makeTempDirSync({ dir: homedir(), prefix: ".bascule-openrc-" });
  try {
    await sh(
      root,
      "apt-get download openrc librc1 libeinfo1; for f in *.deb; do dpkg -x $f .; done",
    );
    await admin.sh(
      "client",
      `${WITHOUT_SYSTEMD}; cp -a ${root} /var/openrc; cd /var/openrc; mkdir -p {,usr/}{lib,sbin}
        for d in lib sbin; do mount -t overlay -o lowerdir=$d:usr/$d:/usr/$d overlay /usr/$d; done
        mkdir -p /etc/init.d /etc/runlevels/default /run/openrc; echo default >/run/openrc/softlevel
        for name in localmount net; do
          printf '#!/sbin/openrc-run\\nstart() { :; }\\n' | install /dev/fd/0 /etc/init.d/$name
        done
        ln -s /run /var/run; touch /etc/insserv.conf; rc-update --update`,
    );
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
  await admin.init();
  await admin.edit(ADD_CLIENT);
  await admin.apply("applied");
  await admin.sh("client", "rc-service bascule status; test -e /etc/runlevels/default/bascule");
  await admin.apply("unchanged", "", "client");
  await admin.edit(REMOVE_CLIENT);
  await admin.apply("applied");
  await admin.sh("client", "! rc-service bascule status && test ! -e /etc/runlevels/*/bascule");
}, { more: ["client"], programs: ["apt-get"] });
