/**
 * The Worker of a relay. It serves the export of a shared volume, and reaches the Primary by the same
 * kind of link as a replica does. If the Primary is on the same node, cached reads bypass that link.
 */
import type { LinkedStatus, RelayInit, RelayMessage, RelayWorkerCommand } from "./messages.ts";
import { exemptFromWriteback } from "../../os/process/scheduling.ts";
import { type AttachmentSettings, noteAbout } from "../../attachment/types.ts";
import { type ExportHost, ExportServer } from "../clients/export_server.ts";
import { LeaseCell } from "../control/lease_cell.ts";
import { LocalReader } from "./local_reader.ts";
import { Relay } from "../../attachment/relay.ts";
import { Replication } from "../peers/replication.ts";
import { CommandReceiver } from "../control/command_receiver.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { RelayIo } from "../../attachment/relay_types.ts";
import { createEngine } from "../../os/io/create_engine.ts";
import { DRAIN_TIMEOUT_MS, Operations } from "../memory/operations.ts";
import { payloadPool } from "../clients/client_memory.ts";
import { IoStats } from "../memory/io_stats.ts";
import { NO_HEAD } from "../../wire/replication.ts";
import type { ReplicationEvents } from "../peers/link_events.ts";
import { RELAY_PREFIX } from "../../wire/attachment_frames.ts";
import { allocationOf } from "../../disk/disk.ts";
import type { LogEvent } from "../../protocol/messages.ts";

/** How often listeners and waiting requests are checked, in milliseconds. */
const HOUSEKEEPING = 1000;
/** The links have one peer, which is the current Primary. */
const PRIMARY = 0;

/** Serves an attachment until the Worker is told to end. */
export function serveRelay(init: RelayInit, post: (message: RelayMessage) => void): void {
  if (init.device) exemptFromWriteback();
  const plane = new RelayPlane(init, post);
  try {
    while (!plane.isOver) plane.turn();
  } finally {
    plane.end();
  }
  post({ type: "ended" });
}

class RelayPlane {
  readonly #post: (message: RelayMessage) => void;
  readonly #settings: AttachmentSettings;
  readonly #base: Pick<ExportHost, "engine" | "operations" | "pool" | "stats">;
  readonly #lease: LeaseCell;
  readonly #relay: Relay;
  readonly #local: LocalReader | undefined;
  readonly #links: Replication;
  readonly #exports: ExportServer;
  readonly #commands: CommandReceiver<RelayWorkerCommand>;
  #now = boottimeMs();
  #wakeBy = 0;
  #isTimeFresh = false;
  #housekeepingAt = 0;
  /**
   * The next turn must not wait: buffers were freed, or the relay has left work for other parts.
   */
  #hasWork = false;
  #status: LinkedStatus | null = null;
  isOver = false;

  constructor(init: RelayInit, post: (message: RelayMessage) => void) {
    const { engine } = createEngine();
    const [operations, pool] = [new Operations(), payloadPool(init.export.connections)];
    pool.onFree = () => void (this.#hasWork = true);
    this.#post = post;
    this.#settings = init.settings;
    this.#base = { engine, operations, pool, stats: new IoStats(init.stats) };
    this.#base.stats.now = this.#base.stats.running = this.#now;
    this.#lease = new LeaseCell(init.lease);
    this.#local = init.localReads && new LocalReader(init.localReads, pool);
    this.#relay = new Relay(this.#relayIo(), init.settings);
    this.#links = this.#createLinks(init);
    const volume = { name: init.settings.volume, size: init.size, rotational: false };
    this.#exports = new ExportServer(this.#exportHost(), {
      ...init.export,
      ...volume,
      replicated: false,
    });
    this.#commands = new CommandReceiver(engine, operations, init.orders, {
      handleCommand: (command) => this.#handleCommand(command),
      closed: () => this.#handleCommand({ type: "end" }),
    });
    this.#commands.receive();
  }

  turn(): void {
    this.#wakeBy = this.#hasWork
      ? 0
      : Math.min(this.#relay.dueAt, this.#housekeepingAt + HOUSEKEEPING);
    this.#isTimeFresh = false;
    this.#base.engine.wait(Math.max(0, this.#wakeBy - this.#now), this.#completed);
    this.#refresh();
    if (this.#now >= this.#housekeepingAt + HOUSEKEEPING) {
      this.#housekeepingAt = this.#now;
      this.#links.tick();
      this.#exports.tick(false);
    }
    this.#links.attend(this.#base.stats.running);
    if (this.#hasWork) {
      this.#hasWork = false;
      this.#links.bufferFree();
      this.#exports.memory.wakeWaiters();
    }
    this.#exports.turn();
    this.#relay.turn();
    this.#links.flush();
    this.#report();
    this.#base.stats.countIteration();
  }

  end(): void {
    const { engine, operations, pool } = this.#base;
    this.#exports.close();
    this.#links.close();
    this.#commands.close();
    // If operations are still outstanding, leak the memory, because the kernel may write to it.
    if (engine.destroy(DRAIN_TIMEOUT_MS, operations.discard) > 0) return;
    for (const part of [this.#exports, this.#links, this.#local, pool]) part?.free();
  }

  readonly #completed = (tag: number, result: number): void => {
    this.#refresh();
    this.#base.operations.done(tag, result);
  };

  #refresh(): void {
    if (this.#isTimeFresh) return;
    this.#isTimeFresh = true;
    this.#now = boottimeMs();
    this.#base.stats.woke(this.#now, this.#wakeBy);
    this.#relay.tick(this.#now, this.#lease.read());
  }

  #report(): void {
    const [was, status] = [this.#status, this.#relay.status];
    const protection = this.#links.protectionOf(PRIMARY);
    const isSame = was?.state === status?.state && was?.epoch === status?.epoch &&
      was?.waiting === status?.waiting && was?.reason === status?.reason;
    if (isSame && (status === null || was?.protection === protection)) return;
    this.#status = status && { ...status, ...(protection && { protection }) };
    this.#post({ type: "status", status: this.#status });
  }

  #handleCommand(command: RelayWorkerCommand): void {
    switch (command.type) {
      case "wake":
        return this.#relay.tick(this.#now, this.#lease.read());
      case "keys":
        return this.#links.useKeys(command.active, command.keys);
      case "peer":
        return this.#links.usePeer(PRIMARY, command.peer);
      case "tune":
        if (command.device) exemptFromWriteback();
        this.#relay.settings = command.settings;
        this.#links.useTimeout(command.settings.redialAfter);
        this.#links.useProtection(command);
        return this.#exports.follow(command.export);
      case "client":
        return this.#exports.adopt(command.client);
      case "end":
        return void (this.isOver = true);
      default:
        this.#relay.handleCommand(command);
    }
  }

  #relayIo(): RelayIo {
    const { pool } = this.#base;
    return {
      dial: () => {
        this.#hasWork = true;
        this.#links.dial(PRIMARY);
      },
      hangUp: () => this.#links.hangUp(PRIMARY),
      sendData: (header, buffer, at) => this.#links.sendData(PRIMARY, header, buffer, at, NO_HEAD),
      sendControl: (message) => this.#links.sendControl(PRIMARY, message),
      copy: pool.copy.bind(pool),
      release: (buffer) => pool.release(buffer),
      answer: (request, errno) => this.#exports.answer(request, errno),
      readLocally: (request, epoch) => this.#local?.read(request, epoch, this.#now) === true,
      offer: (size) => {
        this.#hasWork = true;
        if (size === null) return this.#exports.stopServing();
        this.#exports.resize(size);
        this.#exports.serve();
      },
      tell: this.#post,
      note: (note) => this.#post({ type: "note", note }),
    };
  }

  #createLinks({ cluster, encrypt, authenticate, settings }: RelayInit): Replication {
    const relay = this.#relay;
    const events: ReplicationEvents = {
      connected: () => relay.connected(),
      accepted: unused,
      disconnected: (_peer, why) => relay.disconnected(why),
      frame: (_peer, header, buffer) => relay.frame(header, buffer),
      control: (_peer, message) => relay.control(message),
      // The relay reports the loss of a connection itself.
      note: (level, rule, text) => rule === "link-width" && this.#note(level, rule, text),
    };
    return new Replication({ ...this.#base, ...events }, {
      ...{ cluster, encrypt, authenticate, volume: settings.volume, timeout: settings.redialAfter },
      node: RELAY_PREFIX + settings.node,
      keys: { active: 0, keys: new Map() },
      peers: [{ node: "", addresses: [] }],
      listeners: [],
    }, this.#now);
  }

  #exportHost(): ExportHost {
    return {
      ...this.#base,
      request: (id, kind, offset, length, buffer, fua) =>
        this.#relay.request({ id, kind, offset, length, fua, buffer }),
      allocation: (offset, length, extents, most) =>
        allocationOf(null, offset, length, extents, most, 0),
      zeroesFast: () => false,
      sendfileSource: () => -1,
      serving: (entry) => this.#post({ type: "serving", export: entry }),
      note: (level: LogEvent["level"], rule, text) => this.#note(level, rule, text),
      tellPeer: () => {},
      ...{ dirty: unused, pass: unused, beginTls: unused, tellAgent: unused },
    };
  }

  #note(level: LogEvent["level"], rule: LogEvent["rule"], text: string): void {
    this.#post({ type: "note", note: noteAbout(this.#settings, level, rule, text) });
  }
}

function unused(): never {
  throw new Error(
    "a relay has no replica, no TCP listener and no socket in common with other volumes",
  );
}
