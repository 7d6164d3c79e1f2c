/**
 * An administrator starts Debian's MariaDB on the passive node. The directory below the mount point
 * holds a working database with the same table, so a stray copy would accept rows and lose them.
 */
import assert from "node:assert/strict";
import type { Debian } from "../debian.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, SLOW, VIRTUAL_ADDRESS } from "../plan.ts";
import { secondsOf, type Trial } from "../trial.ts";
import { prepareSsh, RELAX_TIMEOUTS } from "./installation.ts";
import { onDataNodes, ROWS, SIZE_MIB } from "./life_cycle.ts";

const DATA = "/var/lib/mysql";
const GATE = "/etc/systemd/system/mariadb.service.d/zz-bascule-gate.conf";
const SQL = `timeout 60 mariadb -h ${VIRTUAL_ADDRESS} -u lab -plab --connect-timeout 20 -N lab -e`;
/** Records a row only after the server has confirmed its commit. */
const CLIENT = `for ((id = 1;; id++)); do
  ${SQL} "insert into entries values ($id)" && echo $id >>${ROWS}
  sleep 2
done`;

/**
 * By default, the redo log would fill the volume, and the buffer pool would reserve more addresses
 * than User-mode Linux has.
 */
export const SMALL_INNODB =
  "innodb_log_file_size=16M innodb_buffer_pool_size=32M loose_innodb_buffer_pool_size_max=32M";

/** Creates the table. */
const SERVER = `printf '%s\\n' '[mysqld]' bind-address=0.0.0.0 skip-name-resolve \\
  ${SMALL_INNODB} >/etc/mysql/mariadb.conf.d/99-lab.cnf
systemctl start mariadb
mariadb -e "create database lab; create table lab.entries (id int primary key);
  grant all on lab.* to lab identified by 'lab'"
systemctl stop mariadb`;

async function install(lab: Lab): Promise<void> {
  await prepareSsh(lab);
  await onDataNodes(lab, SERVER);
  await lab.a.must(`set -e
    bascule init --cluster web --server node1=10.89.0.1,10.89.1.1 \\
      --server node2=10.89.0.2,10.89.1.2 --witness-node witness=10.89.0.3,10.89.1.3 \\
      --disk /dev/vdc --size ${SIZE_MIB}MiB --mount ${DATA} \\
      --service mariadb --address ${VIRTUAL_ADDRESS}/24
    ${RELAX_TIMEOUTS}
    sed -i 's/"systemd:mariadb[^"]*"/{ kind = "systemd", unit = "mariadb", ${SLOW} }/
      /^size/a timeout = "30s"' /etc/bascule/bascule.toml
    mkfs.ext4 -q -E root_owner=$(stat -c %u:%g ${DATA}) -d ${DATA} /dev/vdc ${SIZE_MIB}M`);
  // Emulated guests on a busy host exceed the usual time limit of a command.
  const applied = await lab.a.run(
    "bascule apply --yes --no-drill --timeout 8m --adopt data=node1",
    1_800_000,
  );
  assert.equal(applied.code, 0, applied.stdout + applied.stderr);
  await lab.witness.write("/etc/db-client", CLIENT);
  await lab.witness.must(`: >${ROWS}; systemd-run -p StandardError=null bash /etc/db-client`);
  await lab.everywhere("sync");
}

/** Waits for new commits, and checks that the server has every committed row. */
async function assertRows(lab: Lab): Promise<void> {
  const lines = async (command: string) => (await lab.witness.must(command)).trim().split("\n");
  const { length } = await lines(`cat ${ROWS}`);
  let committed: string[] = [];
  await lab.until(
    "rows are committed",
    async () => (committed = await lines(`cat ${ROWS}`)).length > length + 3,
  );
  const present = new Set(await lines(`${SQL} 'select id from entries'`));
  assert.deepEqual(committed.filter((id) => !present.has(id)), [], "committed rows are missing");
}

async function problems(lab: Lab, guest: Guest): Promise<string[]> {
  return (await lab.status(guest))?.health?.problems.map(({ code }) => code) ?? [];
}

async function startThroughGate(passive: Guest): Promise<void> {
  for (
    const command of [
      "dpkg --install /var/cache/mariadb-server_*.deb",
      "dpkg-reconfigure mariadb-server",
      "systemctl start mariadb",
      "systemctl restart mysql",
    ]
  ) {
    await passive.must(`DEBIAN_FRONTEND=noninteractive ${command} && sync`);
    assert.equal((await passive.run("pgrep -a mariadbd")).stdout, "", command);
  }
  const { stdout } = await passive.run("systemctl status --full mariadb");
  assert.match(stdout, /bascule allows a start only on the active node/);
}

/** The ways around the gate. */
const STRAY_STARTS = {
  "without the gate": `rm -f ${GATE} && systemctl daemon-reload && systemctl start mariadb`,
  "by hand":
    "install -d -o mysql /run/mysqld && setsid -f mariadbd --user=mysql &>/run/by-hand.log",
};

/** The events that make the passive node active. */
const TAKEOVERS: Record<string, (lab: Lab, passive: Guest) => Promise<void>> = {
  async "power cut"(lab, passive) {
    await lab.other(passive).powerCut();
    await lab.waitForOwner(passive);
    await assertRows(lab);
    lab.other(passive).powerOn();
  },
  "switchover": (lab, passive) => lab.move(passive),
};

async function startAroundGate(lab: Lab, passive: Guest, command: string): Promise<void> {
  await passive.must(command);
  await lab.until(
    "the stray copy answers",
    async () => (await passive.run("mariadb-admin ping")).code === 0,
  );
  await lab.until(
    "the stray copy is reported",
    async () => (await problems(lab, lab.witness)).includes("stray-copy"),
  );
}

async function play(lab: Lab): Promise<Record<string, number>> {
  const figures: Record<string, number> = {};
  const step = async (name: string, act: (passive: Guest) => Promise<void>) => {
    figures[name] = await secondsOf(async () => {
      await lab.waitInSync();
      await act(lab.other(await lab.owner()));
      await assertRows(lab);
    }).catch((cause) => Promise.reject(new Error(`${name}: ${cause.message}`, { cause })));
  };
  await install(lab);
  await assertRows(lab);
  await step("through the gate", startThroughGate);
  for (const [how, command] of Object.entries(STRAY_STARTS)) {
    for (const [event, takeOver] of Object.entries(TAKEOVERS)) {
      await step(`${how}, ${event}`, async (passive) => {
        await startAroundGate(lab, passive, command);
        await takeOver(lab, passive);
      });
    }
  }
  return figures;
}

/** The trial, on installed systems of this release. */
export const mariadbOn = (debian: Debian): Trial => ({
  name: "mariadb",
  about: "MariaDB is started on the passive node, through and around the start gate, before " +
    "power cuts and switchovers: no row is lost",
  plan: {
    ...PLAIN,
    sizeMiB: SIZE_MIB,
    installed: debian,
    fresh: true,
    unpackaged: true,
    memoryMiB: 1024,
  },
  play,
});
