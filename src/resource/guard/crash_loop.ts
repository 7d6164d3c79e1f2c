/** The limits that define a crash loop of the agent. */

/** So many deaths in a row give the group away: three were survived in place. */
export const CRASH_LOOP = 4;
/** A run that has had the group for so long, in milliseconds, ends the row. */
export const PROVEN = 10_000;
