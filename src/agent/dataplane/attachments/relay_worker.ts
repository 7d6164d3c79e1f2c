/** The Worker of a relay, as the main thread sees it. */
import { Thread } from "../control/thread.ts";
import type { RelayInit, RelayMessage, RelayWorkerOrder } from "./messages.ts";
import { IoStats } from "../memory/io_stats.ts";
import { LeaseCell } from "../control/lease_cell.ts";
import { OrderPipe } from "../control/order_pipe.ts";
import type { ClusterConfig, VolumeConfig } from "../../../config/types.ts";
import { closeQuietly } from "../../../os/libc.ts";
import { attachmentSettings } from "../../../attachment/types.ts";
import { exportInit } from "../control/handle.ts";
import type { PassedClient } from "../control/messages.ts";
import { boottimeMs } from "../../../os/clock.ts";

/** Starts the Worker and carries orders to it. Nothing is heard after `ended` or `fatal`. */
export class RelayWorker {
  readonly stats = new IoStats();
  readonly #lease = new LeaseCell();
  readonly #pipe: OrderPipe<RelayWorkerOrder>;
  readonly #ended = Promise.withResolvers<void>();
  #isOver = false;

  constructor(
    cluster: ClusterConfig,
    volume: VolumeConfig,
    node: string,
    hear: (message: RelayMessage) => void,
  ) {
    const thread = new Thread<RelayInit, RelayMessage>(`attachment ${volume.name}`);
    thread.onMessage = (message) => {
      if (this.#isOver) return;
      if (message.type === "ended" || message.type === "fatal") {
        this.lease(0, 0);
        this.#isOver = true;
        for (const { orders } of thread.end()) closeQuietly(orders);
        this.#pipe.close();
        this.#ended.resolve();
      }
      hear(message);
    };
    this.#pipe = new OrderPipe((reason) => thread.onMessage({ type: "fatal", reason }));
    thread.post({
      type: "relay",
      settings: attachmentSettings(cluster, volume, node),
      cluster: cluster.name,
      encrypt: volume.encrypt === true,
      authenticate: volume.authenticate === true,
      export: exportInit(volume, false),
      device: volume.device !== undefined,
      size: volume.size,
      orders: this.#pipe.workerEnd,
      lease: this.#lease.buffer,
      stats: this.stats.buffer,
    });
  }

  /** Orders are carried out in sequence. */
  send(order: RelayWorkerOrder): void {
    this.#pipe.send(order);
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
