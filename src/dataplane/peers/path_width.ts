/**
 * Detects an MTU mismatch, which stalls a connection although new connections succeed. In that
 * case, short echo requests are answered and long ones are not.
 */
import { EchoSocket, familyOf } from "../../os/net/ping.ts";

/** So many rounds in which only the short request was answered tell a narrow path. */
const MISSES = 2;
/** Where no request at all is answered, so many connections in a row that stood still tell it. */
const STALLS = 2;
/** Without any sign of a narrow path it is asked for no longer. */
const ROUNDS = 10;
/** What was told without an answer is believed for so long. */
const BLIND_ROUNDS = 3600;

/** Compares short and long echo requests to one address; a round is a `tick`, once a second. */
export class PathWidth {
  readonly #host: string;
  #socket: EchoSocket | null = null;
  #longest = 0;
  #round = 0;
  #stalls = 0;
  #missed = 0;
  /** Any request was answered. */
  #heard = false;
  /** Whether only short packets get through, as far as is known. */
  narrow = false;

  constructor(host: string) {
    this.#host = host;
  }

  /** What the path does not take, in words. */
  get text(): string {
    const problem = this.#heard ? "MTU mismatch" : "probable MTU mismatch";
    return `${problem}: small packets reach ${this.#host}, but packets of ` +
      `${this.#longest} bytes do not. Set the same MTU on all network interfaces and switches ` +
      "on the path";
  }

  /** A connection stood still that could send packets of `longest` bytes: asks, unless it does already. */
  ask(longest: number): void {
    this.#stalls++;
    if (this.#socket !== null || longest === 0) return;
    try {
      this.#socket = new EchoSocket(
        familyOf(this.#host),
        crypto.getRandomValues(new Uint8Array(8)),
      );
    } catch {
      // This machine may not ask: nothing is known.
      return;
    }
    this.#longest = longest;
    this.#round = 0;
    this.#stalls = 1;
    this.#missed = 0;
    this.#heard = false;
    this.#send(this.#socket);
  }

  /** Hears and asks. True when it has changed what gets through. */
  tick(): boolean {
    const socket = this.#socket;
    if (socket === null) return false;
    const before = this.narrow;
    const answers = [false, false];
    for (let one = socket.receive(); one !== undefined; one = socket.receive()) {
      answers[one % 2] = true;
    }
    const [short, long] = answers;
    this.#heard ||= short! || long!;
    if (short && !long) this.#missed++;
    this.narrow ||= this.#heard ? this.#missed >= MISSES : this.#stalls >= STALLS;
    this.#round++;
    const rounds = !this.narrow ? ROUNDS : this.#heard ? Infinity : BLIND_ROUNDS;
    if (long || this.#round > rounds) {
      this.narrow = false;
      this.close();
    } else this.#send(socket);
    return this.narrow !== before;
  }

  /** Asks no more. */
  close(): void {
    this.#socket?.close();
    this.#socket = null;
  }

  #send(socket: EchoSocket): void {
    socket.send(this.#host, 2 * this.#round);
    // What the kernel knows to be too long is no riddle: connections keep to it.
    if (!socket.send(this.#host, 2 * this.#round + 1, this.#longest)) this.#missed = 0;
  }
}
