/** The headings of `bascule --help`, each with its commands. The everyday commands come first. */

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
