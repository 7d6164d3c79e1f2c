/**
 * `deno task bench resync` compares the speed of a resync with plain copies of the same bytes on
 * the same machine and disk. Rounds are interleaved, and the figures are medians.
 *
 * In the scattered case, a random 1% of the volume's blocks is written while the replica is
 * disconnected. The baseline is a plain copy of the same blocks (scattered_copy.c). The report also
 * shows the time that `dd` needs for as many contiguous bytes, which is less work for any disk.
 *
 * In the full case, a new replica is synchronized. The baseline is the slower of `dd` to the disk
 * and `nbdcopy` from a server on loopback TCP.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { createReplica } from "../../src/disk/volume_create.ts";
import { formatTable, printError, printLine } from "../../src/cli/base/output.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { VolumeRecord } from "../../src/protocol/messages.ts";
import type { VolumeConfig } from "../../src/config/types.ts";
import { benchVolume, exportUri, type Plane, planeStarter } from "./bascule.ts";
import { compileBeside, dd, ddOverTcp, timed, writtenBlocks } from "./plain_copies.ts";
import { freePort, installed, output, Server } from "./processes.ts";
import { runWith } from "./run.ts";

const MIB = 1 << 20;
const NODES = ["a", "b"] as const;
/** The time after which a resync counts as failed, in milliseconds. */
const TIMEOUT_MS = 120_000;
/**
 * The milliseconds to wait after the last client request, until the resync is no longer throttled
 * in favour of clients.
 */
const CLIENTS_GONE = 1500;

interface Round {
  readonly seconds: number;
  readonly wireBytes: number;
  /** The number of dirty bytes. */
  readonly bytes: number;
}

interface Settings {
  readonly rounds: number;
  readonly size: number;
  readonly fullSize: number;
  readonly directory: string;
}

function settings(): Settings {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "5" },
      size: { type: "string", default: "10240" },
      "full-size": { type: "string", default: "2048" },
      directory: { type: "string", default: "/var/tmp" },
    },
  });
  const whole = (name: string, text: string) => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < 0) throw new TypeError(`--${name} ${text}`);
    return value;
  };
  return {
    rounds: whole("rounds", values.rounds),
    size: whole("size", values.size) * MIB,
    fullSize: whole("full-size", values["full-size"]) * MIB,
    directory: values.directory,
  };
}

/** The total number of bytes that all processes have sent through the loopback interface. */
function loopbackBytes(): number {
  const line = Deno.readTextFileSync("/proc/net/dev").split("\n").find((one) =>
    /^\s*lo:/.test(one)
  );
  return Number(line!.trim().split(/[:\s]+/)[9]);
}

/** A Primary, and a Secondary that is repeatedly stopped and started. */
class Pair {
  readonly volume: VolumeConfig;
  readonly primary: Plane;
  readonly #start: (node: string) => Plane;
  readonly #record: VolumeRecord;
  #replica: Plane | null = null;
  #version = 1;
  #ids: readonly string[];

  private constructor(
    volume: VolumeConfig,
    start: (node: string) => Plane,
    primary: Plane,
    ids: readonly string[],
    record: VolumeRecord,
  ) {
    this.volume = volume;
    this.#start = start;
    this.primary = primary;
    this.#ids = ids;
    this.#record = record;
  }

  static async start(directory: string, size: number): Promise<Pair> {
    const volume = benchVolume({
      transport: "unix",
      directory,
      size,
      io: "buffered",
      nodes: NODES,
    });
    const start = planeStarter(volume, undefined);
    const how = { force: false, keepData: false };
    const ids = NODES.map((node) => createReplica(volume, node, how).replicaId);
    const primary = start("a");
    const report = await primary.until((said) => said.report);
    const record = { generation: report.generation, upToDate: [ids[0]!] };
    const order = { type: "promote", epoch: 1, version: 1, lineage: "bench", record } as const;
    primary.tell({ order, lease: 1 });
    await primary.until((said) => said.ask?.type === "promoted" ? true : undefined);
    return new Pair(volume, start, primary, ids, record);
  }

  /**
   * Starts the Secondary, waits until it is in sync, and returns the duration and size of the
   * resync.
   */
  async resync(): Promise<Round> {
    const { primary } = this;
    const from = primary.messageCount;
    this.#replica = this.#start("b");
    const peer = (want: string) =>
      primary.until(
        (said) => said.report?.peers[0]?.connection === want ? said : undefined,
        from,
        TIMEOUT_MS,
      );
    const began = await peer("SyncSource");
    const before = loopbackBytes();
    const ended = await peer("Connected");
    const wireBytes = loopbackBytes() - before;
    await primary.until((said) => said.ask?.type === "grow" ? true : undefined, from);
    this.#tell(this.#ids);
    const bytes = began.report!.peers[0]!.resync!.totalBytes;
    return { seconds: (ended.at - began.at) / 1000, wireBytes, bytes };
  }

  /** Stops the Secondary and removes it from the in-sync set. */
  async part(): Promise<void> {
    await this.#replica?.stop();
    this.#replica = null;
    this.#tell([this.#ids[0]!]);
  }

  /** Recreates the Secondary's replica, so that it needs a full resync. */
  renew(): void {
    const { replicaId } = createReplica(this.volume, "b", { force: true, keepData: false });
    this.#ids = [this.#ids[0]!, replicaId];
  }

  async stop(): Promise<void> {
    await this.#replica?.stop();
    await this.primary.stop();
  }

  #tell(upToDate: readonly string[]): void {
    const record = { ...this.#record, upToDate };
    const version = ++this.#version;
    this.primary.tell({ order: { type: "record", epoch: 1, version, mine: true, record } });
  }
}

/** Writes through the export. */
async function write(uri: string, ...how: readonly string[]): Promise<void> {
  const fixed = ["--name=fill", "--ioengine=nbd", `--uri=${uri}`, "--output-format=json"];
  await output("fio", [...fixed, ...how]);
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

async function scattered(directory: string, { size, rounds }: Settings): Promise<string[][]> {
  const pair = await Pair.start(directory, size);
  const bytes = Math.floor(size / 100 / 4096) * 4096;
  const uri = exportUri(pair.volume);
  const [source] = pair.volume.replicas;
  const [target, blocks, log] = [`${directory}/copy`, `${directory}/blocks`, `${directory}/log`];
  try {
    const copier = await compileBeside("scattered_copy", directory);
    Deno.writeFileSync(target, new Uint8Array());
    Deno.truncateSync(target, size);
    await dd("/dev/urandom", `${directory}/piece`, bytes);
    await ddOverTcp(`${directory}/piece`, `${directory}/pieces`);
    const ours: Round[] = [];
    const plain: number[] = [];
    const contiguous: number[] = [];
    // Every round writes new content to the same blocks. The first round is not counted, because it
    // has to allocate them, unlike on a disk that has been in use.
    for (let round = 0; round <= rounds; round++) {
      await write(
        uri,
        "--rw=randwrite",
        "--bs=4k",
        `--size=${size}`,
        `--io_size=${bytes}`,
        "--iodepth=32",
        "--randseed=1",
        `--buffer_pattern=${1000 + round}`,
        `--write_iolog=${log}`,
      );
      Deno.writeFileSync(blocks, new Uint8Array(writtenBlocks(Deno.readTextFileSync(log)).buffer));
      await output("sync", []);
      await sleep(CLIENTS_GONE);
      const found = await pair.resync();
      await pair.part();
      await output("sync", []);
      const copied = Number(await output(copier, [source!.disk, target, blocks]));
      const inOnePiece = await ddOverTcp(`${directory}/piece`, `${directory}/pieces`);
      if (round === 0) continue;
      ours.push(found);
      plain.push(copied);
      contiguous.push(inOnePiece);
      printError(
        `scattered: round ${round} of ${rounds}, ${found.seconds.toFixed(3)} s, ` +
          `copier ${copied.toFixed(3)} s, dd ${inOnePiece.toFixed(3)} s`,
      );
    }
    const wire = median(ours.map(({ wireBytes, bytes }) => wireBytes / bytes));
    const mine = median(ours.map(({ seconds }) => seconds));
    const [same, piece] = [median(plain), median(contiguous)];
    const dirty = `${(median(ours.map(({ bytes }) => bytes)) / MIB).toFixed(1)} MiB`;
    return [[
      `1 % of ${size / MIB} MiB`,
      dirty,
      `${mine.toFixed(3)} s`,
      `plain copier of the same blocks ${same.toFixed(3)} s`,
      `${(mine / same).toFixed(2)} × its time (goal 1.25)`,
      `${wire.toFixed(3)} × the dirty bytes (goal 1.1)`,
    ], [
      "",
      dirty,
      "",
      `dd over TCP, in one piece ${piece.toFixed(3)} s`,
      `${(mine / piece).toFixed(2)} × its time`,
      "",
    ]];
  } finally {
    await pair.stop();
  }
}

async function full(directory: string, { fullSize: size, rounds }: Settings): Promise<string[][]> {
  const pair = await Pair.start(directory, size);
  const [source] = pair.volume.replicas;
  const copy = `${directory}/copy`;
  try {
    await write(exportUri(pair.volume), "--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers");
    const ours: Round[] = [];
    const disk: number[] = [];
    const copied: number[] = [];
    for (let round = 0; round < rounds; round++) {
      await output("sync", []);
      pair.renew();
      ours.push(await pair.resync());
      await pair.part();
      disk.push(await timed(() => dd("/dev/zero", copy, size)));
      const port = freePort();
      const args = [
        "-f",
        "raw",
        "-r",
        "-t",
        "-e",
        "4",
        "-b",
        "127.0.0.1",
        "-p",
        String(port),
        source!.disk,
      ];
      const server = new Server("qemu-nbd", args);
      await server.listening({ port });
      copied.push(
        await timed(() => output("nbdcopy", ["--flush", `nbd://127.0.0.1:${port}`, copy])),
      );
      await server.stop();
      printError(`full: round ${round + 1} of ${rounds}`);
    }
    const rate = (seconds: number) => size / MIB / seconds;
    const mine = rate(median(ours.map(({ seconds }) => seconds)));
    const [toDisk, nbdcopy] = [rate(median(disk)), rate(median(copied))];
    return [[
      `all of ${size / MIB} MiB`,
      `${size / MIB} MiB`,
      `${mine.toFixed(0)} MiB/s`,
      `dd to disk ${toDisk.toFixed(0)} MiB/s, nbdcopy ${nbdcopy.toFixed(0)} MiB/s`,
      `${(100 * mine / Math.min(toDisk, nbdcopy)).toFixed(0)} % of the slower (goal 80 %)`,
      `${(median(ours.map(({ wireBytes }) => wireBytes)) / size).toFixed(3)} × the bytes`,
    ]];
  } finally {
    await pair.stop();
  }
}

async function main(how: Settings): Promise<number> {
  const missing = ["fio", "nbdcopy", "qemu-nbd", "perl", "dd", "cc"].filter((tool) =>
    !installed(tool)
  );
  if (missing.length > 0) {
    printError(
      `nothing can be measured without ${
        missing.join(", ")
      }: apt install fio libnbd-bin qemu-utils perl gcc libc6-dev`,
    );
    return 1;
  }
  const rows: string[][] = [];
  for (const [part, wanted] of [[scattered, how.size], [full, how.fullSize]] as const) {
    if (wanted === 0) continue;
    const directory = Deno.makeTempDirSync({ dir: how.directory, prefix: "bascule-bench-" });
    try {
      rows.push(...await part(directory, how));
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  }
  const header = ["RESYNC", "BYTES", "OURS", "BESIDE", "TIME OR RATE", "ON THE WIRE"];
  for (const line of formatTable(header, rows)) printLine(line);
  return 0;
}

const USAGE =
  "deno task bench resync [--rounds N] [--size MIB] [--full-size MIB] [--directory DIR]";

Deno.exit(await runWith(settings, USAGE, main));
