/** The revision as the unit of change, and runs without a terminal, with real agents. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Administrator, BROKEN, FILE, HARMLESS, setUp, siteTest } from "./site.ts";

const SCRIPT = "/usr/local/sbin/svc";
const GOOD =
  "case $1 in start) touch /run/svc;; stop) rm -f /run/svc;; status) test -e /run/svc;; esac";
const RESOURCE = `{ kind = "command", name = "svc", monitor_interval = "1s", ${
  ["start", "stop", "status"].map((word) => `${word} = ["${SCRIPT}", "${word}"]`).join(", ")
} }`;
const CHECK = '/^\\[groups/a checks = ["gw"]\n$a [checks.gw]\\nurl = "http://127.0.0.1:8099/"';
const HEALTHY = "until bascule health; do sleep 0.3; done";
const TERMINALS = "mkdir -p /dev/pts; mount -t devpts pts /dev/pts; ln -s pts/ptmx /dev/";

const write = (path: string, line: string) =>
  `mkdir -p $(dirname ${path}); printf '#!/bin/sh\\n%s\\n' '${line}' >${path}; chmod 755 ${path}`;
const awaits = (word: string) => `until grep -q '${word}' /run/log; do sleep 0.05; done`;

async function setUpWithScript(admin: Administrator): Promise<void> {
  await admin.init();
  await admin.edit(`s|"systemd:app"|${RESOURCE}, &|`);
  await admin.sh("node1", write(SCRIPT, GOOD));
  await admin.apply("applied");
}

/** Runs the command with a script that no node has yet. */
async function draftWith(admin: Administrator, line: string): Promise<string> {
  await admin.sh("node1", `bascule config show >/var/draft; ${write(`/var/tree${SCRIPT}`, line)}`);
  return "--yes /var/draft --files /var/tree";
}

async function assertRestored(admin: Administrator): Promise<void> {
  await admin.sh("node1", HEALTHY);
  for (const host of ["node1", "node2"]) {
    assert.equal(await admin.sh(host, `tail -1 ${SCRIPT}`), `${GOOD}\n`);
  }
  assert.doesNotMatch(await admin.sh("node1", "bascule status --json"), /group-banned/);
}

// Breaks when only the configuration file is tested, watched or restored.
siteTest("a changed script is tested, and is undone if its group fails", async (admin) => {
  await setUpWithScript(admin);
  await admin.refuses(/node2: .*svc has a syntax error/, await draftWith(admin, "if true"));
  const { error } = await admin.apply("restored", await draftWith(admin, "test $1 = stop"));
  assert.match(error!, /bascule config diff 1 2/);
  await assertRestored(admin);

  await admin.sh("node1", write(SCRIPT, "test $1 = stop"));
  await admin.apply("restored");
  await assertRestored(admin);
  await admin.apply("unchanged");
});

// Breaks when a run that was killed looks complete, or the return leaves the bans in place.
long(siteTest)("the status reports an unverified revision, and its remedy works", async (admin) => {
  await setUpWithScript(admin);
  await admin.sh("node1", write(SCRIPT, "test $1 = stop"));
  await admin.killAt("verify");
  await admin.sh(
    "witness",
    `until bascule status --json >/run/log; grep -q config-unverified /run/log &&
      grep -Eq 'group-(banned|failed)' /run/log; do sleep 0.3; done`,
  );
  assert.match(await admin.sh("witness", "cat /run/log"), /bascule apply --revision 1/);
  await admin.apply("applied", "--yes --revision 1", "witness");
  await assertRestored(admin);
});

// Breaks when a check is first run by the agents, or its failure is awaited for the whole timeout.
long(siteTest)("a check that fails everywhere is refused, or undone at once", async (admin) => {
  const pids = await setUp(admin);
  await admin.edit(CHECK);
  await admin.refuses(/web would stay down[^]*Check gw now fails on node2/);
  assert.equal(await admin.pids(), pids);
  const { error } = await admin.apply("restored", "--yes --ignore-checks");
  assert.match(error!, /fails the required check gw/);
  assert.doesNotMatch(error!, /timed out/);
});

// Breaks when the return keeps a path because it is in the newest file.
long(siteTest)("a return keeps only the disks that hold the replica", async (admin) => {
  await setUp(admin);
  const hosts = ["witness", "node2", "node1"];
  for (const host of hosts) await admin.edit("s|/var/data.img|/var/typo.img|", host);
  for (const host of hosts) await admin.sh(host, "systemctl restart bascule");
  await admin.sh("node1", "until bascule config show | grep typo; do sleep 0.3; done");
  await admin.apply("applied", "--yes --revision 1");
  await admin.sh("node2", `! grep typo ${FILE} && test ! -e /var/typo.img`);
});

// Breaks when a signal of the terminal ends the command or its ssh, or output is awaited.
long(siteTest)("a run undoes itself after a hangup, and while nobody reads", async (admin) => {
  await setUp(admin);
  const undone = `until test -e ${FILE}.rejected; do sleep 0.2; done; flock /etc/bascule true
    rm ${FILE}.rejected; ! grep broken ${FILE} || exit 1; ${HEALTHY}`;
  await admin.edit(BROKEN);
  await admin.sh(
    "node1",
    `${TERMINALS}; : >/run/log
    script -qfc 'bascule apply --yes' /run/log </dev/null >/dev/null &
    ${awaits("^\\[.*push")}; kill -9 $!; ${undone}`,
  );
  await admin.edit(BROKEN);
  await admin.sh(
    "node1",
    `mkfifo /run/full; exec 7<>/run/full; head -c 65536 /dev/zero >&7
    bascule apply --yes >/run/full 2>&1 7>&- &
    ${undone}; exec 7>&-; wait`,
  );
}, { programs: ["script"] });

long(siteTest)("Ctrl-C offers the undo, and a second run can wait for the first", async (admin) => {
  await setUp(admin);
  // The new resource starts only after the offer, so that the run cannot end before the Ctrl-C.
  const edit = async () => {
    await admin.edit(HARMLESS);
    await admin.edit(`s|"systemd:app"|&, ${RESOURCE}|`);
    const gate = "test $1 != start || until test -e /run/go; do sleep 0.05; done";
    await admin.sh("node1", write(SCRIPT, `${gate}; ${GOOD}`));
  };
  await edit();
  await admin.sh("node1", TERMINALS);
  const interrupted = async (answer: string) =>
    (await admin.site.run(
      "node1",
      `: >/run/log; rm -f /run/go
      { ${awaits("^\\[.*push")}; printf '\\003'; ${awaits("Undo the run")}; : >/run/go; ${answer}
      } | BASCULE_AUTHOR=ann script -qfec 'exec bascule apply --yes' /run/log`,
    )).stdout;
  assert.match(await interrupted("echo yes"), /previous configuration was restored/);
  await admin.sh("node2", `! grep 7m ${FILE}`);

  await edit();
  const second = "ssh -n 10.88.0.2 bascule apply --yes";
  const stdout = await interrupted(
    `${second} >/run/refused 2>&1 || :; : >/run/second; ${second} --wait 2m >/run/second 2>&1 &
    until grep -q Waiting /run/second; do sleep 0.1; done; echo no; wait`,
  );
  assert.match(stdout, /applied as revision/);
  assert.match(await admin.sh("node1", "cat /run/refused"), /is running \(started by ann.*--wait/);
  assert.match(await admin.sh("node1", "cat /run/second"), /Nothing to do/);
  await admin.sh("node2", `grep 7m ${FILE}`);
}, { programs: ["script"] });

long(siteTest)("a completed release can be repeated", async (admin) => {
  await setUp(admin);
  const release = "--yes --ignore-checks --release node1";
  await admin.apply("applied", release);
  await admin.apply("unchanged", release);
  await admin.apply("unchanged", `${release} ${FILE}.released`, "node2");
});

// Breaks when a password from a file reaches a revision, or its digest reaches the witness or a report.
long(siteTest)("a password in a file reaches only the service on the data nodes", async (admin) => {
  const file = "/etc/bascule/db-password";
  const keys = `name = "db", command = ["${SCRIPT}"], environment_files = { PW = "${file}" }`;
  await setUp(admin);
  await admin.sh("node1", write(SCRIPT, 'echo "$PW" | tee /run/got; exec sleep 1d'));
  await admin.edit(`s|"systemd:app"|{ kind = "process", ${keys} }, &|`);
  await admin.refuses(/db-password, which holds the value of PW, does not exist/);
  await admin.sh("node1", `echo sesame-1 >${file}`);
  await admin.refuses(/chmod 600/);
  await admin.sh("node1", `chmod 600 ${file}`);
  await admin.apply("applied");
  await admin.sh("node1", `echo sesame-2 >${file}`);
  await admin.apply("applied");
  await admin.sh("node2", `echo sesame-3 >${file}`);
  await admin.refuses(/db-password on node2 has an edit that was not applied/);
  await admin.sh("node2", `echo sesame-2 >${file}`);
  await admin.sh("node1", "bascule move web node2");
  assert.equal(await admin.sh("node2", `cat /run/got; stat -c %a ${file}`), "sesame-2\n600\n");
  const traces = "-e sesame " +
    ["1", "2"].map((it) => `-e $(echo sesame-${it} | sha256sum | cut -c -12)`).join(" ");
  await admin.sh("witness", `! grep -r ${traces} /etc/bascule /var/lib/bascule`);
  await admin.sh("node2", "! grep -r sesame /var/lib/bascule/revisions");
  await admin.sh("node2", `(bascule report; bascule events) >/run/log; ! grep ${traces} /run/log`);
});
