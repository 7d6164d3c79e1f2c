/** The metrics of scrubs, checksums and damaged blocks. */
import type { IntegrityReport } from "../../volume/integrity_types.ts";
import { blocksOf } from "../../wire/block_frames.ts";
import { counter, gauge, type Metrics, type Scope } from "./metric.ts";

const REPLICAS: Scope<IntegrityReport & { readonly scrubbedAt: number }> = {
  labels: ["volume"],
  items: ({ volumes }) =>
    volumes.flatMap(({ name, integrity, verified }) =>
      integrity ? [[[name], { ...integrity, scrubbedAt: verified?.at ?? 0 }] as const] : []
    ),
};

/** The metrics of each open replica on the scraped node. */
export const INTEGRITY_METRICS: Metrics = {
  volume_last_scrub_timestamp_seconds: gauge(
    REPLICAS,
    "Time at which the last verification of the volume finished, or 0 if there has been none.",
    ({ scrubbedAt }) => scrubbedAt / 1000,
  ),
  volume_checksummed_bytes: gauge(
    REPLICAS,
    "Bytes of the volume that checksums cover.",
    ({ coveredBytes }) => coveredBytes,
  ),
  volume_lost_blocks: gauge(
    REPLICAS,
    "Number of blocks that no replica can supply.",
    ({ lost }) => lost.length,
  ),
  volume_disputed_blocks: gauge(
    REPLICAS,
    "Number of blocks that differ between the replicas and wait for a decision.",
    ({ disputed }) => blocksOf(disputed),
  ),
  volume_mismatched_blocks: gauge(
    REPLICAS,
    "Number of blocks in chunks that contradict their checksum and could not be repaired.",
    ({ mismatched = [] }) => blocksOf(mismatched),
  ),
  volume_read_errors_total: counter(
    REPLICAS,
    "Number of reads that failed on the disk of the scraped node.",
    ({ readErrors }) => readErrors,
  ),
  volume_corrupt_blocks_total: counter(
    REPLICAS,
    "Number of blocks for which the disk of the scraped node returned wrong data.",
    ({ corruptBlocks }) => corruptBlocks,
  ),
  volume_repaired_blocks_total: counter(
    REPLICAS,
    "Number of blocks on the scraped node that were repaired automatically.",
    ({ repairedBlocks }) => repairedBlocks,
  ),
};
