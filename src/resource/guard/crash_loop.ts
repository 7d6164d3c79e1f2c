/** The limits that define a crash loop of the agent. */

/**
 * After this many consecutive agent crashes, the group moves to another node. After fewer, it is
 * adopted in place.
 */
export const CRASH_LOOP = 4;
/**
 * The crash count is reset once an agent process has run the group for this many milliseconds without
 * starting or stopping a resource. A start that is fatal only after minutes is therefore counted too.
 */
export const STABLE_AFTER_MS = 10_000;

/**
 * Returns the failure with which an adoption ends, or null. A start or a stop is repeated after one
 * crash, which may have had another cause. After a second one, another candidate should try.
 *
 * @param deaths the number of consecutive crashes
 * @param isChanging whether the last crash has interrupted a start or a stop
 */
export function crashFailure(
  deaths: number,
  isChanging: boolean,
  candidates: readonly string[],
): string | null {
  return deaths > 1 && isChanging && candidates.length > 1
    ? "the agent crashed repeatedly, the last time while the group was starting or stopping"
    : null;
}
