/**
 * Tests that PostgreSQL under pgbench, and fio, keep running through restarts and upgrades of their
 * agent.
 *
 * The lab runs the same test on a kernel device, but its guests are too slow to measure the pause.
 * Here, ext4 is on a file behind nbdkit. `deno task repeat restarts` runs BASCULE_RESTARTS rounds with a
 * short lease, and prints the pauses.
 */
import assert from "node:assert/strict";
import { lives } from "../../resource/fixtures.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { BIN, checkRows, database, databaseNeeds, startDatabase, Writer } from "../database.ts";
import { SERVE_FILE_RECONNECTING } from "../mounts.ts";
import { e2eTest, must } from "../network.ts";
import { install, ROUNDS, say, show, startByLink } from "../restarts.ts";

/** The maximum running time of the workloads, in seconds. */
const MAX_SECONDS = 1800;
const PGBENCH = `${BIN}/pgbench -h ${VIRTUAL_ADDRESS} -U postgres`;
const FIO = "fio --name=load --thread --filename=mnt/fio --size=2M --bs=4k --rw=randwrite " +
  "--direct=1 --verify=crc32c --verify_backlog=16 --verify_fatal=1 --verify_state_save=0 " +
  `--rate_iops=200 --time_based --runtime=${MAX_SECONDS}`;

/** A resource that runs fio, which exits at its first error. */
const LOAD = `{ kind = "process", name = "fio", restarts = 0, ` +
  `command = ["sh", "-c", "cd $BASCULE_RUNTIME_DIR/..; echo $$ >fio.pid; exec ${FIO}"] }`;

/**
 * Asserts that PostgreSQL, fio and pgbench are running, and returns their pids and the mount's
 * entry.
 */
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

/** Starts pgbench, which is killed when the client's namespace is removed. */
async function startPgbench({ network }: Cluster): Promise<void> {
  const script = `cd ${network.directory} && ${PGBENCH} -i -q postgres && ` +
    `{ ${PGBENCH} -n -c 2 -R 50 -T ${MAX_SECONDS} postgres >pgbench.log 2>&1 & echo $! >pgbench.pid; }`;
  await must(network.on("client", ["sh", "-c", script]), 120_000);
}

/**
 * Disrupts alpha's agent, checks that the services survive, and returns the longest gap between
 * commits in milliseconds.
 */
async function survives(cluster: Cluster, writer: Writer, disrupt: () => Promise<unknown>) {
  const { alpha, network } = cluster;
  const commits = async () => {
    const before = writer.committed.length;
    await cluster.until("rows are committed", () => writer.committed.length > before + 10);
  };
  await commits();
  const [before, epoch] = [await identities(cluster), await cluster.epoch(alpha)];
  const first = writer.times.length;
  await disrupt();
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
  "PostgreSQL under pgbench, and fio, keep running through restarts and upgrades of their agent",
  [...await databaseNeeds(), "nbdkit", "fio"],
  () =>
    withCluster(
      { sizeMiB: 256, resources: [database(SERVE_FILE_RECONNECTING), LOAD] },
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
          for (
            const [disrupt, rounds] of [[restart, ROUNDS], [upgrade, ROUNDS / 2 || 1]] as const
          ) {
            const pauses = [];
            while (pauses.length < rounds) pauses.push(await survives(cluster, writer, disrupt));
            if (ROUNDS > 0) show(`pause of commits, ${disrupt.name}`, pauses);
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
