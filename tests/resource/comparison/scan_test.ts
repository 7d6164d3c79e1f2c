/** Tests what a node finds for a group. */
import assert from "node:assert/strict";
import { isLocalFile, isMachineFile } from "../../../src/resource/comparison/exclusions.ts";
import { FileView } from "../../../src/resource/comparison/file_view.ts";
import { referencesIn } from "../../../src/resource/comparison/files.ts";
import { packageRoots } from "../../../src/resource/comparison/package_files.ts";
import { queryWith, rpm, withParts } from "../../../src/resource/comparison/packages.ts";
import { Scan } from "../../../src/resource/comparison/scan.ts";
import { subjectsOf } from "../../../src/resource/comparison/subjects.ts";
import { treeOf } from "../../../src/resource/comparison/trees.ts";
import { unitLeads } from "../../../src/resource/comparison/units.ts";
import { testWith } from "../../needs.ts";
import { sh } from "../../shell.ts";
import { configWith, folderWith } from "./folder.ts";

const query = queryWith(new AbortController().signal);
const scanOf = (keys: string, resources = "") =>
  new Scan(subjectsOf(configWith(keys, resources))[0]!, {
    query,
    covered: [],
    unitSettings: () => Promise.resolve([]),
  });

Deno.test("a group with nothing to compare causes no work", () => {
  const script = '{ kind = "process", name = "s", command = ["sh", "/tmp/s", "/var/lib/s"] }';
  assert.deepEqual(subjectsOf(configWith("", script)), []);
  assert.deepEqual(subjectsOf(configWith('compare_except = ["*"]', '"systemd:nginx"')), []);
  assert.equal(configWith("compare = []").hash, configWith("").hash);
});

Deno.test("entries that cannot be compared are refused", () => {
  assert.throws(() => configWith('compare = ["etc/x"]'), /absolute path/);
  assert.throws(() => configWith('compare = ["/etc/*.conf"]'), /without \*/);
  assert.throws(() => configWith('compare = ["/srv/x"]', '"mount:/srv"'), /moves with the group/);
});

Deno.test("a unit leads to its files, program and account, but not to its data", () => {
  const leads = (...lines: string[]) => unitLeads(lines).map(({ kind, name }) => `${kind} ${name}`);
  const found = leads(
    "Id=db.service",
    "User=db",
    "ExecStart={ path=/usr/bin/db ; argv[]=db --config=/etc/db.conf /var/db ; ignore_errors=no }",
    "EnvironmentFiles=/etc/default/db (ignore_errors=yes)",
  );
  const paths = ["db.conf", "default/db", "systemd/system/db.service.d"].map((it) =>
    `path /etc/${it}`
  );
  for (const lead of [...paths, "program /usr/bin/db", "user db"]) {
    assert.ok(found.includes(lead), lead);
  }
  assert.ok(found.includes("path /lib/systemd/system/db.service.d"));
  assert.doesNotMatch(found.join(), /\/var/);
  assert.ok(!leads("Id=db.service", "User=db", "DynamicUser=yes").includes("user db"));
  assert.ok(leads("Id=postgresql@15-main.service").includes("user postgres"));
});

Deno.test("the files of one machine are left out, unless they are listed themselves", () => {
  // Breaks when a cluster that was built by a guide gets a warning.
  const own = `lvm/archive/vg_0.vg ssh/ssh_host_rsa_key ssl/private/ssl-cert-snakeoil.key
    docker/key.json libvirt/qemu/networks/default.xml
    mysql/debian.cnf bird/bird.conf systemd/system/a.service.d/zz-bascule-gate.conf a.conf.dpkg-old`;
  for (const path of own.split(/\s+/).map((name) => `/etc/${name}`)) {
    assert.deepEqual([isLocalFile(path, ["/etc"]), isLocalFile(path, [path])], [true, false], path);
  }
  assert.ok(!isLocalFile("/etc/ssh/sshd_config", []) && !isLocalFile("/etc/hosts.allow", []));
});

Deno.test("a service that is being added keeps its own files, but never gets a machine's", () => {
  // Breaks when etcd listens only on the loopback interface of the other node.
  const verdicts = (path: string) => [isLocalFile(path, []), isMachineFile(path, [])];
  assert.deepEqual(verdicts("/etc/default/etcd"), [true, false]);
  assert.deepEqual(verdicts("/etc/default/etcd.dpkg-old"), [true, true]);
  assert.deepEqual(verdicts("/etc/ssh/ssh_host_rsa_key"), [true, true]);
});

Deno.test("a program has its own directory in /opt or /usr/local, but not in a common one", () => {
  const trees = ["/opt/app", "/usr/local/app", "/usr/local/lib/app", "/usr/local/libexec/app"];
  for (const tree of trees) assert.equal(treeOf(`${tree}/bin/run`), tree);
  for (const path of ["/usr/local/bin/run", "/usr/local/etc/app/run", "/usr/local/lib", "/opt"]) {
    assert.equal(treeOf(path), undefined, path);
  }
});

Deno.test("what apply has copied is compared, but only where it is recorded", async () => {
  // Breaks when a copied file drifts unnoticed, or a cluster without a record gets new warnings.
  using folder = await folderWith(
    "mkdir -p etc app/lib app/logs; touch etc/conf etc/key app/lib/code",
  );
  const { path } = folder;
  const config = { ...configWith("", '"systemd:web"'), paths: { state: path, runtime: path } };
  const run = async () => {
    const ports = {
      query,
      covered: [],
      unitSettings: () => Promise.resolve(["Id=no-such.service"]),
    };
    const scan = new Scan(subjectsOf(config)[0]!, ports);
    const { items } = await scan.run();
    return {
      view: scan.view,
      items: items.map((it) => `${it.name.slice(path.length)} ${it.value}`),
    };
  };
  const before = await run();
  assert.deepEqual(before.items, []);
  const copied = { paths: [`${path}/etc`], except: [`${path}/etc/key`], trees: [`${path}/app`] };
  Deno.writeTextFileSync(`${path}/apply-copied.json`, JSON.stringify({ "systemd:web": copied }));
  assert.ok(await before.view.hasChanged());
  const { items } = await run();
  assert.deepEqual(items.map((it) => it.split(" ")[0]), ["/app", "/etc/conf"]);
  await sh(
    path,
    "touch app/logs/today app/app.log; touch app/data.before-bascule",
  );
  const quiet = await run();
  assert.deepEqual(quiet.items, items);
  await sh(path, "echo 2 >app/lib/code");
  assert.ok(await quiet.view.hasChanged());
  assert.notEqual((await run()).items[0], items[0]);
});

Deno.test("references are not taken from comments, URLs or patterns", () => {
  const text =
    "# ssl /a.pem\nssl '/b.key';\nget http://c/d.pem\ninclude /etc/e/*;\ninclude /etc/f;";
  assert.deepEqual(referencesIn(text), ["/b.key", "/etc/f"]);
  assert.deepEqual(referencesIn("alias_maps = hash:/etc/aliases, nis:mail"), ["/etc/aliases"]);
});

Deno.test("a scan follows links and certificates, and never enters a mount", async () => {
  using folder = await folderWith(`mkdir app mnt; echo 1 >site.pem; echo 1 >mnt/data; cd app
    echo "ssl $OLDPWD/site.pem;" >conf; touch conf~ id.local; mkfifo pipe; truncate -s 1M large
    ln -s ../mnt/data data; ln -s loop loop; ln -s . self; ln -s conf link`);
  const { path } = folder;
  const keys = `compare = ["${path}/app"]\ncompare_except = ["/*.local"]`;
  const scan = scanOf(keys, `"mount:${path}/mnt"`);
  const { items, failure } = await scan.run();
  assert.equal(failure, undefined);
  assert.deepEqual(
    items.filter(({ access }) => access).map(({ name }) => name.slice(path.length + 1)),
    ["app/conf", "app/large", "app/link", "site.pem"],
  );
  await sh(path, "echo 2 >>mnt/data; touch unrelated");
  assert.equal(await scan.view.hasChanged(), false);
  await sh(path, "echo 2 >>site.pem");
  assert.equal(await scan.view.hasChanged(), true);
});

Deno.test("too many files are a failure, and none of them counts as missing", async () => {
  using folder = await folderWith("seq 1001 | xargs mkfifo");
  const { roots, failure } = await scanOf(`compare = ["${folder.path}"]`).run();
  assert.match(failure!, /limit of 1000 files/);
  assert.deepEqual(roots, []);
});

Deno.test("the parts of an rpm package are its dependencies from the same source", async () => {
  const rows = [
    "web\t1-1\tweb.src\t/bin/sh,web-core,glibc(x86-64),",
    "web-core\t1-1\tweb.src\t",
    "glibc\t2-1\tglibc.src\t",
  ];
  const manager = rpm((...args) =>
    Promise.resolve(rows.filter((row) => args.includes(row.split("\t")[0]!)))
  );
  assert.deepEqual((await withParts(manager, ["web"])).map(({ name }) => name), [
    "web",
    "web-core",
  ]);
});

testWith("dpkg", "haproxy")(
  "dpkg leads from a program to its version and files",
  async () => {
    const { items, roots } = await scanOf(
      "",
      '{ kind = "process", name = "p", command = ["/usr/sbin/haproxy"] }',
    ).run();
    assert.ok(items.some(({ kind, name }) => kind === "package" && name === "haproxy"));
    assert.ok(roots.includes("/etc/haproxy"));
    assert.doesNotMatch(roots.join(), /logrotate/);
  },
);

Deno.test("a scan between the edit of a unit and its reload is provisional", async () => {
  for (const answer of ["yes", "no"]) {
    const unitSettings = () =>
      Promise.resolve(["Id=no-such.service", `NeedDaemonReload=${answer}`]);
    const [subject] = subjectsOf(configWith("", '"systemd:no-such"'));
    const scan = new Scan(subject!, { query, covered: [], unitSettings });
    await scan.run();
    assert.equal(scan.awaitsReload, answer === "yes");
  }
});

// Breaks when a file is left out of the comparison without a message.
Deno.test("a name that is not UTF-8 is reported, and the other files are still compared", async () => {
  using folder = await folderWith(`touch conf "$(printf 'caf\\351')"`);
  const keys = `compare = ["${folder.path}"]`;
  const { roots, items, failure } = await scanOf(keys).run();
  assert.match(failure!, /caf. is not valid UTF-8/);
  assert.deepEqual([roots, items.length], [[folder.path], 1]);
  const excepted = await scanOf(`${keys}\ncompare_except = ["${folder.path}/caf*"]`).run();
  assert.equal(excepted.failure, undefined);
});

// Breaks when the main configuration of slapd or of an instance of Postfix is not compared.
Deno.test("a directory is compared as a whole if only the service's packages have it", async () => {
  const etc =
    "/etc/ldap /etc/ldap/schema /etc/web /etc/web/d.conf /etc/web/local /etc/default /etc/default/d";
  const paths = etc.split(" ");
  const described = (name: string) => ({ name, version: "1", source: name[0]!, depends: [] });
  const manager = {
    owners: () => assert.fail(),
    paths: () => Promise.resolve(paths),
    sharers: (path: string) => Promise.resolve(["d", path === "/etc/web" ? "web" : "d-common"]),
    describe: (names: readonly string[]) => Promise.resolve(names.map(described)),
  };
  const view = new FileView([]);
  view.resolve = (path) => {
    const exists = [...paths, "/etc/ldap/15/main", "/etc/ldap/x-shop.cfg"].includes(path);
    const info = { isDirectory: !/\/d(\.conf)?$/.test(path) } as Deno.FileInfo;
    return Promise.resolve({ path, info: exists ? info : null, via: [] });
  };
  const rootsOf = (instance?: string) => {
    const known = new Set(["/etc/ldap/x-shop.cfg"]);
    return packageRoots({ name: "d", instance, packages: [described("d")], known }, manager, view);
  };
  for (const instance of [undefined, "-", "shared"]) {
    assert.deepEqual(await rootsOf(instance), ["/etc/ldap", "/etc/default/d", "/etc/web/d.conf"]);
  }
  assert.ok((await rootsOf("15-main")).includes("/etc/ldap/15/main"));
  for (const own of ["15-main", "shop"]) assert.ok(!(await rootsOf(own)).includes("/etc/ldap"));
});
