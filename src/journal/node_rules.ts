/** Rules about nodes, their links, and what they share. */
import { type Explanation, news, now, soon } from "./explanation.ts";

/** Who is heard, and over what. */
export const LINK_RULES = {
  "peer-alive": news("The node is heard, for the first time or again after it counted as dead."),
  "peer-back": news("The node was silent for warntime, and is heard again."),
  "peer-late": soon(
    "Nothing was heard of the node for warntime.",
    "If it comes often, look at the network and at the load of both machines.",
  ),
  "peer-dead": now(
    "Nothing was heard of the node for deadtime on any link. Others take its groups over.",
    "See whether the machine is on and reached; `bascule status` says which links are down.",
  ),
  "peer-restarted": news("The agent there was started again; groups that it had may go on there."),
  "peer-stopped": news("The node is gone, as it had announced."),
  "peer-stopping": news("The node is about to end, as it had announced."),
  "peer-fit": news("The node may run groups again."),
  "peer-unfit": soon(
    "The node votes and may run no group; the line says why.",
    "Mend what the line names, on that node.",
  ),
  "link-up": news("A link to the node carries frames again."),
  "link-down": soon(
    "A link to the node carries nothing; others may.",
    "Look at that network: cable, switch, firewall (UDP port of the link), address.",
  ),
  "link-bound": news("An own link has its address and listens."),
  "link-unbound": soon(
    "An own link has no address yet, or its port is taken. It is tried again each second.",
    "Give the interface the address that `links` names for this node.",
  ),
  "frames-refused": soon(
    "Datagrams came that are not of this cluster: another key, another cluster's name, or noise.",
    "Compare `/etc/bascule/key` and the cluster's name on all nodes.",
  ),
  "other-deadtime": now(
    "The node runs with another deadtime, so nothing that it says is taken.",
    "Stop all agents, copy one file to every node, and start them.",
  ),
  "other-protocol": now(
    "The node speaks a version of the cluster's protocol that this program does not know.",
    "Upgrade the older one of both.",
  ),
  "later-run": now(
    "The others have heard a later run of this node and refuse this one: its clock was set back and its " +
      "state lost, or another machine runs under its name.",
    "Write the number that the line names into the file `incarnation`, as it says, and start the agent.",
  ),
  "earlier-run": now(
    "The others hear another machine that runs under this node's name and was there first.",
    "Stop the agent here, or give this machine a name and addresses of its own.",
  ),
  "two-machines": now(
    "Two machines run under one name, as when a server was cloned. The one that was there first goes on.",
    "Stop the agent on the copy, or give it a name and addresses of its own.",
  ),
  "own-pause": soon(
    "This agent did not run for longer than its lease: the machine stood still, or was overloaded.",
    "Look for a snapshot of the virtual machine, a migration, or a lack of memory at that time.",
  ),
  "slow-effect": soon(
    "Something on this node held the agent up, mostly a slow disk under its state directory.",
    "Put `[paths] state` on a disk that others leave alone.",
  ),
  "ping-unable": soon(
    "The kernel lets this agent ask no ping target, so they count for nothing.",
    "Run the agent as root, or let `net.ipv4.ping_group_range` admit its group.",
  ),
} satisfies Record<string, Explanation>;

/** Who votes, and what the nodes have in common. */
export const VOTER_RULES = {
  "first-record": news("All voters are heard for the first time: the cluster begins."),
  "admit-voter": soon(
    "A voter had lost its state, or was left behind by a forced promotion, and votes again.",
    "If nobody installed the machine anew, look at its disk.",
  ),
  "change-voter": news("A pushed configuration names other voters: one of them comes or goes."),
  "voter-state-lost": now(
    "The file with this node's votes is gone or damaged. It votes again when the others have admitted it.",
    "Look at the disk under the state directory. Never put `voter.log` back from a backup.",
  ),
  "voter-log-torn": news("The last vote before a crash was cut off. Nobody had heard of it."),
  "voter-restored": soon(
    "The voter there was put back from a backup or a snapshot, and counts for nothing for now.",
    "It begins anew by itself. Never put `voter.log` and `voter.mark` back from a backup.",
  ),
  "voters-rolled-back": now(
    "A majority remembers less than was decided: several voters were put back from backups.",
    "See which machines were restored; only a person can say whose data are the newest.",
  ),
  "behind": now(
    "The other node of the pair decided something alone that is not known here.",
    "Bring that node back. If it is lost for good: `bascule volume promote` goes on with what is here.",
  ),
  "joint": news(
    "Both nodes of a pair have compared all records: each may go on without the other.",
  ),
  "solo": soon(
    "This node of a pair decides alone, since the other one is off for certain.",
    "Bring the other node back.",
  ),
  "solo-over": news("Both nodes of a pair vote again."),
  "reunion": news("The nodes of a pair had decided apart; one record goes on."),
  "fence": soon(
    "The other node does not answer, and is fenced so that this node can continue alone.",
    "Find out why the node stopped answering, then start it.",
  ),
  "fence-confirmed": soon(
    "The other node is off for certain: by its power switch, or because a person said so.",
    "Start it when it is mended.",
  ),
  "fence-failed": now(
    "The other node could not be switched off, so nothing is taken over.",
    "Switch it off by hand, then say `bascule confirm-off` with its name.",
  ),
  "fence-over": news("A fenced node is back and votes for itself."),
  "fence-output": news("What the command that switches a node off has printed."),
  "confirmed-off": news("A person stated that the node is off."),
  "survivor-mode": soon(
    'With `quorum = "survivor"` a cut between both nodes lets both serve.',
    "Add a witness on a third machine.",
  ),
  "boot-alone": soon(
    "With `boot_alone` a node that starts alone may serve old data.",
    "Add a witness on a third machine.",
  ),
  "era": now(
    "An operator forced the quorum, or a promotion without a quorum. Earlier decisions of the cluster no longer apply.",
    "Restore or replace the other nodes. They rejoin automatically.",
  ),
  "protocol-raised": news(
    "All nodes run a newer program: its version of the protocol is in force.",
  ),
  "config": news("This node runs another configuration from now on."),
  "config-file": soon(
    "The file differs from what runs, or is not valid any more.",
    "`bascule check` shows mistakes; `bascule config push` brings the file into force.",
  ),
  "old-file": now(
    "This node missed a push that changed a group's addresses or volumes, and does not take that group.",
    "Copy the pushed file here, and restart the agent.",
  ),
  "outsider": soon(
    "A machine with the cluster's key speaks under a name that the configuration of the others does not have.",
    "If it was replaced, stop its agent; if it was renamed, give it the present file; if it is new, push.",
  ),
  "unready": soon(
    "This machine lacks something that a group needs: a takeover would fail here.",
    "Install or bring up what the line names.",
  ),
  "ready": news("This machine has again what a group needs."),
  "keys-read": news("The key file was read anew."),
  "keys-refused": soon(
    "The key file is not good, and the keys of before go on.",
    "The line says what is wrong with it.",
  ),
  "key-still-used": soon(
    "A node still uses a key that was removed from the key file. It is admitted until it goes offline.",
    "Copy the current key file to that node, or run `bascule restart` on every other node to lock it out.",
  ),
  "key-revoked": soon(
    "A node is refused because it uses a key that was removed from the key file.",
    "If the node should be a member, copy the current key file to it.",
  ),
  "key-change": news("Frames to the node are sealed with another key from now on."),
  "register-retry": news("An attempt to decide something did not succeed and is made again."),
} satisfies Record<string, Explanation>;
