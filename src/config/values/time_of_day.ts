/** A time of day such as "02:30" or "02:30 Europe/Paris". The time zone of a node is never used. */

/** The length of a day in milliseconds. */
export const DAY = 86_400_000;

const FORM = /^((?:[01]\d|2[0-3]):[0-5]\d)(?: ([A-Za-z][\w/+-]*))?$/;

/** Whether the text has the right form and a known time zone. */
export function isTimeOfDay(text: string): boolean {
  try {
    return FORM.test(text) && nextTimeOfDay(text, 0) > 0;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/**
 * The `nth` occurrence after a time, in milliseconds since 1970. A time that daylight saving skips
 * occurs later on that day, and one that it repeats occurs only once.
 */
export function nextTimeOfDay(text: string, after: number, nth = 1): number {
  const [, plainTime = "", timeZone = "UTC"] = FORM.exec(text)!;
  const date = Temporal.Instant.fromEpochMilliseconds(after).toZonedDateTimeISO(timeZone)
    .toPlainDate();
  const on = (days: number) =>
    date.add({ days }).toZonedDateTime({ timeZone, plainTime }).epochMilliseconds;
  return on(on(0) > after ? nth - 1 : nth);
}
