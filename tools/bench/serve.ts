/**
 * Runs one data plane in a separate process for measurement. The process reads commands as JSON
 * lines on standard input, and writes the messages of its Worker to standard output.
 *
 * @module
 */
import { VolumeWorker, type VolumeWorkerOptions } from "../../src/dataplane/control/handle.ts";
import { SharedThreads } from "../../src/dataplane/control/shared_threads.ts";
import type { ReplicaCommand } from "../../src/volume/types.ts";

/** The first line of input, which holds the data plane's options. `key` is in hex. */
export type ServeOptions = Omit<VolumeWorkerOptions, "keys" | "moduleUrl" | "threads"> & {
  readonly key: string;
  readonly sharesThread: boolean;
};

/** The format of all further lines of input. */
export interface ServeOrder {
  readonly order?: ReplicaCommand;
  /** Grants an unlimited lease in this epoch. */
  readonly lease?: number;
}

async function* lines(stream: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  let rest = "";
  for await (const piece of stream.pipeThrough(new TextDecoderStream())) {
    const parts = (rest + piece).split("\n");
    rest = parts.pop()!;
    yield* parts;
  }
}

function say(what: unknown): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${JSON.stringify(what)}\n`));
}

async function serve(): Promise<void> {
  let worker: VolumeWorker | null = null;
  let threads: SharedThreads | undefined;
  const moduleUrl = new URL("../../main.ts", import.meta.url).href;
  for await (const line of lines(Deno.stdin.readable)) {
    if (worker === null) {
      const { key, sharesThread, ...options } = JSON.parse(line) as ServeOptions;
      if (sharesThread) threads = new SharedThreads([options.volume.name], 1, moduleUrl);
      worker = VolumeWorker.start({
        ...options,
        keys: { active: 1, keys: new Map([[1, Uint8Array.fromHex(key)]]) },
        moduleUrl,
        threads,
      });
      worker.onReady = (ready) => say({ ready });
      worker.onReport = (report) => say({ report });
      worker.onAsk = (ask) => say({ ask });
      worker.onFatal = (fatal) => say({ fatal });
      continue;
    }
    const { order, lease } = JSON.parse(line) as ServeOrder;
    if (order !== undefined) worker.sendCommand(order);
    if (lease !== undefined) worker.lease(lease, Infinity);
  }
  await worker?.close();
  threads?.close();
}

await serve();
