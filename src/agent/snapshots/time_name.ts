/** Names the snapshots for which no name is given. */

/** The present time in UTC, as a part of a snapshot's name. */
export function timeName(): string {
  return new Date().toISOString().replace(/[-:]|\.\d+/g, "");
}
