/** The outcomes of the DRBD options that are not translated. */

import { changesFailover, notCarried, notNeeded, onlyDiffers } from "../tree/reasons.ts";

const NO = "(no|off|0)";

/** For the options in any section. The first match applies. */
export const REASONS = [
  notNeeded(
    "usage-count|minor-count|dialog-refresh|disable-ip-verification|udev-always-use-vnr|" +
      "cmd-timeout-\\w+|node-id|transport tcp|cpu-mask",
    "it applies only to DRBD's own tools or kernel module",
  ),
  notNeeded(
    "(flexible-)?meta-disk",
    "bascule has its own metadata, which is stored in the file that meta_disk specifies",
  ),
  notNeeded(
    "cram-hmac-alg|shared-secret",
    "replicas authenticate each other with the cluster key",
  ),
  notNeeded(
    "verify-alg|csums-alg|csums-after-crash-only|data-integrity-alg",
    "replication, resync and verification use built-in checksums",
  ),
  onlyDiffers(
    "rate|resync-rate",
    "the resync rate is not fixed and can fill the network; to limit it, set rate_max in resync",
  ),
  notNeeded(
    "c-(plan-ahead|fill-target|delay-target|min-rate)",
    "the resync rate adapts to the load of the clients; to limit it, set rate_max in resync",
  ),
  notNeeded(
    "max-buffers|max-epoch-size|(snd|rcv)buf-size|unplug-watermark|use-rle|(no-)?tcp-cork|use-bmbv",
    "it tunes DRBD's own buffers and wire protocol",
  ),
  notNeeded("al-extents", "the activity log is sized automatically, unless you set al_extents"),
  onlyDiffers(
    "resync-after|after|group",
    "volumes are resynchronized at the same time; resync_max of a node limits their total rate",
  ),
  onlyDiffers(
    `(disk|md)-flushes ${NO}|no-(disk|md)-flushes`,
    "bascule always passes flushes to the disk, so writes can be slower than with DRBD",
  ),
  notNeeded(
    "(disk|md)-flushes|(no-)?disk-barrier|(no-)?disk-drain",
    "bascule always uses flushes to make writes durable",
  ),
  notNeeded(
    "fencing (dont-care|resource-only)|" +
      "(fence-peer|outdate-peer|unfence-peer|after-resync-target) " +
      "\\S*/(crm-(un)?fence-peer(\\.9)?\\.sh|drbd-peer-outdater)(?!.*[;&|])",
    "the cluster tracks which replicas are in sync, and it never promotes an outdated replica",
  ),
  onlyDiffers(
    "fencing",
    "no node is powered off, but an outdated replica is never promoted. For power fencing " +
      '(STONITH), set quorum = "fencing"',
  ),
  notNeeded(
    "quorum majority|on-no-quorum suspend-io",
    "the cluster's quorum applies to all volumes, and I/O is suspended without it",
  ),
  onlyDiffers(
    "quorum|on-no-quorum|quorum-minimum-redundancy|on-no-data-accessible",
    "the cluster's quorum applies to all volumes. Without it, I/O is suspended until freeze_limit",
  ),
  notNeeded(
    `(allow-two-primaries|auto-promote) ${NO}`,
    "a volume is Primary only on the active node of its group",
  ),
  changesFailover(
    "become-primary-on both",
    "to attach a shared volume on both nodes, put it in a group with everywhere = true",
  ),
  notCarried(
    "become-primary-on|auto-promote",
    "a volume is Primary only on the active node of its group; see prefer of that group",
  ),
  onlyDiffers(
    "(degr-|outdated-)?wfc-timeout|wait-after-sb",
    "at startup, a node waits for a quorum and never starts with data that may be outdated; " +
      "see initdead, sole_boot and after_power_loss",
  ),
  onlyDiffers(
    "timeout|ping-int|ping-timeout|connect-int|ko-count",
    "a replica is considered lost after the volume's timeout, which is 2 × deadtime by default",
  ),
  notNeeded(
    "on-suspended-primary-outdated force-secondary|rr-conflict retry-connect",
    "a suspended Primary is demoted and reconnects when it learns of a failover",
  ),
  onlyDiffers("disk-timeout", "a disk is considered failed after disk_timeout, by default 30 s"),
  notNeeded(
    "(after-sb-[012]pri|rr-conflict) disconnect",
    "this is also bascule's default: an administrator resolves a split brain",
  ),
  onlyDiffers(
    "after-sb-[012]pri|rr-conflict|always-asbp",
    "a split brain is resolved only as after_split_brain specifies, by default manually",
  ),
  onlyDiffers(
    "on-io-error",
    "a failed disk is detached and the volume is served from the other replica; on_io_error = " +
      '"hand-over" moves the group instead',
  ),
  notCarried("transport", "replication always uses TCP"),
  notCarried(
    "incon-degr-cmd|pri-on-incon-degr|pri-lost(-after-sb)?|local-io-error|out-of-sync|" +
      "(initial-)?split-brain|quorum-lost|(un)?fence-peer|outdate-peer|disconnected|" +
      "(before|after)-resync-(target|source)",
    "the handler is not run, because it acts on DRBD or the machine, or because no event matches " +
      "exactly; to run a command on a problem such as disk-failed or no-quorum, add it to [hooks]",
  ),
  changesFailover(
    "proxy",
    "DRBD Proxy is not used, so the replicas must reach each other directly",
  ),
];
