/**
 * Parses durations in the notation of Heartbeat and Pacemaker.
 *
 * @module
 */

const MILLISECONDS: Readonly<Record<string, number>> = {
  us: 0.001,
  usec: 0.001,
  ms: 1,
  msec: 1,
  s: 1000,
  sec: 1000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  hr: 3_600_000,
};

/**
 * Milliseconds from `30`, `250ms`, `1min`, as Heartbeat and Pacemaker write them; undefined: none.
 *
 * @param unit of a bare number
 */
export function milliseconds(text: string, unit: "s" | "ms" = "s"): number | undefined {
  const [, number, written = ""] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  const factor = MILLISECONDS[written.toLowerCase() || unit];
  return number === undefined || factor === undefined
    ? undefined
    : Math.round(Number(number) * factor);
}
