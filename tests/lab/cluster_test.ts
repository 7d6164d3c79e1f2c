/**
 * The basic tests that need real kernels: running the agents under systemd, formatting and mounting
 * a volume, a power cut, and the node's return.
 */
import assert from "node:assert/strict";
import { long } from "../long.ts";
import { supportsUserMode } from "./hardware.ts";
import { Lab, missingLabPrerequisites } from "./lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "./plan.ts";
import { keepWriting, SyncedFiles } from "./synced_files.ts";

const NAME = "two servers and a witness run and fail over on real kernels";

/** User-mode Linux needs less than half the time of emulation. */
const EMULATED = missingLabPrerequisites(false) !== "" || !supportsUserMode();

/**
 * Beside other tests, an emulated guest gets a fraction of a core. Heartbeats at real-time priority
 * would take all of it, and one turn of the agent's event loop can last many seconds.
 */
const PATIENT = {
  ...PLAIN,
  lowLoad: true,
  deadtime: 30,
  files: {
    ...PLAIN.files,
    "/etc/systemd/system/bascule.service.d/emulated.conf":
      "[Service]\nWatchdogSec=5min\nEnvironment=BASCULE_INSPECTION_INTERVAL=500h BASCULE_CHECK_INVARIANTS=1\n",
  },
};

/** A passive guest that other tests starve for 2.5 heartbeats would be out of sync at the power cut. */
const USER_MODE = { ...PLAIN, keepalive: 2 };

const SCENES: Readonly<Record<string, (lab: Lab) => Promise<void>>> = {
  async "the systemd unit runs the agents, and the cluster becomes healthy"(lab) {
    // Breaks when the unit file does not match the agent, or the executable needs something that a
    // minimal Debian lacks. The witness learns the state one heartbeat later, so this polls.
    await lab.until("the witness reports a healthy cluster", async () => {
      const text = await lab.runWithRetry(lab.witness, "bascule status");
      return text.includes("quorum, 3 of 3 votes") && /^web +node1 +running/m.test(text) &&
        !/offline|Connecting|Inconsistent/.test(text);
    });
    await lab.everywhere("systemctl is-system-running");
    assert.equal(await lab.a.must("systemd-analyze verify bascule.service 2>&1"), "");
    // The group has started this process with its working directory on the volume.
    assert.equal(await lab.a.must("readlink /proc/$(pgrep -x tail)/cwd"), "/srv\n");
    assert.equal(await lab.a.must("findmnt -n -o SOURCE /srv"), "/dev/nbd0\n");
    assert.equal(await lab.a.must("readlink /run/bascule/data.dev"), "/dev/nbd0\n");
    // The agent is protected from the OOM killer, but its services are not.
    const spared = "cat /proc/$(systemctl show -P MainPID bascule)/oom_score_adj";
    assert.equal(
      await lab.a.must(`${spared} /proc/$(pgrep -x sleep)/oom_score_adj`),
      "-900\n0\n",
    );
  },

  async "every synced file survives a power cut of the active server, which then resyncs"(
    lab,
  ) {
    // Breaks when a failover loses acknowledged writes, or a server does not rejoin after a real
    // boot.
    await lab.witness.must(`ping -c 1 -w 60 ${VIRTUAL_ADDRESS}`);
    const files = new SyncedFiles();
    const { ended } = await keepWriting(lab, files);
    await lab.a.powerCut();
    await ended;
    await lab.waitForOwner(lab.b);
    await files.verify(lab.b);
    await lab.witness.must(`ping -c 1 -w 60 ${VIRTUAL_ADDRESS}`);

    assert.ok(await files.writeOne(lab.b), "the other server accepts writes");
    lab.a.powerOn();
    await lab.settle();
    await files.verify(lab.a);
    await lab.waitUntilNothingIsLeft(lab.b);
    await lab.compareReplicas();
  },
};

/** Breaks when the retries keep the volume mounted, so that it can never be checked. */
async function checkFailedGroup(lab: Lab): Promise<void> {
  const unit = "/etc/systemd/system/web.service";
  const edit = `echo 'ExecStartPre=/usr/bin/test ! -e broken' >>${unit} && systemctl daemon-reload`;
  for (const guest of [lab.a, lab.b]) await guest.must(edit);
  await lab.a.must("touch /srv/broken && sync && pkill -KILL -x tail");
  await lab.until("node1 retries the group", async () => {
    const [group] = (await lab.status(lab.a))?.groups ?? [];
    return group?.state === "failed" && group.owner === "node1" && "node2" in group.failed!;
  });
  await lab.until("it is mounted", async () => await lab.a.must("ls /srv/broken || true") !== "");
  await lab.a.must("bascule volume fsck data -- debugfs -w -R 'rm broken'");
  await lab.waitForOwner(lab.a);
}

async function play(context: Deno.TestContext, scenes: typeof SCENES): Promise<void> {
  const lab = await Lab.create(EMULATED ? PATIENT : USER_MODE, EMULATED);
  try {
    for (const [name, scene] of Object.entries(scenes)) {
      const settled = () => lab.settle().then(() => scene(lab));
      // Skip the remaining steps, which would fail for the same reason.
      if (!await context.step(name, () => lab.withLogsOnFailure(settled))) break;
    }
  } finally {
    await lab.remove();
  }
}

const needs = missingLabPrerequisites(EMULATED);

function labTest(name: string, scenes: typeof SCENES): void {
  if (needs === "") Deno.test({ name, fn: (it) => play(it, scenes), timeout: 30 * 60_000 });
  else Deno.test.ignore(`not run here (needs ${needs}): ${name}`, () => {});
}

labTest(NAME, SCENES);
long(labTest)("volume fsck unmounts the volume of a group that is being retried", {
  "the check repairs the service": checkFailedGroup,
});
