/** The names of snapshots. */

/** Why an administrator cannot give a snapshot this name, or null. */
export function nameProblem(name: string): string | null {
  if (/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) return null;
  return `${JSON.stringify(name)} is not a valid snapshot name. Use up to 64 letters, digits, ` +
    "dots, hyphens and underscores, and begin with a letter or a digit";
}
