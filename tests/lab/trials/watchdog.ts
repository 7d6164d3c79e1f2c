/**
 * Tests with the emulated `i6300esb` watchdog and its kernel driver that a reset stops resources
 * that nothing else can stop.
 */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN } from "../plan.ts";
import type { Trial } from "../trial.ts";

/** Loads the watchdog driver before the agent starts. */
const DRIVER = "[Service]\nExecStartPre=/sbin/modprobe i6300esb\n";
/** While this file exists, every stop of the resource below fails. */
const STUCK = "/run/stuck";
const RESOURCE = `{ kind = "command", name = "stuck", start = ["/bin/true"], ` +
  `stop = ["/usr/bin/test", "!", "-e", "${STUCK}"] },`;
const SERVICES = "pgrep -c -x tail || true";

/**
 * Configures a watchdog on all machines, and adds a resource to group web whose stop can be made to
 * fail.
 */
async function arm(lab: Lab): Promise<void> {
  const edits = [
    String.raw`/^deadtime/a watchdog = "/dev/watchdog0"`,
    String.raw`/^prefer/a on_stop_failure = "self-fence"`,
    String.raw`/"volume:data",/i ${RESOURCE}`,
  ].map((edit) => `-e '${edit}'`).join(" ");
  const folder = "/etc/systemd/system/bascule.service.d";
  await Promise.all(lab.guests.map(async (guest) => {
    if ((await guest.run(`[ -e ${folder} ]`)).code === 0) return;
    await guest.must(`sed -i ${edits} /etc/bascule/bascule.toml && mkdir -p ${folder}`);
    await guest.write(`${folder}/driver.conf`, DRIVER);
    await guest.must("systemctl daemon-reload && systemctl restart bascule");
  }));
  await lab.settle();
}

/** Waits until the guest's boot id differs from `before`. */
async function waitForReset(lab: Lab, guest: Guest, before: string): Promise<void> {
  await lab.until(`${guest.name} was reset`, async () => {
    const now = await guest.run(BOOT, 30_000).catch(() => null);
    return now !== null && now.stdout !== before;
  });
}

const BOOT = "cat /proc/sys/kernel/random/boot_id";

/** A separate plan gives these trials their own guests, because they change the configuration. */
const PLAN = { ...PLAIN };

/** Each trial begins with the group on server a. */
export const WATCHDOG: readonly Trial[] = [{
  name: "watchdog",
  about: "the agent of the active server is killed and stays dead: the service runs once",
  plan: PLAN,
  emulated: true,
  async play(lab) {
    // Breaks when a service outlives its agent and runs at the same time as on the new active node.
    await arm(lab);
    assert.match(
      await lab.a.must("bascule status"),
      /watchdog \/dev\/watchdog0 is armed: it resets node1/,
    );
    assert.match(await lab.b.must("bascule status"), /watchdog \/dev\/watchdog0 is off/);
    const before = await lab.a.must(BOOT);
    const folder = "/run/systemd/system/bascule.service.d";
    await lab.a.must(`mkdir -p ${folder} && echo '[Service]' >${folder}/dead.conf`);
    await lab.a.must(`echo 'Restart=no' >>${folder}/dead.conf && systemctl daemon-reload`);
    await lab.a.must("kill -9 $(systemctl show -P MainPID bascule)");
    await lab.waitForOwner(lab.b);
    await waitForReset(lab, lab.a, before);
    await lab.waitInSync();
    await lab.waitForOwner(lab.b);
    assert.equal(await lab.a.must(SERVICES), "0\n");
    assert.equal(await lab.b.must(SERVICES), "1\n");
  },
}, {
  name: "self-fence",
  about: "a node that cannot stop a resource logs the reason and resets itself",
  plan: PLAN,
  emulated: true,
  async play(lab) {
    // Breaks when a group fails over although one of its resources may still be running.
    await arm(lab);
    const before = await lab.a.must(BOOT);
    await lab.a.must(`touch ${STUCK}`);
    await lab.a.run("timeout 60 bascule move web node2", 10_000).catch(() => null);
    await lab.waitForOwner(lab.b);
    await waitForReset(lab, lab.a, before);
    await lab.waitInSync();
    const why = /self-fence .*command:stuck of web could not be stopped, even by force/;
    assert.match(await lab.a.must("bascule events web --last 200"), why);
    assert.match(
      await lab.b.must("bascule events --last 200"),
      /peer-unfit .*command:stuck of web/,
    );
  },
}];
