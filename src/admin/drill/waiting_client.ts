/**
 * A client that is connected during a move and sends nothing, like one that waits for a reply. A
 * probe would miss its outage, because each probe opens a new connection.
 */
import type { HostPort } from "../../base/ip.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import type { GroupStatus } from "../../status/types.ts";

/** How long the client may take to connect, and to notice a completed move, in milliseconds. */
export const WAITING_TIMEOUT_MS = 3000;

/**
 * Whether the group's clients depend on the cluster to end their connections. A service that stops
 * before its address ends them itself, and its graceful stop could wait for the drill's own client.
 */
export function cutsOffClients({ resources }: Pick<GroupStatus, "resources">): boolean {
  return resources.findLastIndex(({ kind }) => kind === "ip") >
    resources.findLastIndex(runsPrograms);
}

/** One connection. */
export class WaitingClient {
  readonly #connection: Deno.Conn;
  readonly #ended: Promise<number>;

  private constructor(connection: Deno.Conn) {
    this.#connection = connection;
    this.#ended = this.#read().catch(() => {}).then(() => performance.now());
  }

  /** Resolves to null if the service does not accept the connection. */
  static connect({ host: hostname, port }: HostPort): Promise<WaitingClient | null> {
    return withTimeout(WAITING_TIMEOUT_MS, (signal) => Deno.connect({ hostname, port, signal }))
      .then((connection) => new WaitingClient(connection), () => null);
  }

  /** Waits for the end of the connection, and returns its time, or Infinity if it stays open. */
  async endedAt(): Promise<number> {
    return await waitAtMost(WAITING_TIMEOUT_MS, this.#ended) ?? Infinity;
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }

  async #read(): Promise<void> {
    const greeting = new Uint8Array(4096);
    while (await this.#connection.read(greeting) !== null);
  }
}
