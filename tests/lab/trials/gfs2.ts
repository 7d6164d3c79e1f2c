/** GFS2 on a shared volume. Both servers write into one directory and read each other's files. */
import assert from "node:assert/strict";
import { must } from "../../e2e/network.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, type Plan } from "../plan.ts";
import { failure, stoppedPrimary, underLoad, waitForMounts, WRITTEN } from "../shared_writers.ts";
import { SyncedFiles } from "../synced_files.ts";
import type { Trial } from "../trial.ts";

/** Both servers mount GFS2 on /srv. */
export const PLAN: Plan = {
  ...PLAIN,
  type: "gfs2",
  sizeMiB: 256,
  deadtime: 6,
  resources: ['{ kind = "mount", path = "/srv", type = "gfs2" }'],
  tables: "[gfs2]\nnodes = { node1 = 1, node2 = 2 }",
  files: {
    "/etc/systemd/system/bascule.service.d/watchdog.conf":
      // The device has the number 1 in User-mode Linux.
      "[Service]\nExecStartPre=/bin/bash -c " +
      "'modprobe softdog nowayout=0 && ln -sf /dev/watchdog[0-9] /run/watchdog'\n",
  },
  packages: ["gfs2-utils"],
  // `bascule check --host` requires it.
  setUp: "ln -s bash /bin/sh",
};
/**
 * The deadtime is long, because a restarted agent must start within a third of it. The locks use the
 * client network, which can fail while the volume works.
 */
const PATIENT_PLAN: Plan = {
  ...PLAN,
  deadtime: 40,
  resources: [
    ...PLAN.resources,
    // Each check needs a lock that the other server has, and one failure would fail the group.
    '{ kind = "command", name = "user", start = ["/bin/bash", "-c", ": >/run/used"], ' +
    'stop = ["/bin/rm", "-f", "/run/used"], status = ["/bin/bash", "-c", ' +
    '"[[ -e /run/used ]] || exit 3; [[ ! -e /run/check-locks ]] || echo >>/srv/checks"], ' +
    'monitor_interval = "3s", monitor_timeout = "20s", restarts = 0 }',
  ],
  tables: `${PLAN.tables}\naddresses = { node1 = "10.89.0.1", node2 = "10.89.0.2" }`,
};
const FILE = "/etc/bascule/bascule.toml";

/** Runs `cause`, and waits until the server has reset itself and has booted. */
async function expectReset(lab: Lab, victim: Guest, cause: () => Promise<unknown>): Promise<void> {
  const { boots } = victim;
  await cause();
  await lab.until(`${victim.name} resets itself`, () => Promise.resolve(victim.boots > boots));
  // The second reset within a short time bans the instance.
  await lab.waitInSync();
  await lab.runWithRetry(victim, "bascule cleanup web");
}

/** Stops the group, checks the file system and the replicas, starts it again, and reads all files. */
async function checkOffline(lab: Lab): Promise<void> {
  await waitForMounts(lab);
  await lab.a.must("bascule stop web");
  for (const guest of [lab.a, lab.b]) assert.equal(await guest.must("ls /sys/kernel/dlm"), "");
  // Unlike the command of bascule, this one fails if anything would have to be repaired.
  const report = await (await stoppedPrimary(lab)).must("fsck.gfs2 -n /run/bascule/data.dev 2>&1");
  assert.match(report, /fsck.gfs2 complete|gfs2_fsck complete/);
  await must(["cmp", "-n", `${lab.sizeMiB << 20}`, lab.a.disk, lab.b.disk]);
  await lab.a.must("bascule start web");
  for (const files of WRITTEN.get(lab) ?? []) await files.verify(lab.a);
}

async function hasBlockedLocks(lab: Lab): Promise<boolean> {
  return JSON.stringify(await lab.status(lab.witness)).includes("locks-blocked");
}

async function cutLockNetwork(lab: Lab, survivorsWrite: () => Promise<unknown>): Promise<void> {
  await lab.everywhere(": >/run/check-locks");
  await lab.sleep(10);
  await lab.networks[0].dropPackets(lab.b.name, true);
  await lab.until("the blocked locks are reported", () => hasBlockedLocks(lab));
  const { stdout } = await lab.a.run("bascule status");
  assert.match(stdout, /is\s+unreachable\s+on\s+the\s+lock\s+network[^]*Repair the lock network/);
  // Breaks when the checks time out, so that the group is stopped and its nodes are reset.
  await lab.sleep(90);
  await lab.networks[0].dropPackets(lab.b.name, false);
  await survivorsWrite();
  await lab.everywhere("rm /run/check-locks");
  await lab.until("the problem has ended", async () => !await hasBlockedLocks(lab));
}

async function useLocks(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  const posix = await a.run("socat -u /dev/null OPEN:/srv/lock,creat,f-setlkw-wr");
  assert.match(posix.stderr, /No locks available/);
  const holder = a.must(
    "flock /srv/lock bash -c ': >/run/held; until rm /run/free; do sleep 1; done'",
  );
  await lab.until("the lock is held", async () => (await a.run("rm /run/held")).code === 0);
  assert.equal((await b.run("flock -n -E 9 /srv/lock true")).code, 9);
  await a.must(": >/run/free");
  await holder;
  await b.must("flock /srv/lock true");

  // Breaks when a node that cannot reach the members joins them, which would block them all.
  await b.must("bascule stop web@node2");
  await lab.networks[0].dropPackets(b.name, true);
  assert.notEqual((await b.run("bascule start web@node2")).code, 0);
  await a.must("echo free >/srv/file && sync /srv/file");
  await lab.until("the start has failed", async () => {
    const group = (await lab.status(b))?.groups.find(({ name }) => name === "web@node2");
    return /node1 is unreachable on the lock network/.test(JSON.stringify(group?.failed ?? {}));
  });
  await lab.networks[0].dropPackets(b.name, false);
  await b.must("bascule cleanup web");
  await waitForMounts(lab);
}

/** Breaks when two first mounts join each other without the lock network, which resets both nodes. */
async function mountWithoutNetwork(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  const boots = [a.boots, b.boots];
  await a.must("bascule stop web");
  await lab.networks[0].dropPackets(b.name, true);
  const start = a.run("bascule start web");
  await lab.until("a waiting start is reported", () => hasBlockedLocks(lab));
  await start;
  await lab.until("a start has failed", async () => {
    const failures = (await lab.status(a))?.groups.map(({ failed }) => failed) ?? [];
    return /is unreachable on the lock network/.test(JSON.stringify(failures));
  });
  await lab.networks[0].dropPackets(b.name, false);
  await a.must("bascule cleanup web");
  await waitForMounts(lab);
  assert.deepEqual([a.boots, b.boots], boots);
}

/** Breaks when the stop times out on the locks, so that both healthy servers reset themselves. */
async function stopWithoutNetwork(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  const boots = [a.boots, b.boots];
  await lab.everywhere("echo >>/srv/stopped");
  await lab.networks[0].dropPackets(b.name, true);
  // The mounts are idle, so only the unmounts discover the failure.
  const stop = a.run("bascule stop web");
  await lab.until("the blocked locks are reported", () => hasBlockedLocks(lab));
  await lab.sleep(100);
  await lab.networks[0].dropPackets(b.name, false);
  await stop;
  await lab.runWithRetry(a, "bascule stop web");
  for (const guest of [a, b]) assert.equal(await guest.must("ls /sys/kernel/dlm"), "");
  await a.must("bascule start web");
  await waitForMounts(lab);
  assert.deepEqual([a.boots, b.boots], boots);
}

/** Breaks when a mount(8) that outlives its start creates a lockspace that nobody serves. */
async function stopDuringStart(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  const boots = [a.boots, b.boots];
  for (const seconds of [0, 0.5, 1, 2, 3, 5]) {
    await b.must("bascule stop web@node2");
    const start = b.run("bascule start web@node2");
    await lab.sleep(seconds);
    await lab.runWithRetry(b, "bascule stop web@node2");
    await start;
  }
  await b.must("bascule stop web@node2");
  assert.equal(await b.must("ls /sys/kernel/dlm"), "");
  await a.must("echo free >/srv/file && sync /srv/file");
  await b.must("bascule start web@node2");
  await waitForMounts(lab);
  assert.deepEqual([a.boots, b.boots], boots);
}

/** Breaks when the mount of a copy hangs, or makes a later start reset the node. */
async function mountCopy(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  const boots = [a.boots, b.boots];
  await a.must("echo copied >/srv/copied && bascule stop web");
  const guest = await stoppedPrimary(lab);
  await guest.must(
    "modprobe loop && mkdir -p /run/copy && cp --sparse=always /run/bascule/data.dev /copy.img",
  );
  const mount = (options: string) => `mount -t gfs2 -o loop${options} /copy.img /run/copy`;
  assert.notEqual((await guest.run(mount(""))).code, 0);
  await guest.must(`${mount(",locktable=bascule:shared")} >/dev/null 2>&1 &`);
  await lab.until("the mount waits", async () => await guest.must("ls /sys/kernel/dlm") !== "");
  await a.must("bascule start web");
  await waitForMounts(lab);
  await guest.must(mount(",lockproto=lock_nolock,locktable=copy:data"));
  assert.equal(await guest.must("cat /run/copy/copied"), "copied\n");
  await guest.must("umount /run/copy && rm /copy.img");
  assert.deepEqual([a.boots, b.boots], boots);
}

async function administer(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  await lab.settle();
  assert.match(await a.must("bascule check --host 2>&1"), /note: POSIX \(fcntl\) locks on \/srv/);
  await a.must("echo kept >/srv/file");

  await lab.everywhere(`sed -i 's/^.gfs2.$/&\\nport = 21065/' ${FILE}; sync`);
  await a.must("bascule config push");
  for (const guest of [a, b]) {
    const usesPort = async () => (await guest.must("ss -tn")).includes(":21065");
    await lab.until("the DLM uses the new port", usesPort);
  }
  await waitForMounts(lab);

  const blocks = async () => Number(await b.must("stat -f -c %b /srv"));
  const before = await blocks();
  await lab.everywhere(`sed -i 's/^size = .*/size = "${lab.sizeMiB += 32}MiB"/' ${FILE}; sync`);
  await a.must("bascule volume resize data --filesystem");
  await lab.until("the other server sees the new size", async () => await blocks() > before);

  await a.must("bascule stop web && bascule volume fsck data --yes && bascule start web");
  assert.equal(await b.must("cat /srv/file"), "kept\n");
  WRITTEN.delete(lab);
  // Breaks when a node joins the lockspace for other content, and then hangs.
  await a.must("bascule stop web && bascule volume fsck data -- mkfs.ext4 -qF");
  assert.match((await a.run("bascule start web")).stderr, /blkid finds ext4/);
  // Breaks when a file system that was made without cluster locks is mounted without them.
  await a.must("bascule stop web && bascule volume fsck data -- mkfs.gfs2 -qO -p lock_nolock -j 2");
  await a.must("bascule start web");
  for (const guest of [a, b]) assert.equal(await guest.must("ls /sys/kernel/dlm"), "shared\n");
  await checkOffline(lab);
}

/** No node has a quorum for five times `deadtime`, and the locks are cut off too. */
async function cutAllNetworks(lab: Lab): Promise<void> {
  for (const guest of [lab.a, lab.b]) await lab.isolate(guest, true);
  await lab.sleep(5 * PLAN.deadtime);
  await Promise.all([lab.a, lab.b].map((guest) => lab.isolate(guest, false)));
}

/** The first mount after the boot must replay the journals of both servers. */
async function cutAllPower(lab: Lab): Promise<void> {
  await waitForMounts(lab);
  const series = [lab.a, lab.b].map((guest) => ({ guest, files: new SyncedFiles() }));
  const writers = series.map(({ guest, files }) => files.writeUntilItFails(guest));
  const haveWritten = () => Promise.resolve(series.every(({ files }) => files.count >= 5));
  await lab.until("both servers write", haveWritten);
  await Promise.all(lab.guests.map((guest) => guest.powerCut()));
  await Promise.all(writers);
  for (const guest of lab.guests) guest.powerOn();
  await waitForMounts(lab);
  for (const { guest, files } of series) await files.verify(lab.other(guest));
  WRITTEN.set(lab, [...WRITTEN.get(lab) ?? [], ...series.map(({ files }) => files)]);
}

/** The last trial of a cluster. */
export const FSCK = {
  about: "after the preceding trials, the file system is clean and complete on both replicas",
  play: checkOffline,
};

/** The trials of GFS2. */
export const GFS2: readonly Trial[] = [
  failure(PLAN, "power", "a server loses power", [4, 16], async (_lab, victim, survivorWrites) => {
    await victim.powerCut();
    await survivorWrites();
    victim.powerOn();
  }),
  failure(
    PLAN,
    "freeze",
    "a server freezes and returns",
    [4, 8],
    (lab, victim, survivorWrites) =>
      expectReset(lab, victim, async () => {
        await victim.pause();
        await survivorWrites().finally(() => victim.resume());
      }),
  ),
  failure(PLAN, "shutdown", "a server shuts down", [2, 4], async (_lab, victim, survivorWrites) => {
    await victim.shutDown();
    await survivorWrites();
    victim.powerOn();
  }),
  failure(
    PLAN,
    "crash",
    "an agent dies and returns late",
    [1, 4],
    (lab, victim, survivorWrites) =>
      expectReset(lab, victim, async () => {
        await victim.must("kill -STOP $(systemctl show -P MainPID bascule)");
        await survivorWrites();
        await victim.must("kill -KILL $(systemctl show -P MainPID bascule)");
      }),
  ),
  failure(
    PLAN,
    "withdrawal",
    "GFS2 withdraws on a server",
    [1, 4],
    (lab, victim, survivorWrites) =>
      expectReset(lab, victim, async () => {
        // The write returns only when the withdrawal is acknowledged.
        await victim.must("echo 1 >/sys/fs/gfs2/bascule:shared/withdraw &");
        await survivorWrites();
      }),
  ),
  failure(
    PLAN,
    "withdrawal-in-maintenance",
    "GFS2 withdraws on a server in maintenance mode",
    [1, 2],
    async (lab, victim, survivorWrites) => {
      await victim.must("bascule maintenance on");
      const { boots } = victim;
      await victim.must("echo 1 >/sys/fs/gfs2/bascule:shared/withdraw &");
      await survivorWrites();
      assert.equal(victim.boots, boots);
      await expectReset(
        lab,
        victim,
        () => lab.other(victim).must("bascule maintenance off --force"),
      );
    },
  ),
  {
    name: "gfs2-moves",
    about: "the Primary moves while both servers write: no error, and each reads the other's files",
    plan: PLAN,
    rounds: [2, 12],
    play: (lab) => underLoad(lab, null, async () => await lab.move(lab.other(await lab.owner()))),
  },
  {
    name: "gfs2-no-quorum",
    about: "all networks fail and return: no write fails, and no server is reset",
    plan: PLAN,
    rounds: [2, 4],
    play: (lab) => underLoad(lab, null, () => cutAllNetworks(lab)),
  },
  {
    name: "gfs2-blackout",
    about: "all machines lose power at once: both servers mount again, and no synced file is lost",
    plan: PLAN,
    rounds: [2, 4],
    play: cutAllPower,
  },
  { name: "gfs2-fsck", plan: PLAN, ...FSCK },
  {
    name: "gfs2-stop-during-start",
    about: "a stop at any moment of a start leaves no lockspace, and resets no server",
    plan: PLAN,
    play: stopDuringStart,
  },
  {
    name: "gfs2-copy",
    about: "a copy can be mounted only without locks, and no attempt hangs or resets a server",
    plan: PLAN,
    play: mountCopy,
  },
  {
    name: "gfs2-administration",
    about: "the port and the size can change, and every file system is mounted with cluster locks",
    plan: PLAN,
    play: administer,
  },
  {
    name: "gfs2-restarts",
    about: "an agent restarts in place while both servers write: no error",
    plan: PATIENT_PLAN,
    rounds: [2, 8],
    play: (lab, round) =>
      underLoad(lab, null, () => lab.guests[round % 2]!.must("bascule restart")),
  },
  {
    name: "gfs2-lock-network",
    about: "only the lock network fails: the problem is reported, and both servers continue later",
    plan: PATIENT_PLAN,
    play: (lab) => underLoad(lab, null, (survivorsWrite) => cutLockNetwork(lab, survivorsWrite)),
  },
  {
    name: "gfs2-locks",
    about: "POSIX locks fail, flock excludes, and a server without the lock network does not join",
    plan: PATIENT_PLAN,
    play: useLocks,
  },
  {
    name: "gfs2-first-mounts",
    about: "both servers mount at once without the lock network: a start fails, and none is reset",
    plan: PATIENT_PLAN,
    play: mountWithoutNetwork,
  },
  {
    name: "gfs2-blocked-stop",
    about: "the group is stopped without the lock network: the stop waits, and no server is reset",
    plan: PATIENT_PLAN,
    play: stopWithoutNetwork,
  },
  { name: "gfs2-restarts-fsck", plan: PATIENT_PLAN, ...FSCK },
];
