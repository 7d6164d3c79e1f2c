/** Installs a cluster on three fresh machines by executing the steps of the quick start. */
import assert from "node:assert/strict";
import { quickStartSteps } from "../../docs/quick_start.ts";
import type { Debian } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { NO_SYSTEMD_WATCHDOG } from "../services.ts";
import { secondsOf, type Trial } from "../trial.ts";

/** A slow guest may not answer the first attempt in time, and the message then says to try again. */
export const PUSH = Array(4).fill("bascule config push --copy").join(" || ");

/** A guest on a busy host stalls for longer than the deadtime that `bascule init` writes. */
export const RELAX_TIMEOUTS = `sed -i 's/^deadtime.*/deadtime = "40s"/; ` +
  `s/^keepalive.*/keepalive = "3s"\\nrealtime = false/' /etc/bascule/bascule.toml`;

/** Removes the read-only disk with the package from /usr/local/bin, now and at every boot. */
export const WITHOUT_PACKAGE = `umount /usr/local/bin
printf '[Service]\\nExecStartPre=-/bin/umount /usr/local/bin\\n' \\
  >/etc/systemd/system/bascule.service.d/bare.conf`;

/** Replacements that adapt the manual's addresses, disk and commands to the lab. */
const HERE = [
  ["192.0.2.3", VIRTUAL_ADDRESS],
  [".9", ".3"],
  ["192.0.2.", "10.89.0."],
  ["198.51.100.", "10.89.1."],
  ["/dev/vg0/data", "/dev/vdc"],
  ["bascule apply", `${RELAX_TIMEOUTS}\nbascule apply --yes`],
] as const;

/** Lets root log in from node1 to the other nodes, and disables the systemd watchdog of the agent. */
export async function prepareSsh(lab: Lab): Promise<void> {
  for (const [path, text] of Object.entries(NO_SYSTEMD_WATCHDOG)) {
    await Promise.all(lab.guests.map((guest) => guest.write(path, text)));
  }
  const key = await lab.a.must(
    "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/*.pub",
  );
  await lab.everywhere(`set -e; mkdir -p ~/.ssh; echo '${key}' >~/.ssh/authorized_keys
    echo "* $(</etc/ssh/ssh_host_ed25519_key.pub)" >~/.ssh/known_hosts
    [ ! -d /srv/ftp ] || rmdir /srv/ftp; systemctl start ssh`);
}

/** Sets up the prerequisites that the manual assumes: SSH access and a running nginx. */
async function prepare(lab: Lab): Promise<void> {
  await prepareSsh(lab);
  await lab.everywhere(`set -e
    sed -i 's|/var/www/html|/srv|' /etc/nginx/sites-available/default
    update-rc.d -f nginx remove; update-rc.d nginx defaults
    systemctl start nginx`);
}

/** Runs each step of the quick start. */
async function type(lab: Lab, timeouts = RELAX_TIMEOUTS): Promise<void> {
  for (const guest of [lab.b, lab.witness]) await guest.must(WITHOUT_PACKAGE);
  for (const { nodes, command } of quickStartSteps()) {
    assert.equal(nodes, "node1");
    const lines = HERE.reduce((text, [from, to]) => text.replaceAll(from, to), command).replace(
      RELAX_TIMEOUTS,
      timeouts,
    );
    await lab.a.must(`set -e; cd /usr/local/bin\n${lines}`);
  }
}

/** Sets up the cluster of the quick start on fresh machines. */
export async function followQuickStart(lab: Lab, timeouts = RELAX_TIMEOUTS): Promise<void> {
  await prepare(lab);
  await type(lab, timeouts);
}

async function serves(lab: Lab, word: string): Promise<void> {
  const get = () => lab.witness.run(`curl -fsS -m 20 http://${VIRTUAL_ADDRESS}/word`);
  await lab.until("nginx serves from the volume", async () => (await get()).stdout === `${word}\n`);
}

/** Reinstalls the package, as an upgrade would, and checks that nginx keeps running. */
async function reinstall(lab: Lab): Promise<void> {
  await lab.settle();
  const owner = lab.a;
  const pids = () => owner.must("systemctl show --property MainPID bascule nginx");
  const [before, log] = [await pids(), await lab.logFromNow(owner)];
  await owner.must("dpkg --install /usr/local/bin/bascule_*.deb");
  await lab.waitForOwner(owner);
  assert.match(await log(), /systemd:nginx is already running/);
  assert.equal(await pids(), before);
}

/** Installs the package, runs `bascule init`, and reboots all nodes. */
export const installationOn = (debian: Debian): Trial => ({
  name: "installation",
  about:
    "apt install, init and apply as in docs/start/quick-start.md; the cluster serves again after a reboot of all nodes",
  plan: { ...PLAIN, installed: debian, fresh: true, memoryMiB: 1024 },
  async play(lab) {
    await prepare(lab);
    const word = crypto.randomUUID();
    const typed = await secondsOf(async () => {
      await type(lab);
      await (await lab.owner()).must(`echo ${word} >/srv/word`);
      await serves(lab, word);
    });
    await lab.waitInSync();
    const rebooted = await secondsOf(async () => {
      await Promise.all(lab.guests.map((guest) => guest.shutDown()));
      for (const guest of lab.guests) guest.powerOn();
      await serves(lab, word);
    });
    await lab.waitInSync();
    await reinstall(lab);
    await serves(lab, word);
    return { "from apt install to the first page": typed, "reboot": rebooted };
  },
});

/** The deadtime that `bascule init` writes, in seconds. The cable trial needs an idle host. */
const DEADTIME = 3;

/** Returns the time of the first line of an agent's log with this rule, in seconds. */
function timeOf(log: string, rule: string): number {
  return parseFloat(log.split("\n").find((line) => line.includes(` ${rule} `)) ?? assert.fail(log));
}

/**
 * Follows the quick start, and then cuts the active node's client network. The guest keeps its
 * carrier.
 */
export const cableOn = (debian: Debian): Trial => ({
  ...installationOn(debian),
  name: "client-cable",
  about: "after the quick start, nginx serves again within deadtime + 3 s of a cut client cable, " +
    "plus its stop and start",
  async play(lab) {
    await followQuickStart(lab, "true"); // The timeouts are not relaxed.
    await lab.waitInSync();
    const owner = await lab.owner();
    await owner.must("echo page >/srv/word");
    await serves(lab, "page");
    const logs = [await lab.logFromNow(owner), await lab.logFromNow(lab.other(owner))] as const;
    const outage = await secondsOf(async () => {
      await lab.networks[0]!.dropPackets(owner.name, true);
      const page = await lab.witness.must(
        `for _ in {1..600}; do curl -fs --connect-timeout 0.3 http://${VIRTUAL_ADDRESS}/word && break; sleep 0.1; done`,
      );
      assert.equal(page, "page\n");
    });
    await lab.networks[0]!.dropPackets(owner.name, false);
    await lab.waitForOwner(lab.other(owner));
    const [left, taken] = [await logs[0](), await logs[1]()];
    const service = timeOf(left, "released") - timeOf(left, "stop") +
      timeOf(taken, "running") - timeOf(taken, "start");
    assert.ok(
      outage - service <= DEADTIME + 3,
      `down for ${outage} s, ${service} s of it the service`,
    );
    return { outage, "stop and start": service };
  },
});
