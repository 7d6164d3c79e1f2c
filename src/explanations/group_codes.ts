/** The problems of groups and their resources. */
import { brief, critical, info, LIMITS, planned, warning } from "./code_info.ts";

export const GROUP_CODES = {
  "group-down": critical({
    update: "stops",
    apply: "waits",
    traits: ["inferred", "boot-wait", "opening", "group-state", "hides"],
  }, "A group that should run is not running on any reachable node."),
  "group-unknown": planned(
    { update: "stops", apply: "waits", traits: ["boot-wait", "hides"] },
    LIMITS.outage,
    "The reporting node has not read the current state of a group yet. The group may be running.",
  ),
  "group-failed": critical(
    { update: "stops", apply: "waits", traits: ["group-state", "hides"] },
    "A group has failed on every reachable node that could run it.",
  ),
  "group-frozen": critical(
    { update: "stops", apply: "waits", traits: ["outage", "hides"] },
    "A group is suspended, because its active node has no lease.",
  ),
  "group-interrupted": critical({
    update: "stops",
    apply: "waits",
    traits: ["outage", "group-state", "hides"],
  }, "A resource has failed, and its group is not serving again yet."),
  "group-in-transition": planned(
    { update: "waits", apply: "repairs", traits: ["outage", "hides"] },
    LIMITS.outage,
    "A group is being started, restarted, stopped or taken over.",
  ),
  "endpoint-down": {
    ...critical(
      { update: "stops", apply: "waits", traits: [] },
      "A group is running, but requests to its `endpoint` fail. In maintenance mode, the problem " +
        "is planned.",
    ),
    limit: LIMITS.work,
  },
  "endpoint-unverified": planned(
    { update: "stops", apply: "waits", traits: [] },
    LIMITS.outage,
    "No node other than the active node has a result for a group's `endpoint`.",
  ),
  // Only another move to that node can end it, and an update may change the answer on purpose.
  "endpoint-differs": warning(
    { update: "acknowledgeable", apply: "ignores", traits: [] },
    "A group's `endpoint` did not answer on a node as it did on the previous one. The problem ends " +
      "when the group has served from that node, and prevents neither a drill nor a failover.",
  ),
  "group-stopped": planned(
    { update: "ignores", apply: "ignores", traits: [] },
    LIMITS.work,
    "An administrator has stopped a group.",
  ),
  "instance-down": warning(
    { update: "stops", apply: "waits", traits: ["group-state", "hides"] },
    "A group with `everywhere = true` is down on one node, but runs on another.",
  ),
  "group-banned": warning(
    { update: "stops", apply: "waits", traits: ["group-state"] },
    "A group failed on a node, and avoids that node.",
  ),
  "group-unready": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A node is missing a program, unit, user, interface or free port for a group.",
  ),
  "failover-blocked": warning(
    { update: "stops", apply: "waits", traits: ["opening", "residual"] },
    "A group cannot fail over, and no other problem explains why.",
  ),
  "no-failover-target": info(
    { update: "ignores", apply: "ignores", traits: ["residual"] },
    "The configuration leaves a group no other node to fail over to.",
  ),
  "resource-failed": critical(
    { update: "stops", apply: "waits", traits: [] },
    "A resource has failed or could not be stopped.",
  ),
  "address-misdirected": critical(
    { update: "stops", apply: "waits", traits: ["outage"] },
    "A provider does not point an address at the active node.",
  ),
  "address-unconfirmed": planned(
    { update: "stops", apply: "waits", traits: [] },
    LIMITS.outage,
    "The active node cannot read from a provider where an address leads. The group keeps running.",
  ),
  "locks-blocked": critical(
    { update: "stops", apply: "waits", traits: [] },
    "A node has not reached another member of a GFS2 file system for 10 seconds, so access to " +
      "files may wait on all nodes.",
  ),
  // A database's checkpoint on a slow disk causes this, and so may a copy of data by `apply`.
  "flush-behind": planned(
    { update: "ignores", apply: "ignores", traits: [] },
    LIMITS.step,
    "A mounted file system has not been flushed for 20 seconds, so a failover could lose the files " +
      "that were written since.",
  ),
  // The restart of an agent replaces its flusher.
  "flush-failed": warning(
    { update: "ignores", apply: "ignores", traits: [] },
    "A mounted file system cannot be flushed. After a write error, the problem remains until the " +
      "next mount or `bascule cleanup`.",
  ),
  "resource-unknown": planned(
    { update: "stops", apply: "waits", traits: [] },
    LIMITS.outage,
    "A health check cannot tell whether a resource runs, for example because systemd or libvirt " +
      "does not answer, or it has failed repeatedly but fewer than `fall` times. It also appears if " +
      "`health` fails for a reason that a restart would not remove.",
  ),
  "resource-unstable": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "A resource was restarted after a failure at least 3 times in 24 hours on one node.",
  ),
  "guest-data-at-risk": critical(
    { update: "stops", apply: "waits", traits: ["data-doubt"] },
    "A running virtual machine has other disks than its XML file specifies, or its TPM state or " +
      "UEFI variables cannot be saved or are blank substitutes for the originals.",
  ),
  // It appears during an upgrade, and its fix requires the new version on all nodes.
  "guest-state-local": warning(
    { update: "ignores", apply: "waits", traits: ["data-doubt"] },
    "A disk, the TPM state or the UEFI variables of a virtual machine are not replicated.",
  ),
  "guest-memory-short": warning(
    { update: "stops", apply: "waits", traits: [] },
    "The virtual machines that a node would run after a failover need more memory than it has.",
  ),
  "stray-copy": critical(
    { update: "stops", apply: "waits", traits: ["data-doubt"] },
    "A copy of a service runs on a node where the cluster has not started it.",
  ),
  "hidden-files": warning(
    { update: "acknowledgeable", apply: "waits", traits: ["data-doubt"] },
    "Files were written to a mount point while it was not mounted, and the mount has hidden them.",
  ),
  "stray-search-failed": warning(
    { update: "stops", apply: "waits", traits: [] },
    "A node cannot search for stray copies, because the search keeps failing.",
  ),
  "gate-missing": warning(
    { update: "acknowledgeable", apply: "waits", traits: [] },
    "The start gate of a unit was deleted or has no effect, so the unit can start on any node.",
  ),
  "stray-search": brief(
    { update: "stops", apply: "waits", traits: [] },
    "A group waits until the nodes have searched for stray copies.",
  ),
} as const;
