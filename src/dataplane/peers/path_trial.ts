/**
 * Measures a network path by sending test data over an authenticated connection of its own. The data
 * touches no disk, and the kernel times it, so the result does not include the delays of either agent.
 */
import { interfaceOf } from "../../os/net/interface_load.ts";
import { sentTraffic } from "../../os/net/tcp_info.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { Traffic, Trial } from "../speed/path_judge.ts";
import type { ReplicaLink } from "./replica_link.ts";

/** A trial sends 1 MiB. The window limits the delay that it causes for replicated writes. */
const MESSAGES = { bytes: 32 * 1024, total: 32, window: 8 } as const;
/** The kernel measures in ticks of up to this length, so a shorter time may be reported as 0. */
const KERNEL_TICK_MS = 10;

/** The sending end of a trial. */
export class PathTrial {
  readonly link: ReplicaLink;
  /** The local interface of the path, once the link is open. */
  interfaceName = "";
  isOver = false;
  #traffic: Traffic | null = null;
  #answers = 0;

  /** `link` is still connecting. */
  constructor(link: ReplicaLink, pool: BufferPool) {
    this.link = link;
    link.isTrial = true;
    listen(link, pool, () => this.#answered(), () => this.stop());
  }

  /** Starts sending when the link has opened. */
  begin(): void {
    this.interfaceName = interfaceOf(this.link.fd);
    for (let sent = 0; sent < MESSAGES.window; sent++) send(this.link, MESSAGES.bytes);
  }

  /** Ends the trial, and keeps what has been measured. */
  stop(): void {
    if (this.link.open) this.#traffic = sentTraffic(this.link.fd);
    this.link.close();
    this.isOver = true;
  }

  /** Null if the connection failed. */
  get result(): Omit<Trial, "load"> | null {
    if (this.#traffic === null) return null;
    const { bytes, waitedMs, lostPackets, packets } = this.#traffic;
    return { rate: 1000 * bytes / Math.max(waitedMs, KERNEL_TICK_MS), loss: lostPackets / packets };
  }

  #answered(): void {
    if (++this.#answers === MESSAGES.total) this.stop();
    else if (this.#answers + MESSAGES.window <= MESSAGES.total) send(this.link, MESSAGES.bytes);
  }
}

/** Makes an accepted link the receiving end of a trial. */
export function answerTrial(link: ReplicaLink, pool: BufferPool): void {
  listen(link, pool, () => send(link, 0), () => {});
}

function send(link: ReplicaLink, bytes: number): void {
  // A tunnel that compresses would make constant data appear fast.
  const padding = crypto.getRandomValues(new Uint8Array(bytes * 3 / 4)).toBase64();
  link.sendControl({ type: "TRIAL", padding });
  link.flush();
}

/** Nothing that arrives on the link of a trial reaches the volume. */
function listen(link: ReplicaLink, pool: BufferPool, received: () => void, failed: () => void) {
  link.listener = {
    control: (_peer, { type }) => type === "TRIAL" ? received() : link.close(),
    frame: (_peer, _header, buffer) => {
      if (buffer >= 0) pool.release(buffer);
      link.close();
    },
    failed,
  };
}
