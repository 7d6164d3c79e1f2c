/** Scheduled backups with real agents, when clocks, files and nodes are faulty, and their cancellation. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { sleep } from "../../../src/os/process/timers.ts";
import { long } from "../../long.ts";
import { type Cluster, RESTART_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { addStores, listed, refused, waitForProblem, waitForStores } from "../snapshots.ts";
import { NO_KEY, prepareSsh } from "../vault.ts";

const logged = (node: Node, pattern: RegExp) =>
  node.journal().filter(({ text }) => pattern.test(text)).length;
const waitForLog = (cluster: Cluster, node: Node, pattern: RegExp) =>
  cluster.until(`${node.name} has logged ${pattern}`, () => logged(node, pattern) > 0);

/** Each node's receiver first runs the shell commands that the returned function sets. */
async function prepare(cluster: Cluster, ...settings: string[]) {
  addStores(cluster, 'size = "16MiB"', ...await prepareSsh(cluster, "backup"), NO_KEY, ...settings);
  const namespace = "readlink /proc/self/ns/net";
  const beta = (await must([...cluster.beta.enter, ...namespace.split(" ")])).trim();
  return (onBeta: string, onAlpha = ":") =>
    Deno.writeTextFile(
      `${cluster.network.directory}/fault`,
      `if [ "$(${namespace})" = "${beta}" ]; then ${onBeta}; else ${onAlpha}; fi`,
    );
}

/**
 * Returns a script that stalls the receiver after 8 KiB, so that it holds its lock until the sender
 * exits.
 */
function stall({ alpha, network: { directory } }: Cluster): string {
  return `{ dd bs=1 count=8192 status=none; cat 3>&1 >/dev/null; } |
    ${alpha.executable} backup receive ${directory}/vault; exit`;
}

async function startWithData(cluster: Cluster): Promise<void> {
  await Deno.writeFile(cluster.alpha.disk, randomBytes(cluster.size));
  await must(cluster.alpha.command("volume", "create", "data", "--keep-data"));
  await must(cluster.beta.command("volume", "create", "data"));
  for (const node of cluster.nodes) node.start();
  await cluster.waitInSync(cluster.alpha);
  await waitForStores(cluster, cluster.beta);
}

function waitForTransfer(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until(
    "a backup has its snapshot",
    async () =>
      (await node.volume())?.store?.snapshots.some(({ kind }) => kind === "backup") === true,
  );
}

e2eTest(
  "the active node backs up for a failing one, and no wrong clock or edited file deletes a backup",
  ["ssh", "sshd", "faketime"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, network: { directory } } = cluster;
      const setFault = await prepare(cluster, 'every = "1s"', "keep = 1");
      const clock = ["FAKETIME=+2h", "FAKETIME_DONT_FAKE_MONOTONIC=1"];
      alpha.enter = [
        ...alpha.enter,
        "env",
        "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1",
        ...clock,
      ];
      await setFault("exit", "exit");
      await cluster.start();
      await waitForProblem(cluster, "clock-difference");
      // Breaks when a scheduled backup reads the configuration file, which is made invalid here.
      await Deno.writeTextFile(alpha.file, "[unfinished", { append: true });
      await setFault("exit");
      await waitForLog(cluster, alpha, /created backup 2 .*because the clocks of the nodes differ/);
      await waitForProblem(cluster, "backup-failed:data:beta");
      await Deno.stat(`${directory}/vault/data/backups/1`);
    }),
);

e2eTest(
  "a manual backup can be cancelled from the other node, and an unpushed file deletes nothing",
  ["ssh", "sshd"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      const setFault = await prepare(cluster, "keep = 14");
      await setFault(stall(cluster));
      await startWithData(cluster);
      await Promise.all([
        refused(beta, "backup run data", /the backup was cancelled/),
        waitForTransfer(cluster, beta).then(() => must(alpha.command("backup", "cancel", "data"))),
      ]);
      assert.deepEqual(await listed(alpha), []);
      cluster.reconfigure(["keep = 14", "keep = 1"]);
      await cluster.until("two backups are made", async () =>
        /backup 2[^]*has not been pushed/.test(
          (await alpha.bascule("backup", "run", "data")).stdout,
        ));
      await refused(alpha, "backup expire data --yes", /has not been pushed/);
      await Deno.stat(`${directory}/vault/data/backups/1`);
    }),
);

e2eTest(
  "a manual backup to another repository does not replace the scheduled one",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { beta, network: { directory } } = cluster;
      for (const name of ["usual", "other"]) await Deno.mkdir(`${directory}/${name}`);
      addStores(cluster, "[volumes.data.backup]", `to = "${directory}/usual"`, 'every = "24h"');
      await cluster.start();
      await waitForStores(cluster, beta);
      cluster.reconfigure(["/usual", "/other"]);
      await must(beta.command("backup", "run", "data"));
      await waitForLog(cluster, beta, /created backup 1/);
      await Deno.stat(`${directory}/usual/data/backups/1`);
    }),
);

long(e2eTest)("a cancelled backup does not start again after a restart or on the other node", [
  "ssh",
  "sshd",
], () =>
  withCluster({ sizeMiB: 8, deadtime: RESTART_DEADTIME }, async (cluster) => {
    const { alpha, beta } = cluster;
    const setFault = await prepare(cluster, 'at = "02:30 Europe/Paris"');
    await setFault(stall(cluster), stall(cluster));
    await startWithData(cluster);
    await waitForTransfer(cluster, beta);
    await setFault(":");
    assert.match(await must(alpha.command("backup", "cancel", "data")), /schedule resumes in/);
    await must(alpha.command("restart"));
    await beta.stop();
    await cluster.until(
      "alpha is responsible",
      async () => Boolean((await alpha.volume())?.backup),
    );
    // Wait until the schedule has been checked again, so that a wrongly restarted backup would
    // show.
    await sleep(15_000);
    assert.deepEqual(await listed(alpha), []);
    for (const node of [alpha, beta]) {
      assert.equal(logged(node, /the backup on .* failed/), 0);
    }
    await refused(alpha, "backup cancel data", /cancelled on alpha, but not on beta/);
  }));

for (const fault of ["its attempt hangs", "its agent is paused"]) {
  long(e2eTest)(
    `the passive node releases the repository when ${fault}`,
    ["ssh", "sshd"],
    () =>
      withCluster({ sizeMiB: 8 }, async (cluster) => {
        const { alpha, beta } = cluster;
        const setFault = await prepare(cluster, 'every = "4s"');
        await setFault(stall(cluster), "exit");
        await startWithData(cluster);
        await waitForTransfer(cluster, beta);
        await setFault(stall(cluster));
        if (fault === "its agent is paused") beta.pause();
        await waitForLog(cluster, alpha, /created backup/);
        if (fault === "its agent is paused") beta.resume();
        await waitForLog(cluster, beta, /no progress for|agent does not respond/);
      }),
  );
}
