/** The names of snapshots. */

/** The kind and the name of the snapshot that exists during a resync. */
export const BEFORE_RESYNC = "before-resync";
/** The kind of the snapshot that keeps the losing side of a split brain. */
export const BEFORE_DISCARD = "before-discard";

/** Why this is not a valid name, or null. */
export function nameProblem(name: string): string | null {
  if (/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) return null;
  return `${JSON.stringify(name)} is not a valid snapshot name. Use up to 64 letters, digits, ` +
    "dots, hyphens and underscores, and begin with a letter or a digit";
}
