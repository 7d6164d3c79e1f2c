/** Identifies the pushed changes that agents apply automatically by restarting in place. */

/** Nodes understand each other whoever has them first, and no running group loses anything. */
const HARMLESS = /^(volumes\.\S+\.export |(volumes|groups)\.\S+ is new)/;

/** @param lines the `restart` of `diffConfigs` */
export function restartsItself(lines: readonly string[]): boolean {
  return lines.length > 0 && lines.every((line) => HARMLESS.test(line));
}
