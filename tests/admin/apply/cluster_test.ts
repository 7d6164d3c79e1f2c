/** `bascule apply` with real agents, systemd and sshd. The lab covers mounts. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import {
  BROKEN,
  FILE,
  HARMLESS,
  interruptedBy,
  LONG_LEASE,
  setUp,
  siteTest,
  stepsOf,
  UNINSTALL,
  WAL,
  WITHOUT_REAL_TIME,
} from "./site.ts";

siteTest("apply sets up a cluster, changes it, and undoes a change that fails", async (admin) => {
  await admin.sh("witness", UNINSTALL);
  await admin.init();
  await admin.sh("node2", "echo precious >/var/data.img");
  await admin.refuses(/data.img on node2 holds data.*--adopt data=node2/);
  await admin.sh("witness", "test ! -e /etc/bascule -a ! -e /usr/local/bin/bascule");
  await admin.apply("applied", "--yes --adopt data=node2");
  assert.equal(await admin.sh("node1", "head -c 8 /var/data.img"), "precious");
  assert.equal(await admin.sh("witness", "ls /var/tmp; systemctl is-enabled bascule"), "enabled\n");
  const pids = await admin.pids();
  assert.match(pids, /^0 [1-9]/);
  await admin.apply("unchanged", "--adopt data=node2", "witness");

  await admin.edit("s/8MiB/8196KiB/");
  await admin.refuses(/Set size to at least 9MiB/);
  await admin.edit(`s/8196KiB/12MiB/; ${HARMLESS}`);
  assert.equal((await admin.apply("pending", "--dry-run")).code, 5);
  assert.equal((await admin.apply("pending", "")).code, 2);
  await admin.refuses(/on node1 has an edit that was not applied/, "--yes", "node2");
  const locked = await admin.site.run("node1", "flock /etc/bascule bascule apply --yes");
  assert.match(locked.stderr, /"bascule apply" is running/);
  assert.deepEqual(interruptedBy(await admin.apply("applied")), []);
  assert.match(await admin.sh("node1", "bascule volume status"), /data: 12(.0)? MiB/);
  assert.equal(await admin.pids(), pids);

  await admin.edit(BROKEN);
  const failed = await admin.apply("restored");
  assert.match(failed.error!, /group web did not start: on node.*broken/);
  assert.deepEqual(interruptedBy(failed), ["systemd:app", "ip:10.88.0.3/24"]);
  assert.equal(await admin.sh("node1", `grep -l broken ${FILE}*`), `${FILE}.rejected\n`);
  assert.match(await admin.pids(), /^0 [1-9]|^[1-9]\d* 0/);
  await admin.apply("unchanged");

  // Breaks when a witness has root without needing it, or lacks it for a hook.
  assert.equal(await admin.agentUser("witness"), "bascule-witness");
  // The account can change the witness's revisions, so a return takes those of the data nodes.
  await admin.sh(
    "witness",
    "sed -i s/systemd:app/systemd:broken/ /var/lib/bascule/revisions/1.json",
  );
  const back = await admin.apply("pending", "--dry-run --revision 1", "witness");
  assert.deepEqual(interruptedBy(back), []);
  await admin.edit('$a [hooks.page]\\non = ["problem"]\\ncommand = ["/bin/true"]');
  await admin.apply("applied");
  assert.equal(await admin.agentUser("witness"), "root");
  assert.equal(await admin.sh("witness", "find /{etc,var/lib,run}/bascule ! -user root"), "");
});

siteTest("apply rebuilds a server, but never a volume that has lost its data", async (admin) => {
  const pids = await setUp(admin);
  const wipe = "systemctl disable --now bascule; rm -r /var/lib/bascule /var/data.img";
  await admin.sh("node2", `${wipe} /etc/bascule`);
  assert.deepEqual(
    stepsOf(await admin.apply("applied")),
    ["node2 create-replica", "node2 copy", "node2 start-agent", "node1 verify"],
  );
  await admin.edit("/10.88.1.2:6941/s/data.img/new.img/");
  await admin.apply("applied");
  assert.equal(await admin.pids(), pids);
  await admin.edit("s/\\(volumes*[.:]\\)data/\\1other/");
  await admin.refuses(/holds a replica of volume data/);
  await admin.edit("s/\\(volumes*[.:]\\)other/\\1data/");
  await admin.sh("node2", `${wipe} /var/new.img`);
  await admin.sh("node1", wipe);
  await admin.sh("witness", "systemctl stop bascule");
  await admin.refuses(/has used this volume before/);
});

long(siteTest)("apply copes with maintenance, a paused agent and a dead node", async (admin) => {
  await setUp(admin);
  await admin.edit(HARMLESS, "node2");
  await admin.sh("node2", "bascule maintenance on");
  await admin.refuses(/maintenance off/, "--yes", "node2");
  await admin.sh("node2", "bascule maintenance off");
  const signal = "systemctl kill --kill-who=main bascule -s";
  await admin.sh("witness", `${signal} STOP`);
  await admin.refuses(/witness: .*did not respond/, "--yes", "node2");
  await admin.sh("witness", `${signal} CONT`);
  await admin.site.power("node1", false);
  await admin.refuses(/add --without node1/, "--yes", "node2");
  await admin.sh("node2", "until systemctl -q is-active app; do sleep 0.2; done");
  await admin.apply("applied", "--yes --without node1", "node2");
  await admin.site.power("node1", true);
  await admin.sh("node1", "systemctl start bascule");
  await admin.refuses(/its file may be out of date/);
  const pids = await admin.pids();
  await admin.apply("applied", "--yes", "node2");
  assert.equal(await admin.pids(), pids);
});

siteTest("apply exchanges a data node, and adds and removes a node", async (admin) => {
  const [pid] = (await setUp(admin)).split(" ");
  await admin.installServices("client");
  await admin.edit("s/node2/client/g; s/\\.2:/.100:/g");
  assert.ok(stepsOf(await admin.apply("applied")).includes("node2 retire-agent"));
  await admin.edit("s/nodes.witness/nodes.node2/; s/^witness = {/node2 = {/; s/\\.9:/.2:/g");
  await admin.refuses(/node2 has been a voter before/);
  await admin.sh("node2", "rm /var/lib/bascule/voter.*");
  assert.equal(stepsOf(await admin.apply("applied")).at(-1), "witness retire-agent");
  await admin.apply("unchanged");
  assert.equal(await admin.pids(), `${pid} 0`);
}, { more: ["client"] });

long(siteTest)(
  "another node finishes a run that was killed, and restores the file",
  async (admin) => {
    const killAt = (word: string) => admin.killAt(word);
    await admin.init();
    for (const word of ["empty replica", "write", "witness: enable"]) await killAt(word);
    await admin.killAt("node2: enable", "witness");
    await admin.apply("applied", "--yes", "witness");
    await admin.edit(WAL);
    await killAt("push");
    await admin.apply("applied", "--yes", "node2");
    await admin.edit(BROKEN);
    await killAt("verify");
    await admin.apply("restored", "--yes", "node2");
    await admin.apply("unchanged");
  },
);

long(siteTest)(
  "apply holds its lock while it asks, and does not depend on the clock",
  async (admin) => {
    await setUp(admin);
    await admin.edit(HARMLESS);
    await admin.sh(
      "node1",
      "mkdir -p /dev/pts /dev/shm; mount -t devpts pts /dev/pts; ln -s pts/ptmx /dev/",
    );
    const answer = (word: string) =>
      admin.site.run(
        "node1",
        `: >/run/log
        { until grep -q 'Type yes' /run/log; do sleep 0.1; done
          ssh -n 10.88.0.2 bascule apply --yes >&2; echo ${word}
        } | script -qfec 'faketime --exclude-monotonic -f -400d bascule apply' /run/log`,
      );
    const declined = await answer("no");
    assert.match(declined.stdout, /No service is interrupted.*nothing was changed/s);
    assert.match(declined.stderr, /"bascule apply" is running/);
    assert.match((await answer("yes")).stdout, /OK: no problems/);
  },
  { programs: ["script", "faketime"] },
);

long(siteTest)("a restored group keeps no trace of the failures of the edit", async (admin) => {
  await admin.init();
  await admin.edit(
    's|"systemd:app"|{ kind = "process", name = "job", command = ["sleep", "1d"] }|',
  );
  await admin.apply("applied");
  await admin.edit('s/"1d"/"typo"/');
  await admin.apply("restored");
  assert.doesNotMatch(await admin.sh("node1", "bascule status --json"), /unstable|group-banned/);
});

long(siteTest)("apply restarts agents for a change that needs it", async (admin) => {
  const pids = await setUp(admin);
  await admin.edit(LONG_LEASE);
  await admin.apply("applied");
  await admin.edit(WITHOUT_REAL_TIME);
  const restarts = stepsOf(await admin.apply("applied")).filter((it) => it.includes("restart"));
  assert.equal(restarts.at(-1), "node1 restart-agent");
  assert.equal(await admin.pids(), pids);
  await admin.apply("unchanged");
});
