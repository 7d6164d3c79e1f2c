/** The agent's flushes meet switchovers, forced stops, restarts, snapshots and idleness. */
import assert from "node:assert/strict";
import { run } from "../../e2e/network.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import type { Plan } from "../plan.ts";
import { killAgent } from "../supervision.ts";
import { type Figures, secondsOf, type Trial } from "../trial.ts";
import { ALL_CLIENTS, UPLOADS, Uploads } from "../uploads.ts";
import { KERNEL_IO_ERRORS } from "./stops.ts";

/** The kernel writes a file after 30 s in any case, so a longer wait would prove nothing. */
const FLUSH_LIMIT_MS = 20_000;
const IDLE_SECONDS = 20;
const LAZY_UNMOUNT = /lazily|detached/;

/** The lease must cover the slow start of an agent in a guest. */
const PATIENT: Plan = { ...UPLOADS.ext4, deadtime: 45, spareDisk: true, store: "/dev/vdd" };

/** pgrep would wait for a process that is blocked on a mapped file of the volume. */
async function flushers(guest: Guest): Promise<string[]> {
  return (await guest.run("grep -lsx bascule-flush /proc/[0-9]*/comm")).stdout.match(/\d+/g) ?? [];
}

/** Asserts that a file that nobody syncs reaches the disk of the passive node. */
async function assertFlushes(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  const word = crypto.randomUUID();
  const end = performance.now() + FLUSH_LIMIT_MS;
  await owner.must(`echo ${word} >/srv/probe-$RANDOM$RANDOM`);
  while ((await run(["grep", "-qaF", word, lab.other(owner).disk])).code !== 0) {
    assert.ok(performance.now() < end, `${owner.name} does not flush its file system`);
    await lab.sleep(0.5);
  }
}

/** Runs `event` while all clients write. No acknowledged item may be lost, and flushing continues. */
async function underClients(lab: Lab, event: (owner: Guest) => Promise<void>): Promise<Figures> {
  const owner = await lab.owner();
  await owner.must("dmesg --clear");
  const log = await lab.logFromNow(owner);
  await using uploads = await Uploads.begin(lab);
  uploads.keepSending(ALL_CLIENTS);
  await uploads.waitForProgress(ALL_CLIENTS);
  const duration = await secondsOf(() => event(owner));
  await uploads.waitForProgress(ALL_CLIENTS);
  await uploads.stop();
  await assertFlushes(lab);
  assert.deepEqual(await uploads.lost(), []);
  assert.equal(await uploads.repositoryErrors(), "");
  assert.doesNotMatch(await owner.must("dmesg"), KERNEL_IO_ERRORS);
  assert.doesNotMatch(await log(), LAZY_UNMOUNT);
  assert.doesNotMatch(
    await log(),
    /mount:\/srv (did not stop|stopped by force)|not-adopted|a flush has failed/,
  );
  return { duration };
}

function switchOver(lab: Lab): Promise<Figures> {
  return underClients(lab, async (owner) => {
    await lab.move(lab.other(owner));
    await lab.waitUntilNothingIsLeft(owner);
    assert.deepEqual(await flushers(owner), []);
  });
}

function restartAgent(lab: Lab, restart: (owner: Guest) => Promise<unknown>): Promise<Figures> {
  return underClients(lab, async (owner) => {
    const mount = () => owner.must("grep ' /srv ' /proc/self/mountinfo");
    const mounted = await mount();
    const [former] = await flushers(owner);
    assert.ok(former !== undefined, "no flusher is running");
    await restart(owner);
    await lab.until("a new flusher has replaced the old one", async () => {
      const running = await flushers(owner);
      return running.length === 1 && running[0] !== former;
    });
    await lab.waitInSync();
    assert.equal(await lab.owner(), owner);
    assert.equal(await mount(), mounted);
  });
}

/** The agent dies while a flush waits for it. */
async function crash(lab: Lab, owner: Guest): Promise<void> {
  await owner.must("systemctl kill --kill-whom=main --signal=STOP bascule");
  await waitForBlockedFlush(lab, owner);
  await killAgent(owner);
}

function takeSnapshot(lab: Lab): Promise<Figures> {
  return underClients(lab, async (owner) => {
    assert.match(await owner.must("bascule snapshot create data one"), /\(frozen\) on node1 and/);
    const device = (await owner.must("bascule snapshot attach data one")).trim();
    assert.doesNotMatch(await owner.must(`e2fsck -fn ${device}`), /journal recovery/);
    await owner.must("bascule snapshot detach data one && bascule snapshot delete data one");
  });
}

/** Requires that the volume completes no request. The flusher is then in an uninterruptible call. */
async function waitForBlockedFlush(lab: Lab, owner: Guest): Promise<void> {
  const [pid] = await flushers(owner);
  await owner.must("{ echo late >/srv/late; } &>/dev/null &");
  const isBlocked = `grep -q ') D ' /proc/${pid}/task/*/stat`;
  await lab.until("a flush is blocked", async () => (await owner.run(isBlocked)).code === 0);
}

async function loseLease(lab: Lab): Promise<Figures> {
  const owner = await lab.owner();
  await assertFlushes(lab);
  const log = await lab.logFromNow(owner);
  const failover = await secondsOf(async () => {
    await lab.isolate(owner, true);
    await waitForBlockedFlush(lab, owner);
    await lab.waitForOwner(lab.other(owner));
  });
  const stop = await secondsOf(async () => {
    await lab.isolate(owner, false);
    await lab.waitUntilNothingIsLeft(owner);
  });
  await lab.waitInSync();
  assert.match(await log(), /mount:\/srv stopped by force/);
  assert.doesNotMatch(await log(), LAZY_UNMOUNT);
  assert.deepEqual(await flushers(owner), []);
  await assertFlushes(lab);
  return { failover, stop };
}

/** A file system completes its own work in the background first, such as covering the log of XFS. */
async function rest(lab: Lab): Promise<Figures> {
  await assertFlushes(lab);
  // The fields are the numbers of writes, discards and flushes.
  const count = "disk=$(readlink -f /dev/vdc); read -ra n </sys/block/${disk#/dev/}/stat; " +
    "echo ${n[4]} ${n[11]} ${n[15]}";
  const requests = async () => await lab.a.must(count) + await lab.b.must(count);
  const settling = await secondsOf(() =>
    lab.until(`no disk gets a request for ${IDLE_SECONDS} s`, async () => {
      const before = await requests();
      await lab.sleep(IDLE_SECONDS);
      return await requests() === before;
    })
  );
  await assertFlushes(lab);
  return { settling };
}

const BY_TYPE = Object.values(UPLOADS).flatMap((plan): Trial[] => [{
  name: `flush-switchover-${plan.type}`,
  about: "a switchover under writing clients unmounts cleanly, and loses nothing",
  plan,
  rounds: [2, 10],
  play: switchOver,
}, {
  name: `flush-blocked-${plan.type}`,
  about: "an isolated node with a blocked flush fails over, and does not unmount lazily",
  plan,
  rounds: [1, 10],
  play: loseLease,
}, {
  name: `flush-idle-${plan.type}`,
  about: "an idle file system causes no write and no flush on the disk of either replica",
  plan,
  play: rest,
}]);

/** The trials of the flusher. */
export const FLUSHER: readonly Trial[] = [...BY_TYPE, {
  name: "flush-crash",
  about: "the agent is killed during a flush: its flusher ends, and flushing resumes",
  plan: PATIENT,
  rounds: [1, 5],
  play: (lab) => restartAgent(lab, (owner) => crash(lab, owner)),
}, {
  name: "flush-restart",
  about: "the agent restarts in place: its flusher ends, and flushing resumes",
  plan: PATIENT,
  rounds: [1, 5],
  play: (lab) => restartAgent(lab, (owner) => owner.must("bascule restart")),
}, {
  name: "flush-snapshot",
  about: "a snapshot under writing clients has a clean file system, and flushing resumes",
  plan: PATIENT,
  play: takeSnapshot,
}];
