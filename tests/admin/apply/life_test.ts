/** The rare jobs in the life of a cluster take one edit and one command. The lab covers mounts. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import {
  type Administrator,
  FILE,
  HARMLESS,
  interruptedBy,
  setUp,
  siteTest,
  stepsOf,
  UNINSTALL,
  WAL,
} from "./site.ts";

const ONE_NETWORK = 's/, "udp:..10.88.1[^"]*"//';
const EXPORT = "nbd+unix:///data?socket=/run/bascule/data.sock";
const CARRIER_SETTING = "/etc/NetworkManager/conf.d/00-bascule-web.conf";
/** The long tests in tests/platform use the real program. */
const IMITATE_NETWORK_MANAGER = `mkdir -p /run/NetworkManager/devices
printf '#!/bin/sh\\n[ "$2" != reload ] || touch /run/reloaded' >/usr/local/bin/nmcli; chmod +x /usr/local/bin/nmcli`;
const holders = async (admin: Administrator) =>
  await Promise.all(
    ["node1", "node2"].map(async (host) =>
      await admin.sh(host, "ip -o address show to 10.88.0.3") !== ""
    ),
  );

long(siteTest)("the only network is renumbered, also after an interruption", async (admin) => {
  await admin.init();
  await admin.edit(ONE_NETWORK);
  await admin.apply("applied");
  const pids = await admin.pids();
  await admin.edit("/^links/s/88.0/88.1/");
  const edited = await admin.sh("node1", `cat ${FILE}`);
  await admin.killAt("push");
  await admin.edit(HARMLESS);
  await admin.refuses(/intermediate configuration/);
  await admin.edit("/^failure_timeout/d");
  await admin.killAt("verify");
  await admin.sh(
    "witness",
    "until bascule status --json | grep config-intermediate; do sleep 0.2; done",
  );
  await admin.apply("applied", "--yes", "node2");
  assert.equal(await admin.sh("node1", `cat ${FILE}`), edited);
  await admin.edit("s/1.2:6940/1.2:6950/");
  await admin.apply("applied");
  await admin.apply("applied", "--yes --revision 1");
  assert.equal(await admin.sh("node2", "ss -Hlnu | awk '{ print $4 }'"), "10.88.0.2:6940\n");
  assert.equal(await admin.pids(), pids);
});

siteTest(
  "both replicas move to larger disks, and one node finally keeps the data",
  async (admin) => {
    await admin.sh("node1", IMITATE_NETWORK_MANAGER);
    await setUp(admin);
    await admin.sh("node1", `grep ^ignore-carrier=yes ${CARRIER_SETTING}; test -e /run/reloaded`);
    await admin.sh("node2", `test ! -e ${CARRIER_SETTING}`);
    await admin.sh("node1", `qemu-io -f raw -c 'write -P 7 0 8M' '${EXPORT}'`);
    await admin.edit("s/data.img/large.img/; s/8MiB/16MiB/");
    await admin.killAt("push");
    // The push may or may not have been sent. Once it has, node2 still has to open its new disk.
    await admin.sh("node1", "bascule config push || :");
    assert.ok(stepsOf(await admin.apply("applied")).includes("node1 switch-over"));
    await admin.apply("unchanged", "--revision 1");

    await admin.sh("node1", "systemctl stop bascule");
    await admin.sh("node2", `qemu-io -f raw -c 'write -P 9 8M 8M' '${EXPORT}'`);
    await admin.refuses(/replica on node1 is not known to be up to date/, "--yes --release node1");
    await admin.apply("applied");
    await admin.refuses(/data will have no export/, "--yes --release node1");
    // The unit refuses to start outside the cluster, so the first release fails near its end.
    const dropIn = "/etc/systemd/system/app.service.d/once.conf";
    await admin.sh(
      "node1",
      `printf '[Service]\\nExecStartPre=systemctl is-enabled bascule' >${dropIn}; systemctl daemon-reload`,
    );
    await admin.apply("failed", "--yes --ignore-checks --release node1");
    await admin.refuses(/left the newest data on node1/, "--yes --ignore-checks --release node2");
    await admin.sh("node1", `rm ${dropIn}; systemctl daemon-reload`);
    await admin.apply("applied", "--yes --ignore-checks --release node1");
    await admin.sh("node1", `test ! -e ${CARRIER_SETTING}`);
    for (const on of [false, true]) {
      for (const host of ["node1", "node2"]) {
        await admin.site.power(host, on);
      }
    }
    await admin.sh(
      "node1",
      "systemctl start multi-user.target; qemu-io -f raw -c 'read -P 7 0 8M' -c 'read -P 9 8M 8M' /var/large.img",
    );
    assert.match(await admin.pids(), /^[1-9]\d* 0$/);
    assert.deepEqual(await holders(admin), [true, false]);
    // The stale copy on node2 must not count as a replica if the cluster is set up again.
    await admin.refuses(/both hold data/, `--yes ${FILE}.released`);
  },
  { programs: ["qemu-io"] },
);

long(siteTest)(
  "a resource moves to another group, and returns if that group fails",
  async (admin) => {
    const pids = await setUp(admin);
    const move = (first: string) =>
      admin.edit(
        `/"ip:/d; $a [groups.front]\\nnodes = ["node2"]\\nresources = [${first}"ip:10.88.0.3/24"]`,
      );
    await move('"systemd:broken", ');
    await admin.apply("restored");
    assert.deepEqual(await holders(admin), [true, false]);
    await move("");
    assert.deepEqual(interruptedBy(await admin.apply("applied")), ["ip:10.88.0.3/24"]);
    assert.deepEqual(await holders(admin), [false, true]);
    assert.equal(await admin.pids(), pids);
  },
);

long(siteTest)(
  "a renamed group stays stopped, and its former name does not stop it later",
  async (admin) => {
    await setUp(admin);
    await admin.sh("node1", "bascule stop web");
    await admin.edit("s/groups.web/groups.shop/");
    assert.equal((await admin.apply("applied")).outlook[0]!.node, null);
    for (const host of ["node1", "node2"]) {
      await admin.sh(
        host,
        "! grep 'shop: systemd:app started' /var/log/bascule",
      );
    }
    await admin.sh("node1", "bascule start shop");
    await admin.apply("applied", "--yes --revision 1");
    assert.notEqual(await admin.pids(), "0 0");
  },
);

siteTest("a lost site is rebuilt from the newest complete set of backups", async (admin) => {
  const backup = (name: string) =>
    `\\n[volumes.${name}.backup]\\nto = "ssh://root@10.88.0.9/var/vault"`;
  await admin.init();
  await admin.edit(WAL + backup("data") + backup("wal"));
  await admin.edit('s|\\(:\\(694[12]\\)"]*\\) }|\\1, store = "/var/\\2.store" }|');
  await admin.sh("witness", "mkdir /var/vault");
  await admin.refuses(/volumes.data.backup: without a key/, "--dry-run");
  await admin.edit('/^to = /a key_file = "none"');
  await admin.refuses(/has no backups/, "--yes --restore");
  await admin.apply("applied");
  for (const byte of [1, 2]) {
    await admin.sh(
      "node1",
      `qemu-io -f raw -c 'write -P ${byte} 0 8M' '${EXPORT}'; bascule backup run data --group`,
    );
  }
  await admin.sh("witness", "rm /var/vault/wal/backups/2");
  for (const host of ["witness", "node2", "node1"]) {
    await admin.sh(
      host,
      "systemctl disable --now bascule; rm -rf /var/{lib/bascule,data.img,wal,*.store}",
    );
  }
  // Breaks when the file of an earlier release cannot restore its unencrypted backups.
  await admin.edit('/^key_file = "none"/d');
  await admin.refuses(/backups of one moment/, "--yes --restore --empty wal");
  await admin.sh("node1", "bascule backup restore data 2 --to /var/data.img");
  await admin.refuses(/backups of one moment/, "--yes --restore --adopt data=node1");
  await admin.sh("node1", "rm /var/data.img");
  await admin.apply("applied", "--yes --restore");
  await admin.sh("node2", "qemu-io -rU -f raw -c 'read -P 1 0 8M' /var/data.img");
}, { programs: ["qemu-io"] });

siteTest("one command upgrades a cluster that the last release has set up", async (admin) => {
  const hosts = ["node1", "node2", "witness"];
  for (const host of hosts) await admin.sh(host, UNINSTALL);
  await Deno.copyFile(
    await releasedExecutable(),
    `${admin.site.rootOf!("node1")}/usr/local/bin/bascule`,
  );
  await admin.init();
  // A longer lease gives the new executable the time to start on a busy machine.
  await admin.edit('s/"5s"/"20s"/');
  await admin.apply("applied");
  // An upgrade must interrupt nothing, even without --no-drill.
  admin.declinesDrill = false;
  const pids = await admin.pids();
  await admin.sh("client", `ssh 10.88.0.1 cat ${FILE} >/var/draft`);
  // Breaks when this version cannot plan with the sessions of the last release.
  assert.deepEqual(interruptedBy(await admin.apply("applied", "--yes /var/draft", "client")), []);
  // That release has left the file readable for all users, which is the only change.
  for (const host of hosts) assert.match(await admin.sh(host, `stat -c %a ${FILE}`), /^6[04]0$/m);
  await admin.apply("unchanged", "--yes /var/draft", "client");
  assert.deepEqual(
    interruptedBy(await admin.apply("applied", "--yes --upgrade /var/draft", "client")),
    [],
  );
  assert.match(
    await admin.sh(
      "node1",
      "until bascule health >&2; do sleep 0.1; done; bascule status",
    ),
    /^OK: no problems$[^]*^web +node1 +running +untested$/m,
  );
  const expected = await admin.sh("client", "cksum </usr/local/bin/bascule");
  for (const host of hosts) {
    assert.equal(
      await admin.sh(host, "cksum </proc/$(systemctl show --value -p MainPID bascule)/exe"),
      expected,
    );
  }
  assert.equal(await admin.pids(), pids);
  await admin.apply("unchanged", "--upgrade /var/draft", "client");
  // Breaks when the witness keeps root, or when the last release cannot take its place again.
  assert.equal(await admin.agentUser("witness"), "bascule-witness");
  await admin.sh(
    "witness",
    "cd /usr/local/bin; mv .bascule.bascule-old bascule; systemctl restart bascule",
  );
  await admin.sh("witness", "timeout 60 sh -c 'until bascule health; do sleep 0.2; done'");
}, { more: ["client"], programs: ["tar", "xz"] });

// Breaks when the step before a rollback misses a node, or when a return needs the removed key.
long(siteTest)(
  "an open export needs a word in the file, but a return to it does not",
  async (admin) => {
    await admin.init();
    assert.match(
      await admin.sh("node1", "bascule apply --yes --no-drill"),
      /^OK: no problems\nThe cluster still lacks[^]*\[notify.channels.mail\][^]*\[volumes.data.backup\]/m,
    );
    await admin.edit('/^size/a export = { address = "tcp://127.0.0.1:10809" }');
    for (const options of ["--yes", "--dry-run"]) await admin.refuses(/anonymous = true/, options);
    const pushed = await admin.site.run("node1", "bascule config push --copy");
    assert.match(pushed.stderr, /nothing was changed:\n.*anonymous = true/);
    assert.doesNotMatch(await admin.sh("node2", `cat ${FILE}`), /^export/m);
    await admin.edit('s/10809" }/10809", anonymous = true }/');
    await admin.apply("applied");
    await admin.edit("s/, anonymous = true//");
    assert.deepEqual(interruptedBy(await admin.apply("applied")), []);
    for (const host of ["node2", "witness"]) {
      assert.doesNotMatch(await admin.sh(host, `grep ^export ${FILE}`), /anonymous/);
    }
    const [open] = (await admin.history()).map((line) => parseInt(line)).toSorted((a, b) => b - a);
    await admin.edit("/^export/d");
    assert.doesNotMatch(await admin.sh("node1", "bascule apply --yes"), /still lacks/);
    await admin.apply("applied", `--yes --revision ${open}`);
    await admin.sh("node2", `grep ^export ${FILE}`);
  },
);
