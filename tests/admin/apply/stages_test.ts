/** Edits with intermediate configurations, combined with failures. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { FILE, HARMLESS, interruptedBy, setUp, siteTest, stepsOf, WAL } from "./site.ts";

const exportOf = (volume: string) => `'nbd+unix:///${volume}?socket=/run/bascule/${volume}.sock'`;
const reach = (line: string) =>
  `until grep -q '${line}' /run/log; do kill -0 $! || { cat /run/log; false; }; sleep 0.01; done`;
const AWAIT_APP = "until systemctl -q is-active app; do sleep 0.2; done";

siteTest("a group can fail over during the first resync of its new volume", async (admin) => {
  // Breaks when the group gets the volume while only one node has its data.
  await admin.init();
  await admin.edit(
    '$a [hooks.log]\\non = ["active"]\\ncommand = ["/bin/sh", "-c", "echo $BASCULE_GROUP >>/var/roles"]',
  );
  await admin.apply("applied");
  const pids = await admin.pids();
  await admin.sh("node1", "head -c 400M /dev/zero | tr '\\0' '\\7' >/var/wal");
  await admin.edit(
    WAL.replace('"8MiB"', '"1GiB"\\nresync = { rate_max = "1MiB" }'),
  );
  await admin.sh(
    "node1",
    `bascule volume create wal --keep-data; sed /^resync/d ${FILE} >/var/fast`,
  );
  await admin.killAt("verify");
  await admin.sh("node2", "until bascule volume status wal | grep SyncTarget; do sleep 0.5; done");
  assert.equal(await admin.pids(), pids);
  await admin.site.power("node1", false);
  await admin.sh("node2", AWAIT_APP);
  await admin.site.power("node1", true);
  await admin.sh(
    "node1",
    "systemctl start bascule; until bascule volume status wal | grep SyncSource; do sleep 0.5; done",
  );

  const result = await admin.apply("applied", "--yes --overwrite /var/fast");
  assert.match(result.steps[0]!.stage!, /^synchronize wal|^complete/);
  assert.ok(interruptedBy(result).includes("systemd:app"));
  assert.ok(!interruptedBy(result).includes("volume:wal"));
  assert.deepEqual(result.outlook.map(({ group }) => group), ["web"]);
  await admin.sh(result.outlook[0]!.node!, "systemctl is-active app");
  await admin.sh("node2", "qemu-io -rU -f raw -c 'read -P 7 0 400M' /var/wal");
  assert.ok(stepsOf(result).includes("node1 await-resync"));
  assert.doesNotMatch(await admin.sh("node1", "cat /var/roles"), /resync/);
}, { programs: ["qemu-io"] });

long(siteTest)("an edit during the resync is kept, and a used volume grows last", async (admin) => {
  await admin.init();
  await admin.sh("node1", `cp ${FILE} /var/without`);
  await admin.edit(WAL);
  await admin.apply("applied");
  await admin.apply("applied", "--yes --overwrite /var/without");
  await admin.edit(WAL.replace("8MiB", "32MiB"));
  const log = await admin.sh(
    "node1",
    `: >/run/log; bascule apply --yes --timeout 90s >/run/log 2>&1 &
    ${reach("^.[0-9]/.*verify")}; kill -STOP $!
    ssh 10.88.0.2 'until bascule status | grep ^web-resync; do sleep 0.2; done; sed -i -f - ${FILE}' <<'END'
${HARMLESS}
END
    kill -CONT $!; wait $! || cat /run/log`,
  );
  assert.match(log, /on node2 was edited during the resync/);
  await admin.refuses(/on node2 has an edit that was not applied/);
  assert.equal(stepsOf(await admin.apply("applied", "--yes --overwrite")).at(-1), "node1 grow");
});

long(siteTest)("a volume whose newest data is on the passive node is added back", async (admin) => {
  await admin.init();
  await admin.sh("node1", `cp ${FILE} /var/without`);
  await admin.edit(WAL);
  await admin.apply("applied");
  await admin.site.power("node2", false);
  await admin.sh(
    "node1",
    `qemu-io -f raw -c 'write -P 7 0 8M' ${exportOf("wal")}
    until bascule status --json | grep '"offline"'; do sleep 0.5; done
    sed s/groups.web/groups.shop/ ${FILE} >/var/renamed`,
  );
  await admin.refuses(
    /data cannot become a part of group shop while node2/,
    "--yes --without node2 /var/renamed",
  );
  await admin.apply("applied", "--yes --overwrite --without node2 /var/without");
  await admin.refuses(
    /wal cannot become a part of group web/,
    "--yes --without node2 --revision 1",
  );
  await admin.site.power("node2", true);
  await admin.apply("applied");
  await admin.sh("node1", "bascule move web node2; bascule unmove web");
  const { outlook } = await admin.apply("applied", "--yes --revision 1");
  await admin.sh(outlook[0]!.node!, `qemu-io -f raw -c 'read -P 7 0 8M' ${exportOf("wal")}`);
}, { programs: ["qemu-io"] });

long(siteTest)("an agent that is paused between two stages only delays the run", async (admin) => {
  await setUp(admin);
  await admin.edit(
    '/"ip:/d; $a [groups.front]\\nnodes = ["node2"]\\nresources = ["ip:10.88.0.3/24"]',
  );
  const signal = "ssh -n 10.88.0.9 systemctl kill --kill-who=main bascule -s";
  await admin.sh(
    "node1",
    `: >/run/log; bascule apply --yes --timeout 90s >/run/log 2>&1 &
    ${reach("^Stage 2")}; kill -STOP $!; ${signal} STOP; kill -CONT $!
    ${reach("^Waiting:.*witness")}; ${signal} CONT
    wait $! || { cat /run/log; false; }`,
  );
  assert.notEqual(await admin.sh("node2", "ip -o address show to 10.88.0.3"), "");
});

long(siteTest)(
  "the refusals to rename a node and to remove the witness name steps that work",
  async (admin) => {
    const pids = await setUp(admin);
    await admin.edit("s/node2/spare/g");
    await admin.refuses(
      /To rename node2, stop its agent, change its host name to spare, move voter.log/,
    );
    await admin.sh(
      "node2",
      "systemctl stop bascule; hostname spare; mv /var/lib/bascule/voter.* /var",
    );
    await admin.apply("applied");
    assert.equal(await admin.pids(), pids);

    await admin.edit('/^\\[nodes.witness/,/^$/d; /^quorum/d; /^deadtime/a quorum = "survivor"');
    await admin.refuses(/stop the agents on all nodes/);
    for (const host of ["node2", "node1", "witness"]) {
      await admin.sh(
        host,
        "systemctl disable --now bascule",
      );
    }
    await admin.apply("applied");
    await admin.site.power("node1", false);
    await admin.sh("node2", AWAIT_APP);
  },
);

long(siteTest)(
  "a large volume is formatted before its resync, and a failed mount undoes both stages",
  async (admin) => {
    await setUp(admin);
    const mount = '{ kind = "mount", path = "\\/var\\/mnt", options = "mistyped" }';
    await admin.edit(WAL.replace("8MiB", "1GiB").replace('"volume:wal"', `$&, ${mount}`));
    const result = await admin.apply("restored", "--yes --ignore-checks");
    assert.deepEqual(stepsOf(result).slice(0, 2), ["node1 format", "node2 create-replica"]);
    await admin.sh("node2", "cp /var/wal /var/copy; e2fsck -fn /var/copy");
    assert.doesNotMatch(await admin.sh("node2", `cat ${FILE}`), /volume:wal/);
    assert.notEqual(await admin.pids(), "0 0");
  },
  { programs: ["mkfs.ext4", "e2fsck"] },
);
