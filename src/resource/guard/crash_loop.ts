/** The limits that define a crash loop of the agent. */

/**
 * After this many consecutive agent crashes, the group moves to another node. After fewer, it is
 * adopted in place.
 */
export const CRASH_LOOP = 4;
/** The crash count is reset once an agent process has run the group for this many milliseconds. */
export const STABLE_AFTER_MS = 10_000;
