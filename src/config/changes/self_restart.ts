/** Which pushed changes agents bring into force by themselves, with a restart in place. */

/** Nodes understand each other whoever has them first, and no running group loses anything. */
const HARMLESS = /^(volumes\.\S+\.export |(volumes|groups)\.\S+ is new)/;

/** @param lines the `restart` of `diffConfigs` */
export function restartsItself(lines: readonly string[]): boolean {
  return lines.length > 0 && lines.every((line) => HARMLESS.test(line));
}
