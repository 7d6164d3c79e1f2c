/** Event rules about the agent and the machine that it runs on. */
import { type Explanation, news, now, soon } from "./explanation.ts";

/** Events about the agent process itself. */
export const AGENT_RULES = {
  "agent-started": news("The agent has started."),
  "agent-ended": news("The agent has shut down cleanly."),
  "exit-blocked": soon(
    "The agent has stopped, but the kernel keeps its process until a disk or a snapshot store responds.",
    "Repair the device, or reboot the node.",
  ),
  "agent-failed": now(
    "The agent cannot continue. It stops the node's groups and exits.",
    "Fix the cause that the message reports. systemd restarts the agent.",
  ),
  "health-failed": soon(
    "An internal error prevents the agent from evaluating problems and sending notifications. " +
      "Groups and failovers are not affected.",
    "Report the bug with the output of `bascule report`.",
  ),
  "scheduling": soon(
    "The agent has no real-time priority, or cannot lock its memory. Under heavy load, other " +
      "nodes may declare the node dead.",
    "Run the agent as root, or grant it CAP_SYS_NICE and CAP_IPC_LOCK with `AmbientCapabilities=` " +
      "in its systemd unit. To run without real-time priority, set " +
      "`realtime = false`.",
  ),
  "state-directory": now(
    "The state directory is not writable, so the node cannot vote.",
    "Free space on that file system, or repair its disk.",
  ),
  "state-directory-good": news("The state directory is writable again."),
  "alert-failed": soon(
    "A notification channel or the alert command failed, and the message will be retried. This " +
      "event is also logged when the channel works again.",
    "Run `bascule notify test` on the node.",
  ),
  "hook-ran": news("A hook ran successfully."),
  "hook-failed": soon(
    "A hook failed, exceeded its timeout or was skipped. It is not retried, and no group is affected.",
    "Correct the hook's command, and run it manually if its effect is needed.",
  ),
  "status-port": soon(
    "The status page is being served, or could not be served. The message reports which.",
    "If the port could not be opened, check whether another process is using it.",
  ),
  "status-refused": soon(
    "A client outside the allowed networks requested the status page.",
    "If the client should have access, add its network to `allow` in `[status]`.",
  ),
} satisfies Record<string, Explanation>;

/** The guard, which keeps a group from running beyond its lease. */
export const GUARD_RULES = {
  "guard-froze": soon(
    "The guard froze the processes of a group, because the lease expired and another node may " +
      "take over.",
    "Restore the failed node or link. The processes resume when the lease is renewed.",
  ),
  "guard-thawed": news("The lease was renewed, and the processes of the group have resumed."),
  "guard-ended": soon(
    "The guard killed the processes of a group so that they do not run on two nodes. The " +
      "message reports when and why.",
    "Check the log at that time to see why the agent exited, stalled or lost its network.",
  ),
  "guard-lost": soon(
    "The guard of a group exited unexpectedly, and the agent is starting a new guard.",
    "Find out what kills processes named `lease-guard`.",
  ),
  "guard-limited": soon(
    "A group has no cgroup, so its guard can identify processes only by their environment and " +
      "parent. This event also reports a group with more units than its guard can cover.",
    "Mount cgroup v2, and run the agent as root or in a unit with `Delegate=yes`. Split a group " +
      "that has too many units.",
  ),
  "guard-absent": soon(
    "A group has no guard. Its processes would keep running if the agent crashed, hung or lost " +
      "its network.",
    "Run the `bascule` executable, which includes the launcher, and make sure that the runtime " +
      "directory has free space.",
  ),
} satisfies Record<string, Explanation>;

/** The watchdog, which resets a node whose agent has stopped responding. */
export const WATCHDOG_RULES = {
  "watchdog-armed": news(
    "The watchdog is armed. It resets the node if the agent stops responding.",
  ),
  "watchdog-off": news(
    "The watchdog is disarmed, because the node runs no group or the cluster is in maintenance " +
      "mode.",
  ),
  "watchdog-fired": soon(
    "The last reboot of the node was caused by the watchdog.",
    "Check the log from before the reboot to see why the agent stalled.",
  ),
  "watchdog-deaf": now(
    "The watchdog does not accept keepalives and may reset the node.",
    "Move the groups to another node, and check the kernel log for errors from the watchdog " +
      "driver.",
  ),
  "watchdog-failed": now(
    "The watchdog cannot be used.",
    "Load the watchdog driver, or configure the correct device. `bascule check` verifies the " +
      "device.",
  ),
  "watchdog-left": now(
    "The agent exited or crashed, and resources may still be running. The watchdog is about to " +
      "reset the node.",
    "Start the agent immediately. It stops the remaining resources.",
  ),
  "watchdog-stays": soon(
    "The watchdog cannot be disarmed. It resets the node unless an agent is started in time.",
    "Load the watchdog driver with `nowayout=0`.",
  ),
  "watchdog-timeout": soon(
    "The watchdog device uses a different timeout from the configured one.",
    "Configure a timeout that the device supports.",
  ),
  "self-fence": now(
    "A resource could not be stopped, so the node is resetting itself.",
    "After the reboot, find out why the resource did not stop.",
  ),
  "self-fence-failed": now(
    "The node tried to reset itself and failed.",
    "Stop the resource that the message names manually, or power off the node.",
  ),
} satisfies Record<string, Explanation>;
