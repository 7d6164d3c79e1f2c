/** Drafts, revisions and conflicts, with real agents, systemd and sshd. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { BROKEN, FILE, HARMLESS, interruptedBy, setUp, siteTest } from "./site.ts";

const SCRIPT = "/usr/local/sbin/announce";
const HOOK = `$a [hooks.announce]\\non = ["active"]\\ncommand = ["${SCRIPT}"]`;
const write = (path: string, word: string) =>
  `mkdir -p $(dirname ${path}); printf '#!/bin/sh\\n# ${word}\\n' >${path}; chmod 755 ${path}`;

siteTest(
  "a workstation without the key sets up a cluster, changes it and returns",
  async (admin) => {
    const sh = (script: string) => admin.sh("client", `cd /var; ${script}`);
    const apply = (outcome: string, options: string) =>
      admin.apply(outcome, `--yes ${options}`, "client");
    await admin.init();
    await admin.edit(HOOK);
    await sh(
      `ssh 10.88.0.1 'cat ${FILE}; rm -r /etc/bascule' >first; ${write(`tree${SCRIPT}`, "one")}`,
    );
    const { outlook } = await apply("applied", "/var/first --files /var/tree");
    assert.deepEqual(outlook, [{
      group: "web",
      node: "node1",
      failsOverTo: "node2",
      reason: null,
      untested: true,
    }]);
    const pids = await admin.pids();

    const tuned = 's/"systemd:app"/{ kind = "systemd", unit = "app", monitor_timeout = "90s" }/';
    await sh(`ssh 10.88.0.2 bascule config show | tee stale | sed '${tuned}' >second
    ${write(`tree${SCRIPT}`, "two")}`);
    assert.deepEqual(interruptedBy(await apply("applied", "/var/second --files /var/tree")), []);
    assert.match(
      (await apply("refused", "/var/stale")).error!,
      /based on revision 1.*2 by root@client/,
    );
    assert.match(
      (await apply("refused", "/var/first")).error!,
      /undo the change of groups.web.resources/,
    );
    assert.match(
      await admin.sh("node2", "bascule config diff 1 2"),
      /^\+.*"90s"[^]*^-# one\n\+# two/m,
    );

    assert.equal((await apply("applied", "/var/second --revision 1")).revision, 3);
    assert.equal(await admin.sh("node2", `bascule config diff 1; tail -1 ${SCRIPT}`), "# one\n");
    assert.deepEqual(await admin.history("node2"), [
      "1 replaced",
      `2 replaced groups.web.resources,${SCRIPT}`,
      "3 current returns to revision 1",
    ]);
    assert.equal(await admin.pids(), pids);
    await sh("test ! -e /etc/bascule");
  },
  { more: ["client"] },
);

long(siteTest)(
  "an edit survives a crash as a draft, and takes effect at a restart",
  async (admin) => {
    await setUp(admin);
    const serves = (address: string) =>
      admin.sh("witness", `until ping -c 1 -W 1 ${address}; do sleep 0.2; done`);
    const hosts = ["witness", "node2", "node1"];
    for (const host of hosts) await admin.edit("s|88.0.3/|88.0.4/|", host);
    await admin.edit("$a [half an edit", "node2");
    for (const on of [false, true]) for (const host of hosts) await admin.site.power(host, on);
    await serves("10.88.0.3");
    for (const host of hosts) {
      await admin.sh(
        host,
        "systemctl start bascule; grep config-kept /var/log/bascule",
      );
    }
    assert.match((await admin.site.run("node1", "bascule health")).stdout, /^DEGRADED/);
    assert.match(await admin.sh("node2", "bascule config diff"), /^\+\[half an edit/m);

    await admin.edit("$d", "node2");
    for (const host of hosts) await admin.sh(host, "systemctl restart bascule");
    await serves("10.88.0.4");
    await admin.edit(HARMLESS);
    await admin.sh("node1", "SUDO_USER=admin bascule config push --copy");
    await admin.sh(
      "witness",
      "until bascule config history | grep '^3 .*admin@node1 *current'; do sleep 0.2; done",
    );
  },
  { programs: ["ping"] },
);

long(siteTest)("the work of another administrator is never overwritten silently", async (admin) => {
  await admin.init();
  await admin.edit(HOOK);
  await admin.sh("node1", write(SCRIPT, "old"));
  await admin.apply("applied");
  await admin.site.power("node2", false);
  await admin.sh(
    "node1",
    `${write(SCRIPT, "corrected")}; until bascule status | grep offline; do sleep 0.5; done`,
  );
  await admin.sh("node1", "bascule apply --yes --without node2");
  await admin.site.power("node2", true);
  await admin.sh("node2", "systemctl start bascule");
  await admin.edit(HARMLESS, "node2");
  await admin.refuses(/announce on node2 lacks the change of revision 2/, "--yes", "node2");
  await admin.edit(HARMLESS.replace("7m", "8m"));
  await admin.refuses(/file on node2 has an edit that was not applied/);
  await admin.apply("applied", "--yes --overwrite");
  assert.equal(await admin.sh("node2", `tail -1 ${SCRIPT}`), "# corrected\n");

  await admin.sh("node2", `bascule config show | sed '${BROKEN}' >/var/draft`);
  await admin.apply("restored", "--yes /var/draft", "node2");
  assert.deepEqual((await admin.history()).slice(-2), [
    "4 undone groups.web.resources",
    "5 current undoes revision 4",
  ]);
  await admin.sh("node2", `sed -i 's/"systemd:broken", //; s/8m/9m/' /var/draft`);
  await admin.apply("applied", "--yes /var/draft", "node2");
});
