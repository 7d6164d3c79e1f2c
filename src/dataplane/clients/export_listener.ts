/** The listening socket of an export, and its access control. */
import { ipBytes } from "../../base/ip.ts";
import { tryRemove } from "../../os/best_effort.ts";
import type { ExportInit, TcpExportInit } from "../control/messages.ts";
import type { Completion, Operations } from "../memory/operations.ts";
import { inNetwork } from "../../config/values/address.ts";
import type { Engine } from "../../os/io/engine.ts";
import { ERRNO, errnoText } from "../../os/errno.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import {
  listenTcp,
  listenUnix,
  peerEndpoint,
  setSendBuffer,
  tuneTcp,
} from "../../os/net/sockets.ts";
import type { Rule } from "../../explanations/rules.ts";

/** The code of the listener's only kind of operation. */
const ACCEPT = 0;
/**
 * The send buffer of a Unix socket, which takes several large replies without waiting for the
 * client.
 */
const UNIX_SEND_BYTES = 1 << 20;
/** The idle time after which TCP keepalive probes start, in milliseconds. */
const KEEPALIVE = 30_000;
/** A TCP client that acknowledges nothing for this many milliseconds is disconnected. */
const USER_TIMEOUT = 60_000;

/** The parts of the export server that the listener uses. */
export interface ListenerHost {
  readonly engine: Engine;
  readonly operations: Operations;
  /**
   * Whether to accept another client. False if the server is full and another volume on the socket
   * could accept it.
   */
  mayAccept(): boolean;
  /** Takes over the descriptor of a client that has passed the access check. */
  admit(fd: number): void;
  /** Logs an event. */
  note(level: "warning", rule: Rule, text: string): void;
}

/** Accepts clients and passes them to the export server. */
export class ExportListener implements Completion {
  readonly #host: ListenerHost;
  settings: ExportInit;
  #fd = -1;
  #accepting = false;
  /** Identifies the Unix socket that this listener created last. */
  #inode: number | null = null;

  constructor(host: ListenerHost, settings: ExportInit) {
    this.#host = host;
    this.settings = settings;
  }

  /**
   * Creates the socket, unless it is shared with other volumes. Throws an OsError that names the
   * path or address.
   */
  open(): void {
    const { path, tcp, shared } = this.settings;
    if (shared || this.#fd >= 0) return;
    this.#fd = tcp === null ? listenUnix(path) : listenTcp(tcp.host, tcp.port, { foreign: true });
    if (tcp === null) this.#inode = inodeOf(path);
    this.#accept();
  }

  /** Starts accepting clients from a shared socket, and takes ownership of the descriptor. */
  adopt(fd: number): void {
    if (this.#fd >= 0) return closeQuietly(fd);
    this.#fd = fd;
    this.#accept();
  }

  /** Stops accepting clients, and removes the Unix socket unless it is shared. */
  close(): void {
    if (this.#fd >= 0) this.#host.engine.close(this.#fd);
    this.#fd = -1;
    const { path, tcp, shared } = this.settings;
    if (shared || tcp !== null) return;
    // A thread that resumes after a hang must not remove the socket of its successor.
    if (this.#inode === null || this.#inode === inodeOf(path)) tryRemove(path);
  }

  /** Retries a failed accept. Called periodically. */
  tick(): void {
    if (this.#fd < 0) return;
    if (!this.#accepting) this.#accept();
    // A new client wakes only one listener of a shared socket, which may be closing. Restart the
    // accept to pick up such a client.
    else if (this.settings.shared) this.#host.engine.cancel(this.#fd);
  }

  completed(_what: number, result: number): void {
    this.#accepting = false;
    if (result >= 0) {
      if (this.#isAllowed(result)) this.#host.admit(result);
      else this.#host.engine.close(result);
      if (this.#fd >= 0) this.#accept();
    } else if (this.#fd >= 0 && result === -ERRNO.ECANCELED) {
      this.#accept();
    } else if (this.#fd >= 0) {
      const text = `cannot accept an NBD client: ${errnoText(result)}`;
      this.#host.note("warning", "export-accept", text);
    }
  }

  #accept(): void {
    if (!this.#host.mayAccept()) return;
    this.#accepting = true;
    this.#host.engine.accept(this.#fd, this.#host.operations.begin(this, ACCEPT));
  }

  #isAllowed(fd: number): boolean {
    if (this.#fd < 0) return false;
    const { tcp } = this.settings;
    if (tcp !== null) return this.#isAllowedOverTcp(fd, tcp);
    setSendBuffer(fd, UNIX_SEND_BYTES);
    return true;
  }

  /**
   * Checks a TCP client against the allow list. Returns false too if it has already disconnected.
   */
  #isAllowedOverTcp(fd: number, { allow }: TcpExportInit): boolean {
    try {
      tuneTcp(fd, { keepalive: KEEPALIVE, userTimeout: USER_TIMEOUT });
      const { host } = peerEndpoint(fd)!;
      const ip = [...ipBytes(host)];
      if (allow.length === 0 || allow.some((network) => inNetwork(ip, network))) return true;
      this.#host.note(
        "warning",
        "export-refused",
        `refused a connection from ${host} to ${this.settings.address}, because the address ` +
          "is not in the export's allow list",
      );
    } catch (error) {
      if (!(error instanceof OsError)) throw error;
    }
    return false;
  }
}

function inodeOf(path: string): number | null {
  try {
    return Deno.lstatSync(path).ino;
  } catch {
    return null;
  }
}
