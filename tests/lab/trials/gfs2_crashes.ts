/** An agent crashes while its GFS2 group is starting or stopping a resource. No server may be reset. */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import type { Plan } from "../plan.ts";
import { underLoad, waitForMounts } from "../shared_writers.ts";
import { killAgent } from "../supervision.ts";
import type { Trial } from "../trial.ts";
import { FSCK, PLAN as GFS2 } from "./gfs2.ts";

/** A start or a stop that writes to GFS2, and waits while the file /run/hold-ACTION exists. */
function slow(action: string, end: string): string {
  const script = `echo >>/srv/log; : >/run/in-${action}; ` +
    `while [[ -e /run/hold-${action} ]]; do sleep 0.5; done; ${end}`;
  return `${action} = ["/bin/bash", "-c", "${script}"]`;
}

/** Runs the script /run/before-PROGRAM once, in the process of the agent's mount or umount. */
function wrapper(program: string): string {
  return `#!/bin/bash
agent=$(systemctl show -P MainPID bascule)
if [[ $* == */srv* ]] && mv /run/before-${program} /run/script 2>/dev/null; then
  exec &>/dev/null
  . /run/script
fi
exec /bin/${program} "$@"
`;
}

const PLAN: Plan = {
  ...GFS2,
  // A restarted agent must start within a third of this time.
  deadtime: 40,
  resources: [
    ...GFS2.resources,
    '{ kind = "process", name = "app", command = ["/bin/sleep", "infinity"] }',
    `{ kind = "command", name = "slow", ${slow("start", "echo >>/run/up")}, ` +
    `${
      slow("stop", "rm -f /run/up")
    }, status = ["/bin/bash", "-c", "[[ -e /run/up ]] || exit 3"], ` +
    'monitor_interval = "2s", start_timeout = "2m", stop_timeout = "2m" }',
  ],
  files: {
    ...GFS2.files,
    "/usr/local/sbin/mount": wrapper("mount"),
    "/usr/local/sbin/umount": wrapper("umount"),
  },
  setUp: `${GFS2.setUp}; chmod +x /usr/local/sbin/*mount`,
};

const LOCKSPACE = "/sys/kernel/dlm/shared";
const KILL = "kill -KILL $agent";

/** Kills the agent as soon as a condition holds, while the mount or the umount continues. */
const killWhen = (condition: string) => `(until ${condition}; do :; done; ${KILL}) &`;

const DURING_MOUNT = [
  // The kernel has not read the volume yet.
  KILL,
  // The lockspace is waiting for the other members.
  killWhen(`[[ -e ${LOCKSPACE} ]]`),
  // The lockspace has joined the other members.
  killWhen(`read id <${LOCKSPACE}/id && ((id))`),
];

const DURING_UNMOUNT = [
  // The kernel has not written to the volume yet.
  KILL,
  // The agent has not read the uevent yet, unless it wins the race.
  `({ dmesg -W & sleep 9; kill $!; } | { grep -qm1 'leaving the lock'; ${KILL}; }) & sleep 2`,
  // The agent is answering the uevent.
  killWhen("! compgen -G '/sys/kernel/config/dlm/cluster/spaces/shared/nodes/*'"),
  // The uevent is so late that the restarted agent answers before the kernel has asked.
  `sleep 32 </srv/log & set -- -l "$@"; ${KILL}`,
];

function pidOfAgent(guest: Guest): Promise<string> {
  return guest.must("systemctl show -P MainPID bascule");
}

/** Waits until another agent process than the present one has adopted the instance. */
async function expectAdoption(lab: Lab, guest: Guest, crash: () => Promise<unknown>) {
  // Four crashes in quick succession would count as a crash loop.
  await lab.sleep(10);
  const [log, pid, { boots }] = [await lab.logFromNow(guest), await pidOfAgent(guest), guest];
  await crash();
  await lab.until("the instance is adopted", async () => {
    assert.equal(guest.boots, boots, `${guest.name} was reset`);
    return (await log()).includes(`adopted web@${guest.name}`);
  });
  assert.notEqual(await pidOfAgent(guest), pid);
}

/** Kills the agent during the start or the stop of the last resource, which `cause` brings about. */
async function crashDuring(lab: Lab, guest: Guest, action: string, cause: string, then = ":") {
  await expectAdoption(lab, guest, async () => {
    await guest.must(`rm -f /run/in-*; : >/run/hold-${action}; ${cause} &>/dev/null &`);
    const hasBegun = async () => (await guest.run(`[ -e /run/in-${action} ]`)).code === 0;
    await lab.until(`the ${action} has begun`, hasBegun);
    await guest.must(then);
    await killAgent(guest);
  });
  await guest.must(`rm /run/hold-${action}`);
}

/** Waits for a clean stop of the instance, after which the other server must be able to write. */
async function expectStopped(lab: Lab, guest: Guest): Promise<void> {
  await lab.until("the instance is released", async () => {
    const group = (await lab.status(guest))?.groups.find((it) => it.name === `web@${guest.name}`);
    assert.deepEqual(group?.failed ?? {}, {});
    return group?.owner === null;
  });
  // The reaper keeps a zombie for some seconds, but a zombie has no command line.
  const processes = "grep -lsE 'infinit[y]|hol[d]-' /proc/*/cmdline";
  assert.equal(await guest.must(`ls /sys/kernel/dlm; ${processes} || :`), "");
  await lab.other(guest).must("echo >>/srv/log && sync /srv/log");
}

/** Runs `act`, after which the mount and the process before the slow resource must be the same. */
async function expectKept(lab: Lab, guest: Guest, act: () => Promise<unknown>): Promise<void> {
  const identities = () =>
    guest.must(
      "grep ' /srv ' /proc/self/mountinfo; grep -ls 'infinit[y]' /proc/*/cmdline | grep .",
    );
  const before = await identities();
  await act();
  await waitForMounts(lab);
  assert.equal(await identities(), before);
  assert.equal(await guest.must("cat /run/up"), "\n", "the resource was started twice");
}

async function duringRestart(lab: Lab, guest: Guest): Promise<void> {
  for (const action of ["stop", "start"]) {
    await expectKept(lab, guest, () => crashDuring(lab, guest, action, "rm /run/up"));
  }
  await expectKept(lab, guest, async () => {
    await crashDuring(lab, guest, "start", "rm /run/up", "bascule maintenance on");
    await lab.other(guest).must("echo >>/srv/log && sync /srv/log");
    await lab.runWithRetry(guest, "bascule maintenance off");
  });
}

async function duringPush(lab: Lab, guest: Guest): Promise<void> {
  for (const action of ["stop", "start"]) {
    await lab.everywhere("sed -i 's/sleep 0.5/&0/' /etc/bascule/bascule.toml; sync");
    await expectKept(lab, guest, () => crashDuring(lab, guest, action, "bascule config push"));
    await lab.runWithRetry(guest, "bascule config push");
  }
}

async function duringCommands(lab: Lab, guest: Guest): Promise<void> {
  const instance = `web@${guest.name}`;
  for (
    const [stop, start] of [[`stop ${instance}`, `start ${instance}`], ["standby", "unstandby"]]
  ) {
    await crashDuring(lab, guest, "stop", `bascule ${stop}`);
    await expectStopped(lab, guest);
    await crashDuring(lab, guest, "start", `bascule ${start}`);
    await waitForMounts(lab);
  }
}

/** Runs a command of bascule, whose mount or umount first runs a script that kills the agent. */
function crashIn(lab: Lab, guest: Guest, program: string, script: string, command: string) {
  return expectAdoption(lab, guest, async () => {
    await guest.must(`cat >/run/before-${program} <<'END'\n${script}\nEND`);
    await guest.must(`bascule ${command} web@${guest.name} &>/dev/null &`);
  });
}

async function duringMount(lab: Lab, guest: Guest): Promise<void> {
  for (const script of DURING_MOUNT) {
    await guest.must(`bascule stop web@${guest.name}`);
    await crashIn(lab, guest, "mount", script, "start");
    await waitForMounts(lab);
  }
}

async function duringUnmount(lab: Lab, guest: Guest): Promise<void> {
  for (const script of DURING_UNMOUNT) {
    await crashIn(lab, guest, "umount", script, "stop");
    await expectStopped(lab, guest);
    await guest.must(`bascule start web@${guest.name}`);
    await waitForMounts(lab);
  }
}

/** The agent of the Primary crashes in odd rounds. Its clients see no error if `isMounted`. */
function crashes(name: string, when: string, act: typeof duringMount, isMounted = false): Trial {
  return {
    name: `gfs2-crash-in-${name}`,
    about: `an agent crashes ${when}: no server is reset, and no synced file is lost`,
    plan: PLAN,
    rounds: [2, 4],
    async play(lab, round) {
      await waitForMounts(lab);
      await lab.move(lab.a);
      const guest = round % 2 === 1 ? lab.a : lab.b;
      const { boots } = guest;
      const figures = await underLoad(lab, isMounted ? null : guest, () => act(lab, guest));
      assert.equal(guest.boots, boots, `${guest.name} was reset`);
      assert.doesNotMatch(await guest.must("dmesg"), /I\/O error|withdraw|BUG|Oops/);
      return figures;
    },
  };
}

/** These trials share one cluster. */
export const GFS2_CRASHES: readonly Trial[] = [
  crashes("restart", "while it restarts a service", duringRestart, true),
  crashes("push", "while a push replaces a service", duringPush, true),
  crashes("command", "while an administrator stops or starts its instance", duringCommands),
  crashes("mount", "while it mounts GFS2", duringMount),
  crashes("unmount", "while it unmounts GFS2", duringUnmount),
  { name: "gfs2-crashes-fsck", plan: PLAN, ...FSCK },
];
