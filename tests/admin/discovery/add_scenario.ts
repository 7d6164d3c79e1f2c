/** Services with data in several places, run by add_test.ts beside a systemd of its own. */
import assert from "node:assert/strict";
import { homeChecks } from "../../../src/admin/host_checks/local_homes.ts";
import { parseConfig } from "../../../src/config/parse.ts";
import { bascule } from "../../cli/program.ts";
import { must } from "../../e2e/network.ts";
import { numberIn } from "../../resource/fixtures.ts";
import { systemctl, unit } from "../../resource/systemd_units.ts";

/** Keeps a file open for writing, and listens on a port that no other test can have. */
const SERVER = `import os, socket, sys, time
name, address, port, *paths = sys.argv[1:]
files = [open(path, "a") for path in paths]
server = socket.create_server((address, int(port)))
print(os.getpid(), file=open(f"/run/{name}.pid", "w"), flush=True)
time.sleep(1000)`;
function write(path: string, text: string): void {
  Deno.mkdirSync(path.replace(/\/[^/]*$/, ""), { recursive: true });
  Deno.writeTextFileSync(path, text);
}
async function start(name: string, words: string, ...more: string[]): Promise<void> {
  unit(`${name}.service`, [
    `ExecStart=/usr/bin/python3 -S /run/server.py ${name} ${words}`,
    // Otherwise the users of the machine that runs this test would cause a question.
    "CapabilityBoundingSet=~CAP_SETUID",
    ...more,
  ]);
  await systemctl("start", name);
  await numberIn(`/run/${name}.pid`);
}

const SHARE = '/srv/My "Share"';
write("/run/server.py", SERVER);
for (const path of ["/var/lib/shop/db/rows", "/var/log/shop/log", "/opt/shop/cart"]) {
  write(path, "");
}
Deno.mkdirSync(SHARE, { recursive: true });
write("/srv/uploads/a", "");
Deno.symlinkSync("/srv/uploads", "/var/uploads");
write("/srv/tables/a", "");
Deno.symlinkSync("/srv/tables", "/var/lib/shop/db/tablespace");
write("/srv/mounted/inner/a", "");
await must(["mount", "-t", "tmpfs", "inner", "/srv/mounted/inner"]);
write("/etc/shop.conf", "uploads = /var/uploads\ncache = 127.0.0.1:4003\n");
write("/etc/cron.d/shop", "0 3 * * * root find /srv/uploads -delete\n");
const files = "/var/lib/shop/db/rows /var/log/shop/log /opt/shop/cart";
await start("shop", `0.0.0.0 4001 ${files}`, "Environment=SETTINGS=/etc/shop.conf");
await start("indexer", "127.0.0.1 4002 /var/lib/shop/index");
await start("cache", "127.0.0.1 4003");

const FILE = "/etc/bascule/bascule.toml";
const NODES = [
  "--server",
  "a=127.0.0.1",
  "--server",
  "b=192.0.2.2",
  "--witness-node",
  "w=192.0.2.9",
];
const GROUP = ["--address", "192.0.2.3/24", "--disk", "/var/shop.img", "--size", "64MiB"];
const CHOICES = ["--local", "/opt/shop", "--data", SHARE];
const groupIn = (path: string) => parseConfig(Deno.readTextFileSync(path), path).config!.groups[0]!;

const created = await bascule("init", ...NODES);
assert.equal(created[0], 0, created[2]);
const original = `${Deno.readTextFileSync(FILE)}# A remark without a final line break`;
Deno.writeTextFileSync(FILE, original);
Deno.chmodSync(FILE, 0o640);

// Breaks when data are left out, or taken from another service, without a decision.
for (
  const [more, reason] of [
    [[], /\/opt\/shop may hold data, in \/opt\/shop\/cart: shop writes to it.*--local \/opt\/shop/],
    [
      ["--local", "/opt/shop", "--data", "/srv/mounted"],
      /\/var\/lib\/shop is also used by indexer.*\n\/srv\/mounted cannot move/,
    ],
  ] as const
) {
  const [code, , said] = await bascule("add", "shop", ...GROUP, ...more);
  assert.equal(code, 2, said);
  assert.match(said, reason);
  assert.equal(Deno.readTextFileSync(FILE), original);
}

const [code, shown, warned] = await bascule("add", "shop", "indexer", ...GROUP, ...CHOICES);
assert.equal(code, 0, warned);
assert.match(
  shown,
  /\/srv\/uploads +\/etc\/shop.conf names it\n[^]*\/var\/log\/shop +logs; the services write log\n/,
);
assert.doesNotMatch(shown, /sync/);
assert.match(warned, /The job in \/etc\/cron.d\/shop/);
assert.match(warned, /\/etc\/shop.conf refers to cache, which is not in the group/);
assert.ok(Deno.readTextFileSync(FILE).startsWith(original));
assert.equal(Deno.statSync(FILE).mode! & 0o777, 0o600);
const group = groupIn(FILE);
const bound = [SHARE, "/srv/tables", "/srv/uploads", "/var/lib/shop"].map((path) =>
  `mount:${path}`
);
const services = ["systemd:shop", "systemd:indexer", "ip:192.0.2.3/24"];
const idsOf = ({ resources }: typeof group) => resources.slice(2).map(({ id }) => id);
assert.deepEqual(idsOf(group), [...bound, ...services]);
// A temporary mount on /mnt must not cover the volume, and SELinux must not relabel its files.
assert.equal(group.resources[1]!.id, "mount:/media/bascule/shop");
assert.deepEqual(group.compare, ["/var/uploads"]);
assert.deepEqual([group.origin, group.prefer], ["a", ["a", "b"]]);
assert.match(JSON.stringify(group.endpoint), /tcp:\/\/192\.0\.2\.3:4001/);

const [, , unreachable] = await bascule("add", "cache", "--address", "192.0.2.4/24", "--dry-run");
assert.match(unreachable, /cache listens only on 127\.0\.0\.1:4003/);

// Breaks when a service that binds to each address of an interface starts without the virtual one.
await must(["ip", "address", "add", "192.0.2.77/32", "dev", "lo"]);
await start("leases", "192.0.2.77 4009");
const [, draft] = await bascule("add", "leases", "--address", "192.0.2.4/24", "--dry-run");
assert.match(draft, /"ip:192\.0\.2\.4\/24",\n.*"systemd:leases"/);

const MAIL = ["add", "cache", "--data", "/var/mail", "--disk", "/var/mail.img", "--size", "64MiB"];
const warningsOfMail = async () => (await bascule(...MAIL, "--dry-run"))[2];
write("/var/mail/maildir/new/1", "");
assert.doesNotMatch(await warningsOfMail(), /mbox/);
write("/var/mail/single", "From ");
assert.match(await warningsOfMail(), /\/var\/mail has mailboxes in the mbox format/);

const first = ["-c", "/etc/first/bascule.toml", "--service", "shop", "--service", "indexer"];
const initialized = await bascule("init", ...NODES, ...GROUP, ...CHOICES, ...first);
assert.equal(initialized[0], 0, initialized[2]);
assert.deepEqual(idsOf(groupIn(first[1]!)), idsOf(group));

const PORTAL = ["add", "portal", "--disk", "/var/portal.img", "--size", "64MiB", "--dry-run"];
async function addPortal(expected: number, ...options: string[]): Promise<string> {
  const [code, , said] = await bascule(...PORTAL, ...options);
  assert.equal(code, expected, said);
  return said;
}

// Breaks when an empty standard directory causes a question, or the advice ignores the existing groups.
await must(["mount", "--mkdir", "-t", "tmpfs", "empty", "/var/lib/misc"]);
write("/etc/portal.conf", "other = /var/lib/misc\nshop = 127.0.0.1:4001\n");
write("/var/lib/portal/rows", "");
const portal = "0.0.0.0 4004 /var/lib/portal/rows";
await start("portal", portal, "Environment=SETTINGS=/etc/portal.conf");
assert.match(await addPortal(0), /refers to shop, which belongs to the group shop.*together_with/);

// Breaks when a service would start empty on a host with another name.
const OWN = `/var/lib/portal/db/portal@${Deno.hostname()}`;
Deno.mkdirSync(OWN, { recursive: true });
assert.ok((await addPortal(2)).includes(`is part of ${OWN}.`));
await addPortal(0, "--ignore-host-name");
Deno.removeSync(OWN);

// Breaks when records are dismissed as logs because no process has them open.
write("/etc/portal.conf", "log = /var/log/portal/portal.log\n");
for (const name of ["portal.log", "billing/detail"]) write(`/var/log/portal/${name}`, "");
assert.match(await addPortal(2), /may hold data, in \/var\/log\/portal\/billing\/detail: /);
Deno.removeSync("/var/log/portal/billing/detail");

// Breaks when the uploads of users stay behind, or an administrator's keys move with them.
write("/etc/sudoers", "@includedir sudoers.d\n");
write("/etc/sudoers.d/local", "%operators ALL=(ALL) ALL\n");
write("/etc/ssh/ssh_config", "Host 192.0.2.2\nUser deploy\n");
const users = ["ann", "bob", "eve", "deploy"];
for (const name of users) write(`/home/${name}/.ssh/authorized_keys`, "");
const rows = users.map((name, n) => `${name}:x:${5000 + n}:100::/home/${name}:/bin/sh\n`);
write("/etc/passwd", `root:x:0:0::/root:/bin/sh\nportal:x:777:777::/:/bin/sh\n${rows.join("")}`);
Deno.writeTextFileSync("/etc/group", "operators:x:5000:eve\n", { append: true });
async function restartPortal(...settings: string[]): Promise<void> {
  await systemctl("stop", "portal");
  write("/run/portal.pid", "");
  for (const path of ["/run/portal.pid", "/var/lib/portal/rows"]) Deno.chownSync(path, 777, 777);
  await start("portal", portal, "Environment=SETTINGS=/etc/portal.conf", ...settings);
}
const PRIVILEGED = "CapabilityBoundingSet=~";
await restartPortal(PRIVILEGED);
const question = await addPortal(2);
assert.match(question, /may hold data: portal can act as any user/);
assert.deepEqual(users.filter((name) => question.includes(`--data /home/${name}`)), ["ann", "bob"]);
assert.match(
  await addPortal(2, "--data", "/home"),
  /\/home cannot move, because \w+ could not log/,
);
const withHomes = await addPortal(0, "--data", "/home/bob", "--local", "/home");
assert.match(
  withHomes,
  /\/home\/bob +portal[^]*stay on each node[^]*\/home +each node needs the SSH/,
);

// Breaks when the home of a later user stays local unnoticed, or a home is reported without a reason.
async function reportedHomes(...answers: string[]): Promise<string[]> {
  const [code, group, errors] = await bascule(...PORTAL, ...answers);
  assert.equal(code, 0, errors);
  const before = Deno.readTextFileSync("/etc/passwd");
  const later = ["dan", "fay", "gus"];
  const rows = later.map((name, n) => `${name}:x:${6000 + n}:100::/home/${name}:/bin/sh\n`);
  write("/etc/passwd", before + rows.join(""));
  for (const path of ["dan/.profile", "fay/Maildir/new/1", "gus/notes"]) write(`/home/${path}`, "");
  write("/etc/sudoers.d/later", "gus ALL=(ALL) ALL\n");
  const { config } = parseConfig(`${Deno.readTextFileSync(FILE)}\n${group}`, FILE);
  const check = homeChecks(config!, "a").find(({ about }) => about === "groups.portal: ")!;
  const found = await check.run(new AbortController().signal);
  write("/etc/passwd", before);
  for (const name of later) Deno.removeSync(`/home/${name}`, { recursive: true });
  return found.map((text) => /^the home (\S+)/.exec(`${text}`)![1]!);
}
const BOTH = ["/home/dan", "/home/fay"];
assert.deepEqual(await reportedHomes("--data", "/home/bob", "--local", "/home"), BOTH);
assert.deepEqual(await reportedHomes("--local", "/home"), []);
Deno.mkdirSync("/var/mail", { recursive: true });
assert.deepEqual(await reportedHomes("--data", "/var/mail", "--local", "/home"), []);
// Nobody is asked if only administrators have a home. /home may include those of the test's machine.
const passwd = Deno.readTextFileSync("/etc/passwd");
const owners = [...Deno.readDirSync("/home")]
  .map(({ name }, n) => `owner${n}:x:${7000 + n}:5000::/home/${name}:/bin/sh\n`);
write("/etc/passwd", passwd + owners.join(""));
assert.deepEqual(await reportedHomes("--data", "/var/mail"), ["/home/fay"]);
assert.deepEqual(await reportedHomes(), []);
write("/etc/passwd", passwd);

// Breaks when a group without a volume, or a service that cannot change its user, causes that question.
assert.doesNotMatch(
  (await bascule("add", "portal", "--local", "/var/lib/portal", "--dry-run"))[2],
  /\/home/,
);
await restartPortal();
await addPortal(0);
Deno.writeTextFileSync("/etc/group", "portal:x:777:\nsecrets:x:778:portal\n", { append: true });
await restartPortal(PRIVILEGED, "User=portal");
assert.match(await addPortal(0), /No test logs in[^]*unit = "portal", health = \["\//);

// Breaks when a daemon delivers to the homes through a set-user-ID program, as Exim does.
const interpreter = "/usr/bin/portal-python";
Deno.copyFileSync("/usr/bin/python3", interpreter);
Deno.chmodSync(interpreter, 0o4755);
const dropping =
  `-S -c "import os; os.setresuid(777, 777, 777); exec(open('/run/server.py').read())"`;
await restartPortal(
  PRIVILEGED,
  "ExecStart=",
  `ExecStart=${interpreter} ${dropping} portal ${portal}`,
);
assert.match(await addPortal(2), /portal can act as any user/);
await restartPortal(PRIVILEGED, "User=portal");

// Breaks when the other node would lack a password database, or would get the files of this machine.
function secret(path: string, uid: number, gid: number, mode = 0o640): void {
  write(path, "secret");
  Deno.chownSync(path, uid, gid);
  Deno.chmodSync(path, mode);
}
secret("/etc/passwords.db", 0, 778);
secret("/etc/tokens/own", 777, 0, 0o600);
for (const path of ["portal.conf", "shadow-", "krb5.keytab", "tokens/own.bak"]) {
  secret(`/etc/${path}`, 0, 778);
}
secret("/etc/public", 777, 777, 0o644);
secret("/etc/unreadable", 0, 778, 0o600);
secret("/etc/foreign", 5000, 100);
const asked = [...(await addPortal(2)).matchAll(/--copy (\S+?)\.? /g)].map((match) => match[1]);
assert.deepEqual(asked, ["/etc/passwords.db", "/etc/tokens/own"]);
const ANSWERS = ["--copy", "/etc/passwords.db", "--local", "/etc/tokens"];
assert.match((await bascule(...PORTAL, ...ANSWERS))[1], /^compare = \["\/etc\/passwords.db"\]$/m);
// Breaks when the other node gets a declined file, because its installation creates the same path.
assert.match(
  (await bascule(...PORTAL, ...ANSWERS))[1],
  /^compare_except = \["\/etc\/tokens\/own"\]$/m,
);
for (const path of ["/etc", "/etc/passwd", "/etc/krb5.keytab", "/var/lib/portal"]) {
  assert.match(await addPortal(2, ...ANSWERS, "--copy", path), /needs its own|is not in \/etc/);
}

// Breaks when the command accepts that a file stays local, and the other nodes still get it.
for (const more of [["--local", "/etc/portal.conf"], ["--copy", "/etc/tokens"]]) {
  assert.match(await addPortal(2, ...ANSWERS, ...more), /cannot stay local.*compare_except/);
}

// Breaks when the entries of a copied file count only on this host, as those of SASL do by default.
write("/etc/passwords.db", `ann\0${Deno.hostname()}\0secret`);
assert.match(await addPortal(2, ...ANSWERS), /is part of \/etc\/passwords.db/);
await addPortal(0, ...ANSWERS, "--ignore-host-name");
