/** How the other candidates of a new group are made like its origin. */
import assert from "node:assert/strict";
import { lchownSync } from "node:fs";
import type { PreparationFacts, WantedUser } from "../../src/admin/apply/blueprint.ts";
import type { HostFacts } from "../../src/admin/apply/facts.ts";
import { changeOwners } from "../../src/admin/apply/host/preparation/account_work.ts";
import { wantedPackages } from "../../src/admin/apply/host/preparation/origin_packages.ts";
import { accountCommands, planAccounts } from "../../src/admin/apply/plan/accounts.ts";
import { makePlan } from "../../src/admin/apply/plan/plan.ts";
import { arrivingGroups } from "../../src/admin/apply/plan/preparation.ts";
import type { Choices } from "../../src/admin/apply/plan/situation.ts";
import { configOf } from "../config/sample.ts";
import { testUnless, whyNot } from "../needs.ts";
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
  return planAccounts({ users, groups: [], usedIds: [999, ...users.map(({ id }) => id)] }, {
    users: Object.entries(present)
      .map(([name, id]) => ({ name, id, gid: 100, isLocal, lacksPassword: name === "new" })),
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
