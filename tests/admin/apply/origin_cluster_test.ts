/** A running service moves into a cluster with real agents, while a client writes to it. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { siteTestOnBothSystems } from "./both_systems.ts";
import {
  append,
  assertNothingLost,
  awaitWrites,
  DATA,
  PROGRAMS,
  startServer,
  tables,
} from "./origin_site.ts";
import { type Administrator, FILE, interruptedBy, siteTest, stepsOf } from "./site.ts";

const SIZE_MIB = 32;
const test = (name: string, body: (admin: Administrator) => Promise<void>) =>
  siteTest(name, body, { programs: PROGRAMS });
const isOriginal = `! findmnt ${DATA}/log && ! ls -d ${DATA}/*.before-bascule`;

async function reboot(admin: Administrator, host: string): Promise<void> {
  for (const on of [false, true]) await admin.site.power(host, on);
  await admin.sh(host, "until [ -e /dev/data ]; do sleep 0.1; done");
}

// Breaks when a write between the first pass and the start in the cluster is lost.
siteTestOnBothSystems(
  "every acknowledged item survives the copy and a power cut of the origin",
  async (admin) => {
    await startServer(admin, SIZE_MIB);
    await append(admin, `${tables(SIZE_MIB)}\ncompare = ["/var/app"]`);
    await admin.sh("node1", `ln -s ${DATA}/files /var/app`);
    await admin.sh("node2", "mkdir /var/app /var/app.before-bascule; echo own >/var/app/word");
    await admin.refuses(/app.before-bascule is in the way/, "--yes --overwrite");
    await admin.sh("node2", "rmdir /var/app.before-bascule");
    await admin.refuses(/node2 has its own version of \/var\/app/);
    await admin.sh(
      "node1",
      `mkdir -p /var/lib/nfs; printf '${DATA}\\t*(rw)\\n' >/var/lib/nfs/etab`,
    );
    await admin.refuses(/the NFS server exports \/var\/lib\/app,/);
    await admin.sh("node1", "rm /var/lib/nfs/etab");
    const output = await admin.sh(
      "node1",
      "bascule apply --yes --no-drill --overwrite --timeout 90s",
    );
    const linked = await admin.sh("node2", "readlink /var/app; cat /var/app.before-bascule/word");
    assert.equal(linked, `${DATA}/files\nown\n`);
    assert.match(output, /INTERRUPTS app \(systemd:app\)/);
    assert.match(output, /stays in \S+log.before-bascule and \S+files.before-bascule on node1/);
    assert.match(output, /Group app runs on node1, and is untested on node2/);
    assert.equal(await admin.sh("node2", `stat -c '%u %g %a' ${DATA}/files`), "1234 567 2750\n");
    await awaitWrites(admin);
    await admin.site.power("node1", false);
    await assertNothingLost(admin, "node2");
    assert.equal(await admin.sh("node2", `stat -c '%u %g %a' ${DATA}/files`), "1234 567 2750\n");
    await admin.site.power("node1", true);
    await admin.sh("node1", `touch ${DATA}/log/writable; rm ${DATA}/log/writable`);
  },
  { programs: PROGRAMS },
);

// Breaks when the drill begins before the resync, or the end of the command strands the group.
long(test)("the drill after a copy loses no item, and outlives the command", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await append(admin, tables(SIZE_MIB));
  await admin.sh(
    "node1",
    `: >/run/log; bascule apply --yes >/run/log 2>&1 &
    isMoving() { grep -q 'node1 → node2' /run/log; }
    until isMoving; do kill -0 $! || isMoving || { cat /run/log; false; }; sleep 0.01; done
    kill -9 $! || :; flock /etc/bascule true`,
  );
  const status = await admin.sh("node1", "bascule status || :");
  assert.match(status, /^app +node1 +running +only started$[^]*^app last ran on node2/m);
  await assertNothingLost(admin, "node1");
});

// Breaks when a repeated run copies the originals over a volume that has served.
long(test)("a copy completes after a kill and a power cut at every step", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await append(admin, tables(SIZE_MIB));
  for (
    const word of [
      "format the new",
      "while the services",
      "empty replica",
      "write ",
      "witness: enable",
    ]
  ) {
    await admin.killAt(word);
    if (word === "while the services") await reboot(admin, "node1");
    await admin.sh("node1", isOriginal);
    await assertNothingLost(admin, "node1");
  }
  for (const word of ["stop and disable systemd", "originals aside", "keep the data"]) {
    await admin.killAt(word);
    await reboot(admin, "node1");
    await admin.sh("node1", "! systemctl is-active app");
  }
  for (const word of ["push", "verify"]) await admin.killAt(word);
  await assertNothingLost(admin, "node1");
  await admin.killAt("first resync");
  assert.deepEqual(interruptedBy(await admin.apply("applied")), []);
  await admin.sh("node1", "bascule move app node2");
  await admin.apply("unchanged");
  await assertNothingLost(admin, "node2");
});

/** Sends a signal to the command while it starts the witness, and returns its output. */
function signalAtWitness(admin: Administrator, signal: string): Promise<string> {
  return admin.sh(
    "node1",
    `: >/run/log; bascule apply --yes --no-drill >/run/log 2>&1 &
    until grep -q '^.*] witness: enable' /run/log; do kill -0 $! || { cat /run/log; false; }; sleep 0.01; done
    kill -${signal} $!; wait $! || :; cat /run/log`,
  );
}

// Breaks when the witness outlives an undo, or the one that a kill has left counts as a cluster.
long(test)("a setup that ends after the start of its witness is undone", async (admin) => {
  const assertUndone = async () => {
    for (const host of ["node1", "node2", "witness"]) {
      await admin.sh(host, "! systemctl is-active bascule && ! systemctl is-enabled bascule");
    }
    await admin.sh("node1", isOriginal);
    await assertNothingLost(admin, "node1");
  };
  await startServer(admin, SIZE_MIB);
  await append(admin, tables(SIZE_MIB));
  const pids = await admin.pids();
  assert.match(await signalAtWitness(admin, "INT"), /the services run as before/);
  await assertUndone();
  assert.equal(await admin.pids(), pids);

  await admin.killAt("stop and disable systemd");
  await admin.edit('s/^name = "web"/name = "shop"/');
  const dropIn = "/etc/systemd/system/bascule.service.d/fail.conf";
  await admin.sh(
    "node2",
    `printf '[Service]\\nExecStartPre=/bin/false\\nRestart=no' | install -D -m 644 /dev/stdin ${dropIn}
    systemctl daemon-reload`,
  );
  assert.match((await admin.apply("restored")).error!, /^node2: .*systemctl/);
  await assertUndone();

  await admin.sh("node2", `rm ${dropIn}; systemctl daemon-reload`);
  await admin.killAt("stop and disable systemd");
  await admin.edit('s/^name = "shop"/name = "store"/');
  assert.match(await signalAtWitness(admin, "HUP"), /applied as revision/);
  await admin.sh("node1", "bascule move app node2");
  await assertNothingLost(admin, "node2");
});

// Breaks when an undo lets the service continue on the originals as they were.
long(test)(
  "a failed setup returns the writes to the volume, and can be repeated",
  async (admin) => {
    await startServer(admin, SIZE_MIB);
    // This directory is a file system of its own.
    await admin.sh(
      "node1",
      `mkfs.ext4 -q /var/own.img 8M; echo '/var/own.img ${DATA}/files ext4 loop' >/etc/fstab
    mount ${DATA}/files; echo kept >${DATA}/files/word`,
    );
    await append(admin, tables(SIZE_MIB, '"systemd:broken"'));
    await admin.apply("restored");
    await admin.sh("node1", `${isOriginal} && grep ' ${DATA}/files ' /etc/fstab /proc/mounts`);
    await assertNothingLost(admin, "node1");
    await admin.edit('s/"systemd:broken"//');
    await admin.apply("applied");
    await admin.sh("node1", `bascule move app node2; grep files.before-bascule/files /etc/fstab`);
    await assertNothingLost(admin, "node2");
    assert.equal(await admin.sh("node2", `cat ${DATA}/files/word`), "kept\n");
  },
);

// Breaks when a process that keeps the originals open is overlooked, or a failure leaves a service down.
long(test)("a running cluster gives the data back after each kind of failure", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await admin.apply("applied");
  await admin.sh("node1", `systemd-run -q -u stray --working-directory ${DATA}/files sleep 1d`);
  await append(admin, tables(SIZE_MIB));
  await admin.refuses(/pid \d+ \(sleep\) can use the files from outside the group/);
  assert.match((await admin.apply("restored", "--yes --ignore-checks")).error!, /would keep using/);
  await admin.sh("node1", `${isOriginal} && systemctl stop stray`);
  await assertNothingLost(admin, "node1");

  await append(admin, tables(SIZE_MIB, '"systemd:broken"'));
  await admin.apply("restored");
  await admin.sh("node1", isOriginal);
  await assertNothingLost(admin, "node1");
  await admin.sh("node1", `sed 's/"systemd:broken"//' ${FILE}.rejected >${FILE}`);
  await admin.refuses(/Give the volume a new name/);

  await admin.edit("s/volumes.data/volumes.new/; s/volume:data/volume:new/; s|/dev/data|/dev/new|");
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      `rm /dev/loop* /dev/fuse /dev/data /run/device.loop
      sed -i 's|data.sock data|new.sock new|; s|/dev/data|/dev/new|' /etc/device.sh
      systemctl restart device; until [ -e /dev/new ]; do sleep 0.1; done`,
    );
  }
  await admin.apply("applied");
  await admin.sh("node1", "bascule move app node2");
  await assertNothingLost(admin, "node2");
});

// Breaks when a unit starts on the empty directories, or stays down after the interruption of an undo.
long(test)(
  "a wanted unit waits for its data, and an interrupted undo is resumed",
  async (admin) => {
    await startServer(admin, SIZE_MIB);
    await admin.apply("applied");
    await admin.sh(
      "node1",
      `printf '[Unit]\\nWants=app.service\\n' >>/etc/systemd/system/device.service
    systemctl daemon-reload`,
    );
    await append(admin, tables(SIZE_MIB, '"systemd:broken"'));
    await admin.killAt("originals aside");
    await reboot(admin, "node1");
    await admin.sh(
      "node1",
      `until bascule status | grep -q node2; do sleep 0.2; done; systemctl start app
    [ $(systemctl show --value -p ExecMainStartTimestampMonotonic app) = 0 ]`,
    );
    await admin.killAt("node1: erase the metadata");
    assert.ok(stepsOf(await admin.apply("applied")).includes("node1 give-back"));
    await admin.sh("node1", `${isOriginal} && ! ls /etc/systemd/system/*.d/*gate*`);
    await assertNothingLost(admin, "node1");
  },
);

// Breaks when the restored file is refused, because the origin's disk is still a replica.
long(test)(
  "an undo that is killed before it closes the volume returns its writes",
  async (admin) => {
    await startServer(admin, SIZE_MIB);
    await admin.apply("applied");
    await append(admin, tables(SIZE_MIB));
    // The later steps can end before the kill arrives, and a finished copy is not undone.
    await admin.killAt("verify");
    await admin.sh("node1", "until bascule move app node2; do sleep 0.5; done");
    await assertNothingLost(admin, "node2");
    await admin.killAt("push", "node1", "--revision 1");
    await admin.killAt("verify");
    await reboot(admin, "node1");
    await admin.sh("node1", "until bascule status | grep -q node2; do sleep 0.2; done");
    const steps = stepsOf(await admin.apply("applied")).join();
    assert.match(steps, /node2 dissolve,node1 dissolve,node1 give-back.*node2 erase/);
    await admin.sh("node1", isOriginal);
    await assertNothingLost(admin, "node1");
    await admin.apply("unchanged");
  },
);

/** Runs the command, and cuts the power of node2 while the last pass waits. */
async function loseDuringLastPass(admin: Administrator): Promise<void> {
  await admin.sh(
    "node1",
    `printf '#!/bin/sh\\nif [ -e ${DATA}/log.before-bascule ]; then
    until [ -e /run/go ]; do sleep 0.1; done; fi; exec /usr/bin/rsync "$@"' >/usr/local/bin/rsync
    chmod +x /usr/local/bin/rsync`,
  );
  const failed = admin.apply("failed");
  await admin.sh("node1", `until [ -e ${DATA}/log.before-bascule ]; do sleep 0.1; done`);
  await admin.site.power("node2", false);
  await admin.sh("node1", "touch /run/go");
  assert.match((await failed).error!, /services run on node1 again/);
  await admin.sh("node1", `rm /usr/local/bin/rsync; ${isOriginal}`);
  await assertNothingLost(admin, "node1");
  await reboot(admin, "node2");
}

// Breaks when the loss of a node that has no data keeps the original server down.
long(test)("a setup is undone without a lost node, and after a kill", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await append(admin, tables(SIZE_MIB, '"systemd:broken"'));
  await loseDuringLastPass(admin);
  await admin.killAt("node1: erase the metadata");
  assert.match((await admin.apply("restored")).error!, /interrupted undo was completed/);
  await admin.sh("node1", isOriginal);
  await assertNothingLost(admin, "node1");
});

// Breaks when an agent that restarts with the rejected file stops the returned service.
long(test)("a running cluster returns the data without a lost node", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await admin.apply("applied");
  await append(admin, tables(SIZE_MIB));
  await loseDuringLastPass(admin);
  await admin.sh("node1", `! grep origin ${FILE} && systemctl restart bascule`);
  await assertNothingLost(admin, "node1");
  await admin.sh("node1", `cp ${FILE}.rejected ${FILE}`);
  await admin.apply("applied");
  await admin.sh("node1", "! grep apply-copies /etc/systemd/system/*.d/*gate*");
  await admin.sh("node1", "bascule move app node2");
  await assertNothingLost(admin, "node2");
});

// Breaks when agents that restart with the new file serve a blank or incomplete replica.
long(test)("no node serves the volume before it has all of the data", async (admin) => {
  await startServer(admin, SIZE_MIB);
  await admin.apply("applied");
  await admin.sh("node1", `head -c 16M /dev/urandom >${DATA}/files/large`);
  await append(admin, tables(SIZE_MIB).replace(/^size.*/m, '$&\nresync.rate_max = "1MiB"'));
  const staysDown = "sleep 12; ! systemctl is-active app && ! findmnt /srv/volume";
  await admin.killAt("stop and disable");
  await admin.sh("node2", "systemctl restart bascule");
  await admin.sh("node1", "systemctl restart bascule");
  await admin.sh("node2", staysDown);
  await admin.killAt("verify");
  await awaitWrites(admin);
  await admin.site.power("node1", false);
  await admin.sh("node2", staysDown);
  await reboot(admin, "node1");
  await admin.apply("applied");
  await admin.sh("node1", "bascule move app node2");
  await assertNothingLost(admin, "node2");
});
