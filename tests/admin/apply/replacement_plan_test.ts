/** Which machines are prepared from which node, and for which groups the created files count. */
import assert from "node:assert/strict";
import type { WantedUser } from "../../../src/admin/apply/blueprint.ts";
import { passwordChanges, settingChanges } from "../../../src/admin/apply/drift.ts";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { usersOfPaths } from "../../../src/admin/apply/host/preparation/attribution.ts";
import { modelsOf } from "../../../src/admin/apply/plan/models.ts";
import { makePlan } from "../../../src/admin/apply/plan/plan.ts";
import type { GroupStatus } from "../../../src/status/types.ts";
import { configOf } from "../../config/sample.ts";
import { Model } from "./model.ts";

const NODES = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
`;
const TEXT = `${NODES}[groups.mail]\norigin = "a"\nresources = ["systemd:app"]\n`;
const TARGET = { config: configOf(TEXT), text: TEXT };
const FROM_B = [{ group: "mail", origin: "b", nodes: ["a"] }];

/** The node b runs the group, and a is a bare machine. */
async function afterLoss(target = TARGET): Promise<HostFacts[]> {
  const model = Object.assign(new Model(), { owner: "b" });
  for (const node of ["b", "w"]) {
    Object.assign(model.hosts[node]!, { running: target.text, file: target.text });
  }
  return [...(await model.survey(target)).hosts];
}

function reporting(host: HostFacts, change: Partial<GroupStatus>): HostFacts {
  const { status } = host;
  const groups = status?.groups.map((group) => ({ ...group, ...change }));
  return { ...host, status: status && { ...status, groups: groups! } };
}

Deno.test("a bare machine is prepared from the active node, even if it has the origin's name", async () => {
  // Breaks when a blank origin is the model, or a group that was written by hand is left out.
  assert.deepEqual(modelsOf(TARGET.config, await afterLoss()), FROM_B);
  const text = TEXT.replace('origin = "a"\n', "");
  const byHand = { config: configOf(text), text };
  assert.deepEqual(modelsOf(byHand.config, await afterLoss(byHand)), FROM_B);
});

Deno.test("a node that has been in the cluster is never prepared again", async () => {
  // Breaks when a run during a reboot, or the renaming of a node, brings back what was deleted.
  const hosts = await afterLoss();
  for (const past of [{ hasVoted: true }, { history: ["hash"] }, { status: hosts[1]!.status }]) {
    assert.deepEqual(modelsOf(TARGET.config, hosts.with(0, { ...hosts[0]!, ...past })), []);
  }
});

Deno.test("only a candidate's report about itself makes it the model", async () => {
  // Breaks when a holder of the cluster key can make a node receive the programs of the witness.
  const hosts = await afterLoss();
  assert.deepEqual(modelsOf(TARGET.config, hosts.map((it) => reporting(it, { owner: "w" }))), []);
  const hearsay = hosts.with(1, reporting(hosts[1]!, { owner: null, state: "stopped" }));
  assert.deepEqual(modelsOf(TARGET.config, hearsay), []);
});

Deno.test("the model stays if the group restarts during the run", async () => {
  // Breaks when the machine gets its packages, and then starts without the service's files.
  const restarting = (await afterLoss()).map((it) => reporting(it, { state: "starting" }));
  assert.deepEqual(modelsOf(TARGET.config, restarting, FROM_B), FROM_B);
});

Deno.test("an instance is prepared from another instance", async () => {
  const text = `${NODES}[groups.proxy]\neverywhere = true\nresources = ["systemd:app"]\n`;
  const target = { config: configOf(text), text };
  assert.deepEqual(modelsOf(target.config, await afterLoss(target)), [
    { group: "proxy@b", origin: "b", nodes: ["a"] },
  ]);
});

Deno.test("a stopped group is named as the reason why a machine is not prepared", async () => {
  const hosts = (await afterLoss()).map((it) => reporting(it, { owner: null, state: "stopped" }));
  const planWith = (findings: string[]) =>
    makePlan(TARGET, { hosts: hosts.with(0, { ...hosts[0]!, findings }), leaving: [] }, {
      self: "b",
      adopt: new Map(),
      ignoreChecks: false,
    });
  const reason = /a does not get the accounts, packages and files of group mail, because no node/;
  assert.match(planWith(["the unit is missing"]).obstacles.join(), reason);
  assert.match(planWith([]).notes.join(), reason);
  assert.deepEqual(planWith([]).obstacles, []);
});

Deno.test("a created path counts only for the groups that use it", async () => {
  // Breaks when one changed setting casts doubt on every group that was added in the same run.
  const depends = { httpd: ["fonts"], svn: ["scripts", "fonts"], mta: [], fonts: [], scripts: [] };
  const owners = {
    "/etc/httpd/httpd.conf": "httpd",
    "/etc/httpd/available/scripts.conf": "scripts",
    "/etc/fonts": "fonts",
    "/etc/scripts.ini": "scripts",
    "/etc/apparmor.d/mta": "mta",
  };
  const database = {
    installed: () =>
      Promise.resolve(
        Object.entries(depends).map(([name, depends]) => ({
          name,
          depends,
          version: "",
          source: "",
        })),
      ),
    ownersOf: () => Promise.resolve(new Map(Object.entries(owners))),
    scriptsOf: (name: string) => Promise.resolve(name === "mta" ? "hostname >/etc/mailname" : ""),
  };
  const groups = ["httpd", "svn", "mta"].map((name) => ({
    group: name,
    roots: name === "svn" ? ["/etc/keys/svn.pem"] : [],
    present: [],
    packages: [{ name, version: "", depends: [] }],
  }));
  const expected = {
    "/etc/httpd": ["httpd"],
    "/etc/keys": ["svn"],
    "/etc/fonts": ["httpd", "svn"],
    "/etc/scripts.ini": ["svn"],
    "/etc/apparmor.d/local/mta": ["mta"],
    "/etc/mailname": ["mta"],
    "/etc/mail": ["httpd", "svn", "mta"],
  };
  const users = await usersOfPaths(Object.keys(expected), Object.keys(owners), groups, database);
  assert.deepEqual(Object.fromEntries(users), expected);
});

Deno.test("a password is replaced without a question only if it is certainly older", () => {
  // Breaks when a script undoes a change or a lock, or opens an account that has only SSH keys.
  const changeFor = (own: string, day: string) => {
    const user = { name: "alice", password: "$6$new", passwordDay: 200 } as WantedUser;
    return passwordChanges([user], [["alice", own, day]])[0]?.mayBeNewer;
  };
  assert.equal(changeFor("$6$old", "199"), false);
  for (const day of ["200", "201", "0", ""]) assert.equal(changeFor("$6$old", day), true);
  assert.equal(changeFor("!$6$old", "199"), true);
  for (const own of ["$6$new", "!", "*"]) assert.equal(changeFor(own, "199"), undefined);
});

Deno.test("a script can disable a user on another node, but cannot enable one", () => {
  // Breaks when a disabled user can log in after a failover, or a script locks out an administrator.
  const alice = { name: "alice", id: 1001, home: "/home/alice", shell: "/bin/sh" };
  const changesFor = (
    wanted: Partial<WantedUser>,
    { shell = "/bin/sh", expires = "", groups = [] as string[] } = {},
  ) => {
    const users = [{ ...alice, furtherGroups: ["staff"], ...wanted } as WantedUser];
    const accounts = { users, groups: [], usedIds: [], governedGroups: ["staff", "sales"] };
    const tables = {
      passwd: [["alice", "x", "1001", "100", "", alice.home, shell]],
      shadow: [["alice", "!", "", "", "", "", "", expires]],
      group: groups.map((name) => [name, "x", "7", "bob,alice"]),
    };
    return settingChanges(accounts, tables, (path) => path.startsWith("/volume/"))
      .map((it) => it.command!.join(" ") + (it.mayBeNewer || it.widensAccess ? "?" : ""));
  };
  assert.deepEqual(changesFor({ expires: "1" }), ["usermod -e 1 alice"]);
  assert.deepEqual(changesFor({ expires: "9" }, { expires: "1" }), ["usermod -e 9 alice?"]);
  assert.deepEqual(changesFor({}, { expires: "1" }), ["usermod -e  alice?"]);
  assert.deepEqual(changesFor({ shell: "/bin/false" }), ["usermod -s /bin/false alice"]);
  assert.deepEqual(changesFor({}, { shell: "/sbin/nologin" }), ["usermod -s /bin/sh alice?"]);
  assert.deepEqual(changesFor({ home: "/volume/alice" }), ["usermod -d /volume/alice alice"]);
  assert.deepEqual(changesFor({}, { groups: ["staff", "sales", "own"] }), [
    "gpasswd -d alice sales",
  ]);
  assert.deepEqual(changesFor({ expires: "1" }, { groups: ["sales", "sudo"] }), [
    "usermod -e 1 alice?",
  ]);
  for (const same of [{ shell: "/bin/zsh" }, { home: "/srv/alice" }, { id: 999, expires: "1" }]) {
    assert.deepEqual(changesFor(same), []);
  }
  const locked = [{ ...alice, password: "!$6$same" } as WantedUser];
  assert.equal(passwordChanges(locked, [["alice", "$6$same", "200"]])[0]!.mayBeNewer, false);
});
