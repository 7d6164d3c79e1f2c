/** The listening socket of an export, and its access control. */
import type { ExportInit, TcpExportInit } from "../control/messages.ts";
import type { Completion, Operations } from "../memory/operations.ts";
import { inNetwork } from "../../config/values/address.ts";
import { parseIp } from "../../os/net/address.ts";
import type { Engine } from "../../os/io/engine.ts";
import { ERRNO, errnoText } from "../../os/errno.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import { listenTcp, listenUnix, peerEndpoint, tuneTcp, widenSends } from "../../os/net/sockets.ts";
import type { Rule } from "../../journal/rules.ts";

/** The one operation of the listener's own. */
const ACCEPT = 0;
/** A client on the same machine gets several large answers without anybody waiting for it, bytes. */
const UNIX_SEND_BYTES = 1 << 20;
/** A TCP client that is silent for so long is asked whether it is still there, milliseconds. */
const KEEPALIVE = 30_000;
/** A TCP client that acknowledges nothing for so long is gone, milliseconds. */
const USER_TIMEOUT = 60_000;

/** What the listener needs of the server. */
export interface ListenerHost {
  readonly engine: Engine;
  readonly operations: Operations;
  /** Is there room for a client, or nobody else who could serve it? */
  mayAccept(): boolean;
  /** This client may come in; its descriptor belongs to the host. */
  admit(fd: number): void;
  /** One line for the log. */
  note(level: "warning", rule: Rule, text: string): void;
}

/** A listening socket that hands accepted clients on. */
export class ExportListener implements Completion {
  readonly #host: ListenerHost;
  readonly #settings: ExportInit;
  #fd = -1;
  #accepting = false;
  /** Identifies the Unix socket that this listener created last. */
  #inode: number | null = null;

  constructor(host: ListenerHost, settings: ExportInit) {
    this.#host = host;
    this.#settings = settings;
  }

  /** Makes the socket, unless it is shared. Throws an OsError that names the path or address. */
  open(): void {
    const { path, tcp, shared } = this.#settings;
    if (shared || this.#fd >= 0) return;
    this.#fd = tcp === null ? listenUnix(path) : listenTcp(tcp.host, tcp.port, { foreign: true });
    if (tcp === null) this.#inode = inodeOf(path);
    this.#accept();
  }

  /** Takes clients from a shared socket; this descriptor of it belongs to the listener from here on. */
  adopt(fd: number): void {
    if (this.#fd >= 0) return closeQuietly(fd);
    this.#fd = fd;
    this.#accept();
  }

  /** Nobody comes in any more. */
  close(): void {
    if (this.#fd >= 0) this.#host.engine.close(this.#fd);
    this.#fd = -1;
    const { path, tcp, shared } = this.#settings;
    if (shared || tcp !== null) return;
    // A thread that resumes after a hang must not remove the socket of its successor.
    if (this.#inode === null || this.#inode === inodeOf(path)) removeSocket(path);
  }

  /** Now and then: an accept that failed is tried again. */
  tick(): void {
    if (this.#fd < 0) return;
    if (!this.#accepting) this.#accept();
    // Of those who accept from a shared socket a new client wakes one, and that one may just leave.
    else if (this.#settings.shared) this.#host.engine.cancel(this.#fd);
  }

  completed(_what: number, result: number): void {
    this.#accepting = false;
    if (result >= 0) {
      if (this.#mayCome(result)) this.#host.admit(result);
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

  #mayCome(fd: number): boolean {
    if (this.#fd < 0) return false;
    const { tcp } = this.#settings;
    if (tcp !== null) return this.#mayComeByTcp(fd, tcp);
    widenSends(fd, UNIX_SEND_BYTES);
    return true;
  }

  /** One that is gone already may not. */
  #mayComeByTcp(fd: number, { allow }: TcpExportInit): boolean {
    try {
      tuneTcp(fd, { keepalive: KEEPALIVE, userTimeout: USER_TIMEOUT });
      const { host } = peerEndpoint(fd)!;
      const ip = [...parseIp(host)];
      if (allow.length === 0 || allow.some((network) => inNetwork(ip, network))) return true;
      this.#host.note(
        "warning",
        "export-refused",
        `refused a connection from ${host} to ${this.#settings.address}, because the address ` +
          "is not in the export's allow list",
      );
    } catch (error) {
      if (!(error instanceof OsError)) throw error;
    }
    return false;
  }
}

/** Removes the Unix socket of an export, if that is possible. */
export function removeSocket(path: string): void {
  try {
    Deno.removeSync(path);
  } catch {
    // The next attempt to listen reports any problem.
  }
}

function inodeOf(path: string): number | null {
  try {
    return Deno.lstatSync(path).ino;
  } catch {
    return null;
  }
}
