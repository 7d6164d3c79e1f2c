/**
 * The messages about a split brain. Each names both nodes, the node that serves the volume, the
 * node on which to run `bascule volume discard`, and the data that this command destroys.
 */
import { SEE_HEALTH } from "../protocol/wording.ts";

/** The reason for a split brain that follows a forced promotion. */
export const FORCED_APART = "one replica was promoted by force without the other";

/** The same, from a replica that is Primary itself. The other node recognizes this exact text. */
export const BOTH_PRIMARY = `${FORCED_APART}, and both are Primary`;

/** The volume and its two nodes. */
export interface SplitNodes {
  readonly volume: string;
  readonly primary: string;
  readonly secondary: string;
}

/** The event log entry for two replicas that have diverged or, if `unrelated`, never matched. */
export function splitText(nodes: SplitNodes, reason: string, unrelated: boolean): string {
  const { volume, primary, secondary } = nodes;
  const both = `the replicas on ${primary} and ${secondary}`;
  const problem = unrelated ? `${both} hold different data` : `SPLIT BRAIN: ${both} have diverged`;
  const compare = `Compare them with "bascule volume status ${volume}".`;
  if (reason === BOTH_PRIMARY) {
    return `${problem} (${reason}). Replication is stopped, and both nodes may be serving. ` +
      `${compare} Then run "bascule standby NODE --force" for the node that is to stop. ${SEE_HEALTH}`;
  }
  return `${problem} (${reason}). Replication is stopped, and ${primary} is serving. ${compare} ` +
    SEE_HEALTH;
}

/** How to resolve a split brain in favour of the node that serves the volume. */
export function keepPrimary({ volume, primary, secondary }: SplitNodes): string {
  return `To keep the data of ${primary} and DISCARD the changes on ${secondary}, run ` +
    `"bascule volume discard ${volume}" on ${secondary}`;
}

/**
 * How to resolve a split brain in favour of the node that does not serve the volume. Standby mode
 * is not enough: the Primary would start the volume again for a resync, which blocks the promotion.
 */
export function keepSecondary({ volume, primary, secondary }: SplitNodes): string {
  return `To keep the data of ${secondary} and DISCARD the changes on ${primary}, run ` +
    `"systemctl stop bascule" on ${primary}, then "bascule volume promote ${volume} --force" on ` +
    `${secondary}, then "systemctl start bascule" on ${primary}. When ${primary} reports the ` +
    `split brain again, run "bascule volume discard ${volume}" on ${primary}`;
}
