/** Either end of a backup, or of an update of the off-site copy, is killed at a random moment. */
import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { OffsiteCopy } from "../../../src/backup/offsite/copy.ts";
import { sumOf } from "../../../src/backup/patch.ts";
import { BackupReceiver } from "../../../src/backup/receiver.ts";
import { Repository } from "../../../src/backup/repository.ts";
import { localTransport } from "../../../src/backup/session.ts";
import { restore } from "../../../src/backup/transfer.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { sourceOf } from "../../backup/images.ts";
import { sized } from "../../size.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { addStores, digest, listed, SNAPSHOT_TOOLS, waitForStores } from "../snapshots.ts";
import { NO_KEY, prepareSsh } from "../vault.ts";

const SIZE_MIB = 12;

/** The digest of each backup, or of the image as `finish` would leave it. */
const CONTENTS = {
  async backup(vault: string): Promise<string[]> {
    await using repository = await Repository.open(
      localTransport(new BackupReceiver(vault)),
      "data",
      "read",
    );
    const sums = [];
    for (const { id } of await repository.list()) {
      const bytes = new Uint8Array(SIZE_MIB << 20);
      const write = (offset: number, data: Uint8Array) => Promise.resolve(bytes.set(data, offset));
      await restore(
        repository,
        await repository.manifest(id),
        { ...sourceOf(bytes), write },
        () => {},
      );
      sums.push(sumOf(bytes));
    }
    return sums;
  },
  async offsite(vault: string): Promise<string[]> {
    await must(["sh", "-c", 'rm -rf "$0.copy" && cp -a "$0" "$0.copy"', vault]);
    using copy = new OffsiteCopy(`${vault}.copy`, "data", false);
    copy.finish();
    return [sumOf(await Deno.readFile(copy.path))];
  },
};

async function scribble({ alpha }: Cluster): Promise<string> {
  const client = await alpha.nbd();
  for (const mib of [randomInt(7), 8 + randomInt(3)]) {
    await client.write(mib << 20, randomBytes(1 << 20));
  }
  await client.disconnect();
  return await digest(alpha);
}

/** Kills one end up to `within` milliseconds after the receiver's start, and waits for both ends. */
async function interrupt(
  cluster: Cluster,
  family: string,
  end: "sender" | "receiver",
  within: number,
): Promise<void> {
  const file = `${cluster.network.directory}/pid`;
  const read = (path: string) => Deno.readTextFile(path).catch(() => "");
  await Deno.remove(file);
  const [program, ...args] = cluster.beta.command(family, "run", "data");
  const sender = new Deno.Command(program!, { args, stdout: "piped", stderr: "piped" }).spawn();
  const result = sender.output();
  await cluster.until("the receiver starts", async () => await read(file) !== "");
  const receiver = Number(await read(file));
  const isAlive = async () => await read(`/proc/${receiver}/cmdline`) !== "";
  await sleep(Math.random() * within);
  try {
    if (end === "sender") sender.kill("SIGKILL");
    else if (await isAlive()) Deno.kill(receiver, "SIGKILL");
  } catch {
    // The process has already finished.
  }
  const { code, stderr } = await result;
  if (end === "receiver" && code !== 0) {
    assert.match(new TextDecoder().decode(stderr), /receiver was closed/);
  }
  await cluster.until("the receiver ends", async () => !await isAlive());
  await must([
    "flock",
    `${cluster.network.directory}/vault/${family === "backup" ? "data/format" : "data.img"}`,
    "true",
  ]);
}

for (const family of ["backup", "offsite"] as const) {
  e2eTest(
    `killing either end of "${family} run" harms no earlier copy`,
    [...SNAPSHOT_TOOLS, "ssh", "sshd"],
    () =>
      withCluster({ sizeMiB: SIZE_MIB }, async (cluster) => {
        const { beta, network: { directory } } = cluster;
        const contents = () => CONTENTS[family](`${directory}/vault`);
        const setting = family === "backup" ? `keep = 2\n${NO_KEY}` : 'every = "24h"';
        addStores(cluster, 'size = "64MiB"', ...await prepareSsh(cluster, family), setting);
        // The checks of the agents start receivers too, but with a lower priority.
        const isCheck = `[ $(nice) != ${(await must(["nice"])).trim()} ]`;
        await Deno.writeTextFile(`${directory}/fault`, `${isCheck} || echo $$ >${directory}/pid`);
        await cluster.start();
        await waitForStores(cluster, beta);
        const states = [await scribble(cluster)];
        const began = performance.now();
        await must(beta.command(family, "run", "data"));
        const within = 0.6 * (performance.now() - began);
        for (let round = 0; round < sized(2, 40); round++) {
          states.push(await scribble(cluster));
          await interrupt(cluster, family, round % 2 === 0 ? "sender" : "receiver", within);
          const sums = await contents();
          assert.ok(sums.length > 0 && sums.every((sum) => states.includes(sum)), `round ${round}`);
        }
        await must(beta.command(family, "run", "data"));
        assert.equal((await contents()).at(-1), states.at(-1));
        assert.equal((await listed(beta)).length, 1);
      }),
  );
}
