/** The order in which the help lists the commands. */

/** The commands of `bascule --help`, in the order in which a new administrator needs them. */
export const COMMON_COMMANDS: readonly string[] = [
  "demo",
  "init",
  "import",
  "add",
  "apply",
  "status",
  "explain",
  "events",
  "move",
  "standby",
  "maintenance",
  "backup",
];

/** The headings of `bascule help --all`, each with its commands. */
export const TASKS: Readonly<Record<string, readonly string[]>> = {
  "Inspect the cluster": [
    "status",
    "health",
    "acknowledge",
    "unacknowledge",
    "explain",
    "events",
    "logs",
  ],
  "Control groups": ["move", "unmove", "stop", "start", "restart", "cleanup"],
  "Set up and change a cluster": [
    "demo",
    "init",
    "add",
    "check",
    "apply",
    "config",
    "import",
    "vm",
  ],
  "Maintain nodes": ["standby", "unstandby", "maintenance", "update", "shutdown", "confine"],
  "Manage and protect data": ["volume", "snapshot", "backup", "offsite"],
  "Prepare for failures": ["rehearse", "drill", "simulate", "notify"],
  "Recover in an emergency": ["fence", "confirm-off", "quorum"],
  "Other commands": ["run", "report", "version", "completions", "help"],
};
