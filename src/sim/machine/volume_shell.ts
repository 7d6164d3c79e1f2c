/**
 * The main thread's side of a simulated volume. As in the daemon, orders go through a pipe, reports
 * and answers return as messages, and the lease is passed in shared memory.
 */
import type { GroupRecord, VolumeRecord } from "../../protocol/messages.ts";
import type { VolumeConfig } from "../../config/types.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { foreignReplicaError } from "../../volume/history/replica_identity.ts";
import type { ReplicaCommand, VolumeMessage, VolumeReport } from "../../volume/types.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import type { Disk } from "../hardware/disk.ts";
import { DataPlane } from "./data_plane.ts";
import type { Core } from "./host.ts";
import type { MainThread, PlaneHost } from "./plane_host.ts";
import type { Roster } from "../../protocol/shared.ts";

/** The maximum delay of a message between threads, in milliseconds. */
const BETWEEN_THREADS = 0.5;

/** The agent that a volume belongs to. */
export interface VolumeAgent extends Core {
  readonly machine: PlaneHost;
}

/** The main thread's side of one simulated volume. */
export class VolumeShell implements MainThread {
  readonly agent: VolumeAgent;
  readonly config: VolumeConfig;
  readonly #disk: Disk;
  plane: DataPlane | null = null;
  /** Models the shared memory from which the volume's thread reads the lease. */
  leaseCell = { epoch: 0, until: 0 };
  #report: VolumeReport | null = null;
  #promotion: { resolve(): void; reject(reason: string): void } | null = null;
  #demotion: ((clean: boolean) => void) | null = null;
  #closed: (() => void) | null = null;
  /** The newest group record, which is delivered when the volume opens. */
  #record: ReplicaCommand | null = null;
  #ordersUntil = 0;
  #messagesUntil = 0;

  constructor(agent: VolumeAgent, config: VolumeConfig, disk: Disk) {
    this.agent = agent;
    this.config = config;
    this.#disk = disk;
  }

  /** Starts the volume's thread, sometimes with a delay that models a slow disk. */
  open(): void {
    const { machine, state } = this.agent;
    const { options: { seed, deadtime, lateDisks } } = machine.world;
    const run = `${machine.name} ${state.self.incarnation} opens ${this.config.name}`;
    const random = SeededRandom.named(seed, run);
    const wait = random.is(lateDisks) ? random.between(0, deadtime) : 0;
    this.#ordersUntil = machine.world.now + wait;
    this.#later("orders", () => {
      const plane = new DataPlane(this, machine, this.#disk);
      machine.onWorker(() => {
        if (this.#closed !== null) return;
        const found = newestSuperblock(this.#disk.metadata).superblock!;
        const peers = this.config.replicas.map(({ node }) => node);
        // A disk that belongs to another replica stays unopened until an administrator fixes it.
        if (
          foreignReplicaError(found, { name: this.config.name, node: machine.name, peers }) !== null
        ) {
          return;
        }
        plane.open();
        this.plane = plane;
        const record = this.#record;
        if (record !== null) plane.turn(() => plane.order(record));
      });
    });
  }

  /** Sends a command to the volume's thread. */
  order(order: ReplicaCommand): void {
    if (order.type === "record") this.#record = order;
    if (order.type === "leaveGroup") this.#record = null;
    this.#later("orders", () => this.plane?.turn(() => this.plane!.order(order)));
  }

  /** Tells a shared volume whom to admit. */
  roster(roster: Roster): void {
    this.#later(
      "orders",
      () => this.plane?.turn(() => this.plane!.attachments!.admission.roster(roster)),
    );
  }

  /** Publishes the group's lease to the volume's thread. */
  lease(epoch: number, until: number): void {
    const rounded = until === Infinity ? until : Math.floor(until * 1000) / 1000;
    this.leaseCell = { epoch, until: rounded };
    this.#later("orders", () => this.plane?.turn(() => {}));
  }

  /**
   * Promotes the replica to Primary. Calls `resolve` or `reject`, unless another command supersedes
   * the promotion.
   */
  promote(
    { epoch, version, bare }: GroupRecord,
    lineage: string | null,
    record: VolumeRecord,
    resolve: () => void,
    reject: (reason: string) => void,
  ): void {
    if (this.plane === null) return reject(`volume ${this.config.name}: it is not open yet`);
    this.#promotion = { resolve, reject };
    const shared = this.config.shared !== undefined && !bare;
    this.order({ type: "promote", epoch, version, lineage, record, shared });
  }

  /** Makes the replica Secondary. */
  demote(forced: boolean, done: (clean: boolean) => void): void {
    if (this.plane === null) return done(false);
    this.#demotion = done;
    this.order({ type: "demote", forced });
  }

  /** Returns why the volume fails its health check, or null if it is healthy. */
  healthProblem(): string | null {
    if (this.#report?.role !== "Primary") return "it is not Primary";
    const { disk, throughPeer } = this.#report;
    return disk === "Diskless" && !throughPeer ? "its disk failed" : null;
  }

  /** Closes the volume cleanly, or abandons it after a timeout. */
  close(ended: () => void): void {
    this.#closed = ended;
    const { machine } = this.agent;
    if (this.plane === null) return ended();
    this.order({ type: "close" });
    machine.world.schedule.after(8000 / machine.rate, () => {
      this.plane?.end(false);
      ended();
    });
  }

  /** Called when the agent is killed or, if `power` is true, its machine loses power. */
  crashed(power: boolean): void {
    this.plane?.end(power);
  }

  post(action: () => void): void {
    this.#later("messages", () => this.agent.machine.onMain(action));
  }

  reported(report: VolumeReport): void {
    const { world, name } = this.agent.machine;
    world.replicas.reported(name, report);
    this.post(() => {
      this.#report = report;
      this.agent.dispatch({ type: "replica", volume: this.config.name, report });
    });
  }

  asked(ask: VolumeMessage): void {
    switch (ask.type) {
      case "promoted":
        this.#promotion?.resolve();
        this.#promotion = null;
        return;
      case "promoteFailed":
        this.#promotion?.reject(`volume ${this.config.name}: ${ask.reason}`);
        this.#promotion = null;
        return;
      case "demoted":
        this.#demotion?.(ask.clean);
        this.#demotion = null;
        return;
      case "closed":
        this.#closed?.();
        return;
      case "operated":
      case "snapshotWanted":
        return;
      default:
        this.agent.dispatch({ ...ask, volume: this.config.name });
    }
  }

  /**
   * Runs an action after the delay of a message between threads. Messages in one direction stay in
   * order.
   */
  #later(way: "orders" | "messages", action: () => void): void {
    const { machine } = this.agent;
    const { schedule, random, now } = machine.world;
    const at = Math.max(
      now + random.between(0, BETWEEN_THREADS),
      way === "orders" ? this.#ordersUntil : this.#messagesUntil,
    );
    if (way === "orders") this.#ordersUntil = at;
    else this.#messagesUntil = at;
    schedule.after(at - now, () => {
      if (machine.agent === this.agent) action();
    });
  }
}
