/** The problems of the cluster, its nodes, their links and the configuration. */
import { brief, critical, info, LIMITS, planned, warning } from "./code_info.ts";

export const NODE_CODES = {
  "no-quorum": critical(
    { update: "stops", apply: "waits", traits: ["inferred", "boot-wait", "hides"] },
    "The reporting node reaches too few voters, so it cannot start, move or take over a group.",
  ),
  "waiting-for-peer": critical(
    { update: "stops", apply: "waits", traits: ["inferred", "boot-wait", "hides"] },
    "A node of a two-node cluster has not reached its peer since its agent started. It does not " +
      "serve alone, because the peer may have newer data.",
  ),
  "not-a-member": critical(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "The configuration of the other nodes does not contain this node.",
  ),
  "voters-blocked": critical(
    { update: "stops", apply: "waits", traits: ["inferred"] },
    "The reachable voters cannot make decisions, for example because they have lost their state.",
  ),
  "fencing-pending": critical(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "The peer is being fenced. I/O waits until fencing is confirmed.",
  ),
  "fencing-failed": critical(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "The fence command did not confirm that the peer is powered off.",
  ),
  "fence-device-wrong": critical(
    { update: "stops", apply: "waits", traits: [] },
    "A fence device reports that a running node is powered off. It may control another machine.",
  ),
  "fence-unavailable": warning(
    { update: "stops", apply: "waits", traits: [] },
    "Every fence method of a node has a device that does not respond.",
  ),
  "fence-device-failed": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A fence device does not respond, but another method remains.",
  ),
  "key-mismatch": warning(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "A node uses a different cluster key, so its heartbeats are ignored. The problem is critical " +
      "on a node that has no quorum because of it.",
  ),
  "key-removed": warning(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "A node uses a key that was removed from the key file.",
  ),
  "foreign-key": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "A machine that is not a missing node sends heartbeats for this cluster with a different key.",
  ),
  "client-network-down": warning(
    { update: "stops", apply: "waits", traits: [] },
    "The interface of a virtual IP address has no carrier, or is cut off from its network. The " +
      "problem is critical while the address is active on that node.",
  ),
  "client-network-uncertain": critical(
    { update: "stops", apply: "waits", traits: [] },
    "The active node exchanges no heartbeats on the network of a virtual IP address, and the " +
      "cluster cannot tell which node is cut off.",
  ),
  "connections-unhandled": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A node cannot list or copy the connections of a virtual IP address, or notify their clients. " +
      "A failure to reset connections is only informational.",
  ),
  "maintenance": planned(
    { update: "stops", apply: "waits", traits: [] },
    LIMITS.work,
    "Maintenance mode is on, so no group is started, stopped or moved.",
  ),
  "node-unreachable": warning(
    { update: "stops", apply: "waits", traits: ["hides"] },
    "No heartbeat arrives from a node. This includes the loss of its links, replicas and vote.",
  ),
  "node-stopping": brief(
    { update: "stops", apply: "waits", traits: [] },
    "The agent on a node is shutting down.",
  ),
  "node-stopped": planned(
    { update: "stops", apply: "waits", traits: ["hides"] },
    LIMITS.work,
    "The agent on a node was shut down cleanly.",
  ),
  "node-standby": planned(
    { update: "stops", apply: "ignores", traits: [] },
    LIMITS.work,
    "A node is in standby mode and runs no groups.",
  ),
  "node-joining": planned(
    { update: "stops", apply: "waits", traits: [] },
    LIMITS.step,
    "A node is online, but has not yet been admitted as a voter.",
  ),
  "node-unfit": critical(
    { update: "stops", apply: "waits", traits: [] },
    "A node cannot run any group, for example without its required watchdog.",
  ),
  "agent-unstable": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The agent on a node has crashed at least 3 times in 24 hours.",
  ),
  "watchdog-resetting": critical(
    { update: "stops", apply: "waits", traits: [] },
    "A node is being reset by its watchdog.",
  ),
  "watchdog-failed": warning(
    { update: "stops", apply: "waits", traits: [] },
    "The optional watchdog of a node cannot be used.",
  ),
  "state-directory": critical(
    { update: "stops", apply: "waits", traits: [] },
    "The state directory of a node is full, unwritable or deleted.",
  ),
  "agent-cannot-start": warning(
    { update: "stops", apply: "ignores", traits: [] },
    "The agent runs, but would not return after a restart or a reboot, for example because its key " +
      "file is unusable, its service is disabled or the host name has changed.",
  ),
  "config-unrecorded": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "An agent cannot store the configuration that it has applied.",
  ),
  "status-port-failed": warning(
    { update: "acknowledgeable", apply: "ignores", traits: [] },
    "The status port of a node cannot be opened, or its process has failed or hangs.",
  ),
  "agent-outdated": planned(
    { update: "ignores", apply: "ignores", traits: [] },
    LIMITS.work,
    "The executable of a node has been replaced, but its agent still runs the previous one.",
  ),
  "agent-unsupported": warning(
    { update: "stops", apply: "ignores", traits: [] },
    "The agent of a node is older than 0.6.0, which this version does not work with.",
  ),
  "witness-lacks-access": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A confined witness may not read a configuration file or key file that was copied to it.",
  ),
  // `bascule apply` changes the account only at the end of its run.
  "witness-needs-root": planned(
    { update: "ignores", apply: "ignores", traits: [] },
    LIMITS.step,
    "A confined witness cannot carry out its configuration, or the edit in its file.",
  ),
  // An updated node may begin to report the results of its inspection, at its own pace.
  "host-check-failed": warning(
    { update: "ignores", apply: "ignores", traits: [] },
    "A node no longer passes `bascule check --host`.",
  ),
  "host-unchecked": warning(
    { update: "ignores", apply: "ignores", traits: [] },
    "A part of the periodic inspection of a node fails or hangs.",
  ),
  "host-advice": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "`bascule check --host` has advice that may not apply to the cluster.",
  ),
  "file-system-full": critical(
    { update: "stops", apply: "ignores", traits: ["outage"] },
    "A file system of a group has no free space or no free inodes.",
  ),
  "file-system-filling": warning(
    { update: "ignores", apply: "ignores", traits: [] },
    "A file system of a group is running out of space or inodes.",
  ),
  "address-conflict": warning(
    { update: "stops", apply: "waits", traits: [] },
    "Another machine answers for an active virtual IP address.",
  ),
  "on-battery": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A UPS has lost its mains power. The problem is critical when nodes shut down because of it.",
  ),
  "ups-unreadable": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A node cannot read the state of its UPS from upsd.",
  ),
  "ups-no-reserve": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The battery of a UPS is below a shutdown threshold although there is no outage.",
  ),
  "ups-degraded": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A UPS reports a fault such as a worn battery, or upsd refuses the configured login.",
  ),
  "clock-difference": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The clocks of the nodes differ by more than a minute. No backups expire until they agree.",
  ),
  "slow-votes": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "A node recently needed a long time to store a vote. If that recurs, it delays failovers.",
  ),
  "link-down": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A heartbeat link is down between nodes that are online.",
  ),
  "link-lossy": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A heartbeat link keeps losing packets.",
  ),
  "link-slow": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The round-trip time of a heartbeat link is too long for `deadtime`.",
  ),
  "link-dependent": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A heartbeat link leads through an address that a third node holds.",
  ),
  "link-mtu": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "Only short packets arrive over a heartbeat link.",
  ),
  "ping-failed": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A node cannot reach a ping target. The problem is critical if nothing answers an active node, " +
      "or if the targets answer only nodes that cannot take over.",
  ),
  "check-failing": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A named check fails on a node.",
  ),
  "check-passes-nowhere": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A check with `expect` passes on no reachable node.",
  ),
  "check-passes-twice": critical(
    { update: "stops", apply: "waits", traits: [] },
    'A check with `expect = "one"` passes on several nodes.',
  ),
  "config-invalid": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "The configuration file of a node has an error.",
  ),
  "config-intermediate": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "`bascule apply` has not completed an edit that needs several stages.",
  ),
  "config-unverified": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "`bascule apply` has ended before it has verified the revision that the cluster runs.",
  ),
  "config-not-applied": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "The configuration file of a node differs from the configuration that the node runs.",
  ),
  "config-mismatch": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "A node runs a different configuration from the rest of the cluster.",
  ),
  "restart-required": warning(
    { update: "stops", apply: "repairs", traits: [] },
    "A pushed configuration takes effect only after agents restart.",
  ),
  "voters-outdated": warning(
    { update: "stops", apply: "waits", traits: [] },
    "The voters differ from the nodes in the configuration file.",
  ),
  "push-waiting": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A pushed configuration is waiting for a node, a replica, a group or the end of maintenance mode.",
  ),
  "account-differs": warning(
    { update: "acknowledgeable", apply: "ignores", traits: ["data-doubt"] },
    "The account of a service or of its user is missing on a node, or has different ids. It also " +
      "appears if a user's lock, expiry date, right to a shell or replicated home differs.",
  ),
  // A change of one node after the other causes this problem and the next two on its way.
  "service-file-differs": brief(
    { update: "ignores", apply: "ignores", traits: [] },
    "A unit or a configuration file of a service differs between nodes, or the service can " +
      "read it on only some of them.",
  ),
  "version-differs": {
    ...info(
      { update: "ignores", apply: "ignores", traits: [] },
      "The nodes have different versions of a service, or different files while their versions " +
        "differ. A missing program is a warning at once.",
    ),
    limit: LIMITS.work,
  },
  "comparison-incomplete": brief(
    { update: "ignores", apply: "ignores", traits: [] },
    "The files, packages or accounts of a node could not be compared.",
  ),
  "comparison-unsupported": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "A node is not compared, because only a serial link reaches it.",
  ),
  "file-differs": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "A script or certificate differs between nodes, which may be intended.",
  ),
  "channel-failed": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "No node can deliver the messages of a notification channel.",
  ),
  "hook-failed": info(
    { update: "ignores", apply: "ignores", traits: [] },
    "The last run of a hook on a node failed or exceeded its timeout.",
  ),
} as const;
