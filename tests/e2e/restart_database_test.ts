/**
 * PostgreSQL under pgbench, and fio beside it, go on through restarts and upgrades of their agent.
 *
 * The lab plays the same on the kernel's device, in guests that are too slow to tell the pause. Here ext4 stands on
 * a file behind nbdkit. `deno task restarts` has BASCULE_RESTARTS rounds with a short lease, and prints the pauses.
 */
import assert from "node:assert/strict";
import { lives } from "../resource/fixtures.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "./cluster.ts";
import { BIN, checkRows, database, databaseNeeds, startDatabase, Writer } from "./database.ts";
import { SERVE_FILE_PATIENTLY } from "./mounts.ts";
import { e2eTest, must } from "./network.ts";
import { install, ROUNDS, say, show, startByLink } from "./restarts.ts";

/** Seconds after which the loads end by themselves. */
const LONGEST = 1800;
const PGBENCH = `${BIN}/pgbench -h ${VIRTUAL_ADDRESS} -U postgres`;
const FIO = "fio --name=load --thread --filename=mnt/fio --size=2M --bs=4k --rw=randwrite " +
  "--direct=1 --verify=crc32c --verify_backlog=16 --verify_fatal=1 --verify_state_save=0 " +
  `--rate_iops=200 --time_based --runtime=${LONGEST}`;

/** It ends with its first error. */
const LOAD = `{ kind = "process", name = "fio", restarts = 0, ` +
  `command = ["sh", "-c", "cd $BASCULE_RUNTIME_DIR/..; echo $$ >fio.pid; exec ${FIO}"] }`;

/** Of the database, fio and pgbench, which all have to run, and the line of the mount. */
async function identities({ alpha, network }: Cluster): Promise<string[]> {
  const root = `/proc/${alpha.pid}/root${alpha.directory}`;
  const files = [
    `${root}/mnt/db/postmaster.pid`,
    `${root}/fio.pid`,
    `${network.directory}/pgbench.pid`,
  ];
  const pids = await Promise.all(
    files.map(async (file) => parseInt(await Deno.readTextFile(file))),
  );
  assert.deepEqual(pids.map(lives), [true, true, true]);
  const mounts = (await Deno.readTextFile(`/proc/${alpha.pid}/mountinfo`)).split("\n");
  const mount = mounts.find((line) => line.includes(` ${alpha.directory}/mnt `));
  assert.ok(mount);
  return [...pids.map(String), mount];
}

/** It ends with the namespace of the client. */
async function startPgbench({ network }: Cluster): Promise<void> {
  const script = `cd ${network.directory} && ${PGBENCH} -i -q postgres && ` +
    `{ ${PGBENCH} -n -c 2 -R 50 -T ${LONGEST} postgres >pgbench.log 2>&1 & echo $! >pgbench.pid; }`;
  await must(network.on("client", ["sh", "-c", script]), 120_000);
}

/** Does something to alpha's agent, and gives the longest time between two commits, in milliseconds. */
async function survives(cluster: Cluster, writer: Writer, blow: () => Promise<unknown>) {
  const { alpha, network } = cluster;
  const commits = async () => {
    const before = writer.committed.length;
    await cluster.until("rows are committed", () => writer.committed.length > before + 10);
  };
  await commits();
  const [before, epoch] = [await identities(cluster), await cluster.epoch(alpha)];
  const first = writer.times.length;
  await blow();
  await cluster.waitForOwner(alpha);
  await commits();
  await cluster.waitInSync(alpha);
  assert.deepEqual([await identities(cluster), await cluster.epoch(alpha)], [before, epoch + 1]);
  assert.doesNotMatch(Deno.readTextFileSync(`${network.directory}/pgbench.log`), /error|abort/);
  return Math.max(
    ...writer.times.slice(first).map((at, nth) => at - writer.times[first + nth - 1]!),
  );
}

e2eTest(
  "PostgreSQL under pgbench, and fio, go on through restarts and upgrades of their agent",
  [...await databaseNeeds(), "nbdkit", "fio"],
  () =>
    withCluster(
      { sizeMiB: 256, resources: [database(SERVE_FILE_PATIENTLY), LOAD] },
      async (cluster) => {
        const { alpha } = cluster;
        cluster.reconfigure([`"${DEADTIME}ms"`, ROUNDS > 0 ? `"1s"` : `"20s"`]);
        await startByLink(cluster, () => startDatabase(cluster));
        await startPgbench(cluster);
        const writer = new Writer(cluster);
        const restart = () => say(alpha, "restart", "--disconnect");
        const upgrade = async () => {
          const path = install(cluster, null);
          await restart();
          assert.equal(Deno.readLinkSync(`/proc/${alpha.pid}/exe`), path);
        };
        try {
          for (const [blow, rounds] of [[restart, ROUNDS], [upgrade, ROUNDS / 2 || 1]] as const) {
            const pauses = [];
            while (pauses.length < rounds) pauses.push(await survives(cluster, writer, blow));
            if (ROUNDS > 0) show(`pause of commits, ${blow.name}`, pauses);
          }
        } finally {
          await writer.stop();
        }
        await checkRows(cluster, writer.committed);
        assert.equal(await alpha.stop(), 0);
      },
    ),
  60_000 + ROUNDS * 30_000,
);
