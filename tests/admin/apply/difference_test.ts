/** What a node gets beyond the findings of the scan, and what it is told about the rest. */
import assert from "node:assert/strict";
import type { Blueprint, ListedFile } from "../../../src/admin/apply/blueprint.ts";
import { wantedFiles } from "../../../src/admin/apply/host/preparation/addition.ts";
import { createdRoots } from "../../../src/admin/apply/host/preparation/created.ts";
import {
  INSTALLERS,
  requestsOf,
  seriesOf,
} from "../../../src/admin/apply/host/preparation/installers.ts";
import {
  dividedByRoom,
  unusedKeys,
} from "../../../src/admin/apply/host/preparation/origin_files.ts";
import { wantedPackages } from "../../../src/admin/apply/host/preparation/origin_packages.ts";
import {
  differingTrees,
  installTree,
  spaceObstacles,
  TreeStream,
} from "../../../src/admin/apply/host/preparation/program_trees.ts";
import { remainderOf } from "../../../src/admin/apply/host/preparation/remainder.ts";
import { affectedProfiles } from "../../../src/admin/remote/security_profiles.ts";
import { configWith, folderWith } from "../../resource/comparison/folder.ts";
import { testWith } from "../../needs.ts";
import { sh } from "../../shell.ts";

const words = (text: string) => text.split(/\s+/).filter(Boolean);
const inEtc = (text: string) => words(text).map((name) => `/etc/${name}`);
const packageOf = (name: string, ...depends: string[]) => ({ name, version: "1", depends });

/** A name that ends with a slash is a directory. */
function rootsOf(before: string, added: string, files: ListedFile[] = [], instances = "") {
  const entries = (text: string) =>
    inEtc(text).map((path) => [path.replace(/\/$/, ""), path.endsWith("/")] as const);
  return createdRoots(
    new Set(entries(before).map(([path]) => path)),
    new Map(entries(`${before} ${added}`)),
    { files, instanceFolders: inEtc(instances) },
    new Set(["web"]),
  );
}

function fileOf(path: string, content: string, user: string | number = 0) {
  return { path, base64: btoa(content), user, group: 0, mode: 0o644, modified: 0 };
}

Deno.test("the topmost paths that an installation creates become equal", () => {
  // Breaks when a file from a package's script is missed, or an older file of the node is included.
  const added =
    "default/dhcp default/etcd etcd/ mailname queue/ queue/plugins apparmor.d/local/dns";
  assert.deepEqual(
    rootsOf("default/ default/grub apparmor.d/ apparmor.d/local/", added),
    inEtc("apparmor.d/local/dns default/dhcp default/etcd etcd mailname queue"),
  );
});

Deno.test("the additions to a new AppArmor profile are included, although no package creates them", () => {
  const files = inEtc("apparmor.d/local/dns apparmor.d/local/other")
    .map((path) => ({ path, digest: "" }));
  assert.deepEqual(
    rootsOf("apparmor.d/ apparmor.d/local/ apparmor.d/other", "apparmor.d/dns", files),
    inEtc("apparmor.d/dns apparmor.d/local/dns"),
  );
});

Deno.test("identity, network, keys and the links that enable units are not included", () => {
  // Breaks when the other node gets the origin's identity, or starts a service at boot.
  const added =
    `machine-id shadow- subuid ssh/ ssh/ssh_host_rsa_key netplan/ lvm/ lvm/lvm.conf crontab
    sudoers ssl/ ssl/private/ letsencrypt/ rc2.d/S01web systemd/system/multi-user.target.wants/
    systemd/system/alias.service wireguard/ web.conf.dpkg-dist`;
  assert.deepEqual(rootsOf("rc2.d/ systemd/ systemd/system/", added, [], "wireguard"), []);
});

Deno.test("of a new directory that other software shares, only the new entries are included", () => {
  // Breaks when the origin's cron jobs, its sudoers or the settings of another server are copied.
  const added = `cron.d/ cron.d/web sudoers.d/ sudoers.d/README apparmor.d/ apparmor.d/local/
    apparmor.d/local/web proxy/ proxy/conf.d/ proxy/conf.d/web web/ web/cron.d/`;
  const files = [["proxy/conf.d/main", "proxy"], ["web/main", "web"]]
    .map(([name, owner]) => ({ path: `/etc/${name}`, digest: "", owner: owner! }));
  assert.deepEqual(
    rootsOf("", added, files),
    inEtc("apparmor.d/local/web cron.d/web proxy/conf.d/web sudoers.d/README web"),
  );
});

Deno.test("a private key that no setting names stays on the origin", () => {
  const key = "-----BEGIN EC PRIVATE KEY-----\n";
  const files = Object.entries({
    "web/conf": "key = site.pem",
    "web/site.pem": key,
    "web/old": key,
  })
    .concat([["created.key", key], ["ssl/referenced.key", key]])
    .map(([name, content]) => fileOf(`/etc/${name}`, content));
  assert.deepEqual(unusedKeys(files, inEtc("web created.key")), ["/etc/web/old"]);
});

Deno.test("directories that would overflow the inventory are compared by one digest", () => {
  // Breaks when a large installation ends the whole comparison of its group.
  const sizes = new Map([["/etc/a", 700], ["/etc/b", 1], ["/etc/c", 200], ["/etc/aliases.db", 1]]);
  assert.deepEqual(dividedByRoom(sizes, 800), { paths: inEtc("b c"), trees: ["/etc/a"] });
});

Deno.test("an addition replaces nothing that the node had before, and needs no new account", async () => {
  // Breaks when a file that the plan has not named is overwritten, or an owner fails the whole copy.
  using folder = await folderWith("mkdir created; touch created/conf older");
  const at = (name: string) => `${folder.path}/${name}`;
  const files = words("created/conf older missing").map((name) => fileOf(at(name), "origin"))
    .concat(fileOf(at("created/private"), "", "no-such-user"));
  const blueprint = {
    files: [],
    machine: { trees: [] },
    addition: { files, roots: [at("created")] },
  };
  const wanted = await wantedFiles(blueprint as unknown as Blueprint);
  assert.deepEqual(wanted.map(({ path }) => path), [at("created/conf"), at("missing")]);
});

Deno.test("the package of a path that the settings name is wanted with its siblings", async () => {
  // Breaks when the other node serves an empty document root.
  const installed = [["web", "web", "web-data"], ["web-data", "data"], ["blog", "blog"]]
    .concat([["blog-theme", "blog"], ["blog-doc", "blog"], ["ctl", "init"], ["boot", "init"]])
    .map(([name, source, ...depends]) => ({ ...packageOf(name!, ...depends), source: source! }));
  const wanted = await wantedPackages(
    { installed: () => Promise.resolve(installed) },
    [{ kind: "package", name: "web", value: "1" }],
    new Map(),
    [["/usr/share/blog", "blog"], ["/usr/share/web", "web-data"], ["/usr/bin/ctl", "ctl"]]
      .map(([path, owner]) => ({ path: path!, owner: owner!, isDirectory: owner !== "ctl" })),
  );
  assert.deepEqual(wanted.map(({ name, neededFor }) => [name, neededFor]), [
    ["web", undefined],
    ["blog", "/usr/share/blog"],
    ["blog-theme", "/usr/share/blog"],
    ["ctl", "/usr/bin/ctl"],
  ]);
});

Deno.test("the summary names what will still differ, and nothing that the run brings", () => {
  // Breaks when a needed setting stays behind in silence, or is lost among files that are copied.
  const files = [
    ...words("/etc/default/dhcp /etc/same /etc/copied /etc/local /opt/tool").map((path) => ({
      path,
    })),
    ...inEtc("many/1 many/2 many/3 many/4").map((path) => ({ path })),
    ...Array.from({ length: 11 }, (_, index) => ({ path: `/etc/ssl/certs/${index}.pem` })),
    { path: "/etc/vim/vimrc", owner: "vim-common", isPackaged: true as const },
    { path: "/etc/blog/packaged", owner: "blog-core", isPackaged: true as const },
    { path: "/etc/blog/password", owner: "blog-core" },
  ].map((each) => ({ ...each, digest: "1" }));
  const packages = [packageOf("blog", "blog-core"), packageOf("vim", "vim-common")]
    .concat(words("blog-core vim-common base grub").map((name) => packageOf(name)));
  const own = new Map([["/etc/same", "1"], ["/etc/default/dhcp", "2"]]);
  const node = { files: own, installed: ["base"], missing: ["blog"] };
  assert.deepEqual(
    remainderOf({ files, packages }, node, words("/etc/copied /etc/loc* package:grub")),
    {
      packages: ["vim"],
      places: words("/etc/default/dhcp /etc/many /etc/ssl/certs /opt/tool"),
      expected: ["/etc/blog/password"],
    },
  );
});

Deno.test("no request for a package admits another release series", () => {
  // Breaks when PostgreSQL 13 is installed for the data of version 16.
  const versions = words("16.1-1.el9 1:10.11.6-0+deb12u1 4.96-15 252-3 2024a-0 20230311");
  assert.deepEqual(versions.map(seriesOf), ["16.", "1:10.11.", "4.", "252", undefined, undefined]);
  const wanted = [{ ...packageOf("db"), version: "16.1-1" }, {
    ...packageOf("x"),
    version: "1:2.9.1",
  }];
  assert.deepEqual(Object.values(INSTALLERS).map((it) => requestsOf(it, wanted).join(" | ")), [
    "db=16.1-1,x=1:2.9.1 | db=16.*,x=1:2.9.*",
    "db-16.1-1,x-1:2.9.1 | db-16.*,x-1:2.9.*",
    "db=16.1-1,x=1:2.9.1 | --capability,db>=16,db<17,x>=1:2.9,x<1:2.10",
  ]);
});

Deno.test("a changed include reloads the profiles that use it", () => {
  const profiles = new Map([
    ["/etc/apparmor.d/dns", "profile dns {\n  #include <local/dns>\n}"],
    ["/etc/apparmor.d/web", "profile web {\n  include if exists <web.d>\n}"],
  ]);
  const affected = (names: string) => affectedProfiles(inEtc(names), profiles).join();
  assert.equal(affected("apparmor.d/local/dns"), "/etc/apparmor.d/dns");
  assert.equal(affected("apparmor.d/web.d/shop"), "/etc/apparmor.d/web");
  assert.equal(affected("apparmor.d/web"), "/etc/apparmor.d/web");
  assert.equal(affected("apparmor.d/local/other web"), "");
});

testWith("tar")(
  "a program's directory is copied without data, and keeps the node's own",
  async () => {
    // Breaks when a large file or a link is lost, the data are copied too, or a directory is overwritten.
    using folder = await folderWith(`mkdir -p app/lib app/data app/empty; cd app; echo 1 >data/row
    head -c 3000000 /dev/urandom >lib/big; chmod 750 lib/big; ln -s lib/big run; echo 1 >node.local`);
    const path = `${folder.path}/app`;
    const base = configWith('compare_except = ["/*.local"]', `"mount:${path}/data"`);
    const config = { ...base, paths: { ...base.paths, state: `${folder.path}/state` } };
    const [sender, receiver] = [new TreeStream(), new TreeStream()];
    try {
      for (let piece: string | null = ""; piece !== null;) {
        await receiver.write(path, piece = await sender.read(config, "web", path));
      }
      const machine = { trees: [{ path, bytes: 2 ** 60, digest: "planned" }] };
      const blueprints = [{ group: "web", origin: "a", machine } as unknown as Blueprint];
      const [tree] = await differingTrees(config, blueprints);
      assert.ok(tree!.isOwn);
      assert.match(spaceObstacles([tree!]).join(), /Make room/);
      assert.equal(await installTree(config, tree!), `${path}.before-bascule`);
      assert.deepEqual(await differingTrees(config, blueprints), []);
      await sh(folder.path, "cmp app/run app.before-bascule/run; test -x app/run -a -L app/run");
      assert.deepEqual(
        [...Deno.readDirSync(path)].map((it) => it.name).sort(),
        words("empty lib run"),
      );
      await assert.rejects(async () => {
        await receiver.write(path, btoa("no archive".repeat(999)));
        await receiver.write(path, null);
      }, /cannot be written/);
    } finally {
      await Promise.all([sender.close(), receiver.close()]);
    }
    await sh(folder.path, "test ! -e .app.bascule-new");
  },
);
