/**
 * Runs periodic housekeeping from common timers. Waking a sleeping thread costs more than most of
 * this work, so all work with the same period shares one wake-up.
 */

interface Round {
  readonly timer: ReturnType<typeof setInterval>;
  readonly work: Set<() => void>;
}

const rounds = new Map<number, Round>();

/**
 * Calls `work` every `period` milliseconds. The first call may come earlier. Returns the function that
 * ends the calls. They do not keep the process alive.
 */
export function every(period: number, work: () => void): () => void {
  const round = rounds.get(period) ?? beginRound(period);
  round.work.add(work);
  return () => {
    if (!round.work.delete(work) || round.work.size > 0) return;
    clearInterval(round.timer);
    rounds.delete(period);
  };
}

function beginRound(period: number): Round {
  const work = new Set<() => void>();
  const round = { work, timer: setInterval(() => work.forEach((each) => each()), period) };
  Deno.unrefTimer(round.timer);
  rounds.set(period, round);
  return round;
}
