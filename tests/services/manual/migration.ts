/**
 * Upgrades a package that migrates its database, with the manual's example of `bascule update` and then
 * with the steps that the command prints. `manual_test.ts` runs this program in namespaces of its own.
 */
import assert from "node:assert/strict";
import { exampleOf } from "../../guides/procedures.ts";
import { GROUP, type Name, playOnMachines, SIZE_MIB } from "../machines.ts";
import { append, ORIGIN, VIRTUAL } from "../service.ts";
import { INIT, USE_STAND_IN } from "../trial.ts";
import { APPLY, Cluster, DATA_NODES, NODES, runsOn } from "./cluster.ts";

const DATABASE = "/var/lib/ledger/ledger.db";
const SETTINGS = "/etc/ledger/ledger.conf";

/** The server exits at once if the table lacks the column of its version. */
const server = (column: string) =>
  `#!/usr/bin/python3
import configparser, sqlite3, wsgiref.simple_server
settings = configparser.ConfigParser()
settings.read("${SETTINGS}")
db = sqlite3.connect("${DATABASE}", isolation_level=None)
db.execute("select ${column} from items")
def answer(request, start):
    if request["REQUEST_METHOD"] == "PUT":
        db.execute("insert into items (${column}) values (?)", [request["PATH_INFO"]])
    start("200 OK", [])
    return [item.encode() for item, in db.execute("select ${column} from items")]
wsgiref.simple_server.make_server(settings["ledger"]["address"], 8003, answer).serve_forever()`;

/** It migrates the database as dbconfig-common does, and handles the unit as debhelper does. */
const postinst = (column: string) =>
  `#!/bin/sh -e
id ledger || useradd -r ledger
install -d -o ledger /var/lib/ledger
runuser -u ledger -- python3 -c 'import sqlite3
db = sqlite3.connect("${DATABASE}")
db.execute("create table if not exists items (${column})")
old = db.execute("select * from items").description[0][0]
if old != "${column}": db.execute(f"alter table items rename {old} to ${column}")'
[ -n "$2" ] || systemctl enable ledger
systemctl daemon-reload
deb-systemd-invoke restart ledger.service || true`;

/** Adds a version to the machine's repository. Each has another column, and another conffile. */
function publish(version: number): string {
  const column = `text${version}`;
  return [
    "cd $(mktemp -d); chmod 755 .; mkdir -p DEBIAN etc/ledger usr/sbin lib/systemd/system\n",
    append(
      "DEBIAN/control",
      ...["Package: ledger", `Version: ${version}`, "Architecture: all", "Depends: python3"],
      ...["Maintainer: root <root@localhost>", "Description: a list of items"],
    ),
    append("DEBIAN/conffiles", SETTINGS),
    append("DEBIAN/postinst", postinst(column)),
    append(`.${SETTINGS}`, `# Version ${version}`, "[ledger]", "address = 127.0.0.1"),
    append("usr/sbin/ledgerd", server(column)),
    append(
      "lib/systemd/system/ledger.service",
      ...["[Service]", "User=ledger", "ExecStart=/usr/sbin/ledgerd"],
      ...["[Install]", "WantedBy=multi-user.target"],
    ),
    `chmod +x DEBIAN/postinst usr/sbin/ledgerd; dpkg-deb -b . /repository/ledger_${version}.deb
    cd /repository; apt-ftparchive packages ledger_${version}.deb >>Packages`,
  ].join("");
}

async function create(cluster: Cluster): Promise<void> {
  const disks = DATA_NODES.map((node) => `--disk ${cluster.machines.disk(node)}`).join(" ");
  await cluster.on(DATA_NODES, `${publish(1)}; apt-get update`);
  await cluster.on(
    "node1",
    `apt-get install ledger; sed -i s/127.0.0.1/0.0.0.0/ ${SETTINGS}; systemctl restart ledger`,
  );
  await cluster.eventually("witness", `curl -fsS -X PUT ${ORIGIN}:8003/first`);
  await cluster.on(
    "node1",
    `${cluster.installProgram}; ${INIT}
    bascule add ledger --name ${GROUP} --address ${VIRTUAL}/24 --size ${SIZE_MIB}MiB ${disks} \\
      --store /var/snapshots.img
    ${USE_STAND_IN}; ${APPLY}`,
  );
  await cluster.settle();
}

await playOnMachines<{ debian: string; executable: string }>(async (machines, { executable }) => {
  const cluster = new Cluster(machines, executable);
  const put = (item: string) => cluster.on("witness", `curl -fsS -X PUT ${VIRTUAL}:8003/${item}`);
  const awaitService = () => cluster.eventually("witness", `curl -fsS ${VIRTUAL}:8003`);
  const versionOn = (node: Name) => cluster.on(node, "dpkg-query -Wf '${Version}' ledger");
  await create(cluster);
  await cluster.on(DATA_NODES, publish(2));

  // These machines cannot reboot themselves.
  const example = exampleOf("operate/operating: Patching the operating system")![0]!.commands[0]!;
  const update = `${example.replace(" --reboot", "")} --yes --watch 10s`;
  const { code, stdout, stderr } = await machines.run("node1", update);
  const steps = [...stderr.matchAll(/^ {2}\d\. On (\w+), .*?: (.*)/gm)];
  assert.deepEqual([code, steps.length], [1, 5], stdout + stderr);
  assert.match(stderr, /^ {2}6\. Then run the same command on node1/m);
  assert.deepEqual([await versionOn("node1"), await versionOn("node2")], ["1", "2"]);
  await awaitService();
  await put("second");

  for (const [, host, command] of steps) {
    if (command!.endsWith("maintenance off")) await awaitService();
    await cluster.on(NODES.find((node) => node === host)!, command!);
  }
  assert.equal(await put("third"), "/first/second/third");
  await cluster.on("node1", update);
  await cluster.until("node1", runsOn("node2"));
  assert.equal(await put("fourth"), "/first/second/third/fourth");
  assert.equal(await versionOn("node1"), "2");
  await cluster.settle();
  await awaitService();
  assert.match(await cluster.on("node1", `bascule snapshot list ${GROUP}`), /node1, node2/);
});
