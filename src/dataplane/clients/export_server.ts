/** Serves a volume to NBD clients over a Unix socket or TCP while the replica is Primary. */
import type { ExportInit, PassedClient } from "../control/messages.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { IoStats } from "../memory/io_stats.ts";
import type { Operations } from "../memory/operations.ts";
import {
  BASCULE_DIRTY,
  BASE_ALLOCATION,
  type ExportTable,
  exportTable,
  MAX_PAYLOAD,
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
  lateError,
  RequestNumbers,
  type RequestOwner,
  type RequestSlot,
  SlotState,
} from "./requests.ts";
import type { Rule } from "../../journal/rules.ts";

/** While the disk is slow and yet works, requests may take so many times the limit. */
const SLOW_PATIENCE = 10;

/** What the server needs of the data plane. */
export interface ExportHost extends NetworkHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  /** Hands a request to the volume; `answer` of the server follows. */
  request(
    request: number,
    kind: RequestKind,
    offset: number,
    length: number,
    buffer: number,
    fua: boolean,
  ): void;
  /** Fills pairs (length, NBD state flags) for at most `most` extents; returns how many. */
  allocation(offset: number, length: number, extents: Uint32Array, most: number): number;
  /** Fills pairs (length, `STATE_DIRTY` or 0) by the blocks that a peer may lack; returns how many. */
  dirty(offset: number, length: number, extents: Uint32Array, most: number): number;
  /** Is this range zeroed more quickly than zeroes are written? */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean;
  /**
   * The file whose page cache has this range, to be sent from there; -1: it is to be read. What it has
   * may change until the client has taken it.
   */
  lend(offset: number, length: number): number;
  /** The export is served from now on, has another size, or is served no more. */
  serving(entry: NbdExport | null): void;
  /** Gives a client to the Worker of another volume, with its descriptor. */
  pass(client: PassedClient): void;
  /** Has TLS begin on `fd`; what it carries goes to and comes from `plain`. */
  beginTls(fd: number, plain: number): void;
  /** One line for the log. */
  note(level: "debug" | "warning", rule: Rule, text: string): void;
}

/**
 * What is exported, and where. Of what a client builds upon nothing may depend on this node's disk: QEMU
 * aborts if the node that it reconnects to lacks FAST_ZERO or takes only larger blocks.
 */
export interface ExportSettings extends ExportInit {
  readonly name: string;
  readonly size: number;
  readonly rotational: boolean;
  /** Does another replica exist, which may lack blocks? */
  readonly replicated: boolean;
}

/** The export's socket and all its clients. */
export class ExportServer implements ConnectionHost {
  /** Some clients ask twice about each export that is listed. */
  readonly limits: NbdLimits = { optionBytes: 16 * 1024, options: 1024 };
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  /** What is served on this socket at the moment of asking, also by the Workers of other volumes. */
  readonly exports: ExportTable = {
    list: () => this.#exports.list(),
    find: (name) => this.#exports.find(name),
  };
  /** For one BLOCK_STATUS at a time. */
  readonly extents = new Uint32Array(EXTENT_WORDS);
  /** Bytes of the read that precedes what is answered without the data of all of the range. */
  readonly gateBytes = 512;
  readonly #host: ExportHost;
  readonly #settings: ExportSettings;
  #own: NbdExport;
  #exports: ExportTable;
  readonly #slab: Slab;
  readonly #listener: ExportListener;
  readonly #connections: (NbdConnection | null)[];
  readonly network: NetworkClients;
  /** Whose turn it is, in order. */
  readonly #touched: RequestOwner[] = [];
  readonly memory: ClientMemory;
  readonly #numbers = new RequestNumbers();
  /** `freeze_limit`, in words. */
  readonly #limit: string;
  /** Requests that the volume still has, and whose clients have got an error, or have gone. */
  #overdue = 0;
  #serving = false;
  /** When the volume froze; null while it serves. */
  #frozenAt: number | null = null;
  #refusal: NbdError = NBD_ERROR.OK;
  /** Writes wait for room on the disk. */
  full = false;

  constructor(host: ExportHost, settings: ExportSettings) {
    this.#host = host;
    this.#settings = settings;
    this.engine = host.engine;
    this.operations = host.operations;
    this.pool = host.pool;
    this.stats = host.stats;
    this.#limit = `${settings.freezeLimit / 1000} s`;
    this.memory = new ClientMemory(host.pool, settings.connections, (one) => this.touch(one));
    this.network = new NetworkClients(host);
    this.#connections = new Array(settings.connections).fill(null);
    this.#slab = Slab.allocate(settings.connections * CONNECTION_BYTES);
    this.#own = {
      name: settings.name,
      description: `bascule volume ${settings.name}`,
      size: settings.size,
      readOnly: false,
      rotational: settings.rotational,
      flush: true,
      fua: true,
      trim: true,
      writeZeroes: true,
      fastZero: true,
      cache: true,
      multiConn: true,
      minimumBlock: 1,
      preferredBlock: 4096,
      maximumPayload: MAX_PAYLOAD,
      contexts: settings.replicated ? [BASE_ALLOCATION, BASCULE_DIRTY] : [BASE_ALLOCATION],
    };
    this.#exports = exportTable([this.#own]);
    this.#listener = new ExportListener({
      engine: host.engine,
      operations: host.operations,
      mayAccept: () => this.#mayAccept(),
      admit: (fd) => this.#admit(fd),
      note: (...said) => host.note(...said),
    }, settings);
  }

  /** Must a client begin TLS before all else? */
  get tls(): boolean {
    return this.#settings.tcp?.tls === true;
  }

  /** Is the volume being served? */
  get serving(): boolean {
    return this.#serving;
  }

  /** Clients connected. */
  get clients(): number {
    return this.#connections.reduce((sum, one) => sum + (one === null ? 0 : 1), 0);
  }

  /** What requests are answered with because the volume has been frozen for too long; OK: nothing. */
  get refusal(): NbdError {
    return this.#refusal;
  }

  /**
   * Makes the socket and takes clients; asks for the socket if it is shared. Throws an OsError that
   * names the path or address.
   */
  serve(): void {
    if (this.#serving) return;
    this.#listener.open();
    this.#serving = true;
    this.#host.serving(this.#own);
  }

  /** Takes clients from a shared socket; this descriptor of it belongs to the server from here on. */
  listen(fd: number): void {
    if (this.#serving) this.#listener.adopt(fd);
    else closeQuietly(fd);
  }

  /** All exports on a shared socket. The empty name chooses none: what it meant would change. */
  share(exports: readonly NbdExport[]): void {
    // A list that was on its way when this volume left still names it.
    if (!this.#serving) return;
    this.#exports = { ...exportTable(exports), find: (name) => this.#find(name, exports) };
  }

  #find(name: string, exports: readonly NbdExport[]): NbdExport | undefined {
    return exports.find((entry) => entry.name === name && name !== "");
  }

  /** Removes the socket; clients are let go when what they have under way is answered. */
  leave(): void {
    if (!this.#serving) return;
    const { shared } = this.#settings;
    if (shared) this.share([...this.#exports.list()].filter((entry) => !this.serves(entry)));
    this.#serving = false;
    this.#listener.close();
    this.#host.serving(null);
    for (const connection of this.#connections) connection?.stop(shared);
  }

  /** Lets the clients go that came to this address, which leaves the node; nobody comes in meanwhile. */
  vacate(host: string): void {
    this.#listener.close();
    this.network.vacate(host, this.stats.running);
  }

  /** Clients may come in again, by whatever address is left. */
  occupy(): void {
    if (this.#serving) this.#listener.open();
  }

  /** Ends every connection at once. */
  close(): void {
    this.leave();
    for (const connection of this.#connections) connection?.close(null);
  }

  /** Goes on with a client whose handshake another Worker has carried out. */
  adopt(client: PassedClient): void {
    const index = this.#serving ? this.#place() : -1;
    if (index < 0) return closeQuietly(client.fd);
    const bytes = (text: string) => Uint8Array.fromBase64(text);
    const negotiated = negotiatedWith(this.#own, client.style, client.contexts);
    const connection = this.#connect(client.fd, index);
    connection.patient = client.patient === true;
    connection.goOn(negotiated, bytes(client.reply), bytes(client.rest));
  }

  /** The volume has grown. Clients see it when they connect again; only the kernel's device is told. */
  resize(size: number): void {
    if (size === this.#own.size) return;
    this.#own = { ...this.#own, size };
    if (!this.#settings.shared) this.#exports = exportTable([this.#own]);
    for (const connection of this.#connections) connection?.resize(this.#own);
    if (this.#serving) this.#host.serving(this.#own);
  }

  /** The volume froze, or thawed; the disk has room, or is `full`. */
  state(frozen: boolean, full: boolean): void {
    this.full = full;
    if (frozen === (this.#frozenAt !== null)) return;
    this.#frozenAt = frozen ? this.stats.running : null;
    if (!frozen) this.#refuse(NBD_ERROR.OK);
  }

  /** The volume answers a request. */
  answer(request: number, errno: number): void {
    const slot = this.#numbers.end(request);
    if (slot.state !== SlotState.Overdue) return slot.connection.answered(slot, errno);
    this.#overdue--;
    this.memory.ended(slot);
  }

  /** The volume begins with a request that it may have held back, or with a further part of it. */
  began(request: number): void {
    const slot = this.#numbers.at(request);
    if (slot === null) return;
    slot.movedAt = this.stats.running;
    if (slot.begun || slot.state !== SlotState.Submitted) return;
    slot.begun = true;
    this.stats.started(slot.kind, slot.since);
  }

  /** See `VolumeIo.renew`. */
  renew(request: number): number {
    return this.memory.renew(this.#numbers.at(request)!);
  }

  /** Once a turn of the loop: replies leave, what waited goes on. */
  turn(): void {
    for (let next = this.#touched.shift(); next; next = this.#touched.shift()) next.turn();
    this.network.turn(this.stats.running, this.#serving);
  }

  /** Gives the memory back; only after every connection has ended. */
  free(): void {
    this.#slab.free();
  }

  /**
   * Now and then: what took too long ends, and an accept that failed is tried again. `slow`: the disk
   * has owed an answer for long, and works all the while.
   */
  tick(slow: boolean): void {
    this.#listener.tick();
    const { freezeLimit } = this.#settings;
    if (this.#frozenAt !== null && this.stats.running - this.#frozenAt >= freezeLimit) {
      this.#refuse(NBD_ERROR.EIO);
    }
    const patience = slow ? SLOW_PATIENCE * freezeLimit : freezeLimit;
    for (const connection of this.#connections) {
      // A full disk does not mend itself, and is told to everybody.
      connection?.tick(this.memory.crowded, connection.patient && !this.full ? Infinity : patience);
    }
  }

  // What connections call.

  /** Is it this server that serves the export, and not the Worker of another volume? */
  serves(entry: NbdExport): boolean {
    return entry.name === this.#own.name;
  }

  /** This connection has something to do at the end of the turn. */
  touch(connection: RequestOwner): void {
    if (!this.#touched.includes(connection)) this.#touched.push(connection);
  }

  /** Hands a request on. */
  submit(slot: RequestSlot, offset: number, length: number, fua: boolean): void {
    const request = this.#numbers.begin(slot);
    this.#host.request(request, slot.kind, offset, length, slot.buffer, fua);
  }

  /** The volume has had this request for too long. It goes on with it, for nobody. */
  overdue(slot: RequestSlot): void {
    this.#overdue++;
    this.memory.overdue(slot);
    if (this.#overdue > 1 || this.#refusal !== NBD_ERROR.OK) return;
    const full = lateError(slot.kind, this.full) === NBD_ERROR.ENOSPC;
    const why = full ? "the disk is full" : "the disk or the other replica is not responding";
    const text =
      `a request waited for ${this.#limit} (freeze_limit), because ${why}. It fails with an ` +
      "I/O error, and other requests may fail too";
    this.#host.note("warning", "export-overdue", text);
  }

  /** Extents of a context by its name. */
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

  /** See {@linkcode ExportHost.lend}. */
  lend(offset: number, length: number): number {
    // A write that only shows when an answer is under way could yet vanish with this node: where
    // another one could take over, what is answered is what was read.
    return this.#settings.replicated ? -1 : this.#host.lend(offset, length);
  }

  /** See {@linkcode ExportHost.zeroesFast}. */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean {
    return this.#host.zeroesFast(offset, length, keepAllocated);
  }

  /** Has TLS begin on `fd`; returns the descriptor of what is within it. */
  beginTls(fd: number): number {
    const [own, plain] = socketPair();
    this.#host.beginTls(fd, plain);
    return own;
  }

  /** Gives a client of another volume away. */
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

  /** A client broke the rules and is being closed. */
  dropped(connection: NbdConnection, reason: string): void {
    this.#host.note(
      "debug",
      "export-client",
      `disconnected client ${connection.index} of ${this.#settings.address}: ${reason}`,
    );
  }

  /** Nothing of this connection is left. */
  removed(connection: NbdConnection): void {
    this.#connections[connection.index] = null;
    this.stats.clients = this.clients;
    this.network.remove(connection);
    const at = this.#touched.indexOf(connection);
    if (at >= 0) this.#touched.splice(at, 1);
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

  /** Who is full leaves clients to the others on a shared socket, whose volumes they may want. */
  #mayAccept(): boolean {
    const alone = [...this.#exports.list()].every((entry) => this.serves(entry));
    return alone || this.#connections.includes(null);
  }

  #admit(fd: number): void {
    const index = this.#place();
    if (index < 0) this.engine.close(fd);
    else this.#connect(fd, index).start();
  }

  /** Where a client can be; -1, and a note, if all places are taken. */
  #place(): number {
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
