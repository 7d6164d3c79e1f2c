/** Reads `[ocfs2]`. */
import type { O2cbConfig } from "../lock_types.ts";
import { duration, readTable } from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { formatDuration } from "../syntax/units.ts";
import { type ClusterConfig, DEFAULT_DISK_TIMEOUT, type VolumeConfig } from "../types.ts";
import { type LockContext, readLockNetwork } from "./lock_network.ts";

/** The default of o2cb. */
const DEAD_AFTER = 60_000;
const MAX_TIMEOUT_MS = 3_600_000;
/**
 * The milliseconds that `dead_after` must allow for a failover, in addition to the volume's
 * timeouts.
 */
const MARGIN = 10_000;
/** The default timeouts of a volume permit no lower `dead_after`. With 18 s, load has caused resets. */
const LEAST_ADVISED = 30_000;

/** The settings that determine how long a failover waits for fencing. */
export type Failover = Pick<ClusterConfig, "quorum" | "deadtime" | "fenceDelay">;

/** Reads the settings of o2cb. The context has only the volumes that hold OCFS2. */
export function readOcfs2(
  written: TomlTable,
  users: readonly string[],
  context: LockContext,
): O2cbConfig {
  const { problems, volumes } = context;
  return readTable(written, problems, (reader) => {
    const { port, nodes } = readLockNetwork("ocfs2", { reader, at: written.at }, users, context);
    const deadAfter = reader.optional("dead_after", duration());
    // `dead_after` must outlast the I/O pause that an unresponsive attachment or replica causes,
    // because o2cb would otherwise reset the node.
    const least = MARGIN +
      2 *
        Math.max(
          2_000,
          ...volumes.map(({ shared, timeout }) => Math.max(shared!.attachTimeout, timeout)),
        );
    if (deadAfter !== undefined && deadAfter.value < least) {
      problems.error(
        deadAfter.at,
        "a failover could then make o2cb reset healthy nodes; write at least " +
          `"${
            formatDuration(least)
          }", which is 10 s more than twice the volume's attach_timeout or timeout`,
      );
    } else if (deadAfter !== undefined && deadAfter.value > MAX_TIMEOUT_MS) {
      problems.error(
        deadAfter.at,
        `this is too long; the maximum is ${formatDuration(MAX_TIMEOUT_MS)}`,
      );
    }
    return { port, deadAfter: deadAfter?.value ?? Math.max(DEAD_AFTER, least), nodes };
  });
}

/** The failovers that may outlast `dead_after`, although it has its minimum value or more. */
export function resetRisks(
  { deadAfter }: O2cbConfig,
  volumes: readonly VolumeConfig[],
  { quorum, deadtime, fenceDelay }: Failover,
): string[] {
  const risks: string[] = [];
  if (deadAfter < LEAST_ADVISED) {
    risks.push(
      "under heavy load, o2cb may reset healthy nodes; set dead_after to at least " +
        `"${formatDuration(LEAST_ADVISED)}"`,
    );
  }
  const slow = volumes.find(({ diskTimeout = DEFAULT_DISK_TIMEOUT }) =>
    diskTimeout !== Infinity && diskTimeout + MARGIN > deadAfter
  );
  if (slow !== undefined) {
    risks.push(
      `if a disk of volume ${slow.name} hangs, o2cb may reset nodes before the volume fails over; ` +
        "make dead_after at least 10 s longer than the volume's disk_timeout",
    );
  }
  // A node with a good replica waits for up to four delays, and its device may need a fifth.
  const fenced = deadtime + 5 * fenceDelay + MARGIN;
  if (quorum === "fencing" && fenced > deadAfter) {
    risks.push(
      "if a node fails, o2cb may reset the other node before fencing has finished; set " +
        `dead_after to at least "${formatDuration(fenced)}"`,
    );
  }
  return risks;
}
