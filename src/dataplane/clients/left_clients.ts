/**
 * Handles TCP clients whose connection was never closed, because the virtual IP address went first.
 *
 * A node that loses power or its network cannot notify its clients, and a client that is waiting
 * for a reply sends nothing. So the Primary tells its peer who its clients are. The next active
 * node prompts them once it holds the address, so they notice the lost connection and reconnect.
 *
 * @module
 */
import type { ConnectionEnds } from "../../os/net/sockets.ts";
import { promptPeer } from "../../os/net/tcp_prompt.ts";

/** How often it is looked whether the address has come, milliseconds. */
const LOOK = 100;
/**
 * When they are prompted after it has, milliseconds: segments get lost, and neighbours learn late. Linux answers
 * twice a second at most.
 */
const PROMPT_AT = [0, 600, 1800, 5000, 15_000] as const;

/** Clients of the earlier Primary, to be prompted once the address is here. */
export class LeftClients {
  #clients: readonly ConnectionEnds[] = [];
  readonly #prompt: (client: ConnectionEnds) => boolean;
  /** How often they have been prompted. */
  #round = 0;
  #next = 0;

  /** `prompt` tells whether the address is here. */
  constructor(prompt = promptPeer) {
    this.#prompt = prompt;
  }

  /** Whether some clients are still to be prompted. */
  get isWaiting(): boolean {
    return this.#clients.length > 0;
  }

  /** The Primary of the moment has these clients. */
  learn(clients: readonly ConnectionEnds[]): void {
    this.#clients = clients;
    this.#round = 0;
  }

  /** This one's connection has ended here while the address was away. */
  add(client: ConnectionEnds): void {
    this.learn([...this.#clients, client]);
  }

  /** Once in a while, as long as this node serves. Throws if they cannot be prompted; they are forgotten then. */
  turn(now: number): void {
    if (this.#clients.length === 0 || now < this.#next) return;
    const clients = this.#clients;
    this.#clients = [];
    const here = clients.filter(this.#prompt);
    this.#next = now + LOOK;
    if (here.length === 0) {
      this.#clients = clients;
      return;
    }
    const [before, after] = PROMPT_AT.slice(this.#round++);
    if (after === undefined) return;
    this.#clients = clients;
    this.#next = now + after - before!;
  }
}
