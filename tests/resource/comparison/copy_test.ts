/** Tests both ends of `bascule config copy` in one directory, which changes between them. */
import assert from "node:assert/strict";
import { readAttributes } from "../../../src/admin/remote/service_attributes.ts";
import { expandFolders, packServiceFiles } from "../../../src/admin/remote/service_copy.ts";
import { ServiceFiles } from "../../../src/admin/remote/service_files.ts";
import { sh } from "../../shell.ts";
import { configWith, folderWith, setAcl } from "./folder.ts";

Deno.test("a copy brings links with their targets, and never writes through a link", async () => {
  using folder = await folderWith(`mkdir -m 750 keys; echo new | tee keys/2 >conf; chmod 600 keys/2
    ln -s keys/2 live; touch -d @1000 conf`);
  const { path } = folder;
  const files = await packServiceFiles(configWith(""), [`${path}/live`, `${path}/conf`]);
  const parcel = { files, mounts: [], configFile: `${path}/bascule.toml` };
  const before = await sh(path, "rm -r *; echo other >other; ln -s other conf; ls -A");
  const receiver = new ServiceFiles();
  assert.deepEqual(await receiver.stage(parcel), [`${path}/conf`]);
  receiver.close();
  await assert.rejects(receiver.stage({ ...parcel, mounts: [`${path}/keys`] }), /on the mount/);
  const foreign = files.map((file) => ({ ...file, user: "no-such-account" }));
  await assert.rejects(receiver.stage({ ...parcel, files: foreign }), /no-such-account/);
  assert.equal(await sh(path, "ls -A"), before);
  await receiver.stage(parcel);
  await receiver.replace();
  receiver.close();
  const shown = await sh(
    path,
    `cat live conf other; readlink live replaced/*${path}/conf
    stat -c %a keys keys/2 replaced; stat -c %Y conf`,
  );
  assert.equal(shown.replaceAll("\n", " "), "new new other keys/2 other 750 600 700 1000 ");
});

Deno.test("files that must not be copied are refused", async () => {
  using folder = await folderWith("touch id open zz-bascule-gate.conf; chmod 666 open");
  const { path } = folder;
  const config = configWith(`compare_except = ["${path}/id"]`, `"mount:${path}/mnt"`);
  const reasons = {
    "id": /on purpose/,
    "open": /any local user/,
    "zz-bascule-gate.conf": /has its own/,
    "mnt/a": /on the mount/,
    ".": /not a regular file/,
    "none": /cannot be read/,
  };
  for (const [name, reason] of Object.entries(reasons)) {
    await assert.rejects(packServiceFiles(config, [`${path}/${name}`]), reason);
  }
  for (const own of [`${config.paths.state}/voter.log`, config.volumes[0]!.replicas[0]!.disk]) {
    await assert.rejects(packServiceFiles(config, [own]), /would damage/);
  }
});

Deno.test("a directory is copied with its links, and without what must stay", async () => {
  // Breaks when a renewed certificate's link or key is missing, or a file of one machine is copied.
  using folder = await folderWith(`mkdir -p tls/live tls/empty tls/mnt far; mkdir -m 700 tls/archive
    echo 2 >tls/archive/key2; ln -s ../archive/key2 tls/live/key; ln -s ../far tls/far; ln -s tls alias
    touch tls/id tls/conf.bak tls/mnt/data far/unrelated; mkfifo tls/pipe`);
  const { path } = folder;
  const config = configWith(`compare_except = ["${path}/alias/id"]`, `"mount:${path}/tls/mnt"`);
  const notes: string[] = [];
  const expand = (name: string) => expandFolders(config, [name], (line) => notes.push(line));
  assert.deepEqual(await expand(`${path}/alias`), { paths: [`${path}/alias`], folders: [] });
  const { paths, folders } = await expand(`${path}/alias/`);
  assert.deepEqual(notes.map((it) => /tls\/(\S+)/.exec(it)![1]).sort(), [
    "conf.bak",
    "id",
    "mnt",
    "pipe",
  ]);
  const files = await packServiceFiles(config, paths, { folders });
  await sh(path, "rm -r *; mkdir tls; touch tls/own");
  const receiver = new ServiceFiles();
  await receiver.stage({ files, mounts: [], configFile: `${path}/bascule.toml` });
  await receiver.replace();
  const shown = await sh(path, "ls -A . tls; cat tls/live/key; stat -c %a tls/archive");
  assert.equal(shown.replaceAll(/\s+/g, " "), ".: tls tls: archive empty far live own 2 700 ");
  for (const common of ["/", "/etc", "/usr"]) await assert.rejects(expand(common), /whole machine/);
  await sh(path, "truncate -s 65M tls/large");
  await assert.rejects(expand(`${path}/tls`), /more than 5000 files or 64 MiB/);
});

/** Packs files, lets `prepare` turn the directory into that of the other node, and copies them. */
async function copy(path: string, names: string[], prepare: () => unknown): Promise<string[]> {
  const files = await packServiceFiles(configWith(""), names.map((name) => `${path}/${name}`));
  await prepare();
  const receiver = new ServiceFiles();
  try {
    await receiver.stage({ files, mounts: [], configFile: `${path}/bascule.toml` });
    return await receiver.replace();
  } finally {
    receiver.close();
  }
}

// Breaks when a service that reads its key through an ACL cannot start after a copy.
Deno.test("a copy preserves an ACL, and neither removes nor inherits one", async () => {
  using folder = await folderWith("touch key plain");
  const { path } = folder;
  setAcl(`${path}/key`, 1, 4);
  const original = readAttributes(`${path}/key`);
  const [packed] = (await packServiceFiles(configWith(""), [`${path}/key`])).slice(-1);
  assert.match(JSON.stringify(packed!.acls), /"account":"[a-z]+"/);
  assert.match((await copy(path, ["key"], () => {})).join(), /already the same/);
  await copy(path, ["key"], () => setAcl(`${path}/key`, 2, 4));
  assert.deepEqual(readAttributes(`${path}/key`), original);
  await assert.rejects(copy(path, ["plain"], () => setAcl(`${path}/plain`, 1, 4)), /has an ACL/);
  await sh(path, "rm plain; touch plain");
  const plain = readAttributes(`${path}/plain`);
  await copy(path, ["plain"], () => {
    Deno.removeSync(`${path}/plain`);
    setAcl(path, 1, 4, "system.posix_acl_default");
  });
  assert.deepEqual(readAttributes(`${path}/plain`), plain);
});

// Breaks when a link is said not to exist because its target does not.
Deno.test("a dangling link is copied", async () => {
  using folder = await folderWith("ln -s gone/key link");
  await copy(folder.path, ["link"], () => Deno.removeSync(`${folder.path}/link`));
  assert.equal(Deno.readLinkSync(`${folder.path}/link`), "gone/key");
});
