/** OCFS2 on a shared volume. Both servers write into one directory and read each other's files. */
import assert from "node:assert/strict";
import { must } from "../../e2e/network.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, type Plan } from "../plan.ts";
import {
  failure,
  hasCrashed,
  stoppedPrimary,
  underLoad,
  waitForMounts,
  WRITTEN,
} from "../shared_writers.ts";
import type { Trial } from "../trial.ts";

const PLAN: Plan = {
  ...PLAIN,
  type: "ocfs2",
  sizeMiB: 256,
  deadtime: 6,
  resources: ['{ kind = "mount", path = "/srv", type = "ocfs2" }'],
  tables: "[ocfs2]\nnodes = { node1 = 1, node2 = 2 }",
  packages: ["ocfs2-tools"],
};
/**
 * The settings of "Shortening the pause" in docs/storage/cluster-file-systems.md. They need a host
 * that is not busy.
 */
const SHORT_PLAN: Plan = {
  ...PLAN,
  deadtime: 3,
  timeouts: 'disk_timeout = "24s"',
  tables: `${PLAN.tables}\ndead_after = "34s"`,
};
const FILE = "/etc/bascule/bascule.toml";

/** Stops the group, checks the file system and the replicas, starts it again, and reads all files. */
async function checkOffline(lab: Lab): Promise<void> {
  await lab.a.must("bascule stop web");
  for (const guest of [lab.a, lab.b]) {
    assert.equal(
      await guest.must("ls /sys/kernel/config/cluster/*/heartbeat"),
      "dead_threshold\nmode\n",
    );
  }
  const report = await (await stoppedPrimary(lab)).must(
    "bascule volume fsck data -- fsck.ocfs2 -f -n",
  );
  assert.match(report, /All passes succeeded/);
  assert.doesNotMatch(report, /^\[[A-Z_]+\]/m);
  await must(["cmp", "-n", `${lab.sizeMiB << 20}`, lab.a.disk, lab.b.disk]);
  await lab.a.must("bascule start web");
  for (const files of WRITTEN.get(lab) ?? []) await files.verify(lab.a);
}

/** Waits until o2cb has reset a server that was cut off, and boots it with its cables restored. */
async function reconnect(lab: Lab, victim: Guest): Promise<void> {
  await lab.until(`o2cb resets ${victim.name}`, () => Promise.resolve(hasCrashed(victim)));
  await victim.powerCut();
  await lab.isolate(victim, false);
  victim.powerOn();
}

async function administer(lab: Lab): Promise<void> {
  const { a, b } = lab;
  await waitForMounts(lab);
  await lab.settle();
  await a.must("echo kept >/srv/file; bascule stop web@node1");
  for (const command of ["format data --force --yes", "fsck data --yes"]) {
    assert.match((await a.run(`bascule volume ${command}`)).stderr, /web@node2 is running/);
  }
  await a.must("bascule start web");

  await lab.everywhere(`sed -i 's/^.ocfs2.$/&\\nport = 7778/' ${FILE}; sync`);
  await a.must("bascule config push");
  for (const guest of [a, b]) {
    await lab.until(
      "o2cb uses the new port",
      async () => (await guest.must("ss -tn")).includes(":7778"),
    );
  }
  await waitForMounts(lab);

  await lab.everywhere(`sed -i 's/^size = .*/size = "${lab.sizeMiB += 16}MiB"/' ${FILE}; sync`);
  await a.must("bascule volume resize data --filesystem");
  assert.equal(await b.must("stat -f -c %b /srv; cat /srv/file"), `${lab.sizeMiB * 256}\nkept\n`);

  await a.must("bascule stop web && bascule volume fsck data -- tunefs.ocfs2 -N 5");
  await a.must("bascule volume fsck data --yes");
  WRITTEN.delete(lab);
  // Breaks when a file system without cluster locks can be mounted on both servers.
  await a.must("bascule volume fsck data -- mkfs.ocfs2 -q -F -x -M local");
  assert.notEqual((await a.run("bascule start web")).code, 0);
  await lab.everywhere("! grep ' /srv ' /proc/mounts");
  const foreign = await a.run(
    "bascule volume fsck data -- mkfs.ocfs2 -q -F -x -b 4096 --cluster-stack=pcmk --cluster-name=old",
  );
  assert.equal(foreign.code, 1);
  assert.match(foreign.stderr, /is complete, but group web has not started again/);
  await a.must("echo y | bascule volume fsck data -- tunefs.ocfs2 --update-cluster-stack");
  await waitForMounts(lab);
  // Leak a reference to the OCFS2 heartbeat, as a killed mount does. It keeps the heartbeat running
  // after the unmount.
  await b.must("ocfs2_hb_ctl -S -d /run/bascule/data.dev ocfs2");
  await checkOffline(lab);
}

const TRIALS: readonly Trial[] = [
  {
    name: "ocfs2-moves",
    about: "the Primary moves while both servers write: no error, and each reads the other's files",
    plan: PLAN,
    rounds: [3, 12],
    play: (lab) => underLoad(lab, null, async () => await lab.move(lab.other(await lab.owner()))),
  },
  failure(PLAN, "power", "a server loses power", [6, 16], async (_lab, victim, survivorWrites) => {
    await victim.powerCut();
    await survivorWrites();
    victim.powerOn();
  }),
  failure(
    PLAN,
    "isolation",
    "a server is isolated",
    [2, 8],
    async (lab, victim, survivorWrites) => {
      await lab.isolate(victim, true);
      await survivorWrites();
      await reconnect(lab, victim);
    },
  ),
  {
    name: "ocfs2-restarts",
    about: "an agent restarts in place while both servers write: no error",
    // The deadtime is long, because the restarted agent must start within a third of it.
    plan: { ...PLAN, deadtime: 40 },
    rounds: [2, 8],
    play: (lab, round) =>
      underLoad(lab, null, () => lab.guests[round % 2]!.must("bascule restart")),
  },
  failure(PLAN, "shutdown", "a server shuts down", [1, 4], async (_lab, victim, survivorWrites) => {
    await victim.shutDown();
    await survivorWrites();
    victim.powerOn();
  }),
  {
    name: "ocfs2-cable",
    about: "the replication network fails: the Primary continues, although o2cb would favour node1",
    plan: PLAN,
    async play(lab) {
      await lab.move(lab.b);
      return await underLoad(lab, lab.a, async (survivorWrites) => {
        await lab.networks[1].dropPackets(lab.a.name, true);
        await survivorWrites();
        await reconnect(lab, lab.a);
      });
    },
  },
  {
    name: "ocfs2-fsck",
    about:
      "after the preceding trials, the file system is clean, complete and identical on both replicas",
    plan: PLAN,
    play: checkOffline,
  },
  {
    name: "ocfs2-administration",
    about:
      "format and fsck refuse a mounted file system; settings, size, slots and stack can change",
    plan: PLAN,
    play: administer,
  },
];

/** The trials of OCFS2. Those that lose a server are repeated with shorter timeouts. */
export const OCFS2: readonly Trial[] = [
  ...TRIALS,
  ...TRIALS.filter(({ name }) => /power|isolation|cable|fsck/.test(name))
    .map((trial) => ({ ...trial, name: `${trial.name}-short`, plan: SHORT_PLAN })),
];
