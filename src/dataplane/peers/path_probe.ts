/** Tests whether a peer is reachable at an address by opening and closing a connection. */
import type { Operations } from "../memory/operations.ts";
import type { ReplicationAddress } from "../../config/types.ts";
import type { Engine } from "../../os/io/engine.ts";
import { encodeInetSockaddr, type TcpTuning } from "../../os/net/sockets.ts";
import type { OpenSocket } from "./outgoing_socket.ts";

/**
 * A probe is cancelled after this many milliseconds, because a new one reacts faster than the
 * kernel's exponential backoff.
 */
const TIMEOUT_MS = 1000;

/** Probes several addresses in parallel, and reports the first that is reachable. */
export class PathProbe {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #open: OpenSocket;
  readonly #sockets = new Set<number>();
  #answered: (address: ReplicationAddress) => void = () => {};
  #since = 0;

  constructor(
    { engine, operations }: { engine: Engine; operations: Operations },
    open: OpenSocket,
  ) {
    this.#open = open;
    this.#engine = engine;
    this.#operations = operations;
  }

  /** Whether a probe is in progress. */
  get running(): boolean {
    return this.#sockets.size > 0;
  }

  /** Connects to all the addresses. `answered` is called with the first that accepts, if any. */
  start(
    addresses: readonly ReplicationAddress[],
    tuning: TcpTuning,
    now: number,
    answered: (address: ReplicationAddress) => void,
  ): void {
    this.#since = now;
    this.#answered = answered;
    for (const address of addresses) this.#connect(address, tuning);
  }

  /** Cancels a probe that has timed out. Called periodically. */
  tick(now: number): void {
    if (now - this.#since >= TIMEOUT_MS) this.stop();
  }

  /** Cancels the probe without calling its callback. */
  stop(): void {
    this.#answered = () => {};
    for (const socket of this.#sockets) this.#engine.cancel(socket);
  }

  #connect(address: ReplicationAddress, tuning: TcpTuning): void {
    let socket: number;
    let sockaddr: Uint8Array;
    try {
      sockaddr = encodeInetSockaddr(address.host, address.port);
      socket = this.#open(address.host, sockaddr, tuning);
    } catch {
      // An address for which no socket can be created counts as unreachable.
      return;
    }
    this.#sockets.add(socket);
    const completed = (_what: number, result: number) => {
      this.#sockets.delete(socket);
      this.#engine.close(socket);
      if (result < 0) return;
      const answered = this.#answered;
      this.stop();
      answered(address);
    };
    this.#engine.connect(socket, sockaddr, this.#operations.begin({ completed }, 0));
  }
}
