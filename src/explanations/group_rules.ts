/** Event rules about groups: their placement, their lifecycle and their resources. */
import { actNow, actSoon, type Explanation, informational } from "./explanation.ts";

/** Decisions. `bascule explain` also shows them as the rule that currently applies. */
export const DECISION_RULES = {
  "serving": informational("The node is the active node of the group."),
  "owned": informational(
    "Another node is the active node of the group, and its lease has not expired.",
  ),
  "sole": actSoon(
    "The node has no quorum, but it runs the group because it has the only up-to-date data.",
    "Restore the other voters.",
  ),
  "frozen": actNow(
    "The group is suspended because the active node has no lease. Its virtual IP addresses are " +
      "removed and its I/O waits.",
    "Restore a majority of the voters, or the network between them.",
  ),
  "no-quorum": actNow(
    "A majority of the voters is unreachable, so no group is started, moved or failed over.",
    "`bascule status` lists the missing nodes. Restore one of them, or run `bascule quorum " +
      "force` if they are permanently lost.",
  ),
  "quorum-new": informational(
    "Quorum was just regained. The node waits briefly in case more nodes become reachable.",
  ),
  "unread": informational(
    "The node has not yet read the state of the group from the voters. It does so automatically " +
      "as soon as it has quorum.",
  ),
  "maintenance": informational(
    "The cluster is in maintenance mode. No group is started, stopped, moved or failed over.",
  ),
  "maintenance-over": informational(
    "Maintenance mode has ended, and the cluster manages its groups again.",
  ),
  "take": informational("The node is taking over the group. The message reports why it may do so."),
  "restart-in-place": informational("The agent is restarting in place. Its groups keep running."),
  "adopted": informational(
    "The restarted agent has adopted the resources that the previous agent process left running.",
  ),
  "not-adopted": informational(
    "Some or all resources that the previous agent process left running cannot be adopted and are " +
      "being stopped. The message reports why.",
  ),
  "first-take": informational("The group is being started for the first time."),
  "first-take-waits": actNow(
    "The group has never run, and a replica of one of its volumes is missing.",
    "Start the node that the message names, or run `bascule volume create VOLUME` on that node.",
  ),
  "first-take-conflict": actNow(
    "The group has never run, and its replicas contain different or unusable data.",
    "Follow the message. To choose between different data, run `bascule volume promote VOLUME " +
      "--force` on the node whose data you want to use.",
  ),
  "config-differs": actSoon(
    "A group is waiting for all nodes to have the same configuration, either because the group " +
      "is new or because another node has one of its resources in a different group.",
    "Run `bascule apply` on the node that has the correct file.",
  ),
  "booting": informational(
    "The agent has just started. It waits until all nodes have been reachable, or until " +
      "`initdead` has passed. It does not wait for a node that has shut down cleanly.",
  ),
  "after-you": informational(
    "Another node has priority to start the group. The node takes over if the other node does not.",
  ),
  "push-first": informational(
    "The group starts only after a push that changes it has taken effect.",
  ),
  "other-takes": informational("Another node is expected to start the group."),
  "no-candidate": actNow(
    "No node can run the group. The message gives the reason for each node.",
    "Fix one of the reasons. After a failure, run `bascule cleanup GROUP` to retry immediately.",
  ),
  "moved": informational("An administrator requested a switchover of the group."),
  "operator-stop": informational(
    "An administrator stopped the group. Only its volumes are served until you run `bascule " +
      "start GROUP`.",
  ),
  "operator-start": informational("An administrator started a stopped group."),
  "after": informational(
    "The group is waiting for the groups in its `after` list, which are starting.",
  ),
  "out-of-order": actSoon(
    "The group is starting although a group in its `after` list is not running.",
    "Run `bascule explain` to see why the other group is not running.",
  ),
  "makes-room": informational(
    "The group is leaving its node because of a colocation constraint (`together_with` or " +
      "`never_with`).",
  ),
  "awaits-room": informational(
    "The group is waiting for another group to move, because of a colocation constraint.",
  ),
  "awaits-fence": informational(
    "The group has `requires_fence`, and is waiting until its last active node has been fenced.",
  ),
  "standby": informational("The node is in standby mode, so its groups move to other nodes."),
  "migrating": informational(
    "A virtual machine is being copied to another node while it keeps running.",
  ),
  "migrated": informational(
    "A virtual machine has been copied to another node, which will resume it.",
  ),
  "migration-failed": actSoon(
    "A live migration has failed or was cancelled.",
    "Fix the reported cause and repeat the command, or run `bascule move GROUP --cold`.",
  ),
  "migration-postponed": informational(
    "A virtual machine stays on its node after a failed live migration.",
  ),
  "migration-discarded": informational(
    "The target of a live migration is removing its paused copy of the virtual machine.",
  ),
  "failback": informational("The group is moving back to a preferred node."),
  "failback-soon": informational(
    "A preferred node is available again. The group will move back to it after a delay.",
  ),
  "move-postponed": informational(
    "An automatic move waits until its target has passed the test of the group's prerequisites.",
  ),
  "failback-config": actSoon(
    "Failback is postponed because the preferred node has a different configuration.",
    "Run `bascule apply` on the node that has the correct file.",
  ),
  "endpoint-outage": informational(
    "The group's `endpoint` is served again. The event has the measured downtime.",
  ),
  "network-lost": actSoon(
    "The group is moving, because clients cannot reach its virtual IP address on the active node. " +
      "The Primary of a shared volume moves for the sake of the group that uses it.",
    "Repair the network of the node that the group is leaving.",
  ),
  "network-lost-soon": actSoon(
    "Clients cannot reach the active node. If this persists, the group moves to another node.",
    "Check the interface that the event names.",
  ),
  "connectivity": actSoon(
    "The group is moving to a node that reaches more ping targets.",
    "Check the network of the node that the group is leaving.",
  ),
  "connectivity-soon": actSoon(
    "Another node reaches more ping targets. If this persists, the group moves to that node.",
    "Check the network of the active node.",
  ),
  "check-required": actSoon(
    "A required check fails on the active node, so the group moves or stops.",
    "Run `bascule events` on that node to see why the check fails.",
  ),
  "check-score": actSoon(
    "The group is moving to a node on which its weighted checks have better results.",
    "Run `bascule events` on the node that the group is leaving to see why a check fails.",
  ),
  "check-score-soon": actSoon(
    "Another node has better check results. If this persists, the group moves to that node.",
    "Run `bascule events` on the active node to see why a check fails.",
  ),
  "instance-waits": informational(
    "An instance of a group with `everywhere = true` waits until its node can run it.",
  ),
  "check-pending": informational(
    "A new group waits until its checks have run on all reachable candidates.",
  ),
  "resync-first": actSoon(
    "The node that has the newest data cannot run the group. It is resynchronizing a node that " +
      "can.",
    "Check the progress of the resync with `bascule status`.",
  ),
  "resync-first-soon": informational(
    "No node that can run the group has all of the newest data. A resync will start shortly.",
  ),
  "resync-first-ends": informational(
    "The node held the group only for a resync and is releasing it. The message reports why.",
  ),
  "resynced": informational(
    "The resync is complete, and the resynchronized node will now run the group.",
  ),
} satisfies Record<string, Explanation>;

/** The lifecycle of a group on a node. */
export const LIFECYCLE_RULES = {
  "start": informational("The node is starting the group."),
  "running": informational(
    "All resources of the group are running on the node. After a failover or switchover, the " +
      "message names the previous node and, if it is known, the reason.",
  ),
  "failover": actSoon(
    "A group has moved to another node because of a failure. Every node logs the cause and the " +
      "downtime that it observed.",
    "Repair the cause that the message reports. `bascule status` shows whether the group can " +
      "fail over again.",
  ),
  "switchover": informational(
    "A group has moved to another node as planned. Every node logs the cause and the downtime " +
      "that it observed.",
  ),
  "phases": informational(
    "The node has recorded its part of a move that it did not see complete, because its agent " +
      "stopped or the group returned to its previous node. `bascule explain` shows the phases.",
  ),
  "stop": informational("The node is stopping the group. The message reports why."),
  "released": informational(
    "The group was stopped cleanly, so another node can take over immediately.",
  ),
  "ended": actSoon(
    "The group was stopped by force, did not stop cleanly, or stopped without being released.",
    "Check the preceding events for the reason.",
  ),
  "deposed": actSoon(
    "The node is no longer the active node of the group, so it is stopping the group's " +
      "resources by force.",
    "Find out why the node was unreachable or paused.",
  ),
  "deposed-idle": informational(
    "The node lost the group while none of the group's resources were running on it.",
  ),
  "yield": informational("The node is allowing an interrupted failover to complete."),
  "lease-lost": actNow(
    "The group is suspended, because its lease was not renewed in time or another node has " +
      "taken over. Its virtual IP addresses are removed and its I/O waits.",
    "Find out which voters were unreachable, and why.",
  ),
  "lease-back": informational(
    "The lease was renewed before another node took over, so the group has resumed.",
  ),
  "failed": actNow(
    "The group failed on the node and is temporarily banned from it, unless no other node can " +
      "run it. The message reports why.",
    "Fix the cause, then run `bascule cleanup GROUP` to lift the ban immediately.",
  ),
  "retrying": actNow(
    "The group has failed, and no other node can run it. It keeps its volumes and mounts on the " +
      "active node, which retries the failed resource.",
    "Fix the cause on that node. The group then starts automatically.",
  ),
  "retry-failed": informational(
    "A retry of a failed group has failed. The event is recorded only if the reason is new.",
  ),
  "retry-elsewhere": informational(
    "A failed group leaves the node that was retrying it, because a better node is available or " +
      "its turn has ended.",
  ),
  "failed-held": actSoon(
    "A resource failed in maintenance mode. The cluster takes no action until maintenance mode " +
      "ends.",
    "Start the resource manually, or run `bascule maintenance off` to let the cluster recover it.",
  ),
  "failure-aged": informational(
    "The ban has expired, so the group is allowed to run on the node again.",
  ),
  "shrink": actSoon(
    "The volume is degraded: a replica was removed from the in-sync set and no longer receives " +
      "writes.",
    "Restore the replica's node, disk or network. The replica is then resynchronized " +
      "automatically.",
  ),
  "grow": informational("A replica is in sync again and was added to the in-sync set."),
  "unflushed": actSoon(
    "The node lost power or its disk failed, so the most recent unflushed writes may have been " +
      "lost from the disk's cache.",
    "Check the data of applications that do not flush their writes.",
  ),
  "copied-replica": actNow(
    "The disk is a copy of another node's replica and is not used.",
    "On the node with the copy, run `bascule volume create VOLUME --keep-data` to make it an " +
      "independent replica.",
  ),
  "acknowledgement": informational("A warning was acknowledged, or its acknowledgement has ended."),
  "command": informational("An administrator ran a command."),
  "shutdown": informational("The agent is shutting down. It stops and releases its groups."),
  "shutdown-unreleased": actSoon(
    "The agent exited before its groups were stopped and released. Other nodes can take over " +
      "after `deadtime`.",
    "Check the preceding events to see which resource did not stop, or whether quorum was lost.",
  ),
} satisfies Record<string, Explanation>;

/** The resources of a group. */
export const RESOURCE_RULES = {
  "resource": informational("A message from a resource."),
  "output": informational("Output of a resource's program. `bascule logs` shows all of it."),
  "resource-start": informational("A resource has started."),
  "stop-flushed": informational(
    "A group flushed its cached data before a switchover. It was serving until this event.",
  ),
  "connections-reset": informational(
    "A node ended the TCP connections to a virtual IP address before it removed the address.",
  ),
  "clients-notified": informational(
    "A node prompted the clients of a virtual IP address to notice that their connections are gone.",
  ),
  "connections-unhandled": actSoon(
    "A node cannot list or reset all TCP connections to a virtual IP address.",
    "Check that its kernel has the modules `tcp_diag` and `nf_conntrack_netlink`, and the option " +
      "`CONFIG_INET_DIAG_DESTROY`.",
  ),
  "resource-stop": informational("A resource has stopped."),
  "resource-forcedStop": actSoon(
    "A resource was stopped by force.",
    "If the resource only needs more time to stop, increase its `stop_timeout`.",
  ),
  "check-failed": informational(
    "A health check failed, but fewer than `fall` checks have failed in a row, so no action is " +
      "taken yet.",
  ),
  "resource-back": informational("A resource that failed in maintenance mode is running again."),
  "restart": actSoon(
    "A resource failed and is being restarted on the same node.",
    "Check the resource's own log for the cause.",
  ),
  "restarts-used-up": actNow(
    "A resource failed and has no restarts left, so the group fails over.",
    "Fix the resource, then run `bascule cleanup GROUP`.",
  ),
  "start-failed": actNow(
    "A resource did not start, so the group cannot run on the node.",
    "Fix the cause that the message reports, then run `bascule cleanup GROUP`.",
  ),
  "start-prolonged": actSoon(
    "A service may still have been working when its start ended, so its next start gets more time.",
    "If a recovery of the service can take this long, increase its `start_timeout`. Otherwise check " +
      "the service's own log.",
  ),
  "stop-failed": actSoon(
    "A resource did not stop normally and is being stopped by force.",
    "If the resource only needs more time to stop, increase its `stop_timeout`.",
  ),
  "stop-unclean": actNow(
    "A resource survived a forced stop and may still be running, or writes for a shared disk may " +
      "still be queued. The group is banned from the node.",
    "Stop the resource manually or repair the disk, then run `bascule cleanup GROUP`.",
  ),
  "suspend-failed": actNow(
    "A virtual IP address could not be removed from its interface after the lease was lost.",
    "Remove the address manually with `ip address del`.",
  ),
  "resume-failed": actNow(
    "A virtual IP address could not be restored to its interface.",
    "Check the interface. The resource is restarted automatically.",
  ),
  "leftover-swept": informational(
    "A resource that the previous agent process left behind was stopped or removed.",
  ),
  "leftover-stays": actNow(
    "A resource that the previous agent process left behind cannot be stopped.",
    "Stop the resource manually. The group can then run on the node.",
  ),
  "address-withheld": actNow(
    "A mount of the group was unmounted or covered, so the agent removed a virtual IP address.",
    "Unmount any file system that covers the mount, and end maintenance mode if it is on.",
  ),
  "hidden-files": actSoon(
    "Files were written to a mount point while it was not mounted, and the mount hides them.",
    "Save any files that you need, then run `bascule cleanup GROUP`.",
  ),
  "stray-found": actNow(
    "A resource is running on a node where the cluster has not started it.",
    "Run `bascule cleanup GROUP` to stop it.",
  ),
  "stray-stopped": actSoon(
    "A resource was running on a node where the cluster had not started it. The agent stopped it.",
    "Find out who started the resource, and check whether it changed any data.",
  ),
  "stray-stays": actNow(
    "A resource is running on a node where the cluster has not started it, and the agent cannot stop it. It may run twice.",
    "Stop it manually, then run `bascule cleanup GROUP`.",
  ),
  "search-overdue": actNow(
    "A node did not finish its search for stray copies in time. The group starts anyway, and may run twice.",
    "Check the group's services on that node.",
  ),
} satisfies Record<string, Explanation>;
