/** Event rules about shared volumes. */
import { actNow, actSoon, informational } from "./explanation.ts";

/** Attachments and their eviction. */
export const ATTACHMENT_RULES = {
  "attached": informational("The Primary of a shared volume has admitted the node's attachment."),
  "attachment-lost": informational(
    "The connection to the Primary has ended, as it does when the Primary moves. Requests wait.",
  ),
  "attachment-awaited": actNow(
    "An instance is not responding, so the Primary holds the requests of all nodes.",
    "The pause ends when the instance responds or is evicted. If it lasts, check the quorum and " +
      "the replication network.",
  ),
  "attachment-failed": actSoon(
    "An attachment cannot continue, so its group is stopped by force and then started again.",
    "If the Primary was unreachable, check that the node can connect to the replication addresses.",
  ),
  "primary-blocked": actSoon(
    "The I/O thread of a shared volume's Primary is blocked. The attached groups wait.",
    "Check the Primary's disk. If the other replica is up to date, the Primary fails over after " +
      "`disk_timeout`.",
  ),
  "awaits-primary": informational(
    "The group starts when each of its shared volumes has a Primary.",
  ),
  "evicted": actSoon(
    "An instance has lost its lease and can no longer write to its shared volumes.",
    "Check the instance's node. The instance starts again when the node returns.",
  ),
} as const;
