/** Event rules about nodes, links, voters and the configuration. */
import { actNow, actSoon, type Explanation, informational } from "./explanation.ts";

/** The reachability of nodes and links. */
export const LINK_RULES = {
  "peer-alive": informational(
    "The node is reachable, for the first time or after it was declared dead.",
  ),
  "peer-back": informational("The node was silent for `warntime` and is responding again."),
  "peer-late": actSoon(
    "No heartbeat has arrived from the node for `warntime`.",
    "If this happens often, check the network and the load on both nodes.",
  ),
  "peer-dead": actNow(
    "No heartbeat has arrived from the node on any link for `deadtime`. Its groups fail over if " +
      "another node can run them.",
    "Check whether the node is powered on and reachable. `bascule status` shows which links are " +
      "down.",
  ),
  "peer-restarted": informational(
    "The agent on the node has restarted. Its groups may continue on that node.",
  ),
  "peer-stopped": informational("The node has completed a planned shutdown."),
  "peer-stopping": informational("The node is performing a planned shutdown."),
  "shutdown-outage": actNow(
    "The agent was told to stop, for example by a shutdown of its machine, and the groups in the " +
      "message cannot run without it.",
    "Start the agent again, or remove the causes in the message. `bascule shutdown` checks for " +
      "this before it stops anything.",
  ),
  "peer-fit": informational("The node can run groups again."),
  "peer-unfit": actSoon(
    "The node votes but cannot run any group. The message reports why.",
    "Fix the reported problem on that node.",
  ),
  "link-up": informational("Heartbeats are arriving from the node on this link."),
  "link-down": actSoon(
    "No heartbeats are arriving from the node on this link. Other links may still work.",
    "Check that network: cable, switch, firewall (the link's UDP port) and address.",
  ),
  "link-address": informational("The heartbeats of the node now arrive from a different address."),
  "link-bound": informational("The agent is listening on the local address of a link."),
  "link-unbound": actSoon(
    "The local address of a link does not exist, or its port is in use. The agent retries every " +
      "second.",
    "Configure the address that `links` specifies for the node on its interface, or free the port.",
  ),
  "frames-refused": actSoon(
    "The agent rejected packets that use a different key or cluster name, or that are not " +
      "heartbeats.",
    "Compare `/etc/bascule/key` and the cluster name on all nodes.",
  ),
  "other-protocol": actNow(
    "The node uses a version of the cluster protocol that the local agent does not support.",
    "Upgrade bascule on the node that has the older version.",
  ),
  "later-run": actNow(
    "Other nodes reject this agent because they have seen a newer agent process with the same " +
      "node name. Either the node's clock was set back and its state was lost, or a second " +
      "machine uses its name.",
    "If there is no second machine, stop the agent, write the number from the message to the " +
      "file `incarnation` in the state directory, and start the agent.",
  ),
  "earlier-run": actNow(
    "Other nodes reject this agent because another machine was already running with the same " +
      "node name.",
    "Stop the agent on the machine that logged the event, or give that machine its own node " +
      "name and addresses.",
  ),
  "two-machines": actNow(
    "Two machines use the same node name, for example because a server was cloned. The first " +
      "machine continues.",
    "Stop the agent on the clone, or give the clone its own node name and addresses.",
  ),
  "own-pause": actSoon(
    "The agent was paused for longer than its lease, because the machine was suspended or " +
      "overloaded.",
    "Check for a virtual machine snapshot, a live migration or a memory shortage at that time.",
  ),
  "vote-stalled": actSoon(
    "The node cannot take part in the cluster, because the write of a vote does not complete.",
    "Check the disk under the state directory, and the kernel log.",
  ),
  "slow-effect": actSoon(
    "An operation delayed the agent. The usual cause is a slow disk under the state directory.",
    "Move the state directory (`state` in `[paths]`) to a less busy disk.",
  ),
  "interface-down": actSoon(
    "The interface of a virtual IP address has no carrier, or is cut off from its network.",
    "Check the cable, the switch and the firewall. Groups avoid the node until it is reconnected.",
  ),
  "interface-up": informational("The interface of a virtual IP address no longer shows a fault."),
  "carrier-setting": informational(
    "The agent has changed the list of interfaces whose carrier NetworkManager ignores.",
  ),
  "carrier-setting-failed": actSoon(
    "The agent cannot configure NetworkManager, so a lost carrier may cost the node its own address.",
    "Fix the cause that the event names, and run `nmcli general reload conf`.",
  ),
  "check-role": informational(
    "A check with `expect` shows that the node has gained or lacks a role.",
  ),
  "check-down": actSoon(
    "A check from a `[checks.NAME]` table has begun to fail on the node.",
    "Fix the cause that the event names. The node is used again as soon as the check passes.",
  ),
  "check-up": informational("A check from a `[checks.NAME]` table passes again."),
  "ping-unable": actSoon(
    "The kernel does not allow the agent to send pings, so the ping targets are ignored.",
    "Run the agent as root, or add its group to `net.ipv4.ping_group_range`.",
  ),
} satisfies Record<string, Explanation>;

/** Voters, fencing, the configuration and keys. */
export const VOTER_RULES = {
  "first-record": informational(
    "All voters are reachable for the first time, and the cluster is being formed.",
  ),
  "admit-voter": actSoon(
    "A voter that lost its state, or was excluded by a forced quorum or promotion, is being " +
      "readmitted.",
    "If the node lost its state and was not reinstalled or restored, check its disk.",
  ),
  "change-voter": informational(
    "A voter is being added, removed or replaced, as a pushed configuration specifies.",
  ),
  "voter-state-lost": actNow(
    "The file that stores the node's votes is missing or damaged. The node votes again when the " +
      "other nodes have readmitted it.",
    "Check the disk under the state directory. Never restore `voter.log` from a backup.",
  ),
  "voter-log-torn": informational(
    "The last vote before a crash was only partly written. It was never sent, so nothing is lost.",
  ),
  "voter-restored": actSoon(
    "The node was restored from a backup or snapshot, so its vote temporarily does not count.",
    "The node is readmitted automatically. Never restore `voter.log` or `voter.mark` from a " +
      "backup.",
  ),
  "voters-rolled-back": actNow(
    "A majority of the voters has an outdated cluster state, because several voters were " +
      "restored from backups.",
    "Find out which nodes were restored. An administrator must decide which node has the newest " +
      "data.",
  ),
  "behind": actNow(
    "In a two-node cluster, the other node changed the cluster state alone, and the local node " +
      "has not received the change.",
    "Restore the other node. If it is permanently lost, run `bascule health` on the remaining " +
      "node for the remedies.",
  ),
  "joint": informational(
    "The nodes of a two-node cluster have synchronized the cluster state, so either node can " +
      "continue if the other fails.",
  ),
  "solo": actSoon(
    "One node of a two-node cluster is running the cluster alone, because the other node is " +
      "known to be off.",
    "Restore the other node.",
  ),
  "solo-over": informational("Both nodes of a two-node cluster are voting again."),
  "reunion": informational(
    "The cluster state diverged between the nodes of a two-node cluster, and one version was " +
      "chosen.",
  ),
  "fence": actSoon(
    "The other node is not responding and is being fenced, so that the local node can continue " +
      "alone.",
    "Find out why the node stopped responding, then start it.",
  ),
  "fence-confirmed": actSoon(
    "The other node is known to be off, because fencing succeeded or an administrator confirmed " +
      "it.",
    "Repair the node, then start it.",
  ),
  "fence-failed": actNow(
    "The other node could not be fenced, so no failover takes place.",
    "Power off the other node manually, then run `bascule confirm-off NODE` on the remaining node.",
  ),
  "fence-device": actSoon(
    "A fence device does not respond, or reports that a running node is powered off.",
    "Repair the device or its configuration, then run `bascule fence --check`.",
  ),
  "fence-device-state": informational(
    "A fence device responds again, or reports a new power state.",
  ),
  "fence-over": informational("A fenced node has rejoined the cluster and votes again."),
  "fence-output": informational("Output of the fence command."),
  "confirmed-off": informational("An administrator confirmed that the node is powered off."),
  "survivor-mode": actSoon(
    'With `quorum = "survivor"`, a network partition lets both nodes run a group (split brain).',
    "Add a witness on a third machine.",
  ),
  "boot-alone": actSoon(
    "With `boot_alone`, a node that starts alone may serve outdated data.",
    "Add a witness on a third machine.",
  ),
  "era": actNow(
    "An administrator forced the quorum, or a promotion without a quorum. Earlier decisions of " +
      "the cluster no longer apply.",
    "Restore or replace the other nodes. They rejoin automatically.",
  ),
  "protocol-raised": informational(
    "All nodes have been upgraded, and the cluster now uses a newer version of the cluster " +
      "protocol.",
  ),
  "config": informational("The node has applied or automatically pushed a new configuration."),
  "config-file": actSoon(
    "The configuration file differs from the running configuration, or is no longer valid.",
    "Run `bascule check` to list any errors, and `bascule apply` to apply the file.",
  ),
  "config-kept": actSoon(
    "The agent has started with the configuration that it last applied, because it had crashed, " +
      "a push is still waiting, or the configuration file is invalid.",
    "Run `bascule config diff` to see the difference. Correct any error, and run `bascule apply`.",
  ),
  "config-unrecorded": actSoon(
    "The agent could not store its configuration, and tries again every 5 s. Until then, the " +
      "revision may be missing from the history, and a crash may activate an edit of the file.",
    "Check the free space and the permissions of the state directory.",
  ),
  "old-file": actNow(
    "The node missed a configuration push that changed a group's addresses or volumes, so it " +
      "cannot take over that group.",
    "Run `bascule apply` on a node that has the current file.",
  ),
  "outsider": actSoon(
    "A machine has the cluster key but uses a node name that is not in the configuration.",
    "If the machine was replaced, stop its agent. If it was renamed, copy the current " +
      "configuration file to it. If it is new, add it to the file and run `bascule apply`.",
  ),
  "unready": actSoon(
    "A requirement of a group is missing on the node, so a failover to that node would fail.",
    "Install or start the item that the message names.",
  ),
  "ready": informational("The node meets the requirements of the group again."),
  "keys-read": informational("The key file was reloaded."),
  "keys-refused": actSoon(
    "The key file was not reloaded, and the agent continues to use the previous keys.",
    "Fix the problem that the message reports.",
  ),
  "key-still-used": actSoon(
    "A node still uses a key that was removed from the key file. The node is admitted until it goes offline.",
    "Copy the current key file to that node, or run `bascule restart` on every other node to lock it out.",
  ),
  "key-revoked": actSoon(
    "A node is refused because it uses a key that was removed from the key file.",
    "If the node should be a member, copy the current key file to it.",
  ),
  "key-change": informational("Messages to the node now use a different key."),
  "register-retry": informational(
    "An attempt to read or change the cluster state failed and is being retried.",
  ),
} satisfies Record<string, Explanation>;
