/** An administrator starts a service on the passive node, through the start gate and around it. */
import assert from "node:assert/strict";
import { type Administrator, siteTest } from "./site.ts";

/** The service keeps its file open, as a database does. It needs a unit that is listed after it. */
const INSTALL = `mkdir -p /var/app /var/storage; cd /etc/systemd/system
echo packaged >/var/app/old; echo replicated >/var/storage/data
printf '[Unit]\\nDescription=App\\nWants=cache.service part.service\\nAfter=cache.service
[Service]\\nExecStartPre=systemctl is-active cache
ExecStart=/bin/sh -c "exec sleep 1d 3>>/var/app/data"' >app.service
printf '[Service]\\nExecStart=/bin/sleep 1d' >cache.service
printf '[Unit]\\nPartOf=app.service\\n[Service]\\nExecStart=/bin/sleep 1d' >part.service
printf '[Path]\\nPathExists=/var/wanted\\n[Install]\\nWantedBy=paths.target' >cache.path
systemctl daemon-reload; systemctl enable --now cache.path`;
const RESOURCES = 's|"systemd:app"|{ kind = "mount", path = "/var/app", bind = "/var/storage" }, ' +
  '&, "systemd:cache"|';
const SERVED = "cat /proc/$(systemctl show --value -p MainPID app)/fd/3";
const INTERFACE = "$(ip -o address show to 10.88.0.2 | cut -d ' ' -f 2)";
const GATES = "cd /etc/systemd/system; echo *.d/zz-bascule-gate.conf";

/** The command must succeed even if the start is skipped, because packages run it. */
async function starts(admin: Administrator, host: string, unit: string): Promise<boolean> {
  const script = `systemctl restart ${unit}; systemctl is-active ${unit} || :`;
  return await admin.sh(host, script) === "active\n";
}

function until(admin: Administrator, host: string, condition: string): Promise<string> {
  const script = `for i in $(seq 80); do if ${condition}; then exit; fi; sleep 0.5; done`;
  return admin.sh(host, `${script}; bascule status; false`);
}

const reports = (id: string) => `bascule status --json | grep -c '"${id}"'`;

async function throughTheGate(admin: Administrator): Promise<void> {
  for (const unit of ["app", "cache", "part"]) assert.ok(!await starts(admin, "node2", unit), unit);
  assert.match(await admin.sh("node2", "systemctl status app || :"), /App \(bascule allows a/);
  await admin.sh("node1", "systemctl is-active app cache part");

  await admin.sh("node1", "bascule maintenance on");
  await until(admin, "node2", "systemctl start cache; systemctl is-active cache");
  // Even then, the node that has the virtual IP address does not serve its local files.
  await admin.sh("node1", "systemctl stop app; umount /var/app");
  assert.ok(!await starts(admin, "node1", "app"));
  await admin.sh("node1", "mount -t ramfs wrong /var/app");
  assert.ok(!await starts(admin, "node1", "app"));
  await admin.sh("node1", "umount /var/app; mount --bind /var/storage /var/app");
  assert.ok(await starts(admin, "node1", "app"));
  await admin.sh("node1", "bascule maintenance off");
  await until(admin, "node2", "! systemctl is-active cache");
  assert.ok(!await starts(admin, "node2", "cache"));
  await until(admin, "node1", "bascule health");
}

async function pastTheGate(admin: Administrator): Promise<void> {
  // Breaks when a package upgrade opens a gate unnoticed, by adding an alternative condition.
  const condition = "sed -i '1a ConditionPathExists=|/etc' /etc/systemd/system/part.service";
  for (const host of ["node1", "node2"]) {
    await admin.sh(host, `${condition}; systemctl daemon-reload`);
  }
  await until(admin, "witness", reports("gate-missing:web:node2"));
  await admin.apply("applied");
  assert.ok(!await starts(admin, "node2", "part"));
  await until(admin, "node1", "bascule health");
}

async function aroundTheGate(admin: Administrator): Promise<void> {
  await admin.sh(
    "node2",
    "rm /etc/systemd/system/*.d/zz-bascule-gate.conf; systemctl daemon-reload; systemctl start app",
  );
  await admin.sh("node2", `ip address add 10.88.0.3/24 dev ${INTERFACE}`);
  await until(admin, "witness", reports("stray-copy:web:node2"));
  await until(admin, "witness", reports("gate-missing:web:node2"));
  for (const detail of ["app is running", "interface .* has the virtual"]) {
    await until(admin, "witness", `bascule status --json | grep -c '${detail}'`);
  }
  await admin.sh("node1", "bascule move web node2");
  assert.equal(await admin.sh("node2", SERVED), "replicated\n");
  assert.ok(!await starts(admin, "node1", "cache"));
  await until(admin, "witness", reports("hidden-files:web:node2"));
  assert.match(await admin.sh("witness", "bascule status || :"), /1 new or changed file: "data"/);
  const look = "unshare --mount sh -c 'umount --lazy /var/app; ls /var/app'; ls /var/app";
  assert.equal(await admin.sh("node2", look), "data\nold\ndata\n");
  await admin.sh("node1", "bascule cleanup web");
  await admin.apply("applied");
  await until(admin, "node1", "bascule health");
}

siteTest("a service that is started on the passive node never serves clients", async (admin) => {
  // Breaks when a switchover keeps a process that has opened the files underneath the mount.
  await admin.init();
  for (const host of ["node1", "node2"]) await admin.sh(host, INSTALL);
  await admin.edit(RESOURCES);
  await admin.refuses(/the source \/var\/storage is not on .*--allow-unreplicated/);
  await admin.apply("applied", "--yes --allow-unreplicated");
  await admin.apply("unchanged");
  // Breaks when a disabled path unit stays active, and keeps requesting a start that the gate skips.
  for (const host of ["node1", "node2"]) await admin.sh(host, "! systemctl is-active cache.path");
  await throughTheGate(admin);
  await pastTheGate(admin);
  await aroundTheGate(admin);

  await admin.edit('s/"systemd:app", //');
  await admin.apply("applied");
  for (const host of ["node1", "node2"]) {
    assert.equal(await admin.sh(host, GATES), "cache.service.d/zz-bascule-gate.conf\n");
  }
  assert.ok(await starts(admin, "node1", "part"));
  await admin.sh("node1", "systemctl stop bascule");
  assert.ok(!await starts(admin, "node1", "cache"));
  const permit = "/run/systemd/system/cache.service.d/zz-bascule.manual";
  await admin.sh("node1", `install -D /dev/null ${permit}`);
  assert.ok(await starts(admin, "node1", "cache"));
  await admin.sh("node1", `rm ${permit}; mount -t tmpfs uninstalled /usr/local/bin`);
  assert.ok(await starts(admin, "node1", "cache"));
});
