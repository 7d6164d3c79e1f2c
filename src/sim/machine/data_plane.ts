/**
 * The data plane of a simulated agent: the production volume on a simulated disk and simulated
 * connections, as the volume's Worker runs it. A payload is one number per block.
 */
import type { LogEvent } from "../../protocol/messages.ts";
import { StallTimer } from "../../volume/stall_timer.ts";
import {
  type ReplicaCommand,
  RequestKind,
  type VolumeIo,
  type VolumeMessage,
  type VolumeReport,
} from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import type { BlockSums } from "../../wire/block_frames.ts";
import type { ControlMessage } from "../../wire/link_frames.ts";
import { type DataHeader, NO_HEAD } from "../../wire/replication.ts";
import { tickPeriod } from "../ground/options.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { EXACT_SUMS, gatherValues, valueDigest, valueSums } from "../hardware/block_values.ts";
import type { Complete, Disk } from "../hardware/disk.ts";
import { type DataFrame, End, type Packet } from "../hardware/stream.ts";
import type { ClientRequest } from "./client_request.ts";
import type { Listener, MainThread, PlaneHost } from "./plane_host.ts";
import { Buffers } from "./buffers.ts";
import { AdmissionPlane } from "./admission_plane.ts";
import { openWithStore } from "./store_plane.ts";
import { sealStoreOf } from "./seal_plane.ts";
import { volumeInit } from "./volume_init.ts";

const BLOCK = 4096;
/** The value that a failed read leaves in its buffer. No write has this value. */
const NOTHING_READ = -2;

/** The data plane of one simulated agent. */
export class DataPlane implements VolumeIo, Listener {
  readonly machine: PlaneHost;
  readonly seals: VolumeIo["seals"];
  readonly #shell: MainThread;
  readonly #disk: Disk;
  #volume!: Volume;
  #over = false;
  #lease = { epoch: -1, until: 0 };
  /** True while the export accepts requests. */
  serving = false;
  #end: End | null = null;
  #dialing = 0;
  readonly #buffers = new Buffers();
  /** Present if the volume is shared. */
  readonly attachments: AdmissionPlane | undefined;
  readonly #requests = new Map<number, { request: ClientRequest; buffer: number }>();
  #nextRequest = 0;
  /** True once the volume has sent its first report. */
  #hasReported = false;
  /** The numbers of disk operations that have started and completed. */
  #begun = 0;
  #ended = 0;
  readonly #silence: StallTimer;
  readonly #late: SeededRandom;
  readonly #heldUp: DataFrame[] = [];

  constructor(shell: MainThread, machine: PlaneHost, disk: Disk) {
    this.#late = SeededRandom.named(machine.world.options.seed, `late frames ${machine.bootId}`);
    this.#shell = shell;
    this.machine = machine;
    this.#disk = disk;
    this.seals = sealStoreOf(this, machine);
    this.attachments = shell.config.shared && new AdmissionPlane(this, shell);
    this.#silence = new StallTimer(machine.world.options.deadtime / 10);
  }

  /** Opens the volume, on its thread. */
  open(): void {
    const init = volumeInit(this.#shell.config, this.machine, this.#disk);
    this.#volume = openWithStore(this, this.#buffers, init);
    this.#tickLater();
  }

  get volume(): string {
    return this.#shell.config.name;
  }

  get disk(): Disk {
    return this.#disk;
  }

  get state(): VolumeReport {
    return this.#volume.report();
  }

  /** The number of unanswered requests. */
  get waiting(): number {
    return this.#requests.size;
  }

  /** Runs an action on the volume's thread. */
  turn(action: () => void): void {
    this.machine.onWorker(() => {
      if (this.#over) return;
      this.#refresh();
      this.attachments?.admission.tick(this.machine.now);
      action();
      this.attachments?.admission.turn();
    });
  }

  /** Handles a command from the main thread. */
  order(order: ReplicaCommand): void {
    if (order.type === "demote" || order.type === "close") this.serving = false;
    if (order.type === "promote") this.machine.world.replicas.promoting(this);
    this.#volume.handleCommand(order);
  }

  /** Submits a client's request. It must be called on the volume's thread. */
  submit(request: ClientRequest): void {
    const id = this.#nextRequest++;
    const { kind, first, blocks, value, fua } = request;
    const flush = kind === RequestKind.Flush;
    const buffer = this.#buffers.hold(new Int32Array(flush ? 0 : blocks).fill(value));
    this.#requests.set(id, { request, buffer });
    this.#volume.request(
      id,
      kind,
      flush ? 0 : first * BLOCK,
      flush ? 0 : blocks * BLOCK,
      fua,
      buffer,
      0,
    );
  }

  /** Stops the data plane. With `silently`, as in a power failure, its peers are not notified. */
  end(silently: boolean): void {
    this.#over = true;
    this.serving = false;
    this.#end?.close("the agent ended", silently);
    this.attachments?.closeAll(silently);
    this.#end = null;
    this.#dialing++;
  }

  /** Breaks the connection, if there is one. */
  resetConnection(maxDelay: number): void {
    this.#end?.reset(maxDelay);
    if (this.attachments) this.turn(() => this.attachments!.reset());
  }

  /** The kernel reports that it has dropped cached writes. It must be called on the volume's thread. */
  loseWriteback(errno: number): void {
    this.machine.world.replicas.diskFailed(this, true);
    this.#volume.writebackFailed(errno);
  }

  #refresh(): void {
    const { epoch, until } = this.#shell.leaseCell;
    if (epoch !== this.#lease.epoch || until !== this.#lease.until) {
      this.#lease = { epoch, until };
      this.#volume.lease(epoch, until);
    }
    this.#volume.tick(this.machine.now);
  }

  wakeAt(time: number): void {
    const { world, now, rate } = this.machine;
    world.schedule.after((time - now) / rate, () => this.turn(() => {}));
  }

  #tickLater(): void {
    const { machine } = this;
    const { world } = machine;
    const period = tickPeriod(world.options) / machine.rate;
    world.schedule.after(Math.max(period, machine.worker.heldUntil - world.now), () => {
      if (this.#over || machine.agent !== this.#shell.agent) return;
      if (world.now >= machine.worker.heldUntil) {
        const silence = () => this.#silence.sample(machine.now, this.awaitsDisk, this.#ended);
        this.turn(() => this.#volume.reportDiskStall(silence()));
      }
      this.#tickLater();
    });
  }

  /** Whether the volume has an operation in progress on its disk. */
  get awaitsDisk(): boolean {
    return this.#ended < this.#begun;
  }

  // Disk operations.

  read(tag: number, offset: number, length: number, buffer: number, at: number): void {
    this.machine.effect();
    const values = this.#buffers.held(buffer);
    const first = offset / BLOCK;
    const complete: Complete = (failed) => {
      for (let i = 0; i < length / BLOCK; i++) {
        values[at / BLOCK + i] = failed ? NOTHING_READ : this.#disk.at(first + i);
      }
    };
    this.#operate(tag, complete, "read", false, [first, length / BLOCK]);
  }

  write(
    tag: number,
    offset: number,
    length: number,
    buffer: number,
    at: number,
    durable: boolean,
  ): void {
    this.machine.effect();
    const values = this.#buffers.held(buffer).slice(at / BLOCK, (at + length) / BLOCK);
    if (!this.#disk.store) this.machine.world.replicas.writes(this, offset / BLOCK, values);
    this.#operate(tag, this.#disk.beginWrite(offset / BLOCK, values, durable), "write");
  }

  readonly discard: VolumeIo["discard"] = (tag, offset, length) => this.zero(tag, offset, length);

  zero(tag: number, offset: number, length: number): void {
    this.machine.effect();
    const zeroes = new Int32Array(length / BLOCK);
    if (!this.#disk.store) this.machine.world.replicas.writes(this, offset / BLOCK, zeroes);
    this.#operate(tag, this.#disk.beginWrite(offset / BLOCK, zeroes, false), "write");
  }

  flush(tag: number): void {
    this.machine.effect();
    this.#operate(tag, this.#disk.beginFlush(), "flush");
  }

  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    this.machine.effect();
    // Metadata is written synchronously, which also flushes the data if both are on the same disk.
    const flushes = this.#disk.place.internal;
    this.#operate(tag, this.#disk.beginMetadata(offset, bytes), "write", flushes);
  }

  readonly diskWork = (): number => this.#ended;

  ensureSpace(size: number, metadata: number): string | null {
    this.#disk.lengthen(size / BLOCK, metadata);
    return null;
  }

  #operate(
    tag: number,
    complete: Complete,
    what: "read" | "write" | "flush",
    flushes = what === "flush",
    reads: [first?: number, blocks?: number] = [],
  ): void {
    this.#begun++;
    const end = () =>
      this.turn(() => {
        this.#ended++;
        const errno = this.#disk.errnoOf(what, ...reads);
        complete(errno !== 0);
        if (errno !== 0) this.machine.world.replicas.diskFailed(this, flushes);
        this.#volume.done(tag, errno);
      });
    this.machine.world.schedule.after(this.#disk.delay(...reads), () => this.#disk.end(end));
  }

  // The replication connection.

  dial(): void {
    this.machine.effect();
    this.hangUp();
    const attempt = ++this.#dialing;
    const { world } = this.machine;
    const { network, schedule } = world;
    const { config } = this.#shell;
    const name = config.replicas.find(({ node }) => node !== this.machine.name)!.node;
    const target = world.machine(name);
    const failed = (delay: number, why: string) =>
      schedule.after(delay, () =>
        this.turn(() => {
          if (attempt !== this.#dialing) return;
          this.#volume.disconnected(0, why);
        }));
    const path = network.replicationPath(config.name);
    const delay = (back = false) =>
      back ? network.delay(target, this.machine, path) : network.delay(this.machine, target, path);
    schedule.after(delay() + delay(true), () => {
      if (this.#over || attempt !== this.#dialing) return;
      const open = network.isOpen(this.machine, target, path) &&
        network.isOpen(target, this.machine, path);
      if (!open) return failed(config.timeout, "no route to host");
      const other = world.planeOf(name, config.name);
      if (other === null) return failed(delay(true), "connection refused");
      this.#establish(attempt, other);
    });
  }

  #establish(attempt: number, other: Listener): void {
    const { schedule, network } = this.machine.world;
    const [mine, theirs] = End.pair(this.machine.world, this, other);
    const connected = () =>
      this.turn(() => {
        if (attempt !== this.#dialing || !mine.open) return mine.close("connection abandoned");
        this.#end = mine;
        this.#volume.connected(0);
      });
    const accepted = () => other.turn(() => other.accept(theirs));
    const path = network.replicationPath(this.volume);
    const first = network.delay(other.machine, this.machine, path);
    const second = network.delay(this.machine, other.machine, path);
    mine.holdUntil(this.machine.world.now + first);
    theirs.holdUntil(this.machine.world.now + second);
    schedule.after(first, connected);
    schedule.after(second, accepted);
  }

  accept(end: End): void {
    if (!end.open) return;
    this.#dialing++;
    this.#end?.close("replaced by a new connection");
    this.#end = end;
    this.#volume.accepted(0);
    this.#sendLate();
  }

  hangUp(): void {
    this.#dialing++;
    this.#end?.close("the peer closed the connection");
    this.#end = null;
  }

  sendData(_peer: number, header: DataHeader, buffer = -1, at = 0, head = NO_HEAD): void {
    this.machine.effect();
    const frame = this.#buffers.frame(header, buffer, at, head);
    this.#end?.send(frame);
  }

  sendControl(_peer: number, control: ControlMessage): void {
    this.machine.effect();
    this.#end?.send({ control });
  }

  /** Handles a packet that has arrived on one of this data plane's connections. */
  received(end: End, packet: Packet): void {
    if (end !== this.#end) return;
    if (packet.control !== undefined) return this.#volume.control(0, packet.control);
    if (packet.kind === undefined) {
      end.close("closed by the peer", true);
      this.#end = null;
      return this.#volume.disconnected(0, packet.closed);
    }
    this.#frame(packet);
  }

  #frame(packet: DataFrame): void {
    this.#volume.frame(0, packet, this.#buffers.receive(packet), packet.head);
  }

  /**
   * Randomly keeps a data frame that was lost with its connection, to deliver it during the next
   * one. The volume must reject it by its session ID.
   */
  heldUp(packet: Packet): void {
    const late = packet.kind !== undefined && this.#late.is(this.machine.world.options.lateFrames);
    if (late) this.#heldUp.push(packet);
  }

  /** Delivers the kept frames of earlier connections after random delays. */
  #sendLate(): void {
    const { schedule, options: { deadtime } } = this.machine.world;
    for (const packet of this.#heldUp.splice(0)) {
      const delay = this.#late.between(0, deadtime / 2);
      schedule.after(delay, () => this.turn(() => this.#frame(packet)));
    }
  }

  // Block checksums. The simulated CRCs deliberately collide often, unless there are seals.

  sums(buffer: number, blocks: number): BlockSums {
    return valueSums(this.#buffers.held(buffer), blocks, this.seals && EXACT_SUMS);
  }

  digest(buffer: number, picks: Uint8Array): Uint8Array {
    return valueDigest(this.#buffers.held(buffer), picks);
  }

  gather(buffer: number, picks: Uint8Array): void {
    gatherValues(this.#buffers.held(buffer), picks);
  }

  // Buffer management.

  acquire(length: number): number {
    if (this.machine.world.random.is(0.02)) {
      this.machine.world.schedule.after(1, () => this.turn(() => this.#volume.bufferFree()));
      return -1;
    }
    return this.#buffers.hold(new Int32Array(length / BLOCK));
  }

  readonly release = this.#buffers.release;
  readonly copy = this.#buffers.copy;

  replaceBuffer(request: number): number {
    const entry = this.#requests.get(request)!;
    const { length } = this.#buffers.held(entry.buffer);
    this.release(entry.buffer);
    return entry.buffer = this.#buffers.hold(new Int32Array(length));
  }

  // Replies to clients and messages to the cluster core.

  answer(id: number, errno: number): void {
    this.machine.effect();
    const entry = this.#requests.get(id);
    if (entry === undefined) throw new Error(`request ${id} was answered twice, or never asked`);
    this.#requests.delete(id);
    const values = this.#buffers.held(entry.buffer);
    this.release(entry.buffer);
    entry.request.answered(errno, values);
  }

  sendToCluster(ask: VolumeMessage): void {
    this.machine.effect();
    if (ask.type === "promoted") {
      this.serving = true;
      // Notify the checkers now, because clients are served even if the main thread is paused.
      this.machine.world.replicas.promoted(this, ask.epoch);
    }
    if (ask.type === "demoted" || ask.type === "closed") this.serving = false;
    this.#shell.post(() => this.#shell.asked(ask));
    if (ask.type === "closed") this.end(false);
  }

  report(report: VolumeReport): void {
    if (report.role !== "Primary") this.serving = false;
    if (report.cacheLost) this.#disk.lostCache = true;
    else if (!this.#hasReported && report.disk !== "Diskless") this.#disk.lostCache = false;
    if (report.disk !== "Diskless") this.#disk.place.last = report.size;
    this.#hasReported = true;
    this.attachments?.admission.follow(report);
    this.#shell.reported(report);
  }

  note(note: LogEvent): void {
    this.machine.world.note(this.machine.name, note);
  }
}
