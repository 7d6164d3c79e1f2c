/** `bascule apply` with real agents, combined with failures and with other commands. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import {
  ADD_CLIENT,
  type Administrator,
  BROKEN,
  FILE,
  HARMLESS,
  interruptedBy,
  setUp,
  siteTest,
  stepsOf,
  WAL,
} from "./site.ts";

/** Runs `script` on node1 when the command reaches a step. Returns the output and the exit code. */
function disturb(admin: Administrator, step: string, script: string): Promise<string> {
  return admin.sh(
    "node1",
    `: >/run/log; bascule apply --yes --timeout 40s >/run/log 2>&1 &
    until grep -q '^\\[.*${step}' /run/log; do kill -0 $!; sleep 0.01; done
    kill -STOP $!; ${script}; kill -CONT $!
    wait $! && code=0 || code=$?; cat /run/log; echo exit $code`,
  );
}

siteTest(
  "a failing edit is undone although it grows a volume and adds a node",
  async (admin) => {
    await setUp(admin);
    await admin.edit(`${BROKEN}; s/8MiB/12MiB/; ${ADD_CLIENT}`);
    await admin.sh("client", "mkdir /etc/bascule; bascule config key");
    await admin.refuses(/client: .*possibly from another cluster/);
    await admin.sh("client", "rm -r /etc/bascule");
    await admin.sh("node2", "mv /var/data.img /var/away; ln -s /dev/null /var/data.img");
    await admin.refuses(/on node2, .*data.img is not a file or a block device/);
    await admin.sh("node2", "mv /var/away /var/data.img");
    await admin.apply("restored");
    assert.match(await admin.sh("node1", "bascule volume status"), /data: 12(.0)? MiB/);
    assert.doesNotMatch(await admin.sh("client", `cat ${FILE}`), /broken/);
    assert.match(await admin.pids(), /^0 [1-9]|^[1-9]\d* 0/);
    await admin.apply("unchanged", "", "client");
  },
  { more: ["client"] },
);

long(siteTest)("a failing edit is undone although it exchanges a data node", async (admin) => {
  await setUp(admin);
  await admin.installServices("client");
  await admin.edit(`${BROKEN}; s/node2/client/g; s/\\.2:/.100:/g`);
  await admin.apply("restored");
  await admin.apply("unchanged");
  await admin.refuses(/may be out of date/, "--yes", "node2");
}, { more: ["client"] });

const DETOURS = {
  "is passive": "true",
  "has restarted with the edit": "systemctl restart bascule",
  "has pushed the edit": "bascule config push --copy || :",
};
for (const [which, detour] of Object.entries(DETOURS)) {
  siteTest(`a group follows the data of a new volume to a node that ${which}`, async (admin) => {
    await setUp(admin);
    await admin.edit(WAL);
    await admin.sh("node1", "echo precious >/var/wal; bascule volume create wal --keep-data");
    await admin.sh("node1", "bascule move web node2");
    await admin.sh("node1", detour);
    const result = await admin.apply("applied");
    assert.ok(stepsOf(result).includes("node2 move"));
    assert.ok(interruptedBy(result).includes("volume:data"));
    assert.equal(await admin.sh("node2", "head -c 8 /var/wal"), "precious");
  });
}

long(siteTest)("a problem that began during an interrupted run is not excused", async (admin) => {
  await setUp(admin);
  await admin.edit(WAL);
  await admin.killAt("verify");
  await admin.sh(
    "witness",
    "ip link set eth1 down; until bascule status --json | grep link-down:; do sleep 1; done; sleep 6",
  );
  const { code, stderr } = await admin.site.run("node1", "bascule apply --yes --timeout 20s");
  assert.equal(code, 3, stderr);
});

long(siteTest)("the plan lists services that run outside the cluster", async (admin) => {
  await admin.init();
  await admin.sh(
    "node1",
    `printf '[Unit]\\nRequires=app.service\\n[Service]\\nExecStart=/bin/sleep 1d' \\
        >/etc/systemd/system/front.service; systemctl start front
      echo '#!/bin/sh
      case $1 in start) : >/run/on;; stop) rm -f /run/on;; *) [ -e /run/on ] || exit 3;;
      esac' >/etc/old
      chmod +x /etc/old; /etc/old start`,
  );
  await admin.edit('s|"systemd:app"|&, { kind = "lsb", script = "/etc/old" }|');
  assert.match(interruptedBy(await admin.apply("applied")).join(), /systemd:front,.*lsb:.*old/);
});

long(siteTest)(
  "an agent with NBD clients is restarted with an announced switchover",
  async (admin) => {
    // Breaks when the command waits for a restart in place, which that agent always refuses.
    await setUp(admin);
    await admin.sh(
      "node1",
      `systemd-run qemu-io -f raw -c 'sleep 600000' 'nbd+unix:///data?socket=/run/bascule/data.sock'
      until bascule status --json | grep '"clients": *1'; do sleep 0.2; done`,
    );
    await admin.edit("/^size/a own_thread = true");
    assert.match(interruptedBy(await admin.apply("applied")).join(), /volume:data/);
    await admin.apply("unchanged");
  },
  { programs: ["qemu-io"] },
);

long(siteTest)(
  "a service that dies before its first health check is not a success",
  async (admin) => {
    await setUp(admin);
    await admin.sh(
      "node1",
      `echo '#!/bin/sh
      case $1 in
        start) : >/run/on; (sleep 2; rm -f /run/on) >/dev/null 2>&1 & ;;
        stop) rm -f /run/on;;
        *) [ -e /run/on ] || exit 3;;
      esac' >/etc/brief; chmod +x /etc/brief`,
    );
    await admin.edit('s|"systemd:app"|&, { kind = "lsb", script = "/etc/brief" }|');
    await admin.apply("restored");
  },
);

long(siteTest)(
  "a TLS file that is lost on the active node is reported and copied",
  async (admin) => {
    await admin.init();
    await admin.sh("node1", `umask 077; echo alice:${"a1".repeat(32)} >/etc/psk`);
    await admin.edit(
      '/^size/a export = { address = "tcp://127.0.0.1:10809", tls = { psk = "/etc/psk" } }',
    );
    await admin.apply("applied");
    await admin.sh("node1", "rm /etc/psk; bascule restart");
    await admin.sh(
      "witness",
      "until bascule status --json | grep export-unusable:data:node1; do sleep 1; done",
    );
    await admin.apply("applied", "--yes", "node2");
    await admin.sh("witness", "until bascule health; do sleep 1; done");
  },
);

long(siteTest)("apply copes with other commands and failures while it runs", async (admin) => {
  await setUp(admin);
  const success = /OK: no problems\nexit 0/;
  await admin.edit(HARMLESS);
  assert.match(await disturb(admin, "push", "bascule config push"), success);
  await admin.edit("s/8MiB/12MiB/");
  assert.match(await disturb(admin, "verify", "bascule move web node2"), success);
  await admin.edit("s/12MiB/16MiB/");
  assert.match(await disturb(admin, "push", "bascule volume resize data"), success);
  await admin.edit('s/"7m"/"8m"/');
  assert.match(
    await disturb(admin, "write", "bascule maintenance on"),
    /maintenance off.*exit 1/s,
  );
  await admin.sh("node1", "bascule maintenance off");
  await admin.edit(WAL);
  const signal = "ssh -n 10.88.0.2 systemctl kill --kill-who=main bascule -s";
  const pause =
    `${signal} STOP; until systemctl -q is-active app; do sleep 0.2; done; ${signal} CONT`;
  assert.match(await disturb(admin, "write", pause), success);
});
