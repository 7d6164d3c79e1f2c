/** Files reach a confined witness without `bascule apply`, as from a configuration management tool. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Administrator, FILE, HARMLESS, setUp, siteTest } from "./site.ts";

const RELOAD = /"systemctl reload bascule" on witness/;

/** The output of a command that may fail. */
const attempt = (admin: Administrator, host: string, command: string) =>
  admin.sh(host, `${command} 2>&1 || :`);

long(siteTest)(
  "each message about a file that the witness may not read names the reload",
  async (admin) => {
    await setUp(admin);
    await admin.edit(HARMLESS);
    await admin.sh(
      "node1",
      `chmod 600 ${FILE}; ssh 10.88.0.2 'cat >${FILE}' <${FILE}
    ssh 10.88.0.9 'umask 077; cat >${FILE}.new; mv ${FILE}.new ${FILE}' <${FILE}`,
    );
    const health = await admin.awaitHealth("node1", "witness-lacks-access");
    assert.match(health, /On witness, run: systemctl reload bascule$/m);
    assert.doesNotMatch(health, /config-invalid/);
    assert.match(await attempt(admin, "node1", "bascule config push"), RELOAD);
    assert.match(await attempt(admin, "witness", "bascule check"), RELOAD);
    assert.match(
      await attempt(admin, "witness", "bascule config push"),
      /"systemctl reload bascule"/,
    );
    await admin.sh("witness", "systemctl reload bascule");
    await admin.sh("node1", "bascule config push");
    await admin.awaitHealth("node1", "^OK");

    await admin.sh("witness", "cd /etc/bascule; install -m 600 key new; mv new key");
    assert.match(await admin.awaitHealth("node1", "witness-lacks-access"), /the key file/);
    assert.match(await attempt(admin, "witness", "bascule check"), RELOAD);
    assert.match(await admin.sh("witness", "bascule events"), /key: .*"systemctl reload bascule"/);
    await admin.sh("witness", "systemctl reload bascule");
    await admin.awaitHealth("node1", "^OK");
  },
);

// Breaks when the witness's alert first fails after both data nodes have lost power.
long(siteTest)(
  "an alert command that the witness cannot run is reported at once",
  async (admin) => {
    await setUp(admin);
    const warning =
      /witness runs without privileges, .*cluster\.alert.*"bascule confine" on witness/;
    await admin.edit('/^deadtime/a alert = { command = ["/bin/touch", "/var/alerted"] }');
    assert.match(await attempt(admin, "node1", "bascule check"), warning);
    await admin.sh(
      "node1",
      `for host in 10.88.0.2 10.88.0.9; do ssh $host 'cat >${FILE}' <${FILE}; done`,
    );
    assert.match(await attempt(admin, "witness", "bascule check"), warning);
    await admin.awaitHealth("node1", "configuration file needs root");
    assert.match(await admin.sh("node1", "bascule config push 2>&1"), warning);
    await admin.awaitHealth("node1", "configuration needs root");
    await admin.sh("witness", "bascule confine");
    await admin.awaitHealth("witness", "^OK");
    await admin.sh("witness", "rm -f /var/alerted");
    for (const host of ["node1", "node2"]) await admin.site.power(host, false);
    await admin.sh("witness", "until [ -e /var/alerted ]; do sleep 0.2; done");
  },
);
