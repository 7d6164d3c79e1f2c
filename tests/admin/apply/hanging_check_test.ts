/** What the commands do while a check on the passive node gives no answer. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { until } from "../../wait.ts";
import { FILE, siteTest } from "./site.ts";

/** A resource agent whose validation hangs on node2. */
const AGENT = `mkdir -p /var/ocf; cat >/var/ocf/flag <<'END'
#!/bin/sh
case $1 in
  meta-data) echo '<resource-agent name="flag"><actions><action name="validate-all" timeout="20s"/></actions></resource-agent>' ;;
  validate-all) [ $(uname -n) = node1 ] || sleep 300 ;;
  start) touch /run/flag ;;
  stop) rm -f /run/flag ;;
  monitor) [ -e /run/flag ] || exit 7 ;;
esac
END
chmod +x /var/ocf/flag
mount -t tmpfs -o mode=755 none /usr/lib/ocf/resource.d; ln -s /var/ocf /usr/lib/ocf/resource.d/test
printf '[Service]\\nExecStart=/bin/sleep 1d' >/etc/systemd/system/extra.service`;

/** Makes every question about the unit `extra` hang while /run/hang exists. */
const HANG = `printf '#!/bin/sh
case "$*" in *show*extra*) while [ -e /run/hang ]; do sleep 0.2; done ;; esac
exec /bin/systemctl "$@"' >/usr/local/bin/systemctl; chmod +x /usr/local/bin/systemctl; touch /run/hang`;

// Breaks when a check without an answer counts as a pass, or as a fault.
long(siteTest)("a check that hangs is reported, and holds up a move but no push", async (admin) => {
  const { site } = admin;
  await admin.init();
  for (const host of ["node1", "node2"]) await admin.sh(host, AGENT);
  await admin.sh(
    "node1",
    `printf '[groups.side]\\nprefer = ["node1"]\\nresources = ["ocf:test:flag"]\\n' >>${FILE}`,
  );
  const applied = await admin.sh("node1", "bascule apply --yes --no-drill 2>&1");
  assert.match(applied, /Note: node2: groups\.side: ocf:flag.*did not finish within/);

  await admin.sh("node2", HANG);
  for (const host of ["node1", "node2", "witness"]) {
    await admin.edit('s/"ocf:test:flag"/&, "systemd:extra"/', host);
  }
  const pushed = await site.run("node2", "bascule config push");
  assert.equal(pushed.code, 0, pushed.stderr);
  assert.match(pushed.stderr, /warning: node2: groups\.side: systemd:extra: .*did not finish/);
  const status = async () => (await site.run("node1", "bascule status")).stdout;
  await until(
    "the forecast is uncertain",
    async () => /^side +node1 +running +uncertain$/m.test(await status()),
    { timeout: 120_000, interval: 1000 },
  );
  assert.match(await status(), /host-unchecked/);
  const moved = await site.run("node1", "bascule move side node2");
  assert.match(moved.stderr, /did not finish within.*Nothing was moved/);

  await admin.sh("node2", "rm /run/hang");
  await admin.sh("node1", "bascule move side node2");
  await admin.sh("node2", "systemctl is-active extra");
});
