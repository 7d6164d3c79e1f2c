/**
 * Sockets that several volumes share. The main thread opens a socket as soon as this node serves
 * one of its volumes, and every Worker that serves one of them accepts clients from it. The
 * accepting Worker performs the handshake for all the exports. If the client chooses another
 * volume, its file descriptor is passed to that volume's Worker.
 *
 * @module
 */
import type { VolumeWorker } from "../../dataplane/control/handle.ts";
import type { PassedClient } from "../../dataplane/control/messages.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ExportConfig, VolumeConfig } from "../../config/types.ts";
import type { NbdExport } from "../../nbd/mod.ts";
import { formatIp, ipBytes } from "../../base/ip.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import { duplicate, listenTcp, listenUnix } from "../../os/net/sockets.ts";
import type { Rule } from "../../explanations/rules.ts";

/** Milliseconds between attempts to open a listening socket. */
const RETRY = 2000;

interface SharedSocket {
  readonly config: ExportConfig;
  /** The volumes in configuration order, which is the order in which clients see them listed. */
  volumes: readonly string[];
  readonly serving: Map<string, { readonly entry: NbdExport; readonly worker: VolumeWorker }>;
  /**
   * The listening socket, or null if no volume is being served or the socket could not be opened.
   */
  fd: number | null;
  /** The inode of the socket's file. */
  inode?: number | null;
  timer: ReturnType<typeof setTimeout> | undefined;
}

/** The listening sockets that several volumes of this agent share. */
export class ExportSockets {
  readonly #sockets = new Map<string, SharedSocket>();
  readonly #note: (level: LogEvent["level"], rule: Rule, text: string) => void;

  /** Finds the volumes that share an export address. `note` writes to the log. */
  constructor(
    volumes: readonly VolumeConfig[],
    note: (level: LogEvent["level"], rule: Rule, text: string) => void,
  ) {
    this.#note = note;
    this.follow(volumes);
  }

  /** Applies a configuration. A Worker that joins a socket reports that with `serving`. */
  follow(volumes: readonly VolumeConfig[]): void {
    const before = new Map(this.#sockets.values().map((it) => [it.config.address, it]));
    this.#sockets.clear();
    for (const [address, sharing] of Map.groupBy(volumes, (volume) => volume.export.address)) {
      if (sharing.length < 2) continue;
      const socket: SharedSocket = before.get(address) ??
        { config: sharing[0]!.export, volumes: [], serving: new Map(), fd: null, timer: undefined };
      socket.volumes = sharing.map((volume) => volume.name);
      for (const name of socket.volumes) this.#sockets.set(name, socket);
    }
    for (const socket of before.values()) {
      for (const name of socket.serving.keys()) {
        if (this.#sockets.get(name) !== socket) socket.serving.delete(name);
      }
      if (socket.serving.size === 0) this.#shut(socket);
      else this.#announce(socket);
    }
  }

  /** Whether the volume shares its socket with another volume. */
  shared(volume: string): boolean {
    return this.#sockets.has(volume);
  }

  /** Records that `worker` now serves the volume or, if `entry` is null, that it no longer does. */
  serving(volume: string, worker: VolumeWorker, entry: NbdExport | null): void {
    const socket = this.#sockets.get(volume);
    if (socket === undefined) return;
    if (entry !== null) socket.serving.set(volume, { entry, worker });
    else if (!socket.serving.delete(volume)) return;
    this.#announce(socket);
    if (entry !== null && socket.fd !== null) worker.listen(duplicate(socket.fd));
    else if (socket.serving.size > 0) this.#open(socket);
    else this.#shut(socket);
  }

  /**
   * Stops accepting clients at the address `host`, given in canonical form, until `occupy` is
   * called.
   */
  vacate(host: string): void {
    for (const socket of this.#at(host)) this.#shut(socket);
  }

  /** Accepts clients at the address again, after `vacate`. */
  occupy(host: string): void {
    for (const socket of this.#at(host)) if (socket.serving.size > 0) this.#open(socket);
  }

  /** Passes a client to the Worker of the volume that it has selected. */
  pass(client: PassedClient): void {
    const worker = this.#sockets.get(client.volume)?.serving.get(client.volume)?.worker;
    if (worker === undefined) closeQuietly(client.fd);
    else worker.adopt(client);
  }

  /** Removes every socket. */
  close(): void {
    for (const socket of new Set(this.#sockets.values())) {
      socket.serving.clear();
      this.#shut(socket);
    }
  }

  #at(host: string): SharedSocket[] {
    return [...new Set(this.#sockets.values())].filter(({ config }) => servesAt(config, host));
  }

  #announce(socket: SharedSocket): void {
    const entries = socket.volumes.flatMap((name) => socket.serving.get(name)?.entry ?? []);
    for (const { worker } of socket.serving.values()) worker.exports(entries);
  }

  #open(socket: SharedSocket): void {
    clearTimeout(socket.timer);
    if (socket.fd !== null) return;
    const { address, path, tcp } = socket.config;
    try {
      socket.fd = tcp === undefined
        ? listenUnix(path)
        : listenTcp(tcp.host, tcp.port, { foreign: true });
      if (tcp === undefined) socket.inode = statIfExists(path)?.ino ?? null;
    } catch (error) {
      if (!(error instanceof OsError)) throw error;
      this.#note("error", "export-listen", `cannot listen on ${address}: ${error.message}`);
      socket.timer = setTimeout(() => this.#open(socket), RETRY);
      return;
    }
    for (const { worker } of socket.serving.values()) worker.listen(duplicate(socket.fd));
  }

  #shut(socket: SharedSocket): void {
    clearTimeout(socket.timer);
    if (socket.fd === null) return;
    closeQuietly(socket.fd);
    socket.fd = null;
    const { path, tcp } = socket.config;
    if (tcp !== undefined) return;
    try {
      // Another program may have replaced the socket.
      if (Deno.lstatSync(path).ino === socket.inode) Deno.removeSync(path);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}

/** Whether the export accepts clients at the address `host`, given in canonical form. */
export function servesAt({ tcp }: ExportConfig, host: string): boolean {
  if (tcp === undefined) return false;
  const own = formatIp(ipBytes(tcp.host.split("%", 1)[0]!));
  return own === host || own === (host.includes(":") ? "::" : "0.0.0.0");
}
