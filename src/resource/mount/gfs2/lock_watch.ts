/** Notices that the locks of GFS2 are blocked. The DLM itself waits forever, and reports nothing. */
import {
  addressKey,
  localPortOf,
  remoteAddressOf,
  remotePortOf,
} from "../../../base/connection_key.ts";
import type { Member, Wait } from "../../../lockspace/lockspace_types.ts";
import { describeSockets, type TcpSocket } from "../../../os/net/tcp_sockets.ts";

/** The milliseconds between two looks at the connections, and until a wait is reported. */
const [INTERVAL_MS, PATIENCE_MS] = [5_000, 10_000];

type Socket = Pick<TcpSocket, "key" | "retransmits">;

/** Follows the waits of one node. A test connection would replace that of the DLM, so none is made. */
export class LockWatch {
  /** What is being waited for, if anything. */
  obstacle: string | null = null;
  /** For how many milliseconds the obstacle had existed at the last look. */
  lasted = 0;
  readonly #port: number;
  readonly #sockets: (visit: (socket: Socket) => void) => Promise<void>;
  #since = 0;
  #lookAt = 0;

  constructor(
    port: number,
    sockets: (visit: (socket: Socket) => void) => Promise<void> = describeSockets,
  ) {
    this.#port = port;
    this.#sockets = sockets;
  }

  /** The obstacle, if it has lasted too long for an ordinary change of the members. */
  get blocked(): string | null {
    return this.lasted >= PATIENCE_MS ? this.obstacle : null;
  }

  /** Records a wait at a time in milliseconds. */
  async follow(wait: Wait, now: number): Promise<void> {
    if (wait.for === "mount" || wait.for === "change" && now < this.#lookAt) return;
    const peers = wait.for === "change" ? await this.#silent(wait.peers) : wait.peers;
    const texts = peers.map(({ node, address }) =>
      wait.for === "reports"
        ? `${node} has not confirmed a change of the GFS2 members`
        : `${node} is unreachable on the lock network (${address}, TCP port ${this.#port})`
    );
    const obstacle = texts.join(", and ") || null;
    // The group's restarts wait for the end of an obstacle.
    this.#lookAt = obstacle === null ? now + INTERVAL_MS : 0;
    if (obstacle !== this.obstacle) this.#since = now;
    this.obstacle = obstacle;
    this.lasted = obstacle === null ? 0 : now - this.#since;
  }

  /** The members that have no connection, or do not acknowledge its data. */
  async #silent(peers: readonly Member[]): Promise<readonly Member[]> {
    if (peers.length === 0) return [];
    const sockets: Socket[] = [];
    try {
      await this.#sockets((socket) => {
        const { key } = socket;
        if (localPortOf(key) === this.#port || remotePortOf(key) === this.#port) {
          sockets.push(socket);
        }
      });
    } catch {
      // A kernel without sock_diag still serves the file system.
      return [];
    }
    return peers.filter(({ address }) => {
      const own = sockets.filter(({ key }) => remoteAddressOf(key) === addressKey(address));
      return own.length === 0 || own.some(({ retransmits }) => retransmits > 0);
    });
  }
}
