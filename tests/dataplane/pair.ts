/**
 * Two replicas with real Workers that replicate over loopback, with a minimal substitute for the
 * cluster.
 */
import assert from "node:assert/strict";
import type { SharedThreads } from "../../src/dataplane/control/shared_threads.ts";
import type { ExportConfig, ReplicationProtocol } from "../../src/config/types.ts";
import type { EngineName } from "../../src/os/io/engine.ts";
import type { VolumeMessage } from "../../src/volume/types.ts";
import { MIB, randomHex, Replica, Rig, VOLUME_WORKER } from "./fixtures.ts";
import { freePort } from "../ports.ts";

export interface PairOptions {
  readonly engine?: EngineName;
  readonly threads?: SharedThreads;
  readonly moduleUrl?: string;
  readonly protocol?: ReplicationProtocol;
  readonly size?: number;
  readonly timeout?: number;
  readonly io?: "direct" | "buffered";
  readonly freezeLimit?: number;
  readonly diskTimeout?: number;
  /** An export for both replicas. By default, each has its own Unix socket. */
  readonly export?: ExportConfig;
  /** The port of a proxy through which replica a connects to replica b. */
  readonly through?: number;
  readonly encrypt?: boolean;
  readonly authenticate?: boolean;
  /** Fallback ports through which replica a may connect to replica b, in order of preference. */
  readonly throughMore?: readonly number[];
  /** The replication port of replica b. The default is any free port. */
  readonly portB?: number;
  /** An existing disk for replica a, formatted by `formatReplica`. The default is a new file. */
  readonly diskA?: string;
  /** Like `diskA`, for replica b. */
  readonly diskB?: string;
}

/**
 * Plays the cluster for two replicas: it keeps their record and changes it at the Primary's
 * request.
 */
export class Pair {
  readonly rig: Rig;
  readonly ports: { readonly a: number; readonly b: number };
  a!: Replica;
  b!: Replica;
  epoch = 0;
  version = 0;
  generation = "";
  upToDate: string[] = [];
  /** All messages that the replicas have sent to the cluster. */
  readonly asked: VolumeMessage[] = [];
  /** If false, the Primary's requests are recorded but not granted. */
  answering = true;
  #options: PairOptions;
  #primary: Replica | null = null;
  #shrinking: string | null = null;

  constructor(rig: Rig, options: PairOptions = {}) {
    this.rig = rig;
    this.#options = options;
    this.ports = { a: freePort(), b: options.portB ?? freePort() };
  }

  static async start(rig: Rig, options: PairOptions = {}): Promise<Pair> {
    const pair = new Pair(rig, options);
    pair.startA(options.diskA !== undefined);
    pair.startB(options.diskB !== undefined);
    await pair.reported();
    const ids = [pair.a, pair.b].map((replica) => replica.report.replicaId);
    assert.equal(pair.a.report.generation, pair.b.report.generation);
    pair.generation = pair.a.report.generation;
    pair.upToDate = ids;
    return pair;
  }

  /** Starts both replicas on their existing disks, with the record from an earlier process. */
  static async resume(
    rig: Rig,
    left: { epoch: number; version: number; generation: string; upToDate: string[] },
    options: PairOptions = {},
  ): Promise<Pair> {
    const pair = new Pair(rig, options);
    Object.assign(pair, left);
    pair.startA(true);
    pair.startB(true);
    await pair.reported();
    return pair;
  }

  startA(keepDisk: boolean): void {
    const port = this.#options.through ?? this.ports.b;
    const { throughMore: more } = this.#options;
    const peer = { node: "b", port, ...(more === undefined ? {} : { more }) };
    this.a = this.#start("a", this.ports.a, peer, keepDisk);
  }

  startB(keepDisk: boolean): void {
    this.b = this.#start("b", this.ports.b, { node: "a", port: this.ports.a }, keepDisk);
  }

  /** Waits for the first report of both replicas. */
  async reported(): Promise<void> {
    for (const replica of [this.a, this.b]) {
      await replica.until(
        "the first report",
        () => replica.fatal !== null || replica.reports.length > 0,
      );
      assert.equal(replica.fatal, null);
    }
  }

  /** Promotes a replica in a new epoch. */
  async promote(replica: Replica): Promise<void> {
    this.epoch++;
    this.version++;
    this.#primary = replica;
    const { epoch, version } = this;
    replica.worker.sendCommand({
      type: "promote",
      epoch,
      version,
      lineage: "lineage",
      record: this.record,
    });
    replica.worker.lease(epoch, Infinity);
    this.#spread();
    await replica.until(
      `promoted to epoch ${epoch}`,
      () => replica.asks.some((ask) => ask.type === "promoted" && ask.epoch === epoch),
    );
  }

  async demote(replica: Replica, forced: boolean): Promise<boolean> {
    const before = replica.asks.length;
    const answer = () => replica.asks.slice(before).find((ask) => ask.type === "demoted");
    replica.worker.sendCommand({ type: "demote", forced });
    await replica.until("demoted", () => answer() !== undefined);
    this.#primary = null;
    return (answer() as Extract<VolumeMessage, { type: "demoted" }>).clean;
  }

  get record(): { generation: string; upToDate: string[] } {
    return { generation: this.generation, upToDate: [...this.upToDate] };
  }

  async connected(): Promise<void> {
    const primary = this.#primary!;
    await primary.until("connected", () => primary.report.peers[0]?.connection === "Connected");
  }

  /** Asserts that both disks hold the same data. */
  assertSame(): void {
    const [a, b] = [this.a, this.b].map((replica) =>
      Deno.readFileSync(replica.disk).subarray(0, replica.size)
    ) as [Uint8Array, Uint8Array];
    if (equalBytes(a, b)) return;
    const at = a.findIndex((byte, index) => byte !== b[index]);
    throw new Error(
      `the replicas differ from byte ${at} on\n${this.a.describe()}\n${this.b.describe()}`,
    );
  }

  #start(
    node: string,
    port: number,
    peer: { node: string; port: number; more?: readonly number[] },
    keepDisk: boolean,
  ): Replica {
    const { engine, protocol, size, timeout, io, freezeLimit, diskTimeout } = this.#options;
    const disk = node === "a" ? this.#options.diskA : this.#options.diskB;
    const replica = this.rig.start({
      node,
      port,
      peers: [peer],
      moduleUrl: this.#options.moduleUrl ?? VOLUME_WORKER,
      size: size ?? 64 * MIB,
      timeout: timeout ?? 2000,
      keepDisk,
      ...(disk === undefined ? {} : { disk }),
      ...(engine === undefined ? {} : { engine }),
      ...(protocol === undefined ? {} : { protocol }),
      ...(io === undefined ? {} : { io }),
      ...(this.#options.encrypt !== undefined && { encrypt: this.#options.encrypt }),
      authenticate: this.#options.authenticate === true,
      ...(this.#options.threads && { threads: this.#options.threads }),
      ...(freezeLimit === undefined ? {} : { freezeLimit }),
      ...(diskTimeout === undefined ? {} : { diskTimeout }),
      ...(this.#options.export === undefined ? {} : { export: this.#options.export }),
    });
    replica.onAsk = (ask) => this.#ask(replica, ask);
    return replica;
  }

  #ask(from: Replica, ask: VolumeMessage): void {
    this.asked.push(ask);
    if (!this.answering || from !== this.#primary) return;
    if (ask.type === "shrink") {
      this.#shrinking = ask.replicaId;
      from.worker.sendCommand({ type: "mint", generation: randomHex() });
    } else if (ask.type === "minted") {
      this.generation = ask.generation;
      this.upToDate = this.upToDate.filter((id) => id !== this.#shrinking);
      this.version++;
      this.#spread();
    } else if (ask.type === "grow") {
      if (!this.upToDate.includes(ask.replicaId)) this.upToDate.push(ask.replicaId);
      this.version++;
      this.#spread();
    }
  }

  #spread(): void {
    for (const replica of [this.a, this.b]) {
      const mine = replica === this.#primary;
      const { epoch, version, record } = this;
      replica.worker.sendCommand({ type: "record", epoch, version, mine, record });
    }
  }
}

function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  const [left, right] = [a, b].map((bytes) =>
    new BigUint64Array(bytes.buffer, bytes.byteOffset, bytes.length / 8)
  ) as [BigUint64Array, BigUint64Array];
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) return false;
  return true;
}
