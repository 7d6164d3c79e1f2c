/** Carries out the operations of `src/lockspace` on the volume and in the kernel. */
import type { Board } from "../../../lockspace/board.ts";
import type {
  KernelState,
  LockspaceIo,
  Member,
  Steps,
  Wait,
} from "../../../lockspace/lockspace_types.ts";
import { DlmRequests } from "../../../os/device/dlm_requests.ts";
import { connectTo } from "../../../os/net/connect.ts";
import { runningMs } from "../../../os/process/running_time.ts";
import { pause, unlessAborted, withTimeout } from "../../../os/process/timers.ts";
import type { BoardAccess } from "./board_access.ts";
import * as dlm from "./dlm.ts";
import { LockWatch } from "./lock_watch.ts";
import { MissedRequest } from "./missed_request.ts";

/** The milliseconds until the next look, for each kind of wait. */
const PAUSES: Readonly<Record<Wait["for"], number>> = {
  mount: 50,
  reports: 200,
  network: 1_000,
  change: 1_000,
};
/** The interval at which the kernel's requests are answered, in milliseconds. */
const REQUESTS_MS = 100;
const CONNECT_TIMEOUT_MS = 3_000;
/** A start fails if it has waited for the same members for this many milliseconds. */
export const MEMBERS_TIMEOUT_MS = 60_000;

type AsyncIo = {
  readonly [K in keyof LockspaceIo]: (
    ...values: Parameters<LockspaceIo[K]>
  ) => ReturnType<LockspaceIo[K]> | Promise<ReturnType<LockspaceIo[K]>>;
};

/** What a driver needs from its resource. */
export interface DriverParts {
  readonly self: Member;
  readonly port: number;
  readonly board: BoardAccess;
  writers(): Promise<readonly string[]>;
  /** Called whenever POSIX locks have been refused. */
  refusedLocks(): void;
  /** Called ten times a second, because the answers of `watch` depend on the time. */
  watched(): void;
}

/** Runs the steps of one mount. */
export class LockspaceDriver {
  readonly watch: LockWatch;
  /** Set when mount(8) has failed or has been killed. */
  isCancelled = false;
  /** Why the driver has refused to let mount(8) join, if it has. */
  refusal: string | null = null;
  readonly #parts: DriverParts;
  readonly #missed = new MissedRequest();
  #isLeaving = false;
  #wake = new AbortController();
  #lastBoard: Board = [];

  constructor(parts: DriverParts) {
    this.#parts = parts;
    this.watch = new LockWatch(parts.port);
  }

  /**
   * Returns the result of the steps. Rejects if the kernel refuses one, if the signal is aborted, or if
   * they have waited for the same members for `patience` milliseconds.
   */
  async run<T>(steps: Steps<T>, signal: AbortSignal, patience = Infinity): Promise<T> {
    using requests = new DlmRequests();
    // The previous agent process may have received the uevent.
    this.#isLeaving ||= dlm.isLeaving(this.#parts.self);
    // The requests have their own timer, because the steps wait while the volume does.
    const timer = setInterval(() => {
      this.#parts.watched();
      if (requests.refuseLocks() > 0) this.#parts.refusedLocks();
      if (!requests.takeLeave(dlm.LOCKSPACE)) return;
      this.#isLeaving = true;
      this.#wake.abort();
    }, REQUESTS_MS);
    try {
      const io = this.#io(signal);
      let step = steps.next();
      while (!step.done) {
        signal.throwIfAborted();
        if (this.watch.lasted >= patience) throw new Error(this.watch.obstacle!);
        const operation = io[step.value.name] as (...values: unknown[]) => unknown;
        step = steps.next(await operation(...step.value.values));
      }
      return step.value;
    } finally {
      clearInterval(timer);
    }
  }

  /** Answers a request that the kernel may have made while no agent was listening. */
  answerMissedRequest(): void {
    this.#missed.isDue = true;
    this.#wake.abort();
  }

  async #kernelState(): Promise<KernelState> {
    const { self } = this.#parts;
    if (dlm.isWithdrawn()) return "withdrawn";
    if (!dlm.hasLockspace()) return "absent";
    if (await this.#missed.isReleased(this.#isLeaving)) {
      // A withdrawal releases the lockspace too, and may have begun during the wait.
      if (dlm.isWithdrawn()) return "withdrawn";
      // The release would wait for minutes for the other members to close their connections.
      await dlm.keepMembers([], self);
      return "absent";
    }
    return this.#isLeaving ? "leaving" : "present";
  }

  async #unlessReleased(control: () => Promise<void>): Promise<void> {
    if (!await this.#missed.isReleased(this.#isLeaving)) await control();
  }

  #io(signal: AbortSignal): AsyncIo {
    const { self, port, board, writers } = this.#parts;
    return {
      readBoard: async () => this.#lastBoard = await this.#timed(board.read(signal)),
      writeReport: (report) => this.#timed(board.write(self.number, report, signal)),
      writers: () => this.#timed(unlessAborted(writers(), signal)),
      reaches: ({ address }) =>
        withTimeout(CONNECT_TIMEOUT_MS, (limit) => connectTo(address, port, limit), signal)
          .then((connection) => (connection.close(), true), () => false),
      kernel: () => this.#kernelState(),
      isCancelled: () => {
        if (this.watch.lasted >= MEMBERS_TIMEOUT_MS) this.refusal = this.watch.obstacle;
        return this.isCancelled || this.refusal !== null;
      },
      stop: () => this.#unlessReleased(dlm.stopLockspace),
      keepMembers: (numbers) => dlm.keepMembers(numbers, self),
      addMember: (member) => dlm.addMember(member, self),
      start: () => this.#unlessReleased(dlm.startLockspace),
      acknowledge: dlm.acknowledge,
      wait: (wait) => this.#wait(wait, signal),
    };
  }

  /** Lets the watch notice a volume that has stalled, because the steps then wait too. */
  #timed<T>(request: Promise<T>): Promise<T> {
    this.watch.askedAt = runningMs();
    return request.finally(() => this.watch.askedAt = Infinity);
  }

  /** Exchanges the state of the lock network with the other members, through the board. */
  async #follow(wait: Wait, signal: AbortSignal): Promise<void> {
    if (wait.for !== "change") return await this.watch.follow(wait, runningMs());
    const { self, board } = this.#parts;
    const reportOf = ({ number }: Member) => this.#lastBoard[number - 1]!;
    const unanswered = wait.peers.filter((peer) => reportOf(peer).isUnanswered);
    await this.watch.follow(wait, runningMs(), unanswered);
    // A running lockspace has just read its own current report, so only the flag changes.
    const [own, { isUnanswered }] = [reportOf(self), this.watch];
    if (own.isUnanswered === isUnanswered) return;
    await this.#timed(board.write(self.number, { ...own, isUnanswered }, signal));
  }

  async #wait(wait: Wait, signal: AbortSignal): Promise<void> {
    await this.#follow(wait, signal);
    if (this.#isLeaving || signal.aborted) return;
    const wake = this.#wake = new AbortController();
    const abort = () => wake.abort();
    signal.addEventListener("abort", abort);
    await pause(PAUSES[wait.for], wake.signal);
    signal.removeEventListener("abort", abort);
  }
}
