/** Formats sizes, durations and counts for display. */

/** `1 node`, `2 nodes`. */
export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? "" : "s"}`;
}

/** `0 B`, `1.5 GiB`: three digits at most, binary units. */
export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let value = bytes;
  let unit = 0;
  // 999.5 and more would be shown with four digits.
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  const digits = unit > 0 && value < 9.95 ? 1 : 0;
  return `${value.toFixed(digits)} ${units[unit]}`;
}

/** `42 s`, `3 min 05 s`, `2 h 10 min`. */
export function formatDuration(milliseconds: number): string {
  const seconds = Math.ceil(milliseconds / 1000);
  const minutes = Math.floor(seconds / 60);
  const two = (value: number) => String(value).padStart(2, "0");
  if (minutes === 0) return `${seconds} s`;
  if (minutes < 60) return `${minutes} min ${two(seconds % 60)} s`;
  return `${Math.floor(minutes / 60)} h ${two(minutes % 60)} min`;
}

/** `owner=node1, silentForMs=1000`: what was known, numbers whole. */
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
