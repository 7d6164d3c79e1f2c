/** Event rules about volumes: replicas, their disks and their clients. */
import { actNow, actSoon, type Explanation, informational } from "./explanation.ts";

/** The roles of replicas, and replication between them. */
export const REPLICA_RULES = {
  "open": informational("The replica's disk has been opened."),
  "promoted": informational("The replica is now Primary and serves reads and writes."),
  "demoted": informational("The replica is now Secondary."),
  "demoted-by-force": actSoon(
    "The replica was demoted by force. Requests that were in progress were not acknowledged.",
    "Check the preceding events for the cause.",
  ),
  "promote-refused": actNow(
    "The replica cannot become Primary. The message reports why.",
    "Check the replicas with `bascule volume status`. The other node may have newer data.",
  ),
  "moved-on": informational("The Primary continues in a new epoch without interruption."),
  "record": informational("The replica has learned which replicas are in sync."),
  "connected": informational("The replicas are connected."),
  "session-lost": actSoon(
    "The replicas are no longer connected. They reconnect automatically.",
    "If this happens often, check the replication network and the other node's disk.",
  ),
  "link-lost": actSoon(
    "The replication connection was closed or could not be established.",
    "Check the replication network: cable, firewall (the TCP port of `address`) and MTU.",
  ),
  "link-path": informational("The replicas are connected through the reported address."),
  "link-width": actSoon(
    "Large packets are lost on the replication network (MTU mismatch), so smaller packets are " +
      "used. This event is also logged when large packets work again.",
    "Set the same MTU on all network interfaces and switches along the path.",
  ),
  "path-degraded": actSoon(
    "A replication network is slow or loses packets. A better one is used if it is configured.",
    "Check the cables, link speeds and switch ports on the path.",
  ),
  "path-cleared": informational(
    "A slow or lossy replication network has recovered, or is no longer needed.",
  ),
  "link-accept": actSoon(
    "A connection from the other replica could not be accepted.",
    "Fix the cause that the message reports.",
  ),
  "link-refused": informational(
    "A replication connection was refused because it did not authenticate with the cluster key, " +
      "or has no protocol version in common with this node.",
  ),
  "sync-decision": informational(
    "The replicas have determined which resync is needed: none, the changed blocks, or all blocks.",
  ),
  "resync-done": informational("The resync has finished."),
  "resync-stalled": actSoon(
    "The resync made no progress and is being resumed from its last position.",
    "Check the other node's disk and the replication network.",
  ),
  "resync-incomplete": actNow(
    "Some blocks cannot be read on the Primary, so the other replica cannot become up to date " +
      "yet. They are tried again, and are then recorded as lost.",
    "Check the disk of the Primary, and run `bascule health`.",
  ),
  "split-brain": actNow(
    "Split brain: both nodes ran the group, or both replicas were written independently. If the " +
      "data has diverged, replication stops until an administrator decides.",
    "Compare the replicas with `bascule volume status VOLUME`. Then run `bascule volume discard " +
      "VOLUME` on the node whose changes you want to discard.",
  ),
  "unrelated": actNow(
    "The replicas have no common history, or the Primary's disk is an old copy.",
    "Compare the replicas with `bascule volume status VOLUME`. Then run `bascule volume discard " +
      "VOLUME` on the node whose data you want to discard.",
  ),
  "discard": informational(
    "An administrator discarded the data of the replica. It will be overwritten from the other " +
      "replica.",
  ),
  "disconnected": informational(
    "An administrator disconnected the replicas. Run `bascule volume connect VOLUME` to " +
      "reconnect them.",
  ),
  "decline": actSoon(
    "The local replica refused a connection from the Primary. The message reports why.",
    "Fix the cause that the message reports.",
  ),
  "declined": actSoon(
    "The other replica refused the connection. The message reports why.",
    "Fix the cause that the message reports.",
  ),
  "protocol": actNow(
    "The other node sent an invalid replication message.",
    "Compare the versions of bascule on both nodes, and report the problem as a bug.",
  ),
  "verify-begin": informational(
    "A verification has started. It compares all blocks of both replicas.",
  ),
  "verify-resume": informational("An interrupted verification has resumed."),
  "verify-end": informational("An administrator stopped the verification."),
  "verify-done": actSoon(
    "The verification has finished. The message reports the result.",
    "If blocks differ, run `bascule health`, which shows how to keep the data of either node.",
  ),
  "verify-differs": actSoon(
    "A block differs between the replicas, and is not repaired automatically. The message reports " +
      "whether one version matches a checksum.",
    "Check the disks and memory of both nodes to find the damaged replica. `bascule health` " +
      "shows how to keep the data of the other one.",
  ),
  "difference-repaired": actSoon(
    "The blocks that differed between the replicas have been overwritten.",
    "Check the disks and memory of both nodes. `bascule snapshot list VOLUME` and " +
      "`bascule backup list VOLUME` show the copies that may contain the damage.",
  ),
  "resize": actSoon(
    "The volume cannot grow yet. The message reports why.",
    "Fix the cause that the message reports.",
  ),
  "grown": informational("The replica has been enlarged."),
  "hand-over": actSoon(
    "A disk failed, so the group must fail over. In a two-node cluster with fencing, this event " +
      "is also logged when a node shuts down and hands its vote to the other node.",
    "If `bascule status` shows a replica as Diskless, replace that disk. A shutdown needs no action.",
  ),
} satisfies Record<string, Explanation>;

/** Events about the backing disk of a replica. */
export const DISK_RULES = {
  "disk-failed": actNow(
    "The replica's disk failed and is no longer used.",
    "Check the kernel log. After replacing the disk, run `bascule volume create VOLUME` on that " +
      "node.",
  ),
  "detach": actNow(
    "The Primary's disk failed. The Primary continues by using the other node's replica.",
    "Move the group to the other node, replace the disk, and run `bascule volume create VOLUME` " +
      "on the node with the new disk.",
  ),
  "detached": informational(
    "The Primary is diskless and serves all requests from the other node's replica.",
  ),
  "reattach": informational("The agent will retry a disk that failed."),
  "disk-silent": actNow(
    "The disk is not responding, and requests that need it are waiting.",
    "Check the kernel log, the disk controller and the cable.",
  ),
  "disk-answers": informational("The disk is responding again."),
  "disk-slow": actSoon(
    "The disk is much slower than the disk of the other replica, and delays writes.",
    "Check the kernel log and the SMART data, and replace the disk if it is failing.",
  ),
  "disk-slow-cleared": informational(
    "A slow disk has recovered, or has not been measured as slow for 10 minutes.",
  ),
  "disk-full": actNow(
    "The file system that holds the replica is full, so writes are waiting.",
    "Free space on that file system. Writes then resume automatically.",
  ),
  "disk-room": informational("The file system has free space again, and writes have resumed."),
  "read-error": actSoon(
    "Some blocks cannot be read from the disk. The other replica is used for them where possible.",
    "Run `bascule volume verify VOLUME`, and consider replacing the disk.",
  ),
  "read-repaired": actSoon(
    "An unreadable block was rewritten from the other replica.",
    "Consider replacing the disk.",
  ),
  "corruption-repaired": actSoon(
    "A disk returned wrong data without an error. A checksum proved the other replica right, and " +
      "the blocks were rewritten from it. This is logged at most once an hour.",
    "Check the disk, the controller and the memory of that node. If it has been the active node, " +
      "clients may have read the wrong data.",
  ),
  "checksum-mismatch": actNow(
    "Some blocks contradict their checksum, and no correct copy is available. Clients still read " +
      "them, but backups do not. Only the first of several mismatches is logged.",
    "Run `bascule health`, which shows how to repair, restore or accept the blocks.",
  ),
  "data-lost": actNow(
    "No up-to-date replica can read a block. Reads of that block fail until it is overwritten.",
    "Run `bascule health`, which shows how to find and restore the affected file.",
  ),
  "unreadable": actNow(
    "No replica can read a block, so a client received an I/O error.",
    "Restore the affected file from a backup.",
  ),
  "disk-changed": actNow(
    "Another program has held or written the replica's disk. The replica cannot take over until " +
      "all its blocks have been compared with an up-to-date replica.",
    "Find the cause with `bascule check --host`. If no other replica is up to date, check the " +
      "data and run `bascule volume accept VOLUME`.",
  ),
  "disk-accepted": informational(
    "An administrator accepted a disk that was changed outside bascule.",
  ),
  "metadata-damage": actSoon(
    "Parts of the replica's metadata were unreadable, so the resync copies more blocks than usual.",
    "Consider replacing the disk.",
  ),
  "volume-failed": actNow(
    "The volume cannot be opened. The message reports why.",
    "Fix the cause that the message reports.",
  ),
  "volume-open": informational("The volume has been opened after an earlier failure."),
  "state": actSoon(
    "The agent cannot record the state of the replica.",
    "Check the path that the message names, and the disk under the state directory.",
  ),
  "end-unclean": informational(
    "The volume was closed without being marked clean, so the next resync covers a few more " +
      "blocks.",
  ),
} satisfies Record<string, Explanation>;

/** Events about NBD clients and the kernel's block device. */
export const CLIENT_RULES = {
  "export-listen": actNow(
    "The NBD export cannot be served. The message reports why, and the agent keeps retrying.",
    "Check whether another process is using the port or socket.",
  ),
  "export-accept": actSoon(
    "An NBD client's connection could not be accepted.",
    "If the connection limit was reached, increase `connections` for the export.",
  ),
  "export-refused": actSoon(
    "An NBD client outside the allowed networks was refused.",
    "If the client should be able to write to the volume, add its network to `allow`.",
  ),
  "export-client": informational(
    "An NBD client violated the protocol or disconnected during a request, and its connection " +
      "was closed.",
  ),
  "export-overdue": actNow(
    "A request waited longer than `freeze_limit`, so its client received an error.",
    "Find out why the disk, the other replica or the lease was unavailable for so long.",
  ),
  "export-freeze-limit": actNow(
    "I/O has been frozen for longer than `freeze_limit`. Clients receive errors until I/O resumes.",
    "Restore a majority of the voters.",
  ),
  "export-left-clients": actSoon(
    "Connections of clients to the previous active node could not be reset. Those clients wait " +
      "until they time out.",
    "Restart any clients that hang. Let the node's firewall pass outgoing TCP packets from the " +
      "virtual IP address in every connection state.",
  ),
  "tls-credentials": actNow(
    "The TLS certificate or key cannot be used, so no client can connect over TLS.",
    "Run `bascule check` to see which file is at fault.",
  ),
  "tls-handshake": actSoon(
    "The TLS handshake with a client failed.",
    "Check the client's certificates and TLS version.",
  ),
  "tls-relay": actSoon(
    "The TLS thread crashed and is being restarted.",
    "If this happens again, report it as a bug.",
  ),
  "device": actSoon(
    "The volume's kernel block device could not be set up.",
    "Fix the cause that the message reports.",
  ),
  "device-lost": actNow(
    "Another program disconnected the volume's kernel block device.",
    "Do not run `nbd-client -d` on the device. Run `bascule move GROUP` to set up the device " +
      "again.",
  ),
  "device-open": actSoon(
    "The kernel block device was disconnected while a process had it open.",
    "Stop the processes that the message names before the next switchover.",
  ),
  "device-reconnect": actSoon(
    "The kernel block device lost its connection and has not reconnected yet.",
    "The agent keeps retrying. If the problem persists, check the kernel log.",
  ),
  "device-reconnected": informational(
    "The kernel block device has reconnected. No data was lost. If this recurs, `bascule health` " +
      "reports `device-unstable`.",
  ),
  "device-users": informational(
    "The agent could not determine which processes use the kernel block device.",
  ),
} satisfies Record<string, Explanation>;
