/** How the other candidates of a new group are made like its origin. */
import assert from "node:assert/strict";
import { lchownSync } from "node:fs";
import type { PreparationFacts, WantedUser } from "../../../src/admin/apply/blueprint.ts";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { changeOwners } from "../../../src/admin/apply/host/preparation/account_work.ts";
import { mayWidenAccess } from "../../../src/admin/apply/host/preparation/file_work.ts";
import {
  replacedByApt,
  replacedByDnf,
  replacedByZypper,
} from "../../../src/admin/apply/host/preparation/installers.ts";
import { installedFileTest } from "../../../src/admin/apply/host/preparation/package_work.ts";
import {
  endedPeriods,
  isInPeriod,
  recordProgress,
} from "../../../src/admin/apply/host/preparation/progress.ts";
import { wantedPackages } from "../../../src/admin/apply/host/preparation/origin_packages.ts";
import {
  accountCommands,
  ownershipObstacles,
  planAccounts,
} from "../../../src/admin/apply/plan/accounts.ts";
import { arrivingGroups } from "../../../src/admin/apply/plan/models.ts";
import { makePlan } from "../../../src/admin/apply/plan/plan.ts";
import { needsPermission } from "../../../src/admin/apply/plan/preparation.ts";
import type { Choices } from "../../../src/admin/apply/plan/situation.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { configOf } from "../../config/sample.ts";
import { testUnless, whyNot } from "../../needs.ts";
import { Model } from "./model.ts";

const BASE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["systemd:other"]
`;
const EDIT = `${BASE}[groups.mail]\norigin = "a"\nresources = ["systemd:app"]\n`;
const TARGET = { config: configOf(EDIT), text: EDIT };

const NOTHING: PreparationFacts = {
  ...{ groups: ["mail"], origins: ["a"], collisions: [], renumberings: [], restarts: [] },
  claimants: [],
  copied: [],
  additions: { users: [], groups: [], memberships: [], passwords: [] },
  ...{ packages: null, differing: [], surplus: [], changedLocally: [], obstacles: [], notes: [] },
};

async function hostsOf(running: string | null, owner = "a"): Promise<readonly HostFacts[]> {
  const model = Object.assign(new Model(), { owner });
  for (const host of Object.values(model.hosts)) Object.assign(host, { running, file: running });
  return (await model.survey(TARGET)).hosts;
}

async function planOf(facts: Partial<PreparationFacts>, more: Partial<Choices> = {}, owner = "a") {
  const hosts = (await hostsOf(BASE, owner))
    .map((it) => it.node === "b" ? { ...it, preparation: { ...NOTHING, ...facts } } : it);
  const choices = { self: "a", adopt: new Map(), ignoreChecks: false, ...more };
  return makePlan(TARGET, { hosts, leaving: [] }, choices);
}

const userOf = (name: string, id: number, more: Partial<WantedUser> = {}): WantedUser => ({
  ...{ name, id, isFixed: true, group: "100", furtherGroups: [] },
  ...{ comment: "", home: "/nonexistent", shell: "/bin/false", ...more },
});

function accountsFor(users: WantedUser[], present: Record<string, number>, isLocal = true) {
  return planAccounts({
    users,
    groups: [{ name: "mail", id: 8, isFixed: false, ownsFiles: true }],
    usedIds: [999, ...users.map(({ id }) => id)],
  }, {
    users: Object.entries(present)
      .map(([name, id]) => ({
        name,
        id,
        gid: 100,
        isLocal,
        lacksPassword: name !== "old",
        isUnfinished: name === "new",
      })),
    groups: [{ name: "mail", id: 8, isLocal, members: ["old"] }],
  });
}

Deno.test("accounts, packages and files are prepared in that order, before anything stops", async () => {
  // Breaks when a package's script chooses an id, or the service stops for a node that is not ready.
  const additions = { ...NOTHING.additions, users: [{ name: "postfix", id: 104 }] };
  const { steps, obstacles, notes } = await planOf({ additions, packages: ["postfix"] });
  assert.deepEqual(obstacles, []);
  assert.deepEqual(
    steps.slice(0, 3).map(({ node, action }) => `${node} ${action}`),
    ["b create-accounts", "b install-packages", "b copy-service-files"],
  );
  assert.match(notes.join(), /b keeps its new accounts, packages and files/);
  assert.doesNotMatch(JSON.stringify(await planOf({})), /accounts|packages/);
});

Deno.test("a changed file and an existing account are touched only on request", async () => {
  // Breaks when --ignore-checks or the other option is taken for that request.
  const changed = { differing: ["/etc/aliases"], changedLocally: ["/etc/aliases"] };
  const refusal = await planOf(changed, { ignoreChecks: true, renumber: true });
  assert.match(refusal.obstacles.join(), /b has its own version of \/etc\/aliases.*--overwrite/);
  assert.deepEqual((await planOf(changed, { overwrite: true })).obstacles, []);
  const renumberings = [{ kind: "user", name: "ntp", from: 104, to: 998 }] as const;
  const collision = { renumberings, restarts: ["ntp.service"] };
  const { obstacles } = await planOf(collision, { ignoreChecks: true, overwrite: true });
  assert.match(obstacles.join(), /user ntp from 104 to 998 on b, add --renumber/);
  assert.deepEqual((await planOf(collision, { renumber: true })).obstacles, []);
  assert.match(
    (await planOf(collision, { renumber: true }, "b")).obstacles.join(),
    /that run on b/,
  );
});

Deno.test("nothing is copied from the origin of a group that the cluster has had", async () => {
  // Breaks when an outdated or blank origin is taken for the model of the node that runs the group.
  const names = (hosts: readonly HostFacts[]) =>
    arrivingGroups(TARGET.config, hosts).map(({ name }) => name);
  const blank = await hostsOf(null);
  assert.deepEqual([names(blank), names(await hostsOf(BASE))], [["mail"], ["mail"]]);
  assert.deepEqual(names([blank[0]!, (await hostsOf(EDIT))[1]!]), []);
  const stopped = { ...blank[1]!, texts: [EDIT] };
  assert.deepEqual(names([blank[0]!, stopped]), ["mail"]);
  assert.deepEqual(names([blank[0]!, { ...stopped, history: [TARGET.config.hash] }]), []);
});

Deno.test("a group that was renamed or removed is not new, unless its arrival was undone", async () => {
  // Breaks when the accounts and files that were deleted on the other node return.
  const renamed = EDIT.replace("groups.mail", "groups.post");
  assert.deepEqual(arrivingGroups(TARGET.config, await hostsOf(renamed)), []);
  const [host] = await hostsOf(BASE);
  const first = { number: 2, time: 0, hash: "", text: renamed, files: [], isApplied: true };
  const countAfter = (more: { undoes?: number }) => {
    const revisions = [{ ...first, number: 3, text: BASE, ...more }, first];
    return arrivingGroups(TARGET.config, [{ ...host!, revisions }]).length;
  };
  assert.deepEqual([countAfter({}), countAfter({ undoes: 2 })], [0, 1]);
});

Deno.test("an undo and a return to a revision prepare nothing", async () => {
  // Breaks when an obstacle ends the undo while the service is down.
  const facts = { packages: ["postfix"], obstacles: ["no"], changedLocally: ["/etc/aliases"] };
  for (const provenance of [{ undoes: 2 }, { returnsTo: 1 }]) {
    const { steps, obstacles } = await planOf(facts, { provenance });
    assert.deepEqual(obstacles, []);
    assert.doesNotMatch(JSON.stringify(steps), /postfix|aliases/);
  }
});

Deno.test("a later stage must not renumber or overwrite without approval", async () => {
  // Breaks when a file that was edited during a resync is replaced.
  const guarded = async (facts: Partial<PreparationFacts>) =>
    (await planOf(facts, { overwrite: true })).steps.filter(needsPermission).length;
  const differing = ["/etc/aliases"];
  assert.equal(await guarded({ differing }), 0);
  assert.equal(await guarded({ differing, changedLocally: differing }), 1);
});

Deno.test("renumbering spares the network and other groups, and restarts what it has stopped", async () => {
  // Breaks when a node becomes unreachable, a unit stays down, or a refusal offers no way out.
  const { renumberings, claimants } = accountsFor([userOf("alice", 1000)], { bob: 1000 });
  const { obstacles } = await planOf({ renumberings, claimants });
  assert.match(obstacles.join(), /compare_except = \["user:alice"\]/);
  const vital = await planOf({ renumberings, restarts: ["dbus.socket"] }, { renumber: true });
  assert.match(vital.obstacles.join(), /would stop dbus.socket.*usermod -u 1001 bob/);
  const resumed = await planOf({ restarts: ["ntp.service"] });
  assert.deepEqual([resumed.obstacles, resumed.steps[0]!.action], [[], "renumber-accounts"]);
  const refusals = (users: string[]) =>
    ownershipObstacles(renumberings, { web: { owners: { users, groups: ["bob"] }, services: [] } });
  assert.match(refusals(["bob"]).join(), /user bob cannot be renumbered.*group web/);
  assert.deepEqual(refusals([]), []);
});

Deno.test("an existing person gets no password, and joins only the groups of the services", () => {
  // Breaks when an account for SSH keys gains a password or privileges.
  const user = userOf("keys", 1000, { password: "$y$secret", furtherGroups: ["docker", "mail"] });
  const { additions, notes } = accountsFor([user], { keys: 1000 });
  assert.deepEqual(additions.passwords, []);
  assert.deepEqual(additions.memberships, [{ user: "keys", group: "mail" }]);
  assert.match(notes.join(), /no password is set for keys/);
});

Deno.test("a simulated installation shows the packages that it would change", () => {
  // Breaks when a library of a running service is upgraded unasked.
  const apt = "Remv exim4 [4.96]\nInst libc6:i386 [2.36-8] (2.36-9 Debian [i386]) []\n" +
    "Inst postfix (3.7 Debian [amd64]) [other:amd64 ]\nConf postfix (3.7 Debian [amd64])\n";
  assert.deepEqual(replacedByApt(apt), ["exim4", "libc6"]);
  const dnf = "Installing:\n postfix x86_64 3.5 base 1 M\n     replacing  ssmtp.x86_64 2.64\n" +
    "Upgrading:\n glibc x86_64 2.34 base 2 M\nInstalling dependencies:\n libicu x86_64 67 base 9 M\n";
  assert.deepEqual(replacedByDnf(dnf), ["glibc", "ssmtp"]);
  const zypper = "The following 2 packages are going to be upgraded:\n  glibc zlib\n\n" +
    "The following NEW package is going to be installed:\n  postfix\n";
  assert.deepEqual(replacedByZypper(zypper), ["glibc", "zlib"]);
});

Deno.test("an interrupted installation ends with the last change of the package database", () => {
  // Breaks when a later edit is taken for the work of a package, and is replaced.
  const periods = [[1, 5], [10, 3600]] as const;
  assert.deepEqual(endedPeriods({ periods, enabledBefore: [] }, 20), [[1, 5], [10, 20]]);
  assert.deepEqual(endedPeriods({ periods }, 20), periods);
});

Deno.test("a file from the first second of an installation belongs to it", () => {
  // Breaks when a fast installation makes a generated file look like an edit.
  const verdicts = [4000, 5000, 7000].map((ctime) => isInPeriod([[5400, 6200]], ctime));
  assert.deepEqual(verdicts, [false, true, false]);
});

Deno.test("a directory with a file that has changed since its installation is in use", async () => {
  // Breaks when a link replaces the directory of a database without --overwrite.
  const dir = Deno.makeTempDirSync();
  try {
    const config = { ...TARGET.config, paths: { ...TARGET.config.paths, state: `${dir}/state` } };
    const [data, table] = [`${dir}/data`, `${dir}/data/main/table`];
    Deno.mkdirSync(`${data}/main`, { recursive: true });
    Deno.writeTextFileSync(table, "");
    const until = Date.now();
    recordProgress(config, { periods: [[0, until]] });
    assert.ok(installedFileTest(config)(data));
    while (Number(Deno.statSync(table).ctime) <= until) {
      await pause(50);
      Deno.writeTextFileSync(table, "row");
    }
    assert.ok(!installedFileTest(config)(data));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a copy that widens the access to a file counts as replacing a local change", async () => {
  // Breaks when a file that an administrator has protected becomes readable without --overwrite.
  const path = Deno.makeTempFileSync();
  try {
    Deno.chmodSync(path, 0o640);
    const { uid, gid } = Deno.statSync(path);
    const file = { path, base64: "YQ==", user: uid!, group: gid!, mode: 0o640, modified: 0 };
    const changes = [{}, { mode: 0o600 }, { mode: 0o644 }, { group: gid! + 1 }];
    const verdicts = await Promise.all(changes.map((it) => mayWidenAccess({ ...file, ...it })));
    assert.deepEqual(verdicts, [false, false, true, true]);
  } finally {
    Deno.removeSync(path);
  }
});

Deno.test("only the owners of the data need the ids of the origin", () => {
  // Breaks when a harmless collision is refused, or an account takes the id that an owner needs.
  const soft = { isFixed: false };
  const users = [userOf("dovenull", 104, soft), userOf("ntp", 106, soft), userOf("mysql", 105)];
  const { renumberings, additions } = accountsFor(users, { ntp: 104 });
  assert.deepEqual(renumberings, []);
  assert.deepEqual(additions.users, [{ name: "mysql", id: 105 }, { name: "dovenull", id: 998 }]);
});

Deno.test("renumbering never lets two accounts share an id, and resumes where it has stopped", () => {
  // Breaks when the files of two accounts are merged, or those of an interrupted step are orphaned.
  const users = [userOf("postfix", 104), userOf("dovecot", 105), userOf("alice", 1000)];
  const ids: Record<string, number> = { postfix: 105, dovecot: 104, debian: 1000 };
  const { renumberings, additions } = accountsFor(users, ids);
  assert.deepEqual(additions.users, [{ name: "alice", id: 1000 }]);
  for (const each of renumberings) {
    assert.deepEqual(accountsFor(users, ids).renumberings[0], each);
    assert.ok(ids[each.name] === each.from && !Object.values(ids).includes(each.to));
    ids[each.name] = each.to;
  }
  assert.deepEqual(ids, { postfix: 104, dovecot: 105, debian: 1001 });
  assert.match(accountsFor(users, { bob: 1000 }, false).obstacles.join(), /directory service/);
});

Deno.test("an existing user keeps a password, and no command contains one", () => {
  // Breaks when a password is overwritten, is lost after an interruption, or is visible in ps.
  const users = ["old", "new", "absent"].map((name, index) =>
    userOf(name, 1000 + index, { password: "$y$secret", furtherGroups: ["mail"] })
  );
  const { additions } = accountsFor(users, { old: 1000, new: 1001 });
  assert.deepEqual(additions.passwords, ["new", "absent"]);
  assert.deepEqual(additions.memberships.map(({ user }) => user), ["new", "absent"]);
  const commands = accountCommands(additions, { users, groups: [], usedIds: [] });
  assert.doesNotMatch(JSON.stringify([additions, commands]), /secret/);
});

Deno.test("the packages include plug-ins and modules, but no library that they imply", async () => {
  // Breaks when the other node starts the service without a protocol or a module.
  const installed = [
    ["dovecot-core", "dovecot", "libssl3"],
    ["dovecot-imapd", "dovecot"],
    ["dovecot-dev", "dovecot"],
    ["libssl3", "openssl"],
    ["libpam-ldap", "pam-ldap"],
    ["vim", "vim"],
  ].map(([name, source, ...depends]) => ({ name: name!, version: "1", source: source!, depends }));
  const wanted = await wantedPackages(
    { installed: () => Promise.resolve(installed) },
    [{ kind: "package", name: "dovecot-core", value: "1" }],
    new Map([["/lib/libssl.so.3", "libssl3"], ["/lib/security/pam_ldap.so", "libpam-ldap"]]),
  );
  assert.deepEqual(wanted.map(({ name }) => name), [
    "dovecot-core",
    "dovecot-imapd",
    "libpam-ldap",
  ]);
});

testUnless(whyNot(["root", "find"]), "renumbered files keep their set-id bits", async () => {
  // Breaks when crontab loses its privilege, a link is followed, or the data of a group are changed.
  const root = Deno.makeTempDirSync();
  try {
    for (const name of ["crontab", "plain", "mounted", "target"]) {
      Deno.writeTextFileSync(`${root}/${name}`, "");
      Deno.chownSync(`${root}/${name}`, 0, name === "target" ? 0 : 54_321);
    }
    Deno.chmodSync(`${root}/crontab`, 0o2755);
    Deno.symlinkSync("target", `${root}/link`);
    lchownSync(`${root}/link`, 0, 54_321);
    const change = { kind: "group", name: "crontab", from: 54_321, to: 54_322 } as const;
    await changeOwners(change, [root], [`${root}/mounted`]);
    const infos = ["crontab", "plain", "link", "mounted", "target"]
      .map((name) => Deno.lstatSync(`${root}/${name}`));
    assert.deepEqual(infos.map(({ gid }) => gid), [54_322, 54_322, 54_322, 54_321, 0]);
    assert.equal(infos[0]!.mode! & 0o7777, 0o2755);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
