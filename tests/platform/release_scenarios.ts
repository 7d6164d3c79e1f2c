/** A server whose operating system has been handed the mounts and services of a cluster. */
import assert from "node:assert/strict";
import { handOver } from "../../src/admin/apply/host/plain_system.ts";
import { configOf } from "../config/sample.ts";
import { attempt, play, shell } from "./site.ts";

/** All machines share the kernel's loop devices, so the path must be unique. */
const DISK = `/run/${crypto.randomUUID()}.img`;
const CONFIG = `cluster.name = "web"
nodes.a.links = ["udp://10.88.0.1:6940"]
nodes.b.links = ["udp://10.88.0.2:6940"]
nodes.w = { links = ["udp://10.88.0.3:6940"], witness = true }
groups.db.resources = ["systemd:early", "volume:data",
  { kind = "mount", path = "/srv/data", type = "ext4" },
  { kind = "mount", path = "/srv/bound 100%", bind = "/srv/data/lost+found" }, "systemd:db"]
groups.front = { after = ["db"], resources = ["systemd:front"] }
groups.other.resources = ["systemd:other"]
[volumes.data]
size = "8MiB"
replicas.a = { disk = "${DISK}", address = "10.88.0.1:6941" }
replicas.b = { disk = "${DISK}", address = "10.88.0.2:6941" }`;
const SERVICES = ["early", "db", "db-part", "front", "other"];

/** Restores the parts of systemd that turn /etc/fstab into a boot, and installs the services. */
async function prepare(): Promise<void> {
  await shell(`mknod /dev/loop-control c 10 237
    for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done
    mkdir -p /run/below /srv/data "/srv/bound 100%"; mount --bind / /run/below; : >/etc/fstab
    cd /usr/lib/systemd; cp /run/below$PWD/system-generators/systemd-fstab-generator system-generators
    cp /run/below$PWD/system/local-fs.target system
    cd /etc/systemd/system
    for name in ${SERVICES.join(" ")}; do
      printf '[Service]\\nExecStart=/bin/sleep 1d\\n[Install]\\nWantedBy=multi-user.target\\n' >$name.service
    done
    printf '[Unit]\\nPartOf=db.service\\n' >>db-part.service
    printf '[Unit]\\nWants=db-part.service\\n' >>db.service
    systemctl daemon-reload; mkfs.ext4 -q ${DISK} 8M`);
}

/** Returns the services that run afterwards. A failure of local-fs.target means emergency mode. */
async function boot(): Promise<string[]> {
  await shell(`systemctl stop ${SERVICES.join(" ")} multi-user.target local-fs.target
    umount -q "/srv/bound 100%" /srv/data || :
    systemctl daemon-reload; systemctl reset-failed; systemctl start local-fs.target
    systemctl start multi-user.target
    until [ -z "$(systemctl list-jobs --no-legend)" ]; do sleep 0.1; done`);
  const states = (await shell(`systemctl is-active ${SERVICES.join(" ")} || :`)).split("\n");
  return SERVICES.filter((_, index) => states[index] === "active");
}

async function missingDisk(): Promise<void> {
  await prepare();
  const config = configOf(CONFIG);
  const ids = config.groups.flatMap(({ resources }) => resources.map(({ id }) => id));
  for (const id of [...ids, ...ids]) await handOver(config, "a", id);
  assert.equal(await shell("grep -c /srv /etc/fstab"), "2\n");
  // RHEL 8's systemd would ignore options such as x-systemd.required-by.
  assert.doesNotMatch(await shell("cat /etc/fstab"), /x-systemd/);
  await shell(`mv ${DISK} /run/away`);
  assert.deepEqual(await boot(), ["early", "other"]);
  assert.match(await attempt("systemctl start db"), /dependency/);
  await shell(`mv /run/away ${DISK}`);
  assert.deepEqual(await boot(), SERVICES);
  await shell("findmnt /srv/data; findmnt '/srv/bound 100%'");
  assert.match(await shell("systemctl show -p Requires db"), /srv-bound/);
}

await play({ missingDisk });
