/** The copies of a group with two volumes, while a client writes to both. */
import assert from "node:assert/strict";
import { BackupKey } from "../../../src/backup/encryption.ts";
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { type Cluster, LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { PATIENT, refused, waitForProblem } from "../snapshots.ts";

const VOLUMES = ["wal", "data"];

const bascule = (node: Node, words: string) => must(node.command(...words.split(" ")));
const recordIn = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
const connect = ({ socket }: Node, volume: string) =>
  NbdConnection.open(socket.replace(/data\.sock$/, `${volume}.sock`), volume);

/** The `before` command succeeds only while the group's address is up. */
function configure(cluster: Cluster): void {
  const { alpha, beta, network: { directory } } = cluster;
  for (const name of ["backups", "offsite", "images"]) Deno.mkdirSync(`${directory}/${name}`);
  Deno.writeTextFileSync(`${directory}/backup.key`, BackupKey.generate(), { mode: 0o600 });
  const check = `for v in wal data; do cmp $BASCULE_SET/$v/image ${directory}/images/$v.img; done`;
  const test = `test.command = ["/bin/sh", "-ec", "${check}"]`;
  const tables = `${PATIENT}
    snapshots = { size = "8MiB", before = { command = ["/bin/sh", "-c", "ip a | grep -q 0.10/"] } }
    backup = { to = "${directory}/backups", keep = 1, key_file = "${directory}/backup.key", ${test} }
    offsite = { to = "${directory}/offsite" }`;
  cluster.reconfigure(
    ...[alpha, beta].flatMap(({ disk }) => [disk, `${disk}1`])
      .map((disk) => [`"${disk}"`, `"${disk}", store = "${disk}.store"`] as const),
    ...VOLUMES.map((name) => [`[volumes.${name}]`, `[volumes.${name}]\n${tables}`] as const),
  );
}

/** Writes each record to the log and then to the data, until `work` has finished. */
async function underLoad(node: Node, work: () => Promise<void>): Promise<void> {
  const clients = await Promise.all(VOLUMES.map((volume) => connect(node, volume)));
  let isOver = false;
  const write = async () => {
    for (let record = 1; !isOver; record++) {
      const block = new Uint8Array(4096);
      new DataView(block.buffer).setUint32(0, record);
      for (const client of clients) await client.write(0, block);
    }
  };
  await Promise.all([write(), work().finally(() => isOver = true)])
    .finally(() => Promise.all(clients.map((client) => client.close())));
}

function recordsOn(node: Node): Promise<number[]> {
  return Promise.all(VOLUMES.map(async (volume) => {
    const client = await connect(node, volume);
    return recordIn(await client.read(0, 4096).finally(() => client.close()));
  }));
}

function expectOneMoment([wal = 0, data = 0]: number[]): void {
  assert.ok(data > 0 && [0, 1].includes(wal - data), `wal has ${wal}, and data has ${data}`);
}

// Breaks when the suggested backup command lacks --group, or a wrong key goes unreported until the
// next backup.
async function spoilRepository(cluster: Cluster): Promise<void> {
  const { alpha, network: { directory } } = cluster;
  await Deno.truncate(`${directory}/backups/data/backups/1`, 10);
  await refused(alpha, "backup verify data", /"bascule backup run data --group"/);
  await Deno.writeTextFile(`${directory}/backup.key`, BackupKey.generate());
  await waitForProblem(cluster, "backup-key-wrong:data:alpha");
}

e2eTest(
  "the snapshots, backups and off-site copies of a group are of one moment",
  ["/dev/fuse"],
  () =>
    withCluster({ deadtime: LONG_DEADTIME, sizeMiB: 8, second: "wal" }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      const recordsIn = (name: string) =>
        VOLUMES.map((volume) => recordIn(Deno.readFileSync(`${directory}/${name}/${volume}.img`)));
      configure(cluster);
      await cluster.start();
      await cluster.until("both volumes are ready", async () =>
        (await beta.status())!.volumes.every(({ disk, store }) =>
          disk === "UpToDate" && store?.sizeBytes && store.peer?.sizeBytes
        ));
      await underLoad(alpha, async () => {
        await bascule(beta, "snapshot create data both --group");
        await Promise.all(VOLUMES.map((volume) =>
          bascule(beta, `offsite run ${volume}`)
        ));
        await bascule(beta, "backup run wal --group");
      });
      expectOneMoment(recordsIn("offsite"));

      await bascule(alpha, "stop web");
      const single = await alpha.bascule("backup", "run", "data");
      assert.equal(single.code, 0, single.stderr);
      assert.match(single.stderr, /leaves out volume wal/);
      await waitForProblem(cluster, "backup-unmatched:data");
      const from = `--group --from ${directory}/backups --key-file ${directory}/backup.key`;
      assert.match(
        await bascule(beta, `backup list data ${from}`),
        /1 +1 +complete\n.*2 +- +INCOMPLETE/,
      );
      await refused(alpha, "backup restore data 2 --group --yes", /wal has no backup of the same/);
      await bascule(beta, `backup restore data 1 ${from} --to ${directory}/images`);
      expectOneMoment(recordsIn("images"));
      assert.match(await bascule(beta, "backup test data"), /backup 1 passed/);

      await bascule(alpha, "snapshot rollback wal both --group --yes");
      const rolledBack = await recordsOn(alpha);
      expectOneMoment(rolledBack);
      assert.ok(rolledBack[0]! < recordsIn("images")[0]!);
      await bascule(alpha, "backup restore data 1 --group --yes");
      assert.deepEqual(await recordsOn(alpha), recordsIn("images"));
      await spoilRepository(cluster);
    }),
);

e2eTest(
  "the schedule takes the snapshots of a group at one moment",
  [],
  () =>
    withCluster({ deadtime: LONG_DEADTIME, sizeMiB: 8, second: "wal" }, async (cluster) => {
      const { alpha } = cluster;
      configure(cluster);
      cluster.reconfigure(["snapshots = { ", 'snapshots = { every = "2s", keep = 30, ']);
      await cluster.start();
      const common = async () => {
        const [one = [], other = []] = (await alpha.status())!.volumes.map(({ store }) =>
          store?.snapshots
        );
        return one.filter(({ id }) => other.some((each) => each.id === id)).map(({ name }) => name);
      };
      let name: string | undefined;
      await underLoad(alpha, async () => {
        await cluster.until("the client has written", async () => (await recordsOn(alpha))[1]! > 0);
        // The next snapshot may have been cut already.
        const index = (await common()).length + 1;
        await cluster.until(
          "both have a new snapshot",
          async () => !!(name = (await common())[index]),
        );
      });
      await bascule(alpha, "stop web");
      await bascule(alpha, `snapshot rollback wal ${name} --group --yes`);
      expectOneMoment(await recordsOn(alpha));
    }),
);
