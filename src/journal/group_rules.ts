/** Rules about groups: why one runs where it does, and how its resources fare. */
import { type Explanation, news, now, soon } from "./explanation.ts";

/** Decisions: also in `bascule explain`, as the rule that applies now. */
export const DECISION_RULES = {
  "serving": news("The node owns the group and serves it."),
  "owned": news("Another node owns the group and may still hold its lease."),
  "sole": soon(
    "No majority is heard, but only this node has the newest data: it serves on.",
    "Bring the other voters back.",
  ),
  "frozen": now(
    "The node owns the group and has no lease: addresses are gone and I/O waits.",
    "Bring back a majority of the voters, or the network between them.",
  ),
  "no-quorum": now(
    "No majority of the voters is heard, so nothing is taken or moved.",
    "`bascule status` lists the missing nodes. Restore one of them, or run `bascule quorum force` if they are permanently lost.",
  ),
  "quorum-new": news("A majority is heard just now; others may be heard in a moment."),
  "unread": news("What was decided about the group has not been read yet."),
  "maintenance": news("The cluster is in maintenance: groups stay as they are."),
  "maintenance-over": news("Maintenance is over: the cluster decides again."),
  "take": news("The node takes the group over; the line says from whom, and why it may."),
  "restart-in-place": news(
    "The agent replaces its program; its groups are held for it, and go on.",
  ),
  "adopted": news("What an earlier run of the agent left of the group goes on under this one."),
  "not-adopted": news("What an earlier run left of the group is ended; the line says why."),
  "first-take": news("The group runs for the first time."),
  "first-take-waits": now(
    "The group never ran, and a replica of its volumes is missing.",
    "`bascule volume create` on the node that the line names, or start that node.",
  ),
  "first-take-conflict": now(
    "The group never ran, and its replicas hold different data.",
    "Say whose count: `bascule volume promote` with `--force` on that node.",
  ),
  "config-differs": soon(
    "A group waits until all nodes run the same configuration, because it is new, or because another " +
      "node has one of its resources in a different group.",
    "Copy the file to every node and run `bascule config push`.",
  ),
  "booting": news(
    "The node has just started and waits until it has heard the others, or `initdead`.",
  ),
  "after-you": news("Another node comes first; this one takes the group if that does not."),
  "other-takes": news("Another node is to take the group."),
  "no-candidate": now(
    "No node can run the group; the line says what speaks against each.",
    "Mend one of the reasons. After a failure `bascule cleanup` lets the group be tried at once.",
  ),
  "moved": news("An operator moved the group."),
  "operator-stop": news(
    "An operator stopped the group: until `bascule start` only its volumes are served.",
  ),
  "operator-start": news("An operator started the group that was stopped."),
  "after": news("The group waits for those that it stands `after`, which are on their way up."),
  "out-of-order": soon(
    "The group starts though one that it stands `after` does not run.",
    "`bascule explain` says why that one does not.",
  ),
  "makes-room": news("The group leaves its node, as `together_with` or `never_with` asks."),
  "awaits-room": news("The group waits until one that it is tied to has left its node."),
  "standby": news("The node is in standby, and its groups go elsewhere."),
  "failback": news("The group goes back to a preferred node."),
  "failback-soon": news("A preferred node is back; the group goes there after a while."),
  "failback-config": soon(
    "The group stays, since the preferred node runs another configuration.",
    "Copy the file to every node and say `bascule config push`.",
  ),
  "connectivity": soon(
    "The group goes to a node that reaches more ping targets.",
    "Look at the network of the node that it leaves.",
  ),
  "connectivity-soon": soon(
    "Another node reaches more ping targets. If that lasts, the group goes there.",
    "Look at the network of the node that runs the group.",
  ),
  "resync-first": soon(
    "The node that has the newest data cannot run the group. It only brings them to one that can.",
    "See in `bascule status` that it gets on.",
  ),
  "resync-first-soon": news(
    "No node has the newest data and can run the group; one will bring them.",
  ),
  "resync-first-ends": news("The group is released again; the line says why."),
  "resynced": news("Another node has the newest data now and runs the group."),
} satisfies Record<string, Explanation>;

/** The life of a group on a node. */
export const LIFE_RULES = {
  "start": news("The group starts here."),
  "running": news("All of the group is up here."),
  "stop": news("The group stops here; the line says why."),
  "released": news("The group was stopped in order: another node may take it at once."),
  "ended": soon(
    "The group was ended by force here, or not stopped in order.",
    "Lines before this one say what did not stop.",
  ),
  "deposed": soon(
    "Another node owns the group by now: what runs here is stopped by force.",
    "See why this node was not heard, or stood still.",
  ),
  "deposed-idle": news("Another node owns the group, and nothing of it ran here."),
  "yield": news("A takeover that was half made is given way to."),
  "lease-lost": now(
    "No majority granted the lease in time: the group's addresses go and its I/O waits.",
    "See which voters were not heard, and why.",
  ),
  "lease-back": news(
    "A majority grants the lease again, and nobody had taken over: the group goes on.",
  ),
  "failed": now(
    "The group failed on this node and is kept off it for a while; the line says why.",
    "Mend the reason, then `bascule cleanup` lets the group be tried at once.",
  ),
  "failed-held": soon(
    "Something failed in maintenance, and is left as it is until that ends.",
    "Start it, or leave it to the cluster by `bascule maintenance off`.",
  ),
  "failure-aged": news("The group may run on this node again."),
  "shrink": soon(
    "A replica is not up to date any more: what is written now goes without it.",
    "Bring its node back; it is synchronized by itself.",
  ),
  "grow": news("A replica is up to date again and counts for every write."),
  "unflushed": soon(
    "The machine lost its power, and the disk's cache may have lost the last unflushed writes.",
    "Check the data of programs that do not flush.",
  ),
  "copied-replica": now(
    "The disk is a copy of another node's replica and serves nothing.",
    "`bascule volume create` with `--keep-data` makes it a replica of its own.",
  ),
  "command": news("An operator asked for something."),
  "shutdown": news("The agent stops; its groups are stopped and released."),
  "shutdown-unreleased": soon(
    "The agent ended before its groups were stopped and released. Others take them after deadtime.",
    "Lines before this one say what did not stop.",
  ),
} satisfies Record<string, Explanation>;

/** What the resources of a group do. */
export const RESOURCE_RULES = {
  "resource": news("What a resource says of itself."),
  "output": news("What a program of a resource has printed: see `bascule logs`."),
  "resource-start": news("A resource is up."),
  "resource-stop": news("A resource is stopped."),
  "resource-forcedStop": soon(
    "A resource did not stop by itself and was ended by force.",
    "Raise its `stop_timeout` if it only needs longer.",
  ),
  "resource-back": news("A resource that had failed in maintenance runs again."),
  "restart": soon(
    "A resource failed and is started again in place.",
    "Its own log says why it failed.",
  ),
  "restarts-used-up": now(
    "A resource failed again and again: the group goes to another node.",
    "Mend it, then say `bascule cleanup`.",
  ),
  "start-failed": now(
    "A resource did not start, so the group cannot run here.",
    "Mend what the line names, then say `bascule cleanup`.",
  ),
  "stop-failed": soon(
    "A resource did not stop in time, and is ended by force.",
    "Raise its `stop_timeout` if it only needs longer.",
  ),
  "stop-unclean": now(
    "A resource withstood being ended by force and may still run. The group does not come back here.",
    "End it by hand, then say `bascule cleanup`.",
  ),
  "suspend-failed": now(
    "An address could not be taken from its interface though the lease is lost.",
    "Take it away by hand: `ip address del`.",
  ),
  "resume-failed": now(
    "An address could not be given back to its interface.",
    "Look at the interface; the resource is started again by itself.",
  ),
  "leftover-swept": news(
    "Something that an earlier run of the agent had left was stopped or removed.",
  ),
  "leftover-stays": now(
    "Something that an earlier run of the agent left cannot be stopped.",
    "End it by hand; the group may run here then.",
  ),
  "stray-stopped": soon(
    "At the end of maintenance or at a cleanup, a resource was running on a node where the cluster had not started it. The agent stopped it.",
    "Find out who started it, and check whether it changed any data.",
  ),
  "stray-stays": now(
    "A resource is running on a node where the cluster has not started it, and the agent cannot stop it. It may run twice.",
    "Stop it manually, then run `bascule cleanup GROUP`.",
  ),
  "search-overdue": now(
    "A node did not finish its search for stray copies in time. The group starts anyway, and may run twice.",
    "Check the group's services on that node.",
  ),
} satisfies Record<string, Explanation>;
