/** Snapshots of a running PostgreSQL server, on the kernel's own NBD devices. */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import type { Plan } from "../plan.ts";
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
  memoryMiB: 768,
  spareDisk: true,
  store: "/dev/vdd",
  tables: '[volumes.data.backup]\nto = "/vault"',
};

/** Checks the file system on a device, and starts a second server on a copy of its files. */
async function checkImage(guest: Guest, device: string, rows: readonly { id: string }[]) {
  const where = "-h 127.0.0.1 -p 5433 -U nobody -d postgres";
  const control = `${AS_NOBODY} ${BIN}/pg_ctl -s -D /copy/db`;
  const found = await guest.must(`set -e
    e2fsck -fn ${device}
    mkdir -p /snap /copy; mount -o ro ${device} /snap; mount -t tmpfs none /copy
    cp -a /snap/db /copy; umount /snap; rm /copy/db/postmaster.pid
    ${control} -l /copy/log -o "-h 127.0.0.1 -p 5433 -k /copy -B 16MB" start
    ${BIN}/pg_amcheck ${where} --install-missing
    ${BIN}/psql -qAt ${where} -c 'table rows'
    ${control} stop; umount -l /copy`);
  assert.deepEqual(rows.filter(({ id }) => !found.includes(id)), [], "committed rows are missing");
}

async function throughFailover(lab: Lab): Promise<void> {
  await waitForCommits(lab);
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
    printf '#!/bin/bash\\n%s "$@" || exit\\n[ $1 = -u ] || kill -9 ${victims}\\n' $(type -P fsfreeze) >/run/wrapper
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
  await waitForCommits(lab);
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
  await waitForCommits(lab);
  const owner = await lab.owner();
  const heir = lab.other(owner);
  await heir.must("mkdir /vault && mount -t tmpfs none /vault && bascule backup run data");
  await owner.powerCut();
  await waitForCommits(lab);
  const rows = await committed(lab);
  assert.doesNotMatch(await heir.must("bascule backup run data"), /read 128 MiB/);
  owner.powerOn();
  await lab.waitInSync();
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
  about: "an incremental backup after a failover is restored, passes all checks and has all rows",
  plan: WITH_STORES,
  play: backUpAndRestore,
}];
