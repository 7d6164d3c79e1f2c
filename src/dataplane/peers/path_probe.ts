/** Tests whether a peer is reachable at an address by opening and closing a connection. */
import type { Operations } from "../memory/operations.ts";
import type { ReplicationAddress } from "../../config/types.ts";
import type { Engine } from "../../os/io/engine.ts";
import { encodeInetSockaddr, tcpSocket, type TcpTuning } from "../../os/net/sockets.ts";

/** An address that does not answer for so long is asked anew, milliseconds: the kernel asks ever more rarely. */
const PATIENCE = 1000;

/** Tries one address at a time. */
export class PathProbe {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #sockets = new Set<number>();
  #answered: (address: ReplicationAddress) => void = () => {};
  #since = 0;

  constructor({ engine, operations }: { engine: Engine; operations: Operations }) {
    this.#engine = engine;
    this.#operations = operations;
  }

  /** Whether one is under way. */
  get running(): boolean {
    return this.#sockets.size > 0;
  }

  /** `answered` hears of the first of them that does, if any. */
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

  /** Now and then: gives up what does not answer. */
  tick(now: number): void {
    if (now - this.#since >= PATIENCE) this.stop();
  }

  /** Nobody is to be told any more. */
  stop(): void {
    this.#answered = () => {};
    for (const socket of this.#sockets) this.#engine.cancel(socket);
  }

  #connect(address: ReplicationAddress, tuning: TcpTuning): void {
    let socket: number;
    let sockaddr: Uint8Array;
    try {
      sockaddr = encodeInetSockaddr(address.host, address.port);
      socket = tcpSocket(sockaddr, tuning);
    } catch {
      // As good as unanswered.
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
