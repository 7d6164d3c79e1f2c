/** Identifies the pushed changes that agents apply automatically by restarting in place. */

/** Nodes understand each other whoever has them first, and no running group loses anything. */
const HARMLESS = /^(volumes\.\S+\.export |(volumes|groups)\.\S+ is new)/;

/** @param lines the `restart` of `diffConfigs` */
export function restartsItself(lines: readonly string[]): boolean {
  return lines.length > 0 && lines.every((line) => HARMLESS.test(line));
}

/** Differences with which a running group cannot be adopted. */
const HANDOVER = /^groups\.\S+(\.resources |\.candidates | is (removed|taken out))/;

/** How an agent must restart for these differences. The push and the status both advise this. */
export function restartKind(
  quorum: string,
  lines: readonly string[],
): "automatic" | "in-place" | "switchover" {
  if (quorum !== "majority" || lines.some((line) => HANDOVER.test(line))) return "switchover";
  return restartsItself(lines) ? "automatic" : "in-place";
}
