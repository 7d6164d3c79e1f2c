/** A service fails on both nodes, mostly because its volume is full, and its cause then ends. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { TURN } from "../../../src/protocol/failure.ts";
import { long } from "../../long.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, RESTART_DEADTIME, withCluster } from "../cluster.ts";
import { FILES, keepMounts, NEEDS, shell } from "../mounted_volume.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

/** It exits when it cannot write, so each of its starts appears to succeed. */
const SERVICE = `basename "$PWD" >>../starts
while flock writing head -c 8192 /dev/zero >>mnt/log; do sleep 0.2; done; exit 1`;
/** The lock delays the service's failure, because its stop could not unmount a volume that is being filled. */
const FILL =
  "flock writing sh -c 'cat /dev/zero >mnt/filler; sync -f mnt; cat /dev/zero >>mnt/filler'";
const RESOURCES = [
  FILES,
  `{ kind = "process", name = "app", command = ${shell(SERVICE)}, restarts = 0 }`,
];

function inside({ enter, directory }: Node, script: string) {
  return run([...enter, "sh", "-c", `cd ${directory} && ${script}`]);
}

function lines({ network }: Cluster, file: string): string[] {
  return Deno.readTextFileSync(`${network.directory}/${file}`).trim().split("\n");
}

/** Waits until alpha, on which the service has run, has tried it twice more. */
async function awaitRetries(cluster: Cluster): Promise<void> {
  await cluster.until("alpha retries the group", async () => {
    const group = await cluster.witness.group();
    return group?.state === "failed" && group.owner === "alpha" && "beta" in group.failed!;
  });
  const starts = () => lines(cluster, "starts").filter((node) => node === "alpha").length;
  const before = starts();
  await cluster.until("two retries on alpha", () => starts() >= before + 2);
}

/**
 * Shows the volume's files on the path `files` of both nodes, through a `mount` resource. The agent
 * does not know what a script has mounted, and therefore does not search for its users.
 */
function addMountResource(cluster: Cluster): void {
  const { directory } = cluster.network;
  for (const name of ["source", "files"]) Deno.mkdirSync(`${directory}/${name}`);
  const source = `{ kind = "command", name = "source", start = ${
    shell("mount --bind mnt ../source")
  }, stop = ${shell("! mountpoint -q ../source || umount ../source")}, status = ${
    shell("mountpoint -q ../source || exit 3")
  } }`;
  const mount = `{ kind = "mount", path = "${directory}/files", bind = "${directory}/source" }`;
  cluster.reconfigure([FILES, [FILES, source, mount].join()]);
}

function withFullVolume(
  body: (cluster: Cluster) => Promise<void>,
  prepare?: (cluster: Cluster) => void,
): () => Promise<void> {
  const options = { sizeMiB: 16, deadtime: RESTART_DEADTIME, resources: RESOURCES };
  return () =>
    withCluster(options, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const hook = `echo $BASCULE_NODE $BASCULE_EVENT >>${network.directory}/told`;
      cluster.reconfigure([
        "[groups.web]",
        `[hooks]\nrole = { on = ["active", "passive", "fault"], command = ["/bin/sh", "-c", "${hook}"] }
        [groups.web]`,
      ]);
      prepare?.(cluster);
      for (const node of [alpha, beta]) await keepMounts(node);
      await cluster.start();
      // The service must have run for longer on alpha than it can appear to run on beta.
      await cluster.until("the service has run for a while", async () => {
        const { stdout } = await inside(alpha, "find ../starts -not -newermt '3 seconds ago'");
        return stdout !== "";
      });
      await inside(alpha, FILL);
      await awaitRetries(cluster);
      await body(cluster);
    });
}

async function repair(cluster: Cluster, node: Node): Promise<void> {
  const { code, stderr } = await inside(node, "rm mnt/filler");
  assert.equal(code, 0, stderr);
  await cluster.waitForOwner(node);
}

e2eTest(
  "a full volume stays mounted, and its service returns without a command when a file is deleted",
  NEEDS,
  withFullVolume(async (cluster) => {
    const { alpha, witness } = cluster;
    const { verdict, problems } = (await witness.status())!.health!;
    assert.deepEqual([verdict, problems[0]!.code], ["DOWN", "group-failed"]);
    assert.match(problems[0]!.remedies[0]!.text, /on alpha, which then starts the group/);
    const epoch = await cluster.epoch(alpha);
    await repair(cluster, alpha);
    assert.equal(await cluster.epoch(alpha), epoch);
    const told = () => lines(cluster, "told").filter((line) => line.startsWith("alpha")).join();
    await cluster.until("the hook has run", () => /fault,alpha active$/.test(told()));
    assert.match(told(), /^(alpha passive,)?alpha active,alpha fault,alpha active$/);
  }),
);

long(e2eTest)(
  "an agent that retries a group can restart in place, and keeps the mount",
  NEEDS,
  withFullVolume(async (cluster) => {
    const { alpha } = cluster;
    const epoch = await cluster.epoch(alpha);
    await must(alpha.command("restart", "--disconnect"));
    await awaitRetries(cluster);
    assert.equal(await cluster.epoch(alpha), epoch + 1);
    assert.doesNotMatch(alpha.log, /leftover-swept|guard-ended/);
    await repair(cluster, alpha);
  }),
);

long(e2eTest)(
  "a failed group stays while a shell is in its mount, and is then retried on the other node",
  NEEDS,
  withFullVolume(async (cluster) => {
    const { alpha, beta } = cluster;
    const epoch = await cluster.epoch(alpha);
    const { code } = await inside(alpha, `cd ../files && sleep ${TURN / 1000 + 10}`);
    assert.deepEqual([code, await cluster.epoch(alpha)], [0, epoch]);
    // The shell has earned alpha a second turn.
    await sleep(TURN / 2);
    await cluster.until("beta has the mount", async () => {
      return (await inside(beta, "test -e mnt/filler")).code === 0;
    });
    await repair(cluster, beta);
  }, addMountResource),
);

/** The service exits at once on a node that has the file `broken`, which ends it too. */
const FRAGILE = `{ kind = "process", name = "app", restarts = 0, command = ${
  shell("while [ ! -e broken ]; do sleep 0.2; done; exit 1")
} }`;

// The released node gives up its turn only for a node that has served longer, which alpha has.
for (
  const [released, repaired] of [["beta", "beta"], ["beta", "alpha"], ["alpha", "alpha"]] as const
) {
  long(e2eTest)(
    `with ${released} on ${LAST_RELEASE}, a group that has failed twice returns on ${repaired}`,
    ["xz", "cc"],
    () =>
      withCluster(
        { sizeMiB: 16, deadtime: RESTART_DEADTIME, resources: [FRAGILE] },
        async (cluster) => {
          const { alpha, beta, witness } = cluster;
          cluster[released].executable = await releasedExecutable();
          await cluster.start();
          await sleep(3000);
          for (const node of [beta, alpha]) Deno.writeTextFileSync(`${node.directory}/broken`, "");
          const isRetriedOn = async ({ name }: Node) => {
            const group = await witness.group();
            return group?.owner === name && Object.keys(group.failed ?? {}).length === 2;
          };
          await cluster.until("alpha retries the group", () => isRetriedOn(alpha));
          await sleep(TURN / 2);
          if (released === "beta") {
            await cluster.until("beta has its turn", () => isRetriedOn(beta));
          }
          Deno.removeSync(`${cluster[repaired].directory}/broken`);
          await sleep(TURN / 2);
          await cluster.waitForOwner(cluster[repaired]);
          // Breaks when the two versions take and release the group in a loop.
          assert.ok((await witness.group())!.epoch! <= 5, witness.log);
        },
      ),
  );
}
