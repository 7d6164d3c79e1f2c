/**
 * `deno task bench backups [GIB]` compares backups and a restore with restic. Both programs encrypt, and
 * both keep their repository in a directory. bascule reads a snapshot from a real agent, and restic
 * reads a file with the same content. It needs root, restic, fio, nbdcopy and GNU time.
 *
 * With `--sparse`, the volume has 100 GiB, of which 512 MiB are used, and restic is left out.
 * `--against EXECUTABLE` then measures another executable too.
 */
import { basename } from "node:path";
import { parseArgs } from "node:util";
import { printLine } from "../../src/cli/base/output.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import { must } from "../../tests/e2e/network.ts";
import { addStores, waitForStores } from "../../tests/e2e/snapshots.ts";
import { cpuSecondsOf } from "./processes.ts";

const { values: { sparse, against }, positionals: [gib] } = parseArgs({
  args: Deno.args,
  options: {
    sparse: { type: "boolean" },
    against: { type: "string", multiple: true, default: [] },
  },
  allowPositionals: true,
});
const SIZE_MIB = 1024 * Number(gib ?? (sparse ? 100 : 4));
const CHANGES = {
  "1 % changed in one place": "--rw=write --bs=1M",
  "1 % changed in random blocks of 4 KiB": "--rw=randwrite --bs=4k --iodepth=32",
};

/** Runs a script in the cluster's directory. */
function shell({ network }: Cluster, script: string, ...args: string[]): Promise<string> {
  return must(["sh", "-ec", `cd "$0"; ${script}`, network.directory, ...args], 1_800_000);
}

function restic(...args: string[]): string[] {
  return ["restic", "-q", "-r", "restic", "--cache-dir", "cache", "-p", "backup.key", ...args];
}

/** The time includes a final sync, because restic does not flush the files that it restores. */
async function measure(cluster: Cluster, repository: string, command: string[]) {
  const script = `sync; env time -o usage -f '%e %U %S %M' sh -ec '"$@"; sync -f .' - "$@" >report
    cat usage; du -sm ${repository}`;
  const [seconds = 0, user = 0, system = 0, peak = 0, stored] =
    (await shell(cluster, script, ...command)).split(/\s+/).map(Number);
  const text = `${seconds} s, processor ${(user + system).toFixed(1)} s, ` +
    `memory ${peak >> 10} MiB, repository ${stored} MiB`;
  return { seconds, text };
}

async function compare(cluster: Cluster, title: string, own: string[], other: string[]) {
  const ours = await measure(cluster, "data", cluster.beta.command("backup", ...own));
  const theirs = await measure(cluster, "restic", restic(...other));
  printLine(`${title}: ${(theirs.seconds / ours.seconds).toFixed(2)} times restic's speed`);
  printLine(`  bascule: ${ours.text}\n  restic:  ${theirs.text}`);
}

async function start(cluster: Cluster, storeMiB: number): Promise<void> {
  const { alpha, beta, network: { directory } } = cluster;
  const settings = [`to = "${directory}"`, `key_file = "${directory}/backup.key"`];
  await must(alpha.command("backup", "key", `${directory}/backup.key`));
  addStores(cluster, `size = "${storeMiB}MiB"`, "[volumes.data.backup]", ...settings);
  await cluster.start();
  await waitForStores(cluster, beta);
}

async function measureSparse(cluster: Cluster): Promise<void> {
  const { alpha, beta } = cluster;
  await start(cluster, 64);
  const fill = 'tar c --sort=name /usr 2>/dev/null | head -c 512M >image; nbdcopy image "$1"';
  await shell(cluster, fill, uri(alpha));
  printLine(basename(beta.executable));
  for (const words of ["run data", "restore data 1 --to restored", "verify data"]) {
    const before = cpuSecondsOf(beta.pid).own;
    const { text } = await measure(cluster, "data", beta.command("backup", ...words.split(" ")));
    const agent = `agent ${(cpuSecondsOf(beta.pid).own - before).toFixed(1)} s`;
    const read = /read .* of \S+ \w+/.exec(await shell(cluster, "cat report")) ?? [];
    printLine(`  ${words.split(" ")[0]}: ${[text, agent, ...read].join(", ")}`);
  }
  await shell(cluster, "cmp --bytes=512M image restored");
}

if (sparse) {
  for (const executable of [undefined, ...against.map((path) => Deno.realPathSync(path))]) {
    await withCluster({ stateOnDisk: true, sizeMiB: SIZE_MIB }, (cluster) => {
      for (const node of cluster.nodes) node.executable = executable ?? node.executable;
      return measureSparse(cluster);
    });
  }
} else {
  await withCluster({ stateOnDisk: true, sizeMiB: SIZE_MIB }, async (cluster) => {
    const { alpha } = cluster;
    await start(cluster, SIZE_MIB / 4);
    printLine(
      (await shell(cluster, '"$@"; restic version', ...restic("init"))).trim().split("\n").at(-1)!,
    );
    // Half of the image holds real files, a quarter is incompressible, and a quarter is unused.
    const fill = `tar c /usr 2>/dev/null | head -c ${SIZE_MIB / 2}M >image
      head -c ${SIZE_MIB / 4}M /dev/urandom >>image; nbdcopy image "$1"`;
    const fio = `fio --name=job --ioengine=nbd --refill_buffers --io_size=${
      Math.round(SIZE_MIB / 100)
    }M --uri="$1"`;
    const changes = Object.entries(CHANGES).map(([title, job]) =>
      [title, `${fio} ${job}`] as const
    );
    for (const [title, change] of [["full backup", fill] as const, ...changes]) {
      await shell(cluster, `${change}; nbdcopy "$1" image`, uri(alpha));
      await compare(cluster, title, ["run", "data"], ["backup", "image"]);
    }
    await compare(cluster, "restore", ["restore", "data", "3", "--to", "restored"], [
      "restore",
      "latest",
      "--sparse",
      "--target",
      "out",
    ]);
    await shell(cluster, "cmp image restored; cmp image out/image");
  });
}
