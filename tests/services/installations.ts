/**
 * The scenarios in which `bascule apply` installs an RPM package on a bare second server.
 * `installers_test.ts` runs this program in namespaces of its own.
 */
import assert from "node:assert/strict";
import { shellQuote } from "../../src/base/quote.ts";
import { until } from "../wait.ts";
import { type Machines, playOnMachines } from "./machines.ts";
import { type Installer, type Rpm, RpmServer } from "./rpm_server.ts";
import { CLIENT, ORIGIN, VIRTUAL } from "./service.ts";
import { INIT } from "./trial.ts";

/** What the test gives this program. */
export interface Installation {
  readonly installer: Installer;
  readonly scenario: string;
  readonly debian: string;
  readonly executable: string;
}

const APPLY = "bascule apply --yes --no-drill --timeout 2m";
const GROUP = `[groups.shop]
origin = "node1"
resources = ["systemd:shop", "ip:${VIRTUAL}/24"]`;

const UNIT = `[Service]
ExecStartPre=/bin/sh -c "echo >>/var/log/shop-starts"
ExecStart=/usr/bin/shop
[Install]
WantedBy=multi-user.target`;

/** A vendor's web server, which starts itself. It serves its version and its setting. */
function shop(version: string, ...tags: string[]): Rpm {
  const sections = `%install
mkdir -p %{buildroot}/etc/shop %{buildroot}/usr/bin %{buildroot}/usr/lib/systemd/system
cd %{buildroot}
echo packaged >etc/shop/setting
echo '${UNIT}' >usr/lib/systemd/system/shop.service
echo '#!/bin/sh
mkdir -p /run/shop
echo "$(hostname) %{version} $(cat /etc/shop/setting)" >/run/shop/index.html
exec python3 -m http.server -d /run/shop 80' >usr/bin/shop
%post
systemctl daemon-reload
systemctl enable --now shop.service
%files
%dir /etc/shop
%config(noreplace) /etc/shop/setting
%attr(755,root,root) /usr/bin/shop
/usr/lib/systemd/system/shop.service`;
  return { name: "shop", version, tags: ["Epoch: 1", ...tags], sections };
}

/** Version 16.4 is in a module stream that is not enabled. */
const MODULE = `document: modulemd
version: 2
data:
  name: shop
  stream: "16"
  version: 1
  context: "00000000"
  arch: noarch
  summary: test
  description: test
  license: { module: [none] }
  artifacts: { rpms: ["shop-1:16.4-1.noarch"] }`;

async function receives({ machines }: RpmServer, address: string, page: string): Promise<void> {
  const request = () => machines.run("witness", `curl -fsS -m 5 http://${address}/`);
  const isServed = async () => (await request()).stdout === `${page}\n`;
  await until(`the client receives "${page}" from ${address}`, isServed, { interval: 200 });
}

/** The command must fail without changing a package of node2, or restarting the original. */
async function refuses(node2: RpmServer, reason: RegExp): Promise<void> {
  const before = await node2.packages();
  const { code, stdout, stderr } = await node2.machines.run("node1", APPLY);
  assert.notEqual(code, 0, stdout + stderr);
  assert.deepEqual(await node2.packages(), before, stdout + stderr);
  assert.match(stderr, reason);
  assert.equal(await node2.machines.must("node1", "wc -l </var/log/shop-starts"), "1\n");
  await receives(node2, ORIGIN, "node1 16.2 edited");
}

/** Applies the group, and lets node2 serve it. Returns the output of the command. */
async function installs(node2: RpmServer, version: string): Promise<string> {
  const output = await node2.machines.must("node1", APPLY);
  await receives(node2, VIRTUAL, "node1 16.2 edited");
  const state = "cat /var/log/shop-starts 2>/dev/null | wc -l; systemctl is-enabled shop || :";
  assert.equal(await node2.must(state), "0\ndisabled\n", "the starts and the state of the unit");
  await node2.must("bascule move shop node2");
  await receives(node2, VIRTUAL, `node2 ${version} edited`);
  return output;
}

/** Breaks when a newer version is taken, a second copy starts, or the exit code of zypper decides. */
async function exactVersion(node2: RpmServer): Promise<void> {
  await node2.offer([shop("16.2"), shop("16.4"), shop("17.0")]);
  const unreachable = ["mirror", `http://${CLIENT}:81/`] as const;
  await node2.addRepository(...unreachable, "skip_if_unavailable=0");
  if (node2.installer === "dnf") {
    // With this setting, dnf installs nothing without the repository. zypper has no such setting.
    await refuses(node2, /Failed to download metadata for repo 'mirror'/);
    await node2.addRepository(...unreachable, "skip_if_unavailable=1");
  }
  assert.doesNotMatch(await installs(node2, "16.2"), /could not be installed|has started/);
}

/** Breaks when another release series is installed, which could convert the data or refuse them. */
async function sameSeries(node2: RpmServer): Promise<void> {
  const others = [shop("13.9"), shop("17.0"), shop("160.1")];
  const isMissing = /node2 needs shop 1:16\.2-1, or other versions of the same release series/;
  await node2.offer(others);
  await refuses(node2, isMissing);
  await node2.offer([...others, shop("16.4")]);
  if (node2.installer === "dnf") {
    await node2.must(`echo ${shellQuote(MODULE)} >/tmp/modules.yaml
      modifyrepo_c --mdtype=modules /tmp/modules.yaml /repository/repodata`);
    await refuses(node2, isMissing);
    await node2.must("dnf module enable -y shop:16");
  }
  assert.match(await installs(node2, "16.4"), /node2 has shop 1:16\.4-1, and node1 has 1:16\.2-1/);
}

/** Breaks when the installation changes a package that another service may use. */
async function presentPackages(node2: RpmServer): Promise<void> {
  // dnf wraps the row of a long name.
  const name = "library-with-a-name-that-is-too-long-for-the-column-of-a-table";
  const isChanged = new RegExp(`would upgrade or replace ${name}, which`);
  const library = (version: string): Rpm => ({ name, version });
  await node2.install([library("2")]);
  await node2.offer([shop("16.2", `Requires: ${name} >= 3`), library("3")]);
  await refuses(node2, isChanged);
  await node2.offer([shop("16.2", `Requires: ${name} < 2`), library("1")]);
  await refuses(node2, new RegExp(name));
  await node2.offer([shop("16.2", `Obsoletes: ${name}`)]);
  await refuses(node2, isChanged);
  await node2.offer([shop("16.2", `Conflicts: ${name}`)]);
  await refuses(node2, new RegExp(`conflicts with '?${name}`));

  const wanted = shop("16.2", `Requires: ${name}, needed`, "Recommends: optional");
  const further = ["needed", "optional"].map((name) => ({ name, version: "1" }));
  await node2.offer([wanted, library("3"), ...further]);
  await installs(node2, "16.2");
  assert.deepEqual(await node2.packages(), [`${name} 2`, "needed 1", "shop 16.2"]);
}

/** By the name of the test. */
export const SCENARIOS: Readonly<Record<string, (node2: RpmServer) => Promise<void>>> = {
  "the origin's version is installed beside an unreachable repository, and does not start":
    exactVersion,
  "only the same release series replaces a version that is not offered": sameSeries,
  "no present package is upgraded, downgraded or removed": presentPackages,
};

async function play(machines: Machines, installation: Installation): Promise<void> {
  const { installer, scenario, executable } = installation;
  const node1 = await RpmServer.convert(machines, "node1", installer);
  const node2 = await RpmServer.convert(machines, "node2", installer);
  await node1.must("mkdir /etc/shop; echo edited >/etc/shop/setting");
  await node1.install([shop("16.2")]);
  await receives(node1, ORIGIN, "node1 16.2 edited");
  await node1.must(`install ${executable} /usr/local/bin; ${INIT}
    echo ${shellQuote(GROUP)} >>/etc/bascule/bascule.toml`);
  await SCENARIOS[scenario]!(node2);
}

if (import.meta.main) await playOnMachines(play);
