/**
 * Runs periodic housekeeping from one timer. Waking a sleeping thread costs more than most of this
 * work, so all work is due at the multiples of its period, and related periods share their wake-ups.
 */

interface Round {
  dueAt: number;
  readonly work: Set<() => void>;
}

/** A timer may fire this many milliseconds early. */
const SLACK = 2;

const rounds = new Map<number, Round>();
let timer: ReturnType<typeof setTimeout> | undefined;

/**
 * Calls `work` every `period` milliseconds. The first call may come earlier. Returns the function that
 * ends the calls. They do not keep the process alive.
 */
export function every(period: number, work: () => void): () => void {
  const round = rounds.get(period) ?? beginRound(period);
  round.work.add(work);
  return () => {
    if (!round.work.delete(work) || round.work.size > 0) return;
    rounds.delete(period);
    if (rounds.size === 0) clearTimeout(timer);
  };
}

/** The delay with which another timer shares the next wake-up of the work with this period. */
export function untilRound(period: number): number {
  const now = performance.now();
  return Math.ceil(nextRound(period, now) - now);
}

function nextRound(period: number, now: number): number {
  return (Math.floor((now + SLACK) / period) + 1) * period;
}

function beginRound(period: number): Round {
  const round = { dueAt: nextRound(period, performance.now()), work: new Set<() => void>() };
  rounds.set(period, round);
  setTimer();
  return round;
}

function setTimer(): void {
  clearTimeout(timer);
  const dueAt = Math.min(...rounds.values().map((round) => round.dueAt));
  timer = setTimeout(runDue, Math.max(0, Math.ceil(dueAt - performance.now())));
  Deno.unrefTimer(timer);
}

function runDue(): void {
  const now = performance.now();
  const due = [...rounds].filter(([, { dueAt }]) => dueAt <= now + SLACK);
  // Work that compares two observations must not be repeated at once after a late call.
  for (const [period, round] of due) {
    round.dueAt = Math.max(nextRound(period, now), now + period / 2);
  }
  setTimer();
  for (const [, { work }] of due) work.forEach((each) => each());
}
