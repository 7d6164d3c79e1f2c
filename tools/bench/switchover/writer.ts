/**
 * The client of `bench switchover`. It writes to an export until its standard input ends, and
 * reconnects after every error. For each byte of input, it prints the longest time between two
 * acknowledgements since the previous byte, and when that pause ended.
 *
 * Arguments: HOST PORT durable|cached
 *
 * @module
 */
import { printLine } from "../../../src/cli/base/output.ts";
import { NbdConnection, NbdConnectionError } from "../../../src/nbd_client/nbd_connection.ts";
import { firstConnection } from "../../../src/demo/first_connection.ts";
import { sleep } from "../../../src/os/process/timers.ts";

const BLOCK = crypto.getRandomValues(new Uint8Array(64 * 1024));
/** 100 MiB/s. A fixed rate leaves the same amount of unflushed data to each executable. */
const BLOCKS_PER_MS = 1.6;

const [hostname = "", port, workload] = Deno.args;
let [acknowledgedAt, longest, endedAt, next] = [performance.now(), 0, 0, 0];

function measurePause(now: number): void {
  if (now - acknowledgedAt > longest) [longest, endedAt] = [now - acknowledgedAt, Date.now()];
}

async function write(volume: NbdConnection): Promise<never> {
  const began = performance.now();
  for (let count = 0;; count++) {
    const offset = next++ * BLOCK.length % volume.info.size;
    await volume.write(offset, BLOCK, { fua: workload === "durable" });
    const now = performance.now();
    measurePause(now);
    acknowledgedAt = now;
    if (count > (now - began) * BLOCKS_PER_MS) await sleep(1);
  }
}

async function keepWriting(): Promise<never> {
  for (;;) {
    try {
      const conn = await firstConnection([hostname], Number(port));
      await write(await NbdConnection.over(conn, "data"));
    } catch (error) {
      if (!(error instanceof NbdConnectionError)) throw error;
    }
  }
}

void keepWriting();
while (await Deno.stdin.read(new Uint8Array(1)) !== null) {
  measurePause(performance.now());
  printLine(JSON.stringify({ ms: Math.round(longest), endedAt }));
  longest = 0;
}
Deno.exit();
