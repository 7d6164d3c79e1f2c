/**
 * Decides which network paths to a peer are slow or lossy, and which one replication should use.
 * Paths are numbered in order of preference.
 *
 * The traffic of the link shows loss, but not whether another path would be faster. A link that keeps
 * waiting for the network therefore only starts *trials*, which send test data over all paths at once.
 */
import type { PathFault } from "../../protocol/slow_parts.ts";

const MIB = 1024 * 1024;
/** A path that carries this many bytes a second is never slow. Trials are too short to rank those. */
const FAST_RATE = 25 * MIB;
/** From this rate on, loss counts as the congestion by which TCP finds the limit of a network. */
const CONGESTED_RATE = 8 * MIB;
/** The limits have a gap, so that a path near one of them does not alternate between findings. */
const FACTOR = { slow: 4, recovered: 2 } as const;
const LOSS = { lossy: 0.02, recovered: 0.01 } as const;
/** The fewest packets from which a loss is computed. */
const MIN_PACKETS = 200;
/** The number of consecutive measurements that change a finding. */
const CONFIRMATIONS = 3;
/** The pauses between trials. `faulty` doubles whenever the same path becomes faulty again. */
const PAUSE_MS = { suspect: 3000, faulty: 20_000, busy: 60_000, longest: 600_000 } as const;
/** Earlier faults of a path are forgotten after this long without a new one. */
const FAULT_MEMORY_MS = 86_400_000;
/** A trial permits the return to the preferred path for this long. */
const TRIAL_VALIDITY_MS = 10_000;
const PENALTIES = { lossy: 1, slow: 2 } as const;

/** What a connection has sent. */
export interface Traffic {
  readonly bytes: number;
  readonly packets: number;
  readonly lostPackets: number;
  /** The time spent waiting for the network, which excludes waiting for the receiver to read. */
  readonly waitedMs: number;
}

/** The result of a trial on one path. Rates are in bytes a second. */
export interface Trial {
  readonly rate: number;
  readonly loss: number;
  /** The rate of all traffic on the path's interface, with which the test data had to compete. */
  readonly load: number;
}

class Path {
  fault: PathFault | undefined;
  faults = 0;
  faultyAt = -Infinity;
  /** The numbers of consecutive trials, and of samples of the link, that contradict the finding. */
  trials = 0;
  samples = 0;
  /** The incomplete sample. */
  packets = 0;
  lostPackets = 0;

  setFault(now: number, fault: PathFault | undefined): void {
    if (fault !== undefined) {
      this.faults = now - this.faultyAt < FAULT_MEMORY_MS ? this.faults + 1 : 1;
      this.faultyAt = now;
    }
    this.fault = fault;
    this.trials = this.samples = 0;
  }

  get pause(): number {
    if (this.fault === undefined) return this.trials > 0 ? PAUSE_MS.suspect : Infinity;
    return Math.min(PAUSE_MS.faulty * 2 ** (this.faults - 1), PAUSE_MS.longest);
  }
}

export class PathJudge {
  readonly #paths: readonly Path[];
  #busyIntervals = 0;
  #triedAt = -Infinity;
  #isTrialRequested = false;

  constructor(paths: number) {
    this.#paths = Array.from({ length: paths }, () => new Path());
  }

  faultOf(path: number): PathFault | undefined {
    return this.#paths[path]!.fault;
  }

  /** 0 for a healthy path, and at most 2. */
  penaltyOf(path: number): number {
    const found = this.faultOf(path);
    return found === undefined ? 0 : PENALTIES[found.fault];
  }

  /**
   * Adds the link's traffic of an interval that lasted `ms`. `load` returns the rate of the link's
   * interface, and is called only for suspicious traffic.
   */
  observe(now: number, current: number, traffic: Traffic, ms: number, load: () => number): void {
    const isWaiting = traffic.waitedMs > ms / 2;
    const rate = Math.max(
      1000 * traffic.bytes / ms,
      isWaiting || traffic.lostPackets > 0 ? load() : 0,
    );
    this.#busyIntervals = isWaiting && rate < FAST_RATE ? this.#busyIntervals + 1 : 0;
    const path = this.#paths[current]!;
    path.packets += traffic.packets;
    if (rate < CONGESTED_RATE) path.lostPackets += traffic.lostPackets;
    if (path.packets >= MIN_PACKETS) this.#judgeSample(now, path);
    if (path.fault !== undefined) return;
    // A fallback may be slower by design, which does not matter while it is not needed.
    for (const fallback of this.#paths.slice(current + 1)) fallback.setFault(now, undefined);
  }

  #judgeSample(now: number, path: Path): void {
    const loss = path.lostPackets / path.packets;
    path.packets = path.lostPackets = 0;
    if (path.fault?.fault === "slow") return;
    const contradicts = path.fault ? loss < LOSS.recovered : loss >= LOSS.lossy;
    path.samples = contradicts ? path.samples + 1 : 0;
    // The link's own traffic outweighs a trial.
    if (path.fault && !contradicts) path.trials = 0;
    if (path.samples < CONFIRMATIONS) return;
    path.setFault(now, path.fault ? undefined : { fault: "lossy", loss });
    this.#isTrialRequested ||= path.fault !== undefined;
  }

  /** Whether the link keeps waiting for a network that carries little. */
  get isLinkWaiting(): boolean {
    return this.#busyIntervals >= 2;
  }

  isTrialDue(now: number): boolean {
    if (this.#paths.length < 2) return false;
    const pause = Math.min(
      this.isLinkWaiting ? PAUSE_MS.busy : Infinity,
      ...this.#paths.map(({ pause }) => pause),
    );
    return this.#isTrialRequested || pause < Infinity && now - this.#triedAt >= pause;
  }

  /**
   * Returns whether the link may return to the preferred path, and requests a trial if that is
   * unknown. A path that is slow enough to time out still accepts connections.
   */
  requestReturn(now: number): boolean {
    const { fault, trials } = this.#paths[0]!;
    if (fault !== undefined || trials > 0) return false;
    if (now - this.#triedAt <= TRIAL_VALIDITY_MS) return true;
    this.#isTrialRequested = true;
    return false;
  }

  /** Adds a trial, with null for each unreachable path. Returns the path that should be used. */
  conclude(now: number, current: number, trials: readonly (Trial | null)[]): number {
    this.#triedAt = now;
    this.#isTrialRequested = false;
    for (const [index, path] of this.#paths.entries()) {
      const trial = trials[index];
      const others = trials.filter((_, at) => at !== index).filter((each) => each !== null);
      const found = trial && index <= current ? faultIn(trial, others) : undefined;
      const contradicts = path.fault ? trial && hasRecovered(path.fault, trial, others) : found;
      path.trials = contradicts ? path.trials + 1 : 0;
      if (path.trials >= CONFIRMATIONS) path.setFault(now, path.fault ? undefined : found);
    }
    const [fault, own] = [this.faultOf(current), trials[current]];
    if (!fault || !own) return current;
    const better = trials.findIndex((trial, index) =>
      trial && this.penaltyOf(index) < this.penaltyOf(current) && isBetter(trial, own, fault)
    );
    return better < 0 ? current : better;
  }
}

/** The rate that a path has proved, to which all of its users contribute. */
function capacity({ rate, load }: Trial): number {
  return Math.max(rate, load);
}

function isSlower(trial: Trial, otherRate: number, factor: number): boolean {
  return capacity(trial) < Math.min(FAST_RATE, otherRate / factor);
}

function faultIn(trial: Trial, others: readonly Trial[]): PathFault | undefined {
  const best = Math.max(0, ...others.map(({ rate }) => rate));
  if (!isSlower(trial, best, FACTOR.slow)) return undefined;
  return {
    fault: "slow",
    bytesPerSecond: Math.round(capacity(trial)),
    otherBytesPerSecond: Math.round(best),
  };
}

function hasRecovered(fault: PathFault, trial: Trial, others: readonly Trial[]): boolean {
  // The burst of a trial can overflow the buffer of a healthy switch, on the other paths as well.
  const usualLoss = others.length > 0 ? Math.min(...others.map(({ loss }) => loss)) : 0;
  if (trial.loss >= usualLoss + LOSS.recovered && trial.load < CONGESTED_RATE) return false;
  if (fault.fault === "lossy") return true;
  // The other path may now be unreachable, or appear slow because it carries the replication.
  const best = Math.max(fault.otherBytesPerSecond, ...others.map(({ rate }) => rate));
  return !isSlower(trial, best, FACTOR.recovered);
}

function isBetter(other: Trial, own: Trial, { fault }: PathFault): boolean {
  if (fault === "slow") return isSlower(own, other.rate, FACTOR.slow);
  return other.loss < LOSS.recovered && !isSlower(other, own.rate, FACTOR.recovered);
}
