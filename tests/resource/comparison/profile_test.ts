/** Tests what a profile adds to the comparison, and whether its accounts can read their files. */
import assert from "node:assert/strict";
import {
  decodeInventories,
  encodeInventories,
  keyOf,
} from "../../../src/agent/exchange/comparison/document.ts";
import { observedAccounts } from "../../../src/resource/comparison/accounts.ts";
import { FileView } from "../../../src/resource/comparison/file_view.ts";
import { type Inventory, type Item, UNREAD } from "../../../src/resource/comparison/inventory.ts";
import { queryWith } from "../../../src/resource/comparison/packages.ts";
import { Scan } from "../../../src/resource/comparison/scan.ts";
import { subjectsOf } from "../../../src/resource/comparison/subjects.ts";
import type { Accounts, ServiceProfile } from "../../../src/resource/profile/profile_types.ts";
import { differencesOf } from "../../../src/status/comparison/differences.ts";
import { scopeOf } from "../../../src/status/comparison/scope.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import { testWith } from "../../needs.ts";
import { sh } from "../../shell.ts";
import { HEALTHY } from "../../status/fixtures.ts";
import { configWith, folderWith, setAcl } from "./folder.ts";

const query = queryWith(new AbortController().signal);
const NONE = { users: [], groups: [] };

function subjectWith(service: Partial<ServiceProfile>, owners: Accounts = NONE, keys = "") {
  const config = configWith(keys, '"mount:/srv/x", "systemd:no-such"');
  const { id } = config.groups[0]!.resources.at(-1)!;
  const services = [{ id, units: [], programs: [], listeners: [], ...NONE, ...service }];
  const profile = { node: "node1", epoch: 1, edition: 1, changed: 0, services, owners };
  return subjectsOf(config, () => profile)[0]!;
}

function scanOf(subject: ReturnType<typeof subjectWith>, units: Record<string, string[]> = {}) {
  const unitSettings = (unit: string) => Promise.resolve([`Id=${unit}`, ...units[unit] ?? []]);
  return new Scan(subject, { query, covered: [], unitSettings });
}

/** The inventories pass through the exchange's encoding. */
function compared(...all: Inventory[]) {
  const sent = Object.fromEntries(all.map((each, at) => [`node${at + 1}`, each]));
  const found = new Map(Object.entries(decodeInventories(encodeInventories(sent))));
  const differences = differencesOf(found);
  const comparison = [{ group: "web", nodes: [...found.keys()], differences, gaps: [] }];
  const { problems, failover } = healthOf({ ...HEALTHY, comparison });
  return { differences, problems, forecast: failover[0]!, scope: scopeOf(found) };
}

/** The accounts of a profile on a node whose directory service has these users. */
async function nodeWith(ids: Record<string, number>, running: string[], owning: string[]) {
  const { accounts } = subjectWith({ users: running }, { users: owning, groups: [] }).observed;
  let calls = 0;
  const found = await observedAccounts(accounts, new FileView([]), () => {
    assert.equal(++calls, 1);
    return Promise.resolve(Object.entries(ids).map(([name, id]) => `${name}:x:${id}:7::/:`));
  });
  return { roots: [], items: [], accounts: found };
}

// Breaks when a string from the network can become an option, a pattern or another path.
Deno.test("only plain names of configured resources are taken from a profile", () => {
  const subject = subjectWith({
    units: ["a@b.service", "-H.service", "*.service", "x.mount", "bascule.service"],
    programs: ["/usr/sbin/d", "/usr/../root/x", "/tmp/x", "-x", "/bin/sh"].map((path) => ({
      path,
    })),
    users: ["d", "-s", "0", "root", "a\nb"],
  });
  assert.deepEqual(subject.observed, {
    units: ["a@b.service"],
    programs: ["/usr/sbin/d"],
    accounts: [{ kind: "user", name: "d", runs: true, owns: false }],
  });
  assert.equal(keyOf(subject), keyOf(subjectWith({})));
  assert.deepEqual(subjectWith({ id: "gone", users: ["d"] }).observed.accounts, []);
  const container = subjectWith({ programs: [{ path: "/usr/bin/podman" }] }, {
    ...NONE,
    users: ["d"],
  });
  assert.deepEqual(container.observed.accounts, []);
});

// Breaks when a holder of the cluster key can obtain the digest of a secret.
Deno.test("a profile never causes the digest of a private file", async () => {
  using folder = await folderWith(`chmod 755 .; mkdir -m 700 closed
    echo "key $PWD/a.key" | tee open a.key >closed/b; chmod 600 a.key`);
  const { path } = folder;
  const files = ["open", "closed/b"].map((name) => `EnvironmentFiles=${path}/${name}`);
  const programs = ["/etc/shadow", "/etc/group", "/usr/lib"].map((path) => ({ path }));
  const subject = subjectWith({ units: ["x.service"], programs });
  const found = await scanOf(subject, { "x.service": files }).run();
  assert.equal(found.failure, undefined);
  const read = found.items.filter(({ value }) => /[0-9a-f]{12}$/.test(value));
  assert.deepEqual(read.map(({ name }) => name), [`${path}/open`]);
  assert.equal(found.items.find(({ name }) => name === `${path}/a.key`)!.value, UNREAD);
  // Another node may have no profile yet, or may reach the same files through its configuration.
  const without = await scanOf(subjectWith({})).run();
  const configured = await scanOf(subjectWith({}), { "no-such.service": files }).run();
  assert.deepEqual(compared(found, without, configured).differences, []);
});

// Breaks when the account of a daemon that drops its privileges itself is not compared.
Deno.test("the account of a daemon rules out a failover, and that of a person does not", async () => {
  const between = async (one: number, other: number | null, runs: boolean, owns: boolean) => {
    const names = [runs, owns].map((is) => is ? ["x-y"] : []) as [string[], string[]];
    const nodes = [one, other].map((id) => nodeWith(id === null ? {} : { "x-y": id }, ...names));
    const { reason, doubt } = compared(...await Promise.all(nodes)).forecast;
    return reason ?? doubt;
  };
  assert.equal(await between(102, 990, true, true), "node2 has different ids for user x-y");
  assert.equal(await between(102, null, true, false), "node2 has no user x-y");
  assert.equal(await between(102, 990, true, false), undefined);
  assert.equal(await between(1001, 1002, true, true), "the user x-y differs on node2");
  assert.equal(await between(102, null, false, true), "the user x-y differs on node2");
  assert.equal(await between(61_200, null, true, true), undefined, "a dynamic user");
});

Deno.test("many owners cause one problem, and are only counted in the scope", async () => {
  const names = Array.from({ length: 200 }, (_, at) => `x-${at}`);
  const ids = Object.fromEntries(names.map((name, at) => [name, 2000 + at]));
  const { problems, scope } = compared(
    await nodeWith(ids, [], names),
    await nodeWith({}, [], names),
  );
  assert.deepEqual(problems.map(({ code }) => code), ["account-differs"]);
  assert.deepEqual([scope.users, scope.otherAccounts], [[], 200]);
});

// Breaks when readers are derived from the mode of a file, which ignores directories and ACLs.
testWith("root", "setpriv")("the kernel decides whether an account can read a file", async () => {
  using folder = await folderWith("chmod 755 .; mkdir -p up/app; touch up/app/a up/app/b");
  const { path } = folder;
  const subject = subjectWith({ users: ["daemon"] }, NONE, `compare = ["${path}/up/app"]`);
  let scan = scanOf(subject);
  const open = await scan.run();
  const after = async (change: () => unknown) => {
    await change();
    assert.ok(await scan.view.hasChanged());
    return compared(open, await (scan = scanOf(subject)).run());
  };
  const { problems, forecast, scope } = await after(() => sh(path, "chmod 750 up"));
  assert.deepEqual(problems.map(({ details }) => details), [[`${path}/up blocks daemon on node2`]]);
  assert.equal(forecast.doubt, `daemon cannot read ${path}/up/app/a on node2`);
  assert.deepEqual([scope.paths, scope.users], [[`${path}/up/app`], ["daemon"]]);
  const uid = Number(await sh(path, "id -u daemon"));
  assert.deepEqual((await after(() => setAcl(`${path}/up`, uid, 1))).differences, []);
  const { differences } = await after(() =>
    sh(path, "chmod 640 up/app/a up/app/b; chgrp daemon up/app/a")
  );
  assert.deepEqual(differences.map(({ kind, name }) => [kind, name]), [[
    "access",
    `${path}/up/app/b`,
  ]]);
});

// Breaks when one directory causes a problem for every account of the group.
testWith("root", "setpriv")("a directory that blocks several accounts is one problem", async () => {
  using folder = await folderWith("chmod 755 .; mkdir app; touch app/a");
  const subject = subjectWith({ users: ["bin", "daemon"] }, NONE, `compare = ["${folder.path}"]`);
  const open = await scanOf(subject).run();
  await sh(folder.path, "chmod 700 app");
  const { problems } = compared(open, await scanOf(subject).run());
  assert.deepEqual(problems.map(({ details }) => details), [
    [`${folder.path}/app blocks bin and daemon on node2`],
  ]);
});

testWith("root", "setpriv")(
  "a unit reads its files with the groups that it specifies",
  async () => {
    using folder = await folderWith(
      "chmod 755 .; touch a b c; chmod 640 *; chgrp 77 a; chgrp 78 b",
    );
    const subject = subjectWith({}, NONE, `compare = ["${folder.path}"]`);
    const unit = ["User=daemon", "Group=77", "SupplementaryGroups=78"];
    const { items } = await scanOf(subject, { "no-such.service": unit }).run();
    assert.deepEqual(items.filter(({ denied }) => denied).map(({ name }) => name), [
      `${folder.path}/c`,
    ]);
  },
);

// Breaks when a difference in the mode goes unnoticed during an upgrade.
Deno.test("the modes are compared with a node that has not asked the kernel", () => {
  const node = (access: string, readers?: string[]) => {
    const item: Item = { kind: "file", name: "/etc/a", value: "1", access };
    return { roots: [], items: [item], ...(readers && { readers }) };
  };
  const own = node("readable by all", ["d"]);
  assert.equal(compared(own, node("readable by d")).differences.length, 1);
  assert.equal(compared(own, node("readable by d", ["d"])).differences.length, 0);
  assert.equal(compared(own, node("executable, readable by all", ["d"])).differences.length, 1);
});

// Breaks when a user who was disabled on one node can log in after a failover without a warning.
Deno.test("the lock, the expiry date, the shell and the replicated home of a user are compared", async () => {
  const { accounts } = subjectWith({}, { users: ["ann"], groups: [] }).observed;
  async function node({ hash = "$6$secret", expires = "", shell = "/bin/sh", home = "/home/ann" }) {
    const view = new FileView(["/srv/x"]);
    const tables = {
      passwd: `ann:x:1001:100::${home}:${shell}`,
      shadow: `ann:${hash}:1:::::${expires}:`,
      group: "",
    };
    view.rows = (table) => Promise.resolve([tables[table].split(":")]);
    return { roots: [], items: [], accounts: await observedAccounts(accounts, view, query) };
  }
  const usual = await node({});
  assert.doesNotMatch(JSON.stringify(usual), /secret/);
  for (
    const [change, value] of [
      [{ hash: "!$6$secret" }, "a locked password"],
      [{ expires: "1" }, "the expiry date 1970-01-02"],
      [{ shell: "/usr/sbin/nologin" }, "no login shell"],
      [{ home: "/srv/x/ann" }, "the replicated home /srv/x/ann"],
    ] as const
  ) {
    const { problems } = compared(await node(change), usual);
    assert.deepEqual(problems.map(({ id }) => id), ["account-differs:web:user:ann"]);
    assert.equal(problems[0]!.details![0], `node1: ${value}`);
    assert.match(JSON.stringify(problems[0]!.remedies[0]), /config copy --group web/);
  }
  for (const change of [{ hash: "!" }, { shell: "/bin/zsh" }, { home: "/users/ann" }]) {
    assert.deepEqual(compared(await node(change), usual).differences, []);
  }
  const old = { ...usual, accounts: usual.accounts.map(({ settings: _, ...item }) => item) };
  assert.deepEqual(compared(await node({ expires: "1" }), old).differences, []);
});
