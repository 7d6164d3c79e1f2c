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
import { PEER, type VolumeContext } from "../context.ts";
import { lineageAfter, type Promote } from "../history/promotion.ts";
import type { GrowthReport, VolumeOrder } from "../types.ts";
import type { Growth } from "./growth.ts";

/** What stood against it may have been mended after so long, milliseconds. */
const RETRY = 1000;
/** Nodes take another configuration over within so many milliseconds of each other. */
const TOGETHER = 200;

/** Version of the link's protocol since which a replica grows while it is in use. */
const VERSION_RESIZE = 3;

/** The connection to the replica. */
export interface ResizeLink {
  /** Data frames may be sent in the present session. */
  readonly streaming: boolean;
  readonly session: number;
  /** Sends a control frame. */
  say(message: ControlMessage): void;
}

const enum State {
  Idle,
  /** Room is made, or the replica grows at another's wish. */
  Busy,
  /** RESIZE was sent. */
  Asked,
}

/** A change of size that both replicas make, led by the Primary. */
export class Resizing {
  readonly #context: VolumeContext;
  readonly #growth: Growth;
  readonly #link: ResizeLink;
  /** Version of the link's protocol in the present connection. */
  linkVersion = 0;
  /** Bytes, as in the configuration. */
  #wanted: number;
  #state = State.Idle;
  /** What it is growing to. */
  #size = 0;
  #session = 0;
  #retryAt = 0;
  /** What stands against it. */
  #problem: string | null = null;
  /** A forced promotion that waits for the growth before it. */
  #held: VolumeOrder | null = null;

  /** Of one volume. */
  constructor(context: VolumeContext, growth: Growth, link: ResizeLink) {
    this.#context = context;
    this.#growth = growth;
    this.#link = link;
    this.#wanted = context.init.size;
  }

  /** Another configuration is in force. */
  want(size: number): void {
    this.#wanted = size;
    this.#retryAt = this.#context.now + TOGETHER;
    this.#context.changed = true;
  }

  /**
   * An order of the cluster comes, and is passed on; a promotion that a person forces when this replica has its
   * size. It may have missed a growth, and a file system that was enlarged since does not mount on less.
   */
  before(order: VolumeOrder, pass: () => void): void {
    // What comes later ends an earlier promotion that still waits.
    if (order.type !== "record" && order.type !== "mint") this.#held = null;
    const isHeld = order.type === "promote" && this.#isForced(order) && this.#isSmall &&
      this.#state === State.Idle;
    if (!isHeld) return pass();
    this.#held = order;
    this.#state = State.Busy;
    const size = this.#wanted;
    const end = (problem: string | null) => {
      this.#finish(problem);
      if (this.#held === order) pass();
    };
    this.#growth.reserve(size, (problem) => {
      if (problem === null) this.#growth.commit(size, () => end(null));
      else end(problem);
    });
  }

  /** For status: what is still to come; null: it has its size. */
  get report(): GrowthReport | null {
    const { layout } = this.#context;
    return this.#wanted > layout.size ? { size: this.#wanted, problem: this.#problem } : null;
  }

  /** What stood against it may be mended: an operator wants it tried now. */
  retry(): void {
    this.#retryAt = 0;
    this.#problem = null;
    this.#context.changed = true;
  }

  /** Time passed: the Primary begins, or begins again. */
  tick(): void {
    const { role, draining, failure, hasPeer, now } = this.#context;
    const link = this.#link;
    // The end of the role ends the link, too, and leaves its session as it was.
    const isOver = !link.streaming || link.session !== this.#session;
    if (this.#state === State.Asked && isOver) this.#state = State.Idle;
    if (!this.#isSmall || this.#state !== State.Idle) return;
    if (role !== "Primary" || draining || failure !== null || now < this.#retryAt) return;
    if (hasPeer && !link.streaming) this.#tell(this.#absent);
    else this.#begin();
  }

  /** RESIZED came. */
  resized({ session, problem }: Extract<ControlMessage, { type: "RESIZED" }>): void {
    if (this.#state !== State.Asked || session !== this.#session) return;
    if (problem === null) this.#commit();
    else this.#finish(problem);
  }

  /**
   * Its Primary, of `from` bytes, wants this replica to have `size`; `done` is told when it has, or what
   * stands against it. What it held beyond its Primary is of another history, and goes, while that one
   * `isThere`.
   */
  follow(
    from: number,
    size: number,
    isThere: () => boolean,
    done: (problem: string | null) => void,
  ): void {
    const context = this.#context;
    const { init, epoch } = context;
    if (size > this.#wanted) {
      const text = `the configuration on ${init.node} specifies ${this.#wanted} bytes, not ` +
        `${size}. Copy the configuration file to every node, then run "bascule config push"`;
      return done(text);
    }
    if (this.#state !== State.Idle) return done(`the replica on ${init.node} is still growing`);
    this.#state = State.Busy;
    const end = (problem: string | null) => {
      this.#state = State.Idle;
      this.#tell(problem);
      done(problem);
    };
    const gone = `${init.node} lost its connection to the Primary`;
    // Promoted meanwhile, it would outgrow a replica that has been welcomed already, and is never asked.
    const follows = () => context.role !== "Primary" || context.epoch === epoch;
    this.#growth.clear(from, isThere, (whole) => {
      if (!whole) return end(gone);
      this.#growth.reserve(size, (problem) => {
        if (problem !== null) return end(problem);
        this.#growth.commit(size, () => end(context.layout.size < size ? gone : null), follows);
      });
    });
  }

  /** A Primary that is larger wants to serve this replica: why it has to come again. */
  outgrown(size: number): string {
    let answer: string | null = null;
    const { layout } = this.#context;
    this.follow(layout.size, size, () => true, (problem) => answer = problem);
    return answer ?? `the replica on ${this.#context.node} must first grow to ${size} bytes`;
  }

  /** Its data are to go on under another lineage than they had. */
  #isForced(order: Promote): boolean {
    const { superblock, role } = this.#context;
    const own = superblock.value.lineage;
    return role === "Secondary" && own !== "" && lineageAfter(this.#context, order) !== own;
  }

  get #isSmall(): boolean {
    return this.#wanted > this.#context.layout.size;
  }

  get #absent(): string {
    return `the volume will grow when ${this.#context.peerNode} is connected`;
  }

  #begin(): void {
    const size = this.#wanted;
    this.#size = size;
    this.#state = State.Busy;
    this.#growth.reserve(size, (problem) => {
      if (problem !== null) return this.#finish(problem);
      if (!this.#context.hasPeer) return this.#commit();
      const { role, layout, init } = this.#context;
      const { session, streaming } = this.#link;
      if (role !== "Primary" || !streaming) return this.#finish(this.#absent);
      if (this.linkVersion < VERSION_RESIZE) {
        const peer = init.peers[PEER]!;
        return this.#finish(
          `${peer} runs an older version of bascule that cannot resize a volume online. ` +
            `Upgrade ${peer} first`,
        );
      }
      this.#session = session;
      this.#state = State.Asked;
      this.#link.say({ type: "RESIZE", session, from: layout.size, size });
    });
  }

  #commit(): void {
    this.#state = State.Busy;
    this.#growth.commit(this.#size, () => this.#finish(null));
  }

  #finish(problem: string | null): void {
    this.#state = State.Idle;
    this.#retryAt = this.#context.now + RETRY;
    this.#tell(problem);
  }

  #tell(problem: string | null): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#context.changed = true;
    if (problem !== null) {
      this.#context.note("warning", "resize", `the resize is delayed: ${problem}`, {
        size: this.#wanted,
      });
    }
  }
}
