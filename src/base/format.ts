/** Formats sizes, durations and counts for display. */

/** Formats a number with a regular noun, as in `1 node` or `2 nodes`. */
export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? "" : "s"}`;
}

/** Formats a size with a binary unit and at most three digits, as in `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let value = bytes;
  let unit = 0;
  // Switch to the next unit at 999.5, which would otherwise be rounded to four digits.
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  const digits = unit > 0 && value < 9.95 ? 1 : 0;
  return `${value.toFixed(digits)} ${units[unit]}`;
}

/** Formats a duration as in `42 s`, `3 min 05 s` or `2 h 10 min`. Seconds are rounded up. */
export function formatDuration(milliseconds: number): string {
  const seconds = Math.ceil(milliseconds / 1000);
  const minutes = Math.floor(seconds / 60);
  const two = (value: number) => String(value).padStart(2, "0");
  if (minutes === 0) return `${seconds} s`;
  if (minutes < 60) return `${minutes} min ${two(seconds % 60)} s`;
  return `${Math.floor(minutes / 60)} h ${two(minutes % 60)} min`;
}

/** Formats the fields of an event as in `owner=node1, silentForMs=1000`. Numbers are rounded. */
export function formatFacts(known: Readonly<Record<string, string | number | boolean>>): string {
  return Object.entries(known).map(([key, value]) =>
    `${key}=${typeof value === "number" ? Math.round(value) : value}`
  ).join(", ");
}

/** Like {@link formatDuration}, but with tenths of a second below one minute. */
export function formatDowntime(milliseconds: number): string {
  if (milliseconds >= 59_950) return formatDuration(milliseconds);
  return `${Math.max(0.1, milliseconds / 1000).toFixed(1)} s`;
}

/** Formats a duration as in `0.5 s`, with exactly `decimals` decimals, or by default up to two. */
export function formatSeconds(milliseconds: number, decimals?: number): string {
  if (decimals !== undefined) return `${(milliseconds / 1000).toFixed(decimals)} s`;
  return `${Math.round(milliseconds / 10) / 100} s`;
}

/** A short time, such as `0.25 ms` or `12 ms`. */
export function formatMilliseconds(milliseconds: number): string {
  return `${milliseconds.toFixed(milliseconds < 1 ? 2 : milliseconds < 10 ? 1 : 0)} ms`;
}

/** Joins names as in "node1, node2 and witness". */
export function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** Shortens a time in ISO 8601 format to minutes, as in `2027-01-04 09:30 UTC`. */
export function minuteText(at: string): string {
  return `${at.slice(0, 16).replace("T", " ")} UTC`;
}
