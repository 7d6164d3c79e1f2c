/**
 * Every kind of problem, with its severity and its explanation. The metrics and the reference page
 * docs/reference/problems.md are made from this table. A code is never renamed or reused.
 *
 * @module
 */

/** What all problems with one code have in common. */
export interface CodeInfo {
  /** The usual severity. The explanation mentions any exception. */
  readonly severity: "critical" | "warning" | "info";
  /** Whether such a problem is always planned, and therefore no alarm at first. */
  readonly planned?: true;
  /** The minutes after which a problem that is planned or harmless at first becomes an alarm. */
  readonly limit?: number;
  readonly explanation: string;
}

/** Time limits in minutes: of an outage, of an automatic step, and of an administrator's work. */
export const LIMITS = { outage: 1, step: 5, work: 240 } as const;

const critical = (explanation: string): CodeInfo => ({ severity: "critical", explanation });
const warning = (explanation: string): CodeInfo => ({ severity: "warning", explanation });
const planned = (limit: number, explanation: string): CodeInfo => ({
  ...warning(explanation),
  planned: true,
  limit,
});
const info = (explanation: string): CodeInfo => ({ severity: "info", explanation });
const brief = (explanation: string): CodeInfo => ({ ...info(explanation), limit: LIMITS.step });

const TABLE = {
  "no-quorum": critical(
    "The reporting node reaches too few voters, so it cannot start, move or take over a group.",
  ),
  "waiting-for-peer": critical(
    "A node of a two-node cluster has not reached its peer since its agent started. It does not " +
      "serve alone, because the peer may have newer data.",
  ),
  "not-a-member": critical("The configuration of the other nodes does not contain this node."),
  "voters-blocked": critical(
    "The reachable voters cannot make decisions, for example because they have lost their state.",
  ),
  "fencing-pending": critical("The peer is being fenced. I/O waits until fencing is confirmed."),
  "fencing-failed": critical("The fence command did not confirm that the peer is powered off."),
  "fence-device-wrong": critical(
    "A fence device reports that a running node is powered off. It may control another machine.",
  ),
  "fence-unavailable": warning("Every fence method of a node has a device that does not respond."),
  "fence-device-failed": warning("A fence device does not respond, but another method remains."),
  "key-mismatch": warning(
    "A node uses a different cluster key, so its heartbeats are ignored. The problem is critical " +
      "on a node that has no quorum because of it.",
  ),
  "key-removed": warning("A node uses a key that was removed from the key file."),
  "foreign-key": info(
    "A machine that is not a missing node sends heartbeats for this cluster with a different key.",
  ),
  "client-network-down": warning(
    "The interface of a virtual IP address has no carrier, or is cut off from its network. The " +
      "problem is critical while the address is active on that node.",
  ),
  "client-network-uncertain": critical(
    "The active node exchanges no heartbeats on the network of a virtual IP address, and the " +
      "cluster cannot tell which node is cut off.",
  ),
  "connections-unhandled": warning(
    "A node cannot list or copy the connections of a virtual IP address, or notify their clients. " +
      "A failure to reset connections is only informational.",
  ),
  "maintenance": planned(
    LIMITS.work,
    "Maintenance mode is on, so no group is started, stopped or moved.",
  ),
  "node-unreachable": warning(
    "No heartbeat arrives from a node. This includes the loss of its links, replicas and vote.",
  ),
  "node-stopping": brief("The agent on a node is shutting down."),
  "node-stopped": planned(LIMITS.work, "The agent on a node was shut down cleanly."),
  "node-standby": planned(LIMITS.work, "A node is in standby mode and runs no groups."),
  "node-joining": planned(
    LIMITS.step,
    "A node is online, but has not yet been admitted as a voter.",
  ),
  "node-unfit": critical("A node cannot run any group, for example without its required watchdog."),
  "agent-unstable": warning("The agent on a node has crashed at least 3 times in 24 hours."),
  "watchdog-resetting": critical("A node is being reset by its watchdog."),
  "watchdog-failed": warning("The optional watchdog of a node cannot be used."),
  "state-directory": critical("The state directory of a node is full, unwritable or deleted."),
  "agent-cannot-start": warning(
    "The agent runs, but would not return after a restart or a reboot, for example because its key " +
      "file is unusable, its service is disabled or the host name has changed.",
  ),
  "config-unrecorded": warning("An agent cannot store the configuration that it has applied."),
  "host-check-failed": warning("A node no longer passes `bascule check --host`."),
  "host-unchecked": warning("A part of the periodic inspection of a node fails or hangs."),
  "host-advice": info("`bascule check --host` has advice that may not apply to the cluster."),
  "file-system-full": critical("A file system of a group has no free space or no free inodes."),
  "file-system-filling": warning("A file system of a group is running out of space or inodes."),
  "address-conflict": warning("Another machine answers for an active virtual IP address."),
  "on-battery": warning(
    "A UPS has lost its mains power. The problem is critical when nodes shut down because of it.",
  ),
  "ups-unreadable": warning("A node cannot read the state of its UPS from upsd."),
  "ups-no-reserve": warning(
    "The battery of a UPS is below a shutdown threshold although there is no outage.",
  ),
  "ups-degraded": warning(
    "A UPS reports a fault such as a worn battery, or upsd refuses the configured login.",
  ),
  "clock-difference": warning(
    "The clocks of the nodes differ by more than a minute. No backups expire until they agree.",
  ),
  "slow-votes": info(
    "A node recently needed a long time to store a vote. If that recurs, it delays failovers.",
  ),
  "link-down": warning("A heartbeat link is down between nodes that are online."),
  "link-lossy": warning("A heartbeat link keeps losing packets."),
  "link-slow": warning("The round-trip time of a heartbeat link is too long for `deadtime`."),
  "link-dependent": warning("A heartbeat link leads through an address that a third node holds."),
  "link-mtu": warning("Only short packets arrive over a heartbeat link."),
  "ping-failed": warning(
    "A node cannot reach a ping target. The problem is critical if nothing answers an active node, " +
      "or if the targets answer only nodes that cannot take over.",
  ),
  "check-failing": warning("A named check fails on a node."),
  "check-passes-nowhere": warning("A check with `expect` passes on no reachable node."),
  "check-passes-twice": critical('A check with `expect = "one"` passes on several nodes.'),
  "config-invalid": warning("The configuration file of a node has an error."),
  "config-intermediate": warning(
    "`bascule apply` has not completed an edit that needs several stages.",
  ),
  "config-unverified": warning(
    "`bascule apply` has ended before it has verified the revision that the cluster runs.",
  ),
  "config-not-applied": warning(
    "The configuration file of a node differs from the configuration that the node runs.",
  ),
  "config-mismatch": warning("A node runs a different configuration from the rest of the cluster."),
  "restart-required": warning("A pushed configuration takes effect only after agents restart."),
  "voters-outdated": warning("The voters differ from the nodes in the configuration file."),
  "push-waiting": warning(
    "A pushed configuration is waiting for a node, a replica, a group or the end of maintenance mode.",
  ),
  "account-differs": warning(
    "The account of a service is missing on a node, or has different ids.",
  ),
  "service-file-differs": brief(
    "A unit or a configuration file of a service differs between nodes, or the service can " +
      "read it on only some of them.",
  ),
  "version-differs": {
    ...info(
      "The nodes have different versions of a service, or different files while their versions " +
        "differ. A missing program is a warning at once.",
    ),
    limit: LIMITS.work,
  },
  "comparison-incomplete": brief(
    "The files, packages or accounts of a node could not be compared.",
  ),
  "comparison-unsupported": info(
    "A node is not compared, because its agent is older or only a serial link reaches it.",
  ),
  "file-differs": info("A script or certificate differs between nodes, which may be intended."),
  "channel-failed": warning("No node can deliver the messages of a notification channel."),
  "hook-failed": info("The last run of a hook on a node failed or exceeded its timeout."),
  "group-down": critical("A group that should run is not running on any reachable node."),
  "group-unknown": planned(
    LIMITS.outage,
    "The reporting node has not read the current state of a group yet. The group may be running.",
  ),
  "group-failed": critical("A group has failed on every reachable node that could run it."),
  "group-frozen": critical("A group is suspended, because its active node has no lease."),
  "group-interrupted": critical("A resource has failed, and its group is not serving again yet."),
  "group-in-transition": planned(
    LIMITS.outage,
    "A group is being started, restarted, stopped or taken over.",
  ),
  "endpoint-down": {
    ...critical(
      "A group is running, but requests to its `endpoint` fail. In maintenance mode, the problem " +
        "is planned.",
    ),
    limit: LIMITS.work,
  },
  "endpoint-unverified": planned(
    LIMITS.outage,
    "No node other than the active node has a result for a group's `endpoint`.",
  ),
  "endpoint-differs": warning(
    "A group's `endpoint` did not answer on a node as it did on the previous one. The problem ends " +
      "when the group has served from that node, and prevents neither a drill nor a failover.",
  ),
  "group-stopped": planned(LIMITS.work, "An administrator has stopped a group."),
  "instance-down": warning(
    "A group with `everywhere = true` is down on one node, but runs on another.",
  ),
  "group-banned": warning("A group failed on a node, and avoids that node."),
  "group-unready": warning(
    "A node is missing a program, unit, user, interface or free port for a group.",
  ),
  "failover-blocked": warning("A group cannot fail over, and no other problem explains why."),
  "no-failover-target": info("The configuration leaves a group no other node to fail over to."),
  "resource-failed": critical("A resource has failed or could not be stopped."),
  "address-misdirected": critical("A provider does not point an address at the active node."),
  "address-unconfirmed": planned(
    LIMITS.outage,
    "The active node cannot read from a provider where an address leads. The group keeps running.",
  ),
  "locks-blocked": critical(
    "A node has not reached another member of a GFS2 file system for 10 seconds, so access to " +
      "files may wait on all nodes.",
  ),
  "resource-unknown": planned(
    LIMITS.outage,
    "A health check cannot tell whether a resource runs, for example because systemd or libvirt " +
      "does not answer, or it has failed repeatedly but fewer than `fall` times. It also appears if " +
      "`health` fails for a reason that a restart would not remove.",
  ),
  "resource-unstable": warning(
    "A resource was restarted after a failure at least 3 times in 24 hours on one node.",
  ),
  "guest-data-at-risk": critical(
    "A running virtual machine has other disks than its XML file specifies, or its TPM state or " +
      "UEFI variables cannot be saved or are blank substitutes for the originals.",
  ),
  "guest-state-local": warning(
    "A disk, the TPM state or the UEFI variables of a virtual machine are not replicated.",
  ),
  "guest-memory-short": warning(
    "The virtual machines that a node would run after a failover need more memory than it has.",
  ),
  "stray-copy": critical(
    "A copy of a service runs on a node where the cluster has not started it.",
  ),
  "hidden-files": warning(
    "Files were written to a mount point while it was not mounted, and the mount has hidden them.",
  ),
  "stray-search-failed": warning(
    "A node cannot search for stray copies, because the search keeps failing.",
  ),
  "gate-missing": warning(
    "The start gate of a unit was deleted or has no effect, so the unit can start on any node.",
  ),
  "stray-search": brief("A group waits until the nodes have searched for stray copies."),
  "split-brain": critical("Both replicas of a volume were written independently."),
  "disk-failed": critical("The disk of a replica has failed, is missing or was rejected."),
  "replica-unavailable": critical(
    "A replica cannot be opened although its disk has not failed, for example because its port " +
      "is in use.",
  ),
  "disk-file-lost": critical("The backing file of an open replica was deleted or replaced."),
  "disk-full": critical("The disk of a replica is full, so writes are suspended."),
  "disk-unresponsive": critical("The disk of a replica has completed no request for 10 s."),
  "disk-changed": warning(
    "The disk of a replica was used outside bascule. The problem is critical if no unchanged " +
      "replica is up to date.",
  ),
  "volume-frozen": critical("I/O on a volume is suspended, so its clients are waiting."),
  "attachment-unresponsive": critical(
    "A node that has attached a shared volume is not responding, so I/O waits on all nodes.",
  ),
  "attachment-disconnected": critical("A node cannot reach the Primary of a shared volume."),
  "primary-blocked": critical("The I/O thread of a shared volume's Primary is blocked."),
  "export-unusable": critical("The TLS files of an export on the active node cannot be used."),
  "volume-cannot-grow": warning("A volume cannot grow to its configured size."),
  "replication-down": warning("The replicas of a volume cannot connect although both are online."),
  "replication-stopped": warning(
    "A replica makes no attempt to connect, usually after `bascule volume disconnect`.",
  ),
  "data-lost": critical("No up-to-date replica can read some blocks of a volume."),
  "checksum-mismatch": critical(
    "Some blocks of a volume contradict their checksum, and were not repaired automatically.",
  ),
  "disk-errors": warning(
    "A replica's disk has had read errors or has returned wrong data in the last 30 days.",
  ),
  "scrub-overdue": warning("The scheduled scrub of a volume has been due for a whole interval."),
  "replicas-differ": warning("A verification has found blocks that differ between the replicas."),
  "disk-slow": warning("The disk of a replica is much slower than the disk of the other replica."),
  "replication-slow": warning("A replication network is much slower than another configured one."),
  "replication-lossy": warning("A replication network keeps losing packets."),
  "replication-mtu": warning("The replication network does not carry packets of the full size."),
  "replica-out-of-sync": warning("A replica has missed writes, and no resync is running."),
  "resync-running": planned(
    LIMITS.step,
    "A replica is being resynchronized, and cannot take over until then. " +
      "The time limit applies to a resync that makes no progress.",
  ),
  "rollback-unfinished": warning(
    "A rollback or restore is running or was interrupted, so its group cannot be started.",
  ),
  "snapshot-store-failed": warning("A snapshot store is missing, damaged or too slow."),
  "snapshot-store-filling": warning("A snapshot store is more than 80 % full."),
  "snapshot-lost": warning("A snapshot was dropped, usually because its store was full."),
  "backup-failed": warning("The last attempt at a scheduled backup has failed."),
  "backup-overdue": warning("A volume has not been backed up for twice the configured interval."),
  "rehearsal-failed": warning("The services of a group have failed in a rehearsal on a node."),
  "rehearsal-overdue": warning("A scheduled rehearsal is impossible, or is always interrupted."),
  "restore-test-failed": warning("The last restore test of a volume has failed."),
  "restore-test-overdue": warning("No restore test has passed for twice its interval."),
  "backup-damaged": warning("A verification has found backups that cannot be restored."),
  "backup-suspect": warning("The newest backup may contain damage that was found on a replica."),
  "backup-unmatched": warning("The newest backups of a group's volumes are not of one moment."),
  "backup-missing": warning("The repository has vanished, or no longer has its newest backup."),
  "backup-foreign": warning(
    "The repository belongs to another cluster or an earlier installation.",
  ),
  "backup-key-wrong": warning(
    "The backup key on a node is unreadable or does not fit the repository.",
  ),
  "offsite-missing": warning("The off-site copy has vanished."),
  "offsite-unmatched": warning("The off-site copies of a group's volumes are not of one moment."),
  "offsite-suspect": warning("The off-site copy may contain damage that was found on a replica."),
  "offsite-failed": warning("The last attempt to update the off-site copy has failed."),
  "offsite-overdue": warning("The off-site copy is older than `warn_after`."),
} as const;

/** The code of a problem that this version reports. */
export type Code = keyof typeof TABLE;

/** All codes. Among problems of one severity, this order is also the order of the list. */
export const CODES: Readonly<Record<Code, CodeInfo>> = TABLE;
