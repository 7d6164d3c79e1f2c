/**
 * A UDP socket for bursts of datagrams. The runtime's own socket has a small receive buffer and delivers
 * one datagram in each turn of the event loop, so on a busy thread a heartbeat would wait behind hundreds
 * of votes. The runtime is therefore used only to wait for the first datagram of a burst.
 */
import dgram from "node:dgram";
import { libc } from "../libc.ts";
import { sleep } from "../process/timers.ts";
import { decodeInetSockaddr, encodeInetSockaddr } from "./sockets.ts";

const SOCK_DGRAM = 2;
const SOL_SOCKET = 1;
const SO_TYPE = 3;
const SO_RCVBUF = 8;
const SO_RCVBUFFORCE = 33;
const SO_SNDBUF = 7;
const SO_SNDBUFFORCE = 32;
const MSG_DONTWAIT = 0x40;
/**
 * The size of the socket buffers, which fits the votes of all groups from all nodes. Only waiting
 * datagrams take memory.
 */
const BUFFER_BYTES = 2 << 20;
/** A burst is read for at most this many milliseconds before timers get their turn. */
const SLICE = 20;
/** The longest wait for the release of a port, in turns of the event loop. Two normally suffice. */
const RELEASE_TURNS = 1000;

const buffer = new Uint8Array(65_536);
const sender = new Uint8Array(28);
const senderLength = new Uint32Array(1);

export interface UdpEvents {
  /** A datagram has arrived from this address. */
  received(datagram: Uint8Array, host: string, port: number): void;
  /** The socket is bound. */
  opened(): void;
  /** The socket could not be bound, or receives nothing any more. */
  failed(reason: string): void;
}

/** A bound socket. */
export class UdpSocket {
  readonly #socket: dgram.Socket;
  #fd = -1;

  /** Binds the address. The result is reported after the constructor has returned. */
  constructor(host: string, port: number, events: UdpEvents) {
    const family = host.includes(":") ? 6 : 4;
    this.#socket = dgram.createSocket({
      type: `udp${family}`,
      lookup: (literal, _options, found) => found(null, literal, family),
    });
    this.#socket.on("error", (error) => queueMicrotask(() => events.failed(error.message)));
    this.#socket.on("message", (datagram, { address, port }) => {
      events.received(datagram, address, port);
      this.#drain(events);
    });
    this.#socket.bind(port, host, () => {
      const fd = this.#fd = descriptorAt(host, this.#socket.address().port);
      // Without the privilege to exceed the system's limit, the buffers get as much as that allows.
      for (const option of [SO_RCVBUF, SO_RCVBUFFORCE, SO_SNDBUF, SO_SNDBUFFORCE]) {
        libc.setsockopt(fd, SOL_SOCKET, option, Int32Array.of(BUFFER_BYTES), 4);
      }
      queueMicrotask(() =>
        fd < 0 ? events.failed("/proc/self/fd does not list it") : events.opened()
      );
    });
  }

  /** Sends immediately. A datagram that cannot be sent is lost, as it may be on any network. */
  send(datagram: Uint8Array, to: Uint8Array<ArrayBuffer>): void {
    const bytes = datagram as Uint8Array<ArrayBuffer>;
    libc.sendto(this.#fd, bytes, bytes.length, MSG_DONTWAIT, to, to.length);
  }

  /** Closes the socket. */
  close(): void {
    this.#fd = -1;
    this.#socket.close();
  }

  #drain(events: UdpEvents): void {
    for (const end = performance.now() + SLICE; performance.now() < end;) {
      senderLength[0] = sender.length;
      const length = libc.recvfrom(
        this.#fd,
        buffer,
        buffer.length,
        MSG_DONTWAIT,
        sender,
        senderLength,
      );
      if (length < 0) return;
      const { host, port } = decodeInetSockaddr(sender)!;
      events.received(buffer.slice(0, length), host, port);
    }
  }
}

/**
 * Closes a bound socket, and waits until its port is free. The runtime reports the close at once, but
 * keeps the descriptor until a later turn of the event loop has cancelled the pending receive.
 */
export async function releaseUdp(socket: dgram.Socket): Promise<void> {
  const { address, port } = socket.address();
  socket.close();
  for (let turn = 0; turn < RELEASE_TURNS && descriptorAt(address, port) >= 0; turn++) {
    await sleep(1);
  }
}

/** The runtime does not reveal the descriptor of a socket, but only one can be bound to an address. */
function descriptorAt(host: string, port: number): number {
  const wanted = encodeInetSockaddr(host, port).toHex();
  const type = new Int32Array(1);
  for (const { name } of Deno.readDirSync("/proc/self/fd")) {
    const fd = Number(name);
    senderLength[0] = sender.length;
    if (libc.getsockname(fd, sender, senderLength) < 0) continue;
    if (sender.subarray(0, senderLength[0]).toHex() !== wanted) continue;
    libc.getsockopt(fd, SOL_SOCKET, SO_TYPE, type, Uint32Array.of(4));
    if (type[0] === SOCK_DGRAM) return fd;
  }
  return -1;
}
