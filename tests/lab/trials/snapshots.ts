/** Snapshots of a running PostgreSQL server, on the kernel's own NBD devices. */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { type Plan, VIRTUAL_ADDRESS } from "../plan.ts";
import type { Trial } from "../trial.ts";
import {
  AS_NOBODY,
  assertPresent,
  BIN,
  committed,
  PLAN,
  PSQL,
  waitForCommits,
} from "./database.ts";

const WITH_STORES: Plan = {
  ...PLAN,
  sizeMiB: 192,
  memoryMiB: 1024,
  spareDisk: true,
  store: "/dev/vdd",
  tables: '[volumes.data.backup]\nto = "/vault"',
};
const PGBENCH = `${BIN}/pgbench 'host=${VIRTUAL_ADDRESS} user=nobody dbname=postgres ` +
  "connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=1 keepalives_interval=1'";
/** Each transaction of pgbench adds the same amount to all four tables. */
export const BALANCED = `select 'balanced' from pgbench_history having sum(delta) = all (values
  ((select sum(abalance) from pgbench_accounts)), ((select sum(tbalance) from pgbench_tellers)),
  ((select sum(bbalance) from pgbench_branches)))`;

/** Starts pgbench beside the client that records its commits, and waits until both make progress. */
export async function waitForLoad(lab: Lab): Promise<void> {
  await waitForCommits(lab);
  await lab.witness.must(`[ -e /run/pgbench ] || { ${PGBENCH} -i -I dtGp && : >/run/pgbench || exit
    while :; do ${PGBENCH} -n -c 2 -R 50 -T 3600; sleep 1; done &>/run/pgbench & }`);
  const count = async () =>
    Number(await lab.witness.must(`${PSQL} -c 'select count(*) from pgbench_history'`));
  const before = await count();
  await lab.until("pgbench commits", async () => await count() >= before + 50);
}

/** Checks the file system on a device, and starts a second server on a copy of its files. */
async function checkImage(guest: Guest, device: string, rows: readonly { id: string }[]) {
  const where = "-h 127.0.0.1 -p 5433 -U nobody -d postgres";
  const control = `${AS_NOBODY} ${BIN}/pg_ctl -s -D /copy/db`;
  const found = await guest.must(`set -e
    e2fsck -fn ${device}
    mkdir -p /snap /copy; mount -t tmpfs none /copy
    if [ -f ${device} ]; then debugfs -R 'rdump db /copy' ${device}
    else mount -o ro ${device} /snap; cp -a /snap/db /copy; umount /snap; fi
    rm /copy/db/postmaster.pid
    ${control} -l /copy/log -o "-h 127.0.0.1 -p 5433 -k /copy -B 16MB" start
    ${BIN}/pg_amcheck ${where} --install-missing --heapallindexed
    ${BIN}/psql -qAt ${where} -c 'table rows' -c "${BALANCED}"
    ${control} stop; umount -l /copy`);
  assert.deepEqual(rows.filter(({ id }) => !found.includes(id)), [], "committed rows are missing");
  assert.match(found, /^balanced$/m);
}

async function throughFailover(lab: Lab): Promise<void> {
  await waitForLoad(lab);
  const owner = await lab.owner();
  const rows = await committed(lab);
  const created = await lab.other(owner).must("bascule snapshot create data one");
  assert.match(created, /\(frozen\) on node1 and node2/);
  await waitForCommits(lab);
  await owner.powerCut();
  await waitForCommits(lab);
  owner.powerOn();
  await lab.waitInSync();
  for (const guest of [lab.a, lab.b]) {
    const device = (await guest.must("bascule snapshot attach data one")).trim();
    assert.equal(await guest.must(`cat /sys/block/${device.slice(5)}/ro`), "1\n");
    await checkImage(guest, device, rows);
    assert.match((await guest.run("bascule snapshot delete data one")).stderr, /is attached/);
    await guest.must("bascule snapshot detach data one");
  }
  await owner.must("bascule snapshot delete data one");
}

/** A wrapper around fsfreeze kills the agent as soon as the file system is frozen. */
async function killWhileFrozen(lab: Lab, round: number): Promise<void> {
  await waitForCommits(lab);
  const owner = await lab.owner();
  const victims = `$(systemctl show -P MainPID bascule)${round % 2 === 0 ? " $PPID" : ""}`;
  const wrapper = "/usr/local/sbin/fsfreeze";
  await owner.must(`mkdir -p /usr/local/sbin
    printf '#!/bin/bash\\n%s "$@" || exit\\n[ $1 = --unfreeze ] || kill -9 ${victims}\\n' $(type -P fsfreeze) >/run/wrapper
    install /run/wrapper ${wrapper}`);
  assert.notEqual((await owner.run("bascule snapshot create data")).code, 0);
  await waitForCommits(lab);
  await owner.must(`rm ${wrapper}`);
  await lab.waitInSync();
  await lab.move(lab.other(await lab.owner()));
  await waitForCommits(lab);
  await assertPresent(lab, await committed(lab));
}

async function recoverTable(lab: Lab): Promise<void> {
  await waitForLoad(lab);
  const owner = await lab.owner();
  const rows = await committed(lab);
  await owner.must("bascule snapshot create data intact");
  await lab.witness.must(`${PSQL} -c 'drop table rows'`);
  await owner.must("bascule stop web && bascule snapshot rollback data intact --yes");
  await lab.witness.must(": >/run/rows");
  await owner.must("bascule start web");
  await waitForCommits(lab);
  await assertPresent(lab, rows);
  await lab.compareReplicas();
}

async function backUpAndRestore(lab: Lab): Promise<void> {
  await waitForLoad(lab);
  const owner = await lab.owner();
  const heir = lab.other(owner);
  const earlier = await committed(lab);
  await heir.must("mkdir /vault && mount -t tmpfs none /vault && bascule backup run data");
  await owner.powerCut();
  await waitForLoad(lab);
  const rows = await committed(lab);
  assert.doesNotMatch(await heir.must("bascule backup run data"), /read 192 MiB/);
  owner.powerOn();
  await lab.waitInSync();
  for (const [index, expected] of [earlier, rows].entries()) {
    await heir.must(
      `bascule backup restore data ${index + 1} --config /none --from /vault --to /vault/image`,
    );
    await checkImage(heir, "/vault/image", expected);
    await heir.must("rm /vault/image");
  }
  const attached = (await heir.must("TMPDIR=/run bascule backup attach data 2 2>/dev/null")).trim();
  assert.match(attached, /^\/dev\/nbd\d+$/);
  await heir.must(`mount ${attached} /snap && touch /snap/new &&
    ! bascule backup detach data 2 && umount /snap`);
  await checkImage(heir, attached, rows);
  await heir.must("bascule backup detach data 2");
  await lab.witness.must(`${PSQL} -c 'drop table rows'`);
  await heir.must("bascule stop web && bascule backup restore data 2 --yes");
  await checkImage(heir, "/run/bascule/data.dev", rows);
  await lab.witness.must(": >/run/rows");
  await heir.must("bascule start web");
  await waitForCommits(lab);
  await lab.compareReplicas();
}

/** The trials of snapshots. */
export const SNAPSHOTS: readonly Trial[] = [{
  name: "snapshot",
  about: "after a failover, a snapshot passes e2fsck and pg_amcheck on both nodes and has all rows",
  plan: WITH_STORES,
  play: throughFailover,
}, {
  name: "snapshot-kill",
  about: "the agent, and in even rounds its child too, is killed while the file system is frozen",
  plan: WITH_STORES,
  rounds: [2, 6],
  play: killWhileFrozen,
}, {
  name: "snapshot-rollback",
  about: "a rollback recovers a dropped table",
  plan: WITH_STORES,
  play: recoverTable,
}, {
  name: "backup",
  about: "backups before and after a failover under pgbench pass all checks and have all rows",
  plan: WITH_STORES,
  play: backUpAndRestore,
}];
