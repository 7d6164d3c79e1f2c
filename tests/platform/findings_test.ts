/** The checks of `check --host` for settings that the test machine cannot have. */
import assert from "node:assert/strict";
import { blockedPorts } from "../../src/admin/host_checks/platform/firewalld.ts";
import {
  containerWarnings,
  platformWarnings,
} from "../../src/admin/host_checks/platform/platform.ts";
import { parseConfig } from "../../src/config/parse.ts";

function configWith(deadtime = "1s", type = "ext4", more = "") {
  const { config, problems } = parseConfig(
    `cluster = { name = "c", deadtime = "${deadtime}" }
    nodes.a.links = ["udp://127.0.0.1:6940"]
    nodes.b.links = ["udp://127.0.0.2:6940"]
    nodes.w = { links = ["udp://127.0.0.3:6940"], witness = true }
    groups.db.resources = ["volume:data", { kind = "mount", path = "/srv/db", type = "${type}" },
      ${more} "systemd:mysql", "ip:192.0.2.3/24"]
    [volumes.data]
    size = "1GiB"
    replicas.a = { disk = "/dev/vdb", address = "127.0.0.1:6941" }
    replicas.b = { disk = "/dev/vdb", address = "127.0.0.2:6941" }`,
    "bascule.toml",
  );
  return config ?? assert.fail(JSON.stringify(problems));
}

/** `texts` has the content of each file, and the output of each command, or of its last word. */
async function warnings(texts: Record<string, string>, node = "a", config = configWith()) {
  const all: typeof texts = { "/proc/filesystems": "nodev\tproc\n\text4\n", ...texts };
  const read = (key: string) => all[key] ?? "";
  const query = (...words: string[]) =>
    Promise.resolve(all[words.join(" ")] ?? read(words.at(-1)!));
  const local = config.nodes.find(({ name }) => name === node)!;
  return (await platformWarnings(config, local, { read, query })).join("\n");
}

Deno.test("a disabled io_uring is reported on data nodes only", async () => {
  const setting = (value: number) => ({ "/proc/sys/kernel/io_uring_disabled": `${value}\n` });
  assert.match(await warnings(setting(2)), /use epoll.*io_uring_disabled = 1/);
  assert.equal(await warnings(setting(1)) + await warnings(setting(2), "w"), "");
  const on = (release: string) =>
    warnings({ ...setting(2), "/proc/sys/kernel/osrelease": release });
  assert.match(await on("5.14.0-665.el9.x86_64"), /Technology Preview/);
  assert.doesNotMatch(await on("6.8.0-31-generic"), /RHEL/);
});

Deno.test("a file system that the kernel neither has nor can load is reported", async () => {
  const found = (texts = {}, node = "a") => warnings(texts, node, configWith("1s", "btrfs"));
  assert.match(await found(), /the kernel of a has no btrfs module/);
  assert.equal(await found({ btrfs: "insmod /lib/modules/btrfs.ko\n" }), "");
  assert.equal(await found({ "/proc/filesystems": "\tbtrfs\n" }) + await found({}, "w"), "");
});

const wouldRelabel = (path: string) =>
  `Would relabel ${path} from system_u:object_r:unlabeled_t:s0 to system_u:object_r:var_t:s0\n`;

Deno.test("wrong SELinux labels are reported while the policy is enforced", async () => {
  const labels = {
    "/usr/bin/bascule": "system_u:object_r:bin_t:s0",
    "/usr/local/bin/bascule": "unconfined_u:object_r:admin_home_t:s0",
    "/srv/db": "system_u:object_r:unlabeled_t:s0",
    "restorecon -n -v /srv/db": wouldRelabel("/srv/db"),
  };
  assert.deepEqual(
    (await warnings({ ...labels, "/sys/fs/selinux/enforce": "1" })).match(/restorecon[^"]*/g),
    ["restorecon /usr/local/bin/bascule", "restorecon -R /srv/db"],
  );
  assert.equal(await warnings({ ...labels, "/sys/fs/selinux/enforce": "0" }), "");
});

const UNLABELLED = {
  "/sys/fs/selinux/enforce": "1",
  "restorecon -n -v /srv/db": "Warning no default label for /srv/db\n",
  "/srv/db": "system_u:object_r:unlabeled_t:s0",
};

// Breaks when the remedy is a command that changes nothing.
Deno.test("a path without a default SELinux label needs a rule before restorecon", async () => {
  assert.deepEqual((await warnings(UNLABELLED)).match(/"[^"]*"/g), [
    `"semanage fcontext -a -t TYPE '/srv/db(/.*)?'"`,
    '"restorecon -R /srv/db"',
  ]);
});

// Breaks when the remedy would replace the labels of a service's data with those of the volume's path.
Deno.test("the source of a bind mount is not relabelled", async () => {
  const bind = '{ kind = "mount", path = "/var/lib/mysql", bind = "/srv/db/mysql" },';
  const config = configWith("1s", "ext4", bind);
  assert.equal(await warnings(UNLABELLED, "a", config), "");
  const defined = { ...UNLABELLED, "restorecon -n -v /srv/db": wouldRelabel("/srv/db") };
  assert.match(
    await warnings(defined, "a", config),
    /"restorecon -R -e \/srv\/db\/mysql \/srv\/db"/,
  );
});

Deno.test("an enforced AppArmor profile must list the group's mount point", async () => {
  const found = (local: string, mode = "enforce") =>
    warnings({
      "/sys/kernel/security/apparmor/profiles": `man (enforce)\n/usr/sbin/mysqld (${mode})\n`,
      "mysql.service": "ExecStart={ path=/usr/sbin/mysqld ; argv[]=/usr/sbin/mysqld }",
      "/etc/apparmor.d/usr.sbin.mysqld": "/usr/sbin/mysqld {\n  /var/lib/mysql/** rwk,\n}",
      "/etc/apparmor.d/local/usr.sbin.mysqld": local,
    });
  const [, fix] = /add "(.*?)"/.exec(await found("# /srv/db/** rwk,\n/srv/db2/** r,"))!;
  assert.equal(await found(fix!) + await found("/srv/** rw,") + await found("", "complain"), "");
});

Deno.test("a container needs a lease that is longer than the shortest address lifetime", () => {
  const found = (config = configWith()) => containerWarnings(config, config.groups).join();
  const [, advised] = /Set deadtime = "(.*)"/.exec(found())!;
  assert.equal(found(configWith(advised)), "");
});

// Breaks when a port that may be open is reported, which would make `bascule apply` refuse.
Deno.test("firewalld is reported only for ports that are certainly blocked", async () => {
  const found = async (now: string, saved = now) => {
    const answers: Record<string, string> = {
      "--get-default-zone": "public\n",
      "--list-all-zones": `public (default, active)\n  ${now}\n`,
      "--permanent --list-all-zones": `public (default)\n  ${saved}\n`,
      "--info-service=ssh": "ssh\n  ports: 22/tcp\n",
      "--info-service=all": "all\n  ports: \n  includes: ssh ha\n",
      "--info-service=ha": "ha\n  ports: 6941/tcp\n",
    };
    const ask = (_: string, ...args: string[]) => Promise.resolve(answers[args.join(" ")] ?? "");
    const need = { key: "k", protocol: "tcp", port: 6941, on: "eth0", from: "192.0.2.2" } as const;
    return (await blockedPorts([need], "a", ask)).join();
  };
  const rule = (text: string) => `rich rules:\n\trule family="ipv4" ${text} accept`;
  const trusted = (binding: string) => `ports:\ntrusted\n  target: ACCEPT\n  ${binding}`;
  const open = [
    "ports: 6900-6941/tcp",
    "services: all",
    rule('source address="192.0.2.0/24"'),
    rule('source ipset="peers" service name="ha"'),
    trusted("sources: ipset:peers"),
    trusted("interfaces: eth+"),
  ];
  for (const zones of open) assert.equal(await found(zones), "", zones);
  const closed = [
    "services: ssh",
    "ports: 6941/udp 6942/tcp",
    rule('source address="192.0.2.7"'),
    rule('protocol value="vrrp"'),
    trusted("sources: 198.51.100.0/24"),
    trusted("interfaces: eth1"),
  ];
  for (const zones of closed) assert.match(await found(zones), /blocks .*--zone=public/, zones);
  assert.match(await found("ports: 6941/tcp", "ports:"), /after its next reload/);
  assert.equal(await found(trusted("interfaces: eth0"), trusted("interfaces:")), "");
});
