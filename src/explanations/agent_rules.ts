/** Event rules about the agent and the machine that it runs on. */
import { actNow, actSoon, type Explanation, informational } from "./explanation.ts";

/** Events about the agent process itself. */
export const AGENT_RULES = {
  "agent-started": informational("The agent has started."),
  "agent-ended": informational("The agent has shut down cleanly."),
  "exit-blocked": actSoon(
    "The agent has stopped, but the kernel keeps its process until a disk or a snapshot store responds.",
    "Repair the device, or reboot the node.",
  ),
  "agent-failed": actNow(
    "The agent cannot continue. It stops the node's groups and exits.",
    "Fix the cause that the message reports. systemd restarts the agent.",
  ),
  "health-failed": actSoon(
    "An internal error prevents the agent from evaluating problems and sending notifications. " +
      "Groups and failovers are not affected.",
    "Report the bug with the output of `bascule report`.",
  ),
  "scheduling": actSoon(
    "The agent has no real-time priority, or cannot lock its memory. Under heavy load, other " +
      "nodes may declare the node dead.",
    "Run the agent as root, or grant it CAP_SYS_NICE and CAP_IPC_LOCK with `AmbientCapabilities=` " +
      "in its systemd unit. To run without real-time priority, set " +
      "`realtime = false`.",
  ),
  "state-directory": actNow(
    "The state directory is not writable, so the node cannot vote.",
    "Free space on that file system, or repair its disk.",
  ),
  "state-directory-good": informational("The state directory is writable again."),
  "file-exposed": actSoon(
    "Other users can access the configuration, the state directory or a file of a volume, and " +
      "the agent cannot change its mode.",
    "Run the command in the message, or restrict the directory that contains the file.",
  ),
  "alert-failed": actSoon(
    "A notification channel or the alert command failed, and the message will be retried. This " +
      "event is also logged when the channel works again.",
    "Run `bascule notify test` on the node.",
  ),
  "alert-deferred": informational(
    "The node's mail transfer agent belongs to a group and is not running there, so the node that " +
      "runs the group sends the notification.",
  ),
  "hook-ran": informational("A hook ran successfully."),
  "hook-failed": actSoon(
    "A hook failed, exceeded its timeout or was skipped. It is not retried, and no group is affected.",
    "Correct the hook's command, and run it manually if its effect is needed.",
  ),
  "status-port": actSoon(
    "The dashboard is being served, or could not be served. The message reports which.",
    "If the port could not be opened, check whether another process is using it. If root serves " +
      "it, add the capabilities that the message names.",
  ),
  "status-refused": actSoon(
    "A client outside the allowed networks requested the dashboard.",
    "If the client should have access, add its network to `allow` in `[status]`.",
  ),
} satisfies Record<string, Explanation>;

/** The guard, which keeps a group from running beyond its lease. */
export const GUARD_RULES = {
  "guard-froze": actSoon(
    "The guard froze the processes of a group, because the lease expired and another node may " +
      "take over.",
    "Restore the failed node or link. The processes resume when the lease is renewed.",
  ),
  "guard-thawed": informational(
    "The lease was renewed, and the processes of the group have resumed.",
  ),
  "guard-ended": actSoon(
    "The guard killed the processes of a group so that they do not run on two nodes. The " +
      "message reports when and why.",
    "Check the log at that time to see why the agent exited, stalled or lost its network.",
  ),
  "guard-lost": actSoon(
    "The guard of a group exited unexpectedly, and the agent is starting a new guard.",
    "Find out what kills processes named `lease-guard`.",
  ),
  "guard-limited": actSoon(
    "A group has no cgroup, so its guard can identify processes only by their environment and " +
      "parent. This event also reports a group with more units than its guard can cover.",
    "Mount cgroup v2, and run the agent as root or in a unit with `Delegate=yes`. Split a group " +
      "that has too many units.",
  ),
  "guard-absent": actSoon(
    "A group has no guard. Its processes would keep running if the agent crashed, hung or lost " +
      "its network.",
    "Run the `bascule` executable, which includes the launcher, and make sure that the runtime " +
      "directory has free space.",
  ),
} satisfies Record<string, Explanation>;

/** The watchdog, which resets a node whose agent has stopped responding. */
export const WATCHDOG_RULES = {
  "watchdog-armed": informational(
    "The watchdog is armed. It resets the node if the agent stops responding.",
  ),
  "watchdog-off": informational(
    "The watchdog is disarmed, because the node runs no group or the cluster is in maintenance " +
      "mode.",
  ),
  "watchdog-fired": actSoon(
    "The last reboot of the node was caused by the watchdog.",
    "Check the log from before the reboot to see why the agent stalled.",
  ),
  "watchdog-deaf": actNow(
    "The watchdog does not accept keepalives and may reset the node.",
    "Move the groups to another node, and check the kernel log for errors from the watchdog " +
      "driver.",
  ),
  "watchdog-failed": actNow(
    "The watchdog cannot be used.",
    "Load the watchdog driver, or configure the correct device. `bascule check` verifies the " +
      "device.",
  ),
  "watchdog-left": actNow(
    "The agent exited or crashed, and resources may still be running. The watchdog is about to " +
      "reset the node.",
    "Start the agent immediately. It stops the remaining resources.",
  ),
  "watchdog-stays": actSoon(
    "The watchdog cannot be disarmed. It resets the node unless an agent is started in time.",
    "Load the watchdog driver with `nowayout=0`.",
  ),
  "watchdog-timeout": actSoon(
    "The watchdog device uses a different timeout from the configured one.",
    "Configure a timeout that the device supports.",
  ),
  "self-fence": actNow(
    "A resource could not be stopped, so the node is resetting itself.",
    "After the reboot, find out why the resource did not stop.",
  ),
  "self-fence-failed": actNow(
    "The node tried to reset itself and failed.",
    "Stop the resource that the message names manually, or power off the node.",
  ),
} satisfies Record<string, Explanation>;
