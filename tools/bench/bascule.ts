/**
 * Sets up bascule for a benchmark, with either one data plane or two that replicate over loopback
 * TCP.
 */
import { existsSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { createReplica } from "../../src/disk/volume_create.ts";
import { DEFAULT_RESYNC } from "../../src/config/sections/resync.ts";
import type { Config, VolumeConfig } from "../../src/config/types.ts";
import type { EngineName } from "../../src/os/io/engine.ts";
import type { VolumeMessage, VolumeReport } from "../../src/volume/types.ts";
import { freePort, type Running, Server } from "./processes.ts";
import type { ServeOptions, ServeOrder } from "./serve.ts";

/** A message from a data plane process. */
export interface PlaneMessage {
  readonly ready?: { readonly engine: string; readonly reason: string };
  readonly report?: VolumeReport;
  readonly ask?: VolumeMessage;
  readonly fatal?: string;
  /** The value of `performance.now()` when the message was received. */
  readonly at: number;
}

/** A data plane process, and the messages that it has sent. */
export class Plane {
  readonly server: Server;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #messages: PlaneMessage[] = [];
  readonly #hearing: Promise<void>;
  #heard: () => void = () => {};

  constructor(options: ServeOptions) {
    const module = new URL("./serve.ts", import.meta.url).href;
    const args = ["run", "-A", "--quiet", "--no-check", module];
    this.server = new Server(Deno.execPath(), args, { talk: true });
    this.#input = this.server.child.stdin.getWriter();
    this.#hearing = this.#hear();
    this.#send(options);
  }

  /** Sends a command to the process. */
  tell(order: ServeOrder): void {
    this.#send(order);
  }

  /** The number of messages so far, which can be passed to `until` as `from`. */
  get messageCount(): number {
    return this.#messages.length;
  }

  /** Waits for the first message, from index `from` on, for which `find` returns a value. */
  async until<T>(
    find: (message: PlaneMessage) => T | undefined,
    from = 0,
    timeoutMs = 30_000,
  ): Promise<T> {
    const deadline = performance.now() + timeoutMs;
    while (performance.now() < deadline) {
      for (const message of this.#messages.slice(from)) {
        if (message.fatal !== undefined) throw new Error(message.fatal);
        const found = find(message);
        if (found !== undefined) return found;
      }
      await new Promise<void>((resolve) => {
        this.#heard = resolve;
        setTimeout(resolve, 50);
      });
    }
    throw new Error(`the data plane says ${JSON.stringify(this.#messages.at(-1))}`);
  }

  /** Stops the process cleanly. */
  async stop(): Promise<void> {
    await this.#input.close();
    await this.server.child.status;
    await this.#hearing;
    await this.server.stop();
  }

  #send(what: unknown): void {
    this.#input.write(new TextEncoder().encode(`${JSON.stringify(what)}\n`)).catch(() => {});
  }

  async #hear(): Promise<void> {
    let rest = "";
    for await (const piece of this.server.child.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + piece).split("\n");
      rest = lines.pop()!;
      const at = performance.now();
      for (const line of lines) this.#messages.push({ ...JSON.parse(line) as PlaneMessage, at });
      this.#heard();
    }
  }
}

/** The settings of the benchmarked volume and its data planes. */
export interface PlaneOptions {
  readonly hasMetaDisk?: boolean;
  readonly directory: string;
  readonly size: number;
  readonly io: "direct" | "buffered";
  readonly transport: "unix" | "tcp";
  readonly engine?: EngineName;
  readonly nodes: readonly string[];
  /** Default `auto`. */
  readonly alExtents?: number;
  /** Without it, each version of bascule uses its own default. */
  readonly encrypt?: boolean;
  readonly authenticate?: boolean;
  /** Runs the volume in the kind of thread that many volumes share. */
  readonly sharesThread?: boolean;
  /** The directory of another source tree, whose data planes are run instead. */
  readonly tree?: string;
}

/** The command-line options that add variants of bascule to a benchmark. */
export const VARIANT_OPTIONS = {
  against: { type: "string", multiple: true },
  shared: { type: "boolean" },
} as const;

/** A variant of bascule that is measured beside the ordinary one. */
export type Variant = readonly [name: string, options: Pick<PlaneOptions, "sharesThread" | "tree">];

/** Returns the variants that {@linkcode VARIANT_OPTIONS} select. Throws a TypeError for a wrong tree. */
export function variantsOf(
  { against = [], shared }: { against?: string[]; shared?: boolean },
): Variant[] {
  const trees = against.map((tree): Variant => {
    if (existsSync(moduleIn(tree))) return [tree, { tree }];
    throw new TypeError(`--against ${tree} is not a source tree of bascule`);
  });
  return shared ? [...trees, ["shared thread", { sharesThread: true }]] : trees;
}

function moduleIn(tree: string): URL {
  return pathToFileURL(`${tree}/tools/bench/bascule.ts`);
}

/** The volume that is measured. */
export function benchVolume(options: PlaneOptions): VolumeConfig {
  const { directory, size, io, nodes, transport } = options;
  const path = `${directory}/bascule.sock`;
  const port = transport === "tcp" ? freePort() : 0;
  return {
    name: "bench",
    size,
    protocol: "C",
    export: port === 0 ? { address: `unix:${path}`, path } : {
      address: `tcp://127.0.0.1:${port}`,
      path: "",
      tcp: { host: "127.0.0.1", port, tls: null, allow: [] },
    },
    afterPowerLoss: "wait",
    soleBoot: false,
    io,
    freezeLimit: 60_000,
    timeout: 10_000,
    onIoError: "detach",
    alExtents: options.alExtents ?? "auto",
    ...(options.encrypt !== undefined && { encrypt: options.encrypt }),
    authenticate: options.authenticate === true,
    resync: DEFAULT_RESYNC,
    verify: { every: null, repair: false },
    afterSplitBrain: "disconnect",
    replicas: nodes.map((node) => ({
      node,
      disk: `${directory}/${node}.img`,
      metaDisk: options.hasMetaDisk ? `${directory}/${node}.meta` : "internal",
      host: "127.0.0.1",
      port: freePort(),
    })),
  };
}

/** Returns a function that starts the volume's data plane for one node. */
export function planeStarter(
  volume: VolumeConfig,
  engine: EngineName | undefined,
  sharesThread = false,
): (node: string) => Plane {
  const key = crypto.getRandomValues(new Uint8Array(32)).toHex();
  const chosen = engine === undefined ? {} : { engine };
  return (node) => {
    const state = `${volume.replicas.find((replica) => replica.node === node)!.disk}-state`;
    Deno.mkdirSync(state, { recursive: true });
    // The cast is safe because data planes read no other part of the configuration.
    const config = { cluster: { name: "bench" }, paths: { state, runtime: state } } as Config;
    return new Plane({ config, volume, node, key, bootId: "bench", sharesThread, ...chosen });
  };
}

/** Returns the NBD URI of the volume's export. */
export function exportUri({ name, export: { path, tcp } }: VolumeConfig): string {
  return tcp ? `nbd://${tcp.host}:${tcp.port}/${name}` : `nbd+unix:///${name}?socket=${path}`;
}

/** Starts a data plane for each node, and promotes the first with all replicas in sync. */
export async function startPlanes(
  { tree, ...options }: PlaneOptions,
): Promise<Running & { pids: number[] }> {
  if (tree !== undefined) return (await import(moduleIn(tree).href)).startPlanes(options);
  const { io, engine, nodes } = options;
  const volume = benchVolume(options);
  const start = planeStarter(volume, engine, options.sharesThread);
  const planes: Plane[] = [];
  const ids: string[] = [];
  try {
    for (const node of nodes) {
      const how = { force: false, keepData: false };
      ids.push(createReplica(volume, node, how).replicaId);
      planes.push(start(node));
    }
    const [primary] = planes as [Plane];
    const reports = await Promise.all(
      planes.map((plane) => plane.until((message) => message.report)),
    );
    const record = { generation: reports[0]!.generation, upToDate: ids };
    const order = { type: "promote", epoch: 1, version: 1, lineage: "bench", record } as const;
    primary.tell({ order, lease: 1 });
    await primary.until((message) => message.ask?.type === "promoted" ? true : undefined);
    if (nodes.length > 1) {
      await primary.until((message) =>
        message.report?.peers[0]?.connection === "Connected" ? true : undefined
      );
    }
    const { engine: chosen } = await primary.until((message) => message.ready);
    return {
      uri: exportUri(volume),
      detail: `${chosen}, ${io} I/O`,
      servers: planes.map((plane) => plane.server),
      pids: planes.map((plane) => plane.server.child.pid),
      stop: async () => {
        for (const plane of planes) await plane.stop();
      },
    };
  } catch (error) {
    for (const plane of planes) await plane.stop();
    throw error;
  }
}
