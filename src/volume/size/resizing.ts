/**
 * Grows both replicas of a volume to the configured size while clients keep working.
 *
 * The Primary reserves space on its own disk, asks the Secondary to grow (RESIZE), and grows itself
 * after the reply (RESIZED). No write can therefore go beyond the end of a replica. A Secondary
 * that is larger than its Primary is used as it is. One that is smaller, because it was
 * disconnected, grows before it accepts the Primary. After any interruption, the Primary starts
 * again.
 */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { lineageAfter, type Promote } from "../history/promotion.ts";
import type { GrowthReport, ReplicaCommand } from "../types.ts";
import type { Growth } from "./growth.ts";

/** The delay before a failed resize is retried, in milliseconds. */
const RETRY = 1000;
/**
 * The delay before a resize starts, in milliseconds, so that the peer can apply the new
 * configuration too.
 */
const START_DELAY_MS = 200;

/** The parts of the replication link that a resize uses. */
export interface ResizeLink {
  /** Whether data frames may be sent in the current session. */
  readonly streaming: boolean;
  readonly session: number;
  sendControl(message: ControlMessage): void;
}

const enum State {
  Idle,
  /** The local replica is preparing space or committing the new size. */
  Busy,
  /** RESIZE was sent, and the reply is outstanding. */
  Asked,
}

/** Coordinates a resize of both replicas, which the Primary leads. */
export class Resizing {
  readonly #context: VolumeContext;
  readonly #growth: Growth;
  readonly #link: ResizeLink;
  /** The configured size in bytes. */
  #configuredSize: number;
  #state = State.Idle;
  /** The target size of the running resize. */
  #size = 0;
  #session = 0;
  #retryAt = 0;
  /** Why the resize is delayed, or null. */
  #problem: string | null = null;
  /** A forced promotion that is waiting for the replica to grow. */
  #held: ReplicaCommand | null = null;

  constructor(context: VolumeContext, growth: Growth, link: ResizeLink) {
    this.#context = context;
    this.#growth = growth;
    this.#link = link;
    this.#configuredSize = context.init.size;
  }

  /** Sets the size from a newly applied configuration. */
  setConfiguredSize(size: number): void {
    this.#configuredSize = size;
    this.#retryAt = this.#context.now + START_DELAY_MS;
    this.#context.changed = true;
  }

  /**
   * Calls `pass` to execute a command from the cluster. A forced promotion is delayed until the
   * replica has its configured size: it may have missed a resize, and an enlarged file system does
   * not mount on a smaller device.
   */
  growBeforeCommand(command: ReplicaCommand, pass: () => void): void {
    // A later change of role cancels a promotion that is still waiting.
    if (command.type !== "record" && command.type !== "mint") this.#held = null;
    const isHeld = command.type === "promote" && this.#isForced(command) && this.#isSmall &&
      this.#state === State.Idle;
    if (!isHeld) return pass();
    this.#held = command;
    this.#state = State.Busy;
    const size = this.#configuredSize;
    const end = (problem: string | null) => {
      this.#finish(problem);
      if (this.#held === command) pass();
    };
    this.#growth.reserve(size, (problem) => {
      if (problem === null) this.#growth.commit(size, () => end(null));
      else end(problem);
    });
  }

  /** The pending resize for the status, or null if the replica has its configured size. */
  get report(): GrowthReport | null {
    const { layout } = this.#context;
    return this.#configuredSize > layout.size
      ? { size: this.#configuredSize, problem: this.#problem }
      : null;
  }

  /** Retries at the next tick, at the request of an operator. */
  retry(): void {
    this.#retryAt = 0;
    this.#problem = null;
    this.#context.changed = true;
  }

  /** Starts or retries a pending resize on the Primary. */
  tick(): void {
    const { role, draining, failure, hasPeer, now } = this.#context;
    const link = this.#link;
    // A demotion stops the link without changing the session number, so check both.
    const isOver = !link.streaming || link.session !== this.#session;
    if (this.#state === State.Asked && isOver) this.#state = State.Idle;
    if (!this.#isSmall || this.#state !== State.Idle) return;
    if (role !== "Primary" || draining || failure !== null || now < this.#retryAt) return;
    if (hasPeer && !link.streaming) this.#setProblem(this.#absent);
    else this.#begin();
  }

  /** Handles RESIZED from the Secondary. */
  resized({ session, problem }: Extract<ControlMessage, { type: "RESIZED" }>): void {
    if (this.#state !== State.Asked || session !== this.#session) return;
    if (problem === null) this.#commit();
    else this.#finish(problem);
  }

  /**
   * Grows a Secondary to `size` at the request of a Primary of `from` bytes. Any data beyond `from`
   * belongs to another history, and is zeroed as long as `isConnected` confirms the connection.
   * `done` receives null or the problem.
   */
  follow(
    from: number,
    size: number,
    isConnected: () => boolean,
    done: (problem: string | null) => void,
  ): void {
    const context = this.#context;
    const { init, epoch } = context;
    if (size > this.#configuredSize) {
      const text =
        `the configuration on ${init.node} specifies ${this.#configuredSize} bytes, not ` +
        `${size}. Run "bascule apply" on the node that has the new size in its file`;
      return done(text);
    }
    if (this.#state !== State.Idle) return done(`the replica on ${init.node} is still growing`);
    this.#state = State.Busy;
    const end = (problem: string | null) => {
      this.#state = State.Idle;
      this.#setProblem(problem);
      done(problem);
    };
    const gone = `${init.node} lost its connection to the Primary`;
    // Do not grow if this replica has been promoted meanwhile. It would become larger than its
    // connected Secondary, which would never be asked to grow.
    const follows = () => context.role !== "Primary" || context.epoch === epoch;
    this.#growth.clear(from, isConnected, (whole) => {
      if (!whole) return end(gone);
      this.#growth.reserve(size, (problem) => {
        if (problem !== null) return end(problem);
        this.#growth.commit(size, () => end(context.layout.size < size ? gone : null), follows);
      });
    });
  }

  /**
   * Starts growing to the size of a larger Primary that has connected. Returns the reason for
   * declining it for now.
   */
  handleLargerPrimary(size: number): string {
    let answer: string | null = null;
    const { layout } = this.#context;
    this.follow(layout.size, size, () => true, (problem) => answer = problem);
    return answer ?? `the replica on ${this.#context.node} must first grow to ${size} bytes`;
  }

  /** Whether the promotion is forced, which shows as a change of the lineage. */
  #isForced(command: Promote): boolean {
    const { superblock, role } = this.#context;
    const own = superblock.value.lineage;
    return role === "Secondary" && own !== "" && lineageAfter(this.#context, command) !== own;
  }

  get #isSmall(): boolean {
    return this.#configuredSize > this.#context.layout.size;
  }

  get #absent(): string {
    return `the volume will grow when ${this.#context.peerNode} is connected`;
  }

  #begin(): void {
    const size = this.#configuredSize;
    this.#size = size;
    this.#state = State.Busy;
    this.#growth.reserve(size, (problem) => {
      if (problem !== null) return this.#finish(problem);
      if (!this.#context.hasPeer) return this.#commit();
      const { role, layout } = this.#context;
      const { session, streaming } = this.#link;
      if (role !== "Primary" || !streaming) return this.#finish(this.#absent);
      this.#session = session;
      this.#state = State.Asked;
      this.#link.sendControl({ type: "RESIZE", session, from: layout.size, size });
    });
  }

  #commit(): void {
    this.#state = State.Busy;
    this.#growth.commit(this.#size, () => this.#finish(null));
  }

  #finish(problem: string | null): void {
    this.#state = State.Idle;
    this.#retryAt = this.#context.now + RETRY;
    this.#setProblem(problem);
  }

  #setProblem(problem: string | null): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#context.changed = true;
    if (problem !== null) {
      this.#context.logEvent("warning", "resize", `the resize is delayed: ${problem}`, {
        size: this.#configuredSize,
      });
    }
  }
}
