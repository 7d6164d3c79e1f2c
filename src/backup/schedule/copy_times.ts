/**
 * Turns a schedule into waiting times. A time of day is looked up once for each copy, from the time
 * in its label, so both nodes get the same result and a later step of a clock does not change it.
 */
import type { BackupSettings } from "../../config/backup_types.ts";
import { DAY, nextTimeOfDay } from "../../config/values/time_of_day.ts";

const HOUR = DAY / 24;

type Schedule = Pick<BackupSettings, "every" | "at">;

/** The age at which the copy of `time` must be followed by the next one. */
export function intervalAfter(time: number, { every = 0, at }: Schedule): number {
  // A copy that is slightly early, because a clock has drifted, counts for that day.
  return at === undefined ? every : nextTimeOfDay(at, time + HOUR, every / DAY) - time;
}

/** For how long no scheduled backup starts after a cancellation at `time`. */
export function pauseAfter(time: number, { every = 0, at }: Schedule): number {
  return at === undefined ? Math.min(every, HOUR) : intervalAfter(time, { every: DAY, at });
}
