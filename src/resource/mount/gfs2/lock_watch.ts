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
/** The volume counts as stalled when a request has been pending for this many milliseconds. */
const STALL_MS = 2_000;

type Socket = Pick<TcpSocket, "key" | "retransmits">;

/** Follows the waits of one node. A test connection would replace that of the DLM, so none is made. */
export class LockWatch {
  /** What is being waited for, if anything. */
  obstacle: string | null = null;
  /** For how many milliseconds the obstacle had existed at the last look. */
  lasted = 0;
  /** Whether a member has not answered this node's own messages at the last look. */
  isUnanswered = false;
  /** The time at which the pending request to the volume began, or Infinity. */
  askedAt = Infinity;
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

  /**
   * The obstacle, if it has lasted too long for an ordinary change of the members. During a stall it
   * is outdated, and the status reports the problem of the volume instead.
   */
  blocked(now: number): string | null {
    return this.lasted >= PATIENCE_MS && !this.#isStalled(now) ? this.obstacle : null;
  }

  /** Whether a process that uses the file system may be waiting, so that no signal would end it. */
  mayWait(now: number): boolean {
    return this.obstacle !== null || this.#isStalled(now);
  }

  /**
   * Records a wait at a time in milliseconds. `unanswered` are the members that report a silent peer.
   * A node that only awaits their reply sends nothing, so its own connections show no fault.
   */
  async follow(wait: Wait, now: number, unanswered: readonly Member[] = []): Promise<void> {
    if (wait.for === "mount") return;
    if (wait.for === "change" && now < this.#lookAt && unanswered.length === 0) return;
    const peers = wait.for === "change" ? await this.#silent(wait.peers) : wait.peers;
    this.isUnanswered = wait.for === "change" && peers.length > 0;
    const texts = peers.map(({ node, address }) =>
      wait.for === "reports"
        ? `${node} has not confirmed a change of the GFS2 members`
        : `${node} is unreachable on the lock network (${address}, TCP port ${this.#port})`
    );
    const others = unanswered.map(({ node }) =>
      `${node} gets no answer on the lock network (TCP port ${this.#port})`
    );
    const obstacle = texts.join(", and ") || others.join(", and ") || null;
    // The group's restarts wait for the end of an obstacle.
    this.#lookAt = obstacle === null ? now + INTERVAL_MS : 0;
    if (obstacle !== this.obstacle) this.#since = now;
    this.obstacle = obstacle;
    this.lasted = obstacle === null ? 0 : now - this.#since;
  }

  #isStalled(now: number): boolean {
    return now - this.askedAt >= STALL_MS;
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
