import assert from "node:assert/strict";
import { namedFiles } from "../../src/admin/remote/named_files.ts";
import { withOwnPaths } from "../../src/admin/remote/own_paths.ts";
import { lockFolderOf } from "../../src/admin/remote/replacement.ts";
import { shellLine } from "../../src/base/quote.ts";
import { serveApi } from "../../src/api/api.ts";
import { Journal } from "../../src/status/journal.ts";
import { configOf } from "../config/sample.ts";
import { DOCUMENT, RUNNING } from "../status/fixtures.ts";
import { type Machines, withMachines } from "./machines.ts";
import { Machines as UpdatedMachines } from "../../src/admin/update/machines.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";

const textFor = (home: string) => `
cluster = { name = "web", key_file = "${home}/etc/key", keepalive = "1s", deadtime = "5s", quorum = "majority" }
[nodes]
a.links = ["udp://192.0.2.1:6940"]
b.links = ["udp://192.0.2.2:6940"]
w = { witness = true, links = ["udp://192.0.2.9:6940"] }
[volumes.data]
size = "1GiB"
device = "/dev/nbd0"
export = { address = "tcp://0.0.0.0:10809", allow = ["192.0.2.0/24"], tls = { psk = "${home}/etc/psk" } }
replicas.a = { disk = "/disk", address = "192.0.2.1:6941" }
replicas.b = { disk = "/disk", address = "192.0.2.2:6941" }
[groups.web]
prefer = ["a", "b"]
resources = ["volume:data", "mount:/srv",
  { kind = "command", name = "one", start = ["/srv/start"], stop = ["/bin/rm", "${home}/pid"] },
  { kind = "process", name = "two", command = ["/bin/sh", "bin/serve"], directory = "${home}" }]
`;

/**
 * Creates the files on node `a`. The returned function copies them, and returns the exit code and
 * all output.
 */
async function sender(machines: Machines) {
  await machines.sh(
    `cd a; mkdir etc bin; echo ${shellLine(textFor(machines.home))} >etc/bascule.toml
    echo one >bin/serve; chown nobody bin/serve; chmod 750 bin/serve
    umask 077; echo 1 ${"ab".repeat(32)} >etc/key; echo client:${"cd".repeat(32)} >etc/psk`,
  );
  return async (...more: string[]) =>
    (await machines.bascule("a", "config", "push", "--copy", machines.ssh, ...more)).join();
}

const ALL_FILES = "(find b w; find b w -type f -exec md5sum {} +) | sort";

Deno.test("push --copy skips system programs, files on a volume and plain arguments", async () => {
  const named = await namedFiles({ ...configOf(textFor("/h")), file: "/h/file" });
  assert.deepEqual(named.map(({ path, nodes }) => `${path} ${nodes}`), [
    "/h/bin/serve a,b",
    "/h/etc/psk a,b",
    "/h/etc/key a,b,w",
    "/h/file a,b,w",
  ]);
});

Deno.test("push --copy sends the scripts that run before and after a snapshot", async () => {
  const withStores = textFor("/h").replaceAll('"/disk"', '"/disk", store = "/store"');
  const text = `${withStores}[volumes.data.snapshots]
before.command = ["/h/bin/lock"]
after.command = ["/h/bin/unlock"]`;
  const named = await namedFiles({ ...configOf(text), file: "/h/file" });
  assert.deepEqual(
    named.filter(({ path }) => path.endsWith("lock")).map(({ path, nodes }) => `${path} ${nodes}`),
    ["/h/bin/lock a,b", "/h/bin/unlock a,b"],
  );
});

// Breaks when a node would look for its votes in another node's directory.
Deno.test("a copied configuration keeps the receiver's [paths] in every TOML notation", () => {
  const text = textFor("/h");
  const forms = [
    text,
    `paths.state = "/a"${text}`,
    `paths = { runtime = "/b" }${text}`,
    `${text}[paths]\nstate = '/c"'`,
  ];
  for (const next of forms) {
    for (const former of forms) {
      assert.deepEqual(configOf(withOwnPaths(next, former)!), configOf(former));
      // Otherwise `bascule apply` on another node would find files to copy after a complete run.
      assert.equal(withOwnPaths(withOwnPaths(next, former)!, next), next);
    }
  }
  assert.equal(withOwnPaths(text, "[broken"), text);
  assert.equal(withOwnPaths(text, '[paths\nstate = "/a"'), undefined);
});

withMachines(
  "push --copy sends each node the files that it needs, and preserves local state",
  async (machines) => {
    const copy = await sender(machines);
    assert.match(await copy("--dry-run"), /^0,b: would receive .*serve/);
    assert.equal(await machines.sh(ALL_FILES), "b\nw\n");
    assert.match(await copy(), /^0,b: received .*\nw: received .*\nThe local agent is not running/);
    assert.equal(
      await machines.sh("diff -r a b; stat -c '%a %U' b/bin/serve w/etc/key; ls -A w/*"),
      "750 nobody\n600 root\nbascule.toml\nkey\n",
    );
    await machines.sh(`echo two >a/bin/serve; mv b/bin/serve b/real; ln -s ../real b/bin/serve
    sed -i s/client/other/ b/etc/psk; printf '\n[paths]\nstate = "/own"\n' >>w/etc/bascule.toml`);
    assert.match(await copy(`--except=${machines.home}/etc/psk`), /^0,b: received .*serve\n/);
    assert.equal(
      await machines.sh("cat b/real b/.real.bascule-old; grep -c /own w/etc/*.toml"),
      "two\none\n1\n",
    );
  },
);

withMachines(
  "push --copy changes no node if one node cannot accept the files",
  async (machines) => {
    const copy = await sender(machines);
    const fails = async (script: string, expected: RegExp) => {
      const before = await machines.sh(`${script}; ${ALL_FILES}`);
      assert.match(await copy(), expected);
      assert.equal(await machines.sh(ALL_FILES), before);
    };
    await fails(
      "echo exit 1 >b.boot; echo 'hostname x; ip address flush lo' >w.boot",
      /^1,,b: cannot log in with ssh.*--without b.*\nw: ssh connected to x/s,
    );
    await fails(
      "rm *.boot; cp -a a/etc w; sed -i s/ab/ef/ w/etc/key",
      /^1,,w: .*exists with different keys/,
    );
    const lock = lockFolderOf(`${machines.dir}/w/etc/bascule.toml`);
    await fails("echo wrong >a/etc/psk", /^1,,b: .*etc\/psk:1.*\nw: .*another copy is in progress/)
      .finally(() => lock.close());
    // The witness loses its connection just as the other node is told to replace its files.
    await machines.sh(
      `mv w/etc/psk a/etc; rm -r w/etc; cp -a a/etc b; echo '# new' >>a/etc/bascule.toml
    mkdir cut; printf '#!/bin/sh\nsed -u 2q | %s "$@"' "$(readlink bin/bascule)" >cut/bascule; chmod +x cut/*`,
    );
    await fails(
      "echo mount --bind cut bin >w.boot",
      /^1,,w: .*\nThe previous files were restored on every node\n/,
    );
  },
);

// Breaks when a reinstalled node with a new key overwrites the key of the existing backups.
withMachines("credentials are replaced and checked, but a backup key is kept", async (machines) => {
  const [copy, { home }] = [await sender(machines), machines];
  const table = `[volumes.data.backup]\nto = "s3:https://s3.example/vault"
    key_file = "${home}/etc/backup.key"\ncredentials_file = "${home}/etc/s3"`;
  await machines.sh(
    `cd a/etc; umask 077; sed -i 's|"/disk"|&, store = "/store"|' bascule.toml
    echo ${shellLine(table)} >>bascule.toml; echo ${"12".repeat(32)} >backup.key
    printf 'aws_access_key_id=A\naws_secret_access_key=B\n' >s3; cp -a ../etc ../../b
    echo ca_bundle=/missing.pem >>s3; echo ${"34".repeat(32)} >backup.key`,
  );
  const before = await machines.sh(ALL_FILES);
  assert.match(await copy(), /^1,,b: .*backup.key already holds another backup key/);
  assert.equal(await machines.sh(ALL_FILES), before);
  await machines.sh("cp b/etc/backup.key a/etc");
  assert.match(await copy(), /^0,b: received .*s3.*b cannot make backups: \/missing.pem cannot/s);
  assert.equal(await machines.sh("ls w/etc"), "bascule.toml\nkey\n");
});

withMachines(
  "push --copy applies the copied configuration, and copies none that cannot be pushed",
  async (machines) => {
    const copy = await sender(machines);
    const journal = Journal.open(`${machines.dir}/state`, { node: "a" });
    const refused = ["cluster.deadtime"];
    const api = serveApi(machines.dir, {
      status: () => ({ ...DOCUMENT, groups: [] }),
      config: () => ({ ...RUNNING, file: configOf(textFor(machines.home)).hash, refused }),
      command: () => machines.sh("diff -r a b").then(() => null),
      journal,
    });
    try {
      const agent = `--runtime-dir=${machines.dir}`;
      assert.match(await copy(agent), /^1,.*nothing was copied/s);
      assert.equal(await machines.sh(ALL_FILES), "b\nw\n");
      refused.pop();
      assert.match(await copy(agent, "--without=w"), /^0,.*w: skipped.*is applied/s);
    } finally {
      await api.close();
      await journal.close();
    }
  },
);

// Breaks when a mistyped path that is pushed from the witness or a standby takes the service down.
withMachines(
  "push --copy does not apply a change that the active node could not start",
  async (machines) => {
    const copy = await sender(machines);
    const text = textFor(machines.home).replace("/bin/sh", "/usr/local/shell");
    await Deno.writeTextFile(`${machines.dir}/a/etc/bascule.toml`, text);
    const change = { group: "web", isNew: false, keeps: [], stops: [], restarts: [], starts: [] };
    const journal = Journal.open(`${machines.dir}/state`, { node: "a" });
    let pushes = 0;
    const api = serveApi(machines.dir, {
      status: () => ({
        ...DOCUMENT,
        groups: [{ name: "web", owner: "b", state: "running", resources: [] }],
      }),
      config: () => ({ ...RUNNING, file: configOf(text).hash, groups: [change] }),
      command: () => Promise.resolve(++pushes === 1 ? "no quorum" : null),
      journal,
    });
    try {
      const agent = `--runtime-dir=${machines.dir}`;
      assert.match(
        await copy(agent),
        /^1,.*not start again: b: process:two: .*\nThe copied files remain/s,
      );
      assert.equal(pushes, 0);
      await machines.sh(
        "echo 'mount -t tmpfs local /usr/local; ln -s /bin/sh /usr/local/shell' >b.boot",
      );
      assert.match(await copy(agent), /^1,.*no quorum\nThe copied files remain/s);
    } finally {
      await api.close();
      await journal.close();
    }
  },
);

withMachines(
  "the boot id is read despite login messages and a sudo without /usr/local/bin",
  async (machines) => {
    // Breaks when a login message is taken for a new boot id, so that the reboot is skipped.
    await machines.sh(`printf '%s\\n' '#!/bin/sh' 'shift; case $1 in' \\
    'bascule) echo "sudo: bascule: command not found" >&2; exit 1;;' \\
    '/usr/local/bin/bascule) shift; exec bascule "$@";; esac; exec "$@"' >bin/sudo
    chmod +x bin/sudo`);
    const ssh = { sshConfig: `${machines.dir}/ssh_config`, sudo: true, terminal: TERMINAL };
    assert.equal(
      await new UpdatedMachines(configOf(textFor("/h")), "a", ssh).bootId("b"),
      Deno.readTextFileSync("/proc/sys/kernel/random/boot_id").trim(),
    );
  },
);

withMachines(
  "push --copy recognizes a witness by its DNS name or bound address",
  async (machines) => {
    const copy = await sender(machines);
    await machines.sh(
      `echo hostname rented >w.boot; sed -i 's/^Host 192.0.2.9/Host w/' ssh_config
    echo 192.0.2.9 vote.test >hosts; echo mount --bind hosts /etc/hosts >a.boot`,
    );
    for (const link of ['"udp://vote.test:6940"', '{ roaming = true, bind = "192.0.2.9" }']) {
      const text = textFor(machines.home).replace('"udp://192.0.2.9:6940"', link);
      Deno.writeTextFileSync(`${machines.dir}/a/etc/bascule.toml`, text);
      assert.doesNotMatch(await copy(), /neither the name/);
      assert.equal(Deno.readTextFileSync(`${machines.dir}/w/etc/bascule.toml`), text);
    }
  },
);
