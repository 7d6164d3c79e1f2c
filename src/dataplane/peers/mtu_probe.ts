/**
 * Detects an MTU mismatch, which stalls a connection although new connections succeed. In that
 * case, short echo requests are answered and long ones are not.
 */
import { EchoSocket, familyOf } from "../../os/net/ping.ts";

/** A mismatch is reported after this many rounds in which only the short request was answered. */
const MISSES = 2;
/**
 * If no echo request is answered at all, a mismatch is assumed after this many stalled connections.
 */
const STALLS = 2;
/** Probing stops after this many rounds without evidence of a mismatch. */
const ROUNDS = 10;
/** A mismatch that was assumed without any echo reply expires after this many rounds. */
const BLIND_ROUNDS = 3600;

/**
 * Sends short and long ICMP echo requests to one address. Each `tick`, once a second, is one round.
 */
export class MtuProbe {
  readonly #host: string;
  #socket: EchoSocket | null = null;
  #mtu = 0;
  #round = 0;
  #stalls = 0;
  #missed = 0;
  /** Whether any echo request has been answered. */
  #heard = false;
  /** Whether the path is believed to drop long packets. */
  hasMismatch = false;

  constructor(host: string) {
    this.#host = host;
  }

  /** Describes the mismatch and its fix. */
  get text(): string {
    const problem = this.#heard ? "MTU mismatch" : "probable MTU mismatch";
    return `${problem}: small packets reach ${this.#host}, but packets of ` +
      `${this.#mtu} bytes do not. Set the same MTU on all network interfaces and switches ` +
      "on the path";
  }

  /**
   * Counts a stalled connection whose path MTU was `mtu`, and starts probing if that is not
   * running yet.
   */
  handleStall(mtu: number): void {
    this.#stalls++;
    if (this.#socket !== null || mtu === 0) return;
    try {
      this.#socket = new EchoSocket(
        familyOf(this.#host),
        crypto.getRandomValues(new Uint8Array(8)),
      );
    } catch {
      // The process is not permitted to send ICMP, so the path cannot be probed.
      return;
    }
    this.#mtu = mtu;
    this.#round = 0;
    this.#stalls = 1;
    this.#missed = 0;
    this.#heard = false;
    this.#send(this.#socket);
  }

  /** Evaluates the replies and sends the next requests. Returns true if the result has changed. */
  tick(): boolean {
    const socket = this.#socket;
    if (socket === null) return false;
    const before = this.hasMismatch;
    const answers = [false, false];
    for (let one = socket.receive(); one !== undefined; one = socket.receive()) {
      answers[one % 2] = true;
    }
    const [short, long] = answers;
    this.#heard ||= short! || long!;
    if (short && !long) this.#missed++;
    this.hasMismatch ||= this.#heard ? this.#missed >= MISSES : this.#stalls >= STALLS;
    this.#round++;
    const rounds = !this.hasMismatch ? ROUNDS : this.#heard ? Infinity : BLIND_ROUNDS;
    if (long || this.#round > rounds) {
      this.hasMismatch = false;
      this.close();
    } else this.#send(socket);
    return this.hasMismatch !== before;
  }

  /** Stops probing. */
  close(): void {
    this.#socket?.close();
    this.#socket = null;
  }

  #send(socket: EchoSocket): void {
    socket.send(this.#host, 2 * this.#round);
    // If the kernel rejects the packet as too long, it knows the real path MTU, and TCP adapts by
    // itself.
    if (!socket.send(this.#host, 2 * this.#round + 1, this.#mtu)) this.#missed = 0;
  }
}
