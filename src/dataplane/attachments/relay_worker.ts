/** The Worker of a relay, as the main thread sees it. */
import { Thread } from "../control/thread.ts";
import type { RelayInit, RelayMessage, RelayWorkerCommand } from "./messages.ts";
import { IoStats } from "../memory/io_stats.ts";
import { LeaseCell } from "../control/lease_cell.ts";
import { CommandPipe } from "../control/command_pipe.ts";
import type { ClusterConfig, VolumeConfig } from "../../config/types.ts";
import { closeQuietly } from "../../os/libc.ts";
import { attachmentSettings } from "../../attachment/types.ts";
import { exportInit } from "../control/handle.ts";
import type { PassedClient } from "../control/messages.ts";
import { boottimeMs } from "../../os/clock.ts";
import { every } from "../../os/process/periodic.ts";
import { StallTimer } from "../../volume/stall_timer.ts";

/** The interval between two checks of the Worker, in milliseconds. An idle one wakes as often. */
const CHECK_INTERVAL = 1000;
/** A busy machine may need this many additional milliseconds to load the Worker. */
const LOADING_TIME = 30_000;

/** The settings of the volume that a running relay can change. */
function tuningOf(volume: VolumeConfig) {
  return {
    encrypt: volume.encrypt,
    authenticate: volume.authenticate === true,
    export: exportInit(volume, false),
    device: volume.device !== undefined,
  };
}

/** Starts the Worker and sends commands to it. No message is delivered after `ended` or `fatal`. */
export class RelayWorker {
  readonly stats = new IoStats();
  readonly #lease = new LeaseCell();
  readonly #pipe: CommandPipe<RelayWorkerCommand>;
  readonly #ended = Promise.withResolvers<void>();
  #isOver = false;
  #attachTimeout: number;

  constructor(
    cluster: ClusterConfig,
    volume: VolumeConfig,
    node: string,
    localReads: RelayInit["localReads"],
    hear: (message: RelayMessage) => void,
  ) {
    const thread = new Thread<RelayInit, RelayMessage>(`attachment ${volume.name}`);
    const settings = attachmentSettings(cluster, volume, node);
    const fail = (reason: string) => thread.onMessage({ type: "fatal", reason, cause: "unknown" });
    this.#attachTimeout = settings.attachTimeout;
    const stopWatching = this.#watch(fail);
    thread.onMessage = (message) => {
      if (this.#isOver) return;
      if (message.type === "ended" || message.type === "fatal") {
        stopWatching();
        this.lease(0, 0);
        this.#isOver = true;
        for (const { orders } of thread.end()) closeQuietly(orders);
        this.#pipe.close();
        this.#ended.resolve();
      }
      hear(message);
    };
    this.#pipe = new CommandPipe(fail);
    thread.post({
      type: "relay",
      settings,
      cluster: cluster.name,
      ...tuningOf(volume),
      size: volume.size,
      orders: this.#pipe.workerEnd,
      lease: this.#lease.buffer,
      stats: this.stats.buffer,
      localReads,
    });
  }

  /**
   * Calls `hangs` if the Worker stops running. Otherwise the main thread would keep renewing the
   * lease of the hung relay, and all instances would wait for it.
   */
  #watch(hangs: (reason: string) => void): () => void {
    const silence = new StallTimer(CHECK_INTERVAL);
    return every(CHECK_INTERVAL, () => {
      const { iterations: signs } = this.stats;
      const silentFor = silence.sample(boottimeMs(), true, signs);
      if (silentFor < this.#attachTimeout + (signs === 0 ? LOADING_TIME : 0)) return;
      hangs(`the I/O thread has not responded for ${Math.round(silentFor / 1000)} s`);
    });
  }

  /** Sends a command to the Worker, which executes commands in order. */
  send(order: RelayWorkerCommand): void {
    this.#pipe.send(order);
  }

  /** Applies the settings of a new configuration. */
  tune(cluster: ClusterConfig, volume: VolumeConfig, node: string): void {
    const settings = attachmentSettings(cluster, volume, node);
    this.#attachTimeout = settings.attachTimeout;
    this.send({ type: "tune", settings, ...tuningOf(volume) });
  }

  /** Hands over the connection of the kernel's device. */
  adopt(client: PassedClient): void {
    if (this.#isOver) closeQuietly(client.fd);
    else this.send({ type: "client", client });
  }

  /** Sets the lease of the group that uses the volume, in milliseconds of CLOCK_BOOTTIME. */
  lease(epoch: number, until: number): void {
    if (this.#lease.write(epoch, until, boottimeMs())) this.send({ type: "wake" });
  }

  /** Resolves when the Worker has ended. It never waits for a disk. */
  close(): Promise<void> {
    this.send({ type: "end" });
    return this.#ended.promise;
  }
}
