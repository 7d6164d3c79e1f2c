/** Tests growing, power loss, damage and repair of a file system on the volume. */
import assert from "node:assert/strict";
import { COUNTERS, waitForCount } from "../counter.ts";
import type { Lab } from "../lab.ts";
import { secondsOf, type Trial } from "../trial.ts";

/** For each type, a command that makes the mounted file system fail. */
const BREAK = {
  ext4: "mount -o remount,abort /srv",
  xfs: "xfs_io -x -c shutdown /srv",
  btrfs: "until mount -o remount,ro /srv; do sleep 1; done",
} as const;

async function grow(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  const size = async () => Number(await owner.must("findmnt -b -n -o SIZE /srv"));
  const before = await size();
  lab.sizeMiB += 32;
  const edit = `s/^size = .*/size = "${lab.sizeMiB}MiB"/`;
  await lab.everywhere(`sed -i '${edit}' /etc/bascule/bascule.toml && sync`);
  const resize = "bascule volume resize data --filesystem";
  assert.match(
    (await lab.other(owner).run(resize)).stderr,
    new RegExp(`this command on ${owner.name}`),
  );
  await owner.must(resize);
  assert.ok(await size() > before + (24 << 20), "the file system has not grown");
}

async function breakIt(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  const log = await lab.logFromNow(owner);
  await owner.must(BREAK[lab.plan.type as keyof typeof BREAK]);
  const restart = /mount:\/srv: .*restarting it in place[^]*process:counter started/;
  await lab.until("it is restarted from the mount upwards", async () => restart.test(await log()));
}

async function cutPower(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  await owner.powerCut();
  await lab.waitForOwner(lab.other(owner));
  await waitForCount(lab);
  owner.powerOn();
  await lab.waitInSync();
}

const LIVES = Object.values(COUNTERS).map((plan): Trial => ({
  name: `life-${plan.type}`,
  about: "the file system survives online growth, a forced shutdown and a power cut",
  plan,
  async play(lab) {
    await waitForCount(lab);
    for (const event of [grow, breakIt, cutPower]) {
      await event(lab);
      await waitForCount(lab);
    }
    await lab.compareReplicas();
  },
}));

/** One trial per file system type, followed by the trials that do not depend on the type. */
export const FILE_SYSTEMS: readonly Trial[] = [...LIVES, {
  name: "repair",
  about: "damage keeps the group down, format refuses, and fsck brings it back",
  plan: COUNTERS.ext4,
  async play(lab) {
    await waitForCount(lab);
    const format = async () => (await lab.b.run("bascule volume format data --yes")).stderr;
    assert.match(
      await format(),
      /has a file system, which .* has mounted|is served by .*nothing was done/,
    );
    const damage = "debugfs -w -R 'unlink orphan' /run/bascule/data.dev";
    await (await lab.owner()).must(
      `mkdir /srv/orphan && until mount -o remount,ro /srv; do sleep 1; done && ${damage}`,
    );
    await lab.until("the group has failed on both servers", async () => {
      const failed = Object.values((await lab.status(lab.b))?.groups[0]?.failed ?? {});
      return failed.length === 2 && failed.some((why) => why.includes("volume fsck data"));
    });
    assert.match(await format(), /volume data already holds .*ext/);
    // Without its magic number, the volume must still not count as blank. Restoring the number
    // makes it repairable.
    const magic = (bytes: string) =>
      `bascule volume fsck data -- bash -c 'printf "${bytes}" | dd of=$0 bs=1 seek=1080 conv=fsync'`;
    await lab.b.must(magic("xx"));
    assert.match(await format(), /holds unrecognized data/);
    await lab.b.must(magic("\\x53\\xef"));
    await lab.b.must("bascule volume fsck data --yes");
    await waitForCount(lab);
  },
}, {
  name: "devices",
  about: "the agent skips NBD devices that another program has connected or opened",
  plan: COUNTERS.ext4,
  async play(lab) {
    const next = lab.other(await lab.owner());
    const relay = "socat TCP-LISTEN:10809,reuseaddr UNIX:/run/bascule/data.sock &>/dev/null &";
    await lab.other(next).must(relay);
    const connect = `nbd-client 10.89.1.${next === lab.a ? 2 : 1} /dev/nbd0 -name data`;
    await lab.until("it is connected", async () => (await next.run(connect)).code === 0);
    const holder = await next.must("sleep 600 3</dev/nbd0 4</dev/nbd1 &>/dev/null & echo $!");
    await lab.move(next);
    assert.equal(await next.must("readlink /run/bascule/data.dev"), "/dev/nbd2\n");
    assert.match(await next.must("bascule volume status"), /volume data is \/dev\/nbd2 on \w+/);
    await next.must(`kill ${holder}nbd-client -d /dev/nbd0`);
    await waitForCount(lab);
    // A manually disconnected device is reconnected without a failover.
    await next.must("nbd-client -d /dev/nbd2");
    await waitForCount(lab);
    assert.equal(await lab.owner(), next);
  },
}, {
  name: "memory",
  about: "the active server writes to its mount with hardly any memory left, and keeps its group",
  plan: COUNTERS.xfs,
  async play(lab) {
    const owner = await lab.owner();
    const epoch = async () => (await lab.status(owner))?.groups[0]?.epoch;
    const before = await epoch();
    const status = await owner.must("cat /proc/$(systemctl show -P MainPID bascule)/status");
    assert.ok(Number(/VmLck:\s+(\d+)/.exec(status)?.[1]) > 50_000, status);
    const free = Number(/MemAvailable:\s+(\d+)/.exec(await owner.must("cat /proc/meminfo"))?.[1]);
    await owner.must(
      `mount -t tmpfs -o size=100% none /root && fallocate -l ${free - 30_000}KiB /root/hog`,
    );
    const write = "dd if=/dev/zero of=/srv/large bs=1M count=150 conv=fsync";
    const writing = await secondsOf(() => owner.must(write));
    await owner.must("umount /root && rm /srv/large");
    assert.equal(await epoch(), before);
    return { writing };
  },
}, {
  name: "demo",
  about: "the mount demo runs on an active server without disturbing its cluster",
  plan: { ...COUNTERS.ext4, memoryMiB: 1536 },
  async play(lab) {
    const owner = await lab.owner();
    assert.match(await owner.must("bascule demo --mount"), /node2 has the file/);
    assert.equal(await owner.must("echo /sys/block/nbd*/pid"), "/sys/block/nbd0/pid\n");
    await waitForCount(lab);
  },
}];
