/** Serves a volume to NBD clients over a Unix socket or TCP while the replica is Primary. */
import type { ExportInit, PassedClient } from "../control/messages.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { IoStats } from "../memory/io_stats.ts";
import type { Operations } from "../memory/operations.ts";
import {
  BASCULE_DIRTY,
  type ExportTable,
  exportTable,
  NBD_ERROR,
  type NbdError,
  type NbdExport,
  type NbdLimits,
  type NbdNegotiated,
  negotiatedWith,
} from "../../nbd/mod.ts";
import type { Engine } from "../../os/io/engine.ts";
import { closeQuietly } from "../../os/libc.ts";
import { Slab } from "../../os/memory.ts";
import { socketPair } from "../../os/net/sockets.ts";
import type { RequestKind } from "../../volume/types.ts";
import { ClientMemory } from "./client_memory.ts";
import type { ConnectionHost } from "./connection_host.ts";
import { ExportListener } from "./export_listener.ts";
import { CONNECTION_BYTES, NbdConnection } from "./nbd_connection.ts";
import { NetworkClients, type NetworkHost } from "./network_clients.ts";
import { EXTENT_WORDS } from "./reply_sender.ts";
import {
  RequestNumbers,
  type RequestOwner,
  type RequestSlot,
  SlotState,
  timeoutError,
} from "./requests.ts";
import type { Rule } from "../../explanations/rules.ts";
import { exportEntry, type ExportSettings } from "./export_settings.ts";

/** While the disk is slow but making progress, `freeze_limit` is multiplied by this factor. */
const SLOW_DISK_FACTOR = 10;
/** Another volume may still be using a changed address, so it is tried once in each tick. */
const LISTEN_ATTEMPTS = 10;

/** The parts of the data plane that the export server uses. */
export interface ExportHost extends NetworkHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  /** Passes a request to the volume, which later calls `ExportServer.answer`. */
  request(
    request: number,
    kind: RequestKind,
    offset: number,
    length: number,
    buffer: number,
    fua: boolean,
  ): void;
  /**
   * Maps the holes in a range as up to `most` pairs of a length and NBD state flags. Returns the
   * number of pairs.
   */
  allocation(offset: number, length: number, extents: Uint32Array, most: number): number;
  /**
   * Maps the dirty blocks in a range as up to `most` pairs of a length and 1 (dirty) or 0.
   * Returns the number of pairs.
   */
  dirty(offset: number, length: number, extents: Uint32Array, most: number): number;
  /** Whether the disk can zero this range faster than by writing zeroes. */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean;
  /**
   * Returns a descriptor from which this range can be sent with sendfile(2), or -1 if it must be
   * read. The cached pages may still change until the client has received them.
   */
  sendfileSource(offset: number, length: number): number;
  /** Reports that the export has started or changed its size or, with null, that it has stopped. */
  serving(entry: NbdExport | null): void;
  /** Hands a client and its descriptor over to the Worker of another volume. */
  pass(client: PassedClient): void;
  /** Starts TLS on `fd`, and relays the plaintext through the descriptor `plain`. */
  beginTls(fd: number, plain: number): void;
  /** Logs an event. */
  note(level: "debug" | "warning", rule: Rule, text: string): void;
}

/** The export's socket and all its clients. */
export class ExportServer implements ConnectionHost {
  /** The number of options is generous, because some clients query each listed export twice. */
  readonly limits: NbdLimits = { optionBytes: 16 * 1024, options: 1024 };
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  readonly exports: ExportTable = {
    list: () => this.#exports.list(),
    find: (name) => this.#exports.find(name),
  };
  readonly extents = new Uint32Array(EXTENT_WORDS);
  readonly gateBytes = 512;
  readonly #host: ExportHost;
  #settings: ExportSettings;
  #own: NbdExport;
  #exports: ExportTable;
  readonly #slab: Slab;
  readonly #listener: ExportListener;
  readonly #connections: (NbdConnection | null)[];
  readonly network: NetworkClients;
  /** The connections that are scheduled for a call of `turn`, in order. */
  readonly #scheduled: RequestOwner[] = [];
  readonly memory: ClientMemory;
  readonly #numbers = new RequestNumbers();
  /** The remaining attempts to listen at a changed address. */
  #attempts = 0;
  /** The number of timed-out requests that the volume has not finished yet. */
  #overdue = 0;
  #serving = false;
  /** The time at which the volume froze, or null while it is serving. */
  #frozenAt: number | null = null;
  #refusal: NbdError = NBD_ERROR.OK;
  full = false;

  constructor(host: ExportHost, settings: ExportSettings) {
    this.#host = host;
    this.#settings = settings;
    this.engine = host.engine;
    this.operations = host.operations;
    this.pool = host.pool;
    this.stats = host.stats;
    this.memory = new ClientMemory(host.pool, settings.connections, (one) => this.schedule(one));
    this.network = new NetworkClients(host);
    this.#connections = new Array(settings.connections).fill(null);
    this.#slab = Slab.allocate(settings.connections * CONNECTION_BYTES);
    this.#own = exportEntry(settings);
    this.#exports = exportTable([this.#own]);
    this.#listener = new ExportListener({
      engine: host.engine,
      operations: host.operations,
      mayAccept: () => this.#mayAccept(),
      admit: (fd) => this.#admit(fd),
      note: (...said) => host.note(...said),
    }, settings);
  }

  get tls(): boolean {
    return this.#settings.tcp?.tls === true;
  }

  get serving(): boolean {
    return this.#serving;
  }

  /** The number of connected clients. */
  get clients(): number {
    return this.#connections.reduce((sum, one) => sum + (one === null ? 0 : 1), 0);
  }

  get refusal(): NbdError {
    return this.#refusal;
  }

  /**
   * Starts serving. Creates the socket or, if it is shared, requests it from the main thread.
   * Throws an OsError that names the path or address.
   */
  serve(): void {
    if (this.#serving) return;
    this.#listener.open();
    this.#serving = true;
    this.#host.serving(this.#own);
  }

  /** Applies new settings, except the number of connections. Connected clients stay connected. */
  follow(settings: ExportInit): void {
    const { address, shared, connections } = this.#settings;
    const moves = settings.address !== address || settings.shared !== shared;
    if (moves && this.#serving) this.#listener.close();
    this.#listener.settings = this.#settings = { ...this.#settings, ...settings, connections };
    if (!moves) return;
    this.#exports = exportTable([this.#own]);
    this.#attempts = LISTEN_ATTEMPTS;
    this.#listenAgain();
  }

  /** The last failure ends the data plane, as at a start, so that another node can serve. */
  #listenAgain(): void {
    try {
      this.occupy();
      this.#attempts = 0;
      if (this.#serving) this.#host.serving(this.#own);
    } catch (error) {
      if (--this.#attempts === 0) throw error;
    }
  }

  get #limit(): string {
    return `${this.#settings.freezeLimit / 1000} s`;
  }

  /** Starts accepting clients from a shared socket, and takes ownership of the descriptor. */
  listen(fd: number): void {
    if (this.#serving) this.#listener.adopt(fd);
    else closeQuietly(fd);
  }

  /**
   * Sets the list of exports on a shared socket. There is no default export, because it would
   * change as volumes start and stop.
   */
  share(exports: readonly NbdExport[]): void {
    // Ignore a list that was sent before this volume stopped serving, because it still includes the
    // volume.
    if (!this.#serving) return;
    this.#exports = { ...exportTable(exports), find: (name) => this.#find(name, exports) };
  }

  #find(name: string, exports: readonly NbdExport[]): NbdExport | undefined {
    return exports.find((entry) => entry.name === name && name !== "");
  }

  /**
   * Stops serving. Removes the socket, and disconnects each client once its requests in progress
   * are answered.
   */
  stopServing(): void {
    if (!this.#serving) return;
    const { shared } = this.#settings;
    if (shared) this.share([...this.#exports.list()].filter((entry) => !this.serves(entry)));
    this.#serving = false;
    this.#listener.close();
    this.#host.serving(null);
    for (const connection of this.#connections) connection?.stop(shared);
  }

  /**
   * Disconnects the clients of an IP address that is about to be removed, and stops accepting new
   * clients.
   */
  vacate(host: string): void {
    this.#listener.close();
    this.network.vacate(host, this.stats.running);
  }

  /** Resumes accepting clients after `vacate`. */
  occupy(): void {
    if (this.#serving) this.#listener.open();
  }

  /** Closes all connections immediately. */
  close(): void {
    this.stopServing();
    for (const connection of this.#connections) connection?.close(null);
  }

  /** Takes over a client whose handshake was performed elsewhere. */
  adopt(client: PassedClient): void {
    const index = this.#serving ? this.#freeIndex() : -1;
    if (index < 0) return closeQuietly(client.fd);
    const bytes = (text: string) => Uint8Array.fromBase64(text);
    const negotiated = negotiatedWith(this.#own, client.style, client.contexts);
    const connection = this.#connect(client.fd, index);
    connection.patient = client.patient === true;
    connection.startTransmission(negotiated, bytes(client.reply), bytes(client.rest));
  }

  /**
   * Changes the size of the export. Apart from the kernel device, clients learn the new size only
   * when they reconnect.
   */
  resize(size: number): void {
    if (size === this.#own.size) return;
    this.#own = { ...this.#own, size };
    if (!this.#settings.shared) this.#exports = exportTable([this.#own]);
    for (const connection of this.#connections) connection?.resize(this.#own);
    if (this.#serving) this.#host.serving(this.#own);
  }

  /** Records whether the volume is frozen and whether its disk is full. */
  state(frozen: boolean, full: boolean): void {
    this.full = full;
    if (frozen === (this.#frozenAt !== null)) return;
    this.#frozenAt = frozen ? this.stats.running : null;
    if (!frozen) this.#refuse(NBD_ERROR.OK);
  }

  /** Delivers the volume's answer to a request. */
  answer(request: number, errno: number): void {
    const slot = this.#numbers.end(request);
    if (slot.state !== SlotState.Overdue) return slot.connection.answered(slot, errno);
    this.#overdue--;
    this.memory.ended(slot);
  }

  /** See `VolumeIo.began`. */
  began(request: number): void {
    const slot = this.#numbers.at(request);
    if (slot === null) return;
    slot.progressAt = this.stats.running;
    if (slot.begun || slot.state !== SlotState.Submitted) return;
    slot.begun = true;
    this.stats.started(slot.kind, slot.since);
  }

  /** See `VolumeIo.replaceBuffer`. */
  replaceBuffer(request: number): number {
    return this.memory.replaceBuffer(this.#numbers.at(request)!);
  }

  /** Sends replies and resumes waiting connections. Called in each iteration of the event loop. */
  turn(): void {
    for (let next = this.#scheduled.shift(); next; next = this.#scheduled.shift()) next.turn();
    this.network.turn(this.stats.running, this.#serving);
  }

  /** Frees the memory. All connections must have ended. */
  free(): void {
    this.#slab.free();
  }

  /**
   * Enforces timeouts and retries a failed accept. `slow` means that the disk has a
   * long-outstanding request but is making progress.
   */
  tick(slow: boolean): void {
    if (this.#attempts > 0) this.#listenAgain();
    this.#listener.tick();
    const { freezeLimit } = this.#settings;
    if (this.#frozenAt !== null && this.stats.running - this.#frozenAt >= freezeLimit) {
      this.#refuse(NBD_ERROR.EIO);
    }
    const timeout = slow ? SLOW_DISK_FACTOR * freezeLimit : freezeLimit;
    for (const connection of this.#connections) {
      // A full disk does not recover by itself, so even the kernel device then gets errors.
      connection?.tick(
        this.memory.isContended,
        connection.patient && !this.full ? Infinity : timeout,
      );
    }
  }

  // The methods below implement `ConnectionHost`.

  serves(entry: NbdExport): boolean {
    return entry.name === this.#own.name;
  }

  schedule(connection: RequestOwner): void {
    if (!this.#scheduled.includes(connection)) this.#scheduled.push(connection);
  }

  submit(slot: RequestSlot, offset: number, length: number, fua: boolean): void {
    const request = this.#numbers.begin(slot);
    this.#host.request(request, slot.kind, offset, length, slot.buffer, fua);
  }

  overdue(slot: RequestSlot): void {
    this.#overdue++;
    this.memory.overdue(slot);
    if (this.#overdue > 1 || this.#refusal !== NBD_ERROR.OK) return;
    const full = timeoutError(slot.kind, this.full) === NBD_ERROR.ENOSPC;
    const why = full ? "the disk is full" : "the disk or the other replica is not responding";
    const text =
      `a request waited for ${this.#limit} (freeze_limit), because ${why}. It fails with an ` +
      "I/O error, and other requests may fail too";
    this.#host.note("warning", "export-overdue", text);
  }

  status(
    context: string,
    offset: number,
    length: number,
    extents: Uint32Array,
    most: number,
  ): number {
    return context === BASCULE_DIRTY
      ? this.#host.dirty(offset, length, extents, most)
      : this.#host.allocation(offset, length, extents, most);
  }

  sendfileSource(offset: number, length: number): number {
    // With sendfile(2), a reply could include a later write that is not replicated yet and would be
    // lost in a failover. Replicated volumes therefore always read the data.
    return this.#settings.replicated ? -1 : this.#host.sendfileSource(offset, length);
  }

  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean {
    return this.#host.zeroesFast(offset, length, keepAllocated);
  }

  beginTls(fd: number): number {
    const [own, plain] = socketPair();
    this.#host.beginTls(fd, plain);
    return own;
  }

  pass(fd: number, negotiated: NbdNegotiated, reply: Uint8Array, rest: Uint8Array): void {
    const { export: { name: volume }, style, contexts } = negotiated;
    this.#host.pass({
      volume,
      fd,
      style,
      contexts: contexts.map((context) => context.name),
      reply: reply.toBase64(),
      rest: rest.toBase64(),
    });
  }

  dropped(connection: NbdConnection, reason: string): void {
    this.#host.note(
      "debug",
      "export-client",
      `disconnected client ${connection.index} of ${this.#settings.address}: ${reason}`,
    );
  }

  removed(connection: NbdConnection): void {
    this.#connections[connection.index] = null;
    this.stats.clients = this.clients;
    this.network.remove(connection);
    const at = this.#scheduled.indexOf(connection);
    if (at >= 0) this.#scheduled.splice(at, 1);
  }

  #refuse(error: NbdError): void {
    if (error === this.#refusal) return;
    this.#refusal = error;
    if (error !== NBD_ERROR.OK) {
      const text = `I/O has been frozen for ${this.#limit} (freeze_limit), so clients receive ` +
        "errors until I/O resumes";
      this.#host.note("warning", "export-freeze-limit", text);
    }
    for (const connection of this.#connections) connection?.refuse(error);
  }

  /**
   * A full server leaves new clients of a shared socket to the other volumes, which they may want
   * to use.
   */
  #mayAccept(): boolean {
    const alone = [...this.#exports.list()].every((entry) => this.serves(entry));
    return alone || this.#connections.includes(null);
  }

  #admit(fd: number): void {
    const index = this.#freeIndex();
    if (index < 0) this.engine.close(fd);
    else this.#connect(fd, index).start();
  }

  /** Returns a free connection index. If there is none, logs a warning and returns -1. */
  #freeIndex(): number {
    const index = this.#connections.indexOf(null);
    const { address, connections } = this.#settings;
    const full = `refused a client, because ${address} is at its limit of ${connections} clients`;
    if (index < 0) this.#host.note("warning", "export-accept", full);
    return index;
  }

  #connect(fd: number, index: number): NbdConnection {
    const base = index * CONNECTION_BYTES;
    const connection = new NbdConnection(this, index, fd, this.#slab, base);
    this.#connections[index] = connection;
    this.stats.clients = this.clients;
    this.network.add(connection, fd);
    return connection;
  }
}
