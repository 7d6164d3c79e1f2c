/** The problems of volumes, their snapshots and their backups. */
import { critical, info, LIMITS, planned, warning } from "./code_info.ts";

export const VOLUME_CODES = {
  "split-brain": critical(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "Both replicas of a volume were written independently.",
  ),
  "disk-failed": critical(
    { update: "stops", apply: "halts", traits: ["hides"] },
    "The disk of a replica has failed, is missing or was rejected.",
  ),
  "replica-unavailable": critical(
    { update: "stops", apply: "halts", traits: ["hides"] },
    "A replica cannot be opened although its disk has not failed, for example because its port " +
      "is in use.",
  ),
  "disk-file-lost": critical(
    { update: "stops", apply: "waits", traits: [] },
    "The backing file of an open replica was deleted or replaced.",
  ),
  "disk-full": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "The disk of a replica is full, so writes are suspended.",
  ),
  "disk-unresponsive": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "The disk of a replica has completed no request for 10 s.",
  ),
  "disk-changed": warning(
    { update: "stops", apply: "halts", traits: ["data-doubt", "hides"] },
    "The disk of a replica was used outside bascule. The problem is critical if no unchanged " +
      "replica is up to date.",
  ),
  "volume-frozen": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "I/O on a volume is suspended, so its clients are waiting.",
  ),
  "attachment-unresponsive": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "A node that has attached a shared volume is not responding, so I/O waits on all nodes.",
  ),
  "attachment-disconnected": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "A node cannot reach the Primary of a shared volume.",
  ),
  "primary-blocked": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "The I/O thread of a shared volume's Primary is blocked.",
  ),
  "export-unusable": critical(
    { update: "stops", apply: "waits", traits: [] },
    "The TLS files of an export on the active node cannot be used.",
  ),
  "device-unstable": warning(
    { update: "acknowledgeable", apply: "ignores", traits: [] },
    "The kernel block device of a volume keeps losing its connection to the agent, and I/O waits " +
      "each time. A restart of the agent does not count.",
  ),
  "volume-cannot-grow": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A volume cannot grow to its configured size.",
  ),
  "replication-down": warning(
    { update: "stops", apply: "waits", traits: ["opening"] },
    "The replicas of a volume cannot connect although both are online.",
  ),
  "replication-stopped": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A replica makes no attempt to connect, usually after `bascule volume disconnect`.",
  ),
  "data-lost": critical(
    { update: "stops", apply: "waits", traits: ["data-doubt"] },
    "No up-to-date replica can read some blocks of a volume.",
  ),
  "checksum-mismatch": critical(
    { update: "stops", apply: "waits", traits: ["data-doubt"] },
    "Some blocks of a volume contradict their checksum, and were not repaired automatically.",
  ),
  "disk-errors": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A replica's disk has had read errors or has returned wrong data in the last 30 days.",
  ),
  "scrub-overdue": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The scheduled scrub of a volume has been due for a whole interval.",
  ),
  "replicas-differ": warning(
    { update: "stops", apply: "waits", traits: ["data-doubt"] },
    "A verification has found blocks that differ between the replicas.",
  ),
  "disk-slow": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The disk of a replica is much slower than the disk of the other replica.",
  ),
  "replication-slow": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A replication network is much slower than another configured one.",
  ),
  "encryption-slow": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "A node encrypts or authenticates replication slowly, because it has no libcrypto.",
  ),
  "replication-lossy": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A replication network keeps losing packets.",
  ),
  "replication-mtu": warning(
    { update: "stops", apply: "waits", traits: [] },
    "The replication network does not carry packets of the full size.",
  ),
  "replica-out-of-sync": warning(
    { update: "stops", apply: "waits", traits: ["opening"] },
    "A replica has missed writes, and no resync is running.",
  ),
  "resync-running": planned(
    { update: "waits", apply: "waits", traits: [] },
    LIMITS.step,
    "A replica is being resynchronized, and cannot take over until then. " +
      "The time limit applies to a resync that makes no progress.",
  ),
  "rollback-unfinished": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A rollback or restore is running or was interrupted, so its group cannot be started.",
  ),
  "snapshot-store-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A snapshot store is missing, damaged or too slow.",
  ),
  "snapshot-store-filling": warning(
    { update: "acknowledgeable", apply: "ignores", traits: [] },
    "A snapshot store is more than 80 % full.",
  ),
  "snapshot-lost": warning(
    { update: "acknowledgeable", apply: "ignores", traits: [] },
    "A snapshot was dropped, usually because its store was full.",
  ),
  "backup-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The last attempt at a scheduled backup has failed.",
  ),
  "backup-overdue": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A volume has not been backed up for twice the configured interval.",
  ),
  "rehearsal-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The services of a group have failed in a rehearsal on a node.",
  ),
  "rehearsal-overdue": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A scheduled rehearsal is impossible, or is always interrupted.",
  ),
  "restore-test-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The last restore test of a volume has failed.",
  ),
  "restore-test-overdue": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "No restore test has passed for twice its interval.",
  ),
  "backup-damaged": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A verification has found backups that cannot be restored.",
  ),
  "backup-suspect": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The newest backup may contain damage that was found on a replica.",
  ),
  "backup-unmatched": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The newest backups of a group's volumes are not of one moment.",
  ),
  "backup-missing": warning(
    { update: "acknowledgeable", apply: "waits", traits: ["hides"] },
    "The repository has vanished, or no longer has its newest backup.",
  ),
  "backup-foreign": warning(
    { update: "acknowledgeable", apply: "ignores", traits: ["hides"] },
    "The repository belongs to another cluster or an earlier installation.",
  ),
  "backup-key-wrong": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The backup key on a node is missing or unreadable, or does not fit the repository.",
  ),
  "offsite-missing": warning(
    { update: "acknowledgeable", apply: "waits", traits: ["hides"] },
    "The off-site copy has vanished.",
  ),
  "offsite-unmatched": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The off-site copies of a group's volumes are not of one moment.",
  ),
  "offsite-suspect": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The off-site copy may contain damage that was found on a replica.",
  ),
  "offsite-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The last attempt to update the off-site copy has failed.",
  ),
  "offsite-overdue": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The off-site copy is older than `warn_after`.",
  ),
} as const;
