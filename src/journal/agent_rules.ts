/** Rules about an agent and the machine that it runs on. */
import { type Explanation, news, now, soon } from "./explanation.ts";

/** The agent itself. */
export const AGENT_RULES = {
  "agent-started": news("The agent is up."),
  "agent-ended": news("The agent ended in order."),
  "agent-failed": now(
    "The agent cannot go on: it stops what runs here and ends.",
    "The line says why; systemd starts it again.",
  ),
  "scheduling": soon(
    "The agent is scheduled as any other process: under load it may be taken for dead.",
    "Let it have real-time priority, as the line says, or write `realtime = false`.",
  ),
  "state-directory": now(
    "Nothing can be written to the state directory, so this node cannot vote.",
    "Make room there, or mend the disk.",
  ),
  "state-directory-good": news("The state directory can be written to again."),
  "alert-failed": soon(
    "The alert command did not end well.",
    "Run it by hand with a text as its input.",
  ),
  "status-port": soon(
    "The status page is served, or cannot be; the line says why.",
    "See who has that port.",
  ),
  "status-refused": soon(
    "Somebody from outside the allowed networks asked for the status page.",
    "Add the network to `allow` in `[status]` if it may look.",
  ),
} satisfies Record<string, Explanation>;

/** What lets nothing of a group run beyond its lease. */
export const GUARD_RULES = {
  "guard-froze": soon(
    "The programs of a group stand still, since its lease has ended and another node may take it.",
    "Bring back a node or a link: they go on when the lease is back.",
  ),
  "guard-thawed": news("The lease is back, and the programs of the group go on."),
  "guard-ended": soon(
    "The guard killed the programs of a group, so that they do not run on two nodes; the line says when and why.",
    "See in the log of that time what ended the agent, held it up or cut it off.",
  ),
  "guard-lost": soon(
    "The guard of a group ended before its time, and the agent starts another.",
    "See who ends processes named `lease-guard`.",
  ),
  "guard-limited": soon(
    "A group has no cgroup, so its guard knows processes only by their environment and their parents.",
    "Mount cgroup v2, and run the agent as root or in a unit with `Delegate=yes`.",
  ),
  "guard-absent": soon(
    "Nothing ends the programs of a group if this agent dies, hangs or is cut off.",
    "Run the executable with the launcher, and leave room in the runtime directory.",
  ),
} satisfies Record<string, Explanation>;

/** What resets a machine whose agent is gone. */
export const WATCHDOG_RULES = {
  "watchdog-armed": news("The watchdog resets this machine if its agent falls silent."),
  "watchdog-off": news("The watchdog is off, since no group runs here."),
  "watchdog-fired": soon(
    "The watchdog reset this machine before its last boot.",
    "See in the log of that time what held the agent up.",
  ),
  "watchdog-deaf": now(
    "The watchdog takes no sign of life and may reset this machine.",
    "Move the groups away; look at the driver in the kernel's log.",
  ),
  "watchdog-failed": now(
    "The watchdog cannot be used.",
    "Load its driver, or name the right device; `bascule check` looks for it.",
  ),
  "watchdog-left": now(
    "Agents died, and what they ran may still be there: the watchdog is about to reset this machine.",
    "Start the agent at once: it stops what is left.",
  ),
  "watchdog-stays": soon(
    "The watchdog cannot be switched off: it resets this machine if no agent is started in time.",
    "Load its driver with `nowayout=0`.",
  ),
  "watchdog-timeout": soon(
    "The watchdog has another timeout than the configuration says.",
    "Write one that the device takes.",
  ),
  "self-fence": now(
    "Something of a group could not be stopped, so this machine resets itself.",
    "After the boot, see what did not stop.",
  ),
  "self-fence-failed": now(
    "This machine should have reset itself, and did not.",
    "End what the line names by hand, or switch the machine off.",
  ),
} satisfies Record<string, Explanation>;
