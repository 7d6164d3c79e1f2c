/** Generates bascule(8). Its commands and options come from the parsers that produce `--help`. */
import { DEFAULT_CONFIG_FILE } from "../../src/config/file.ts";
import { DEFAULT_KEY_FILE, DEFAULT_PATHS } from "../../src/config/values/default_paths.ts";
import { type CommandEntry, globalItems, type Item } from "../../src/cli/help/catalog.ts";
import { commandEntries, EXIT_CODES } from "./command_reference.ts";
import { item, pageHead, roff } from "./roff.ts";

const DESCRIPTION = [
  `bascule keeps services available on a cluster of two or three Linux machines. When the active
  node fails, its services, virtual IP addresses (VIPs) and file systems fail over automatically to
  another node. bascule does the work of Heartbeat or Pacemaker, DRBD and keepalived in one program,
  with one configuration file.`,
  `Every node runs one agent, "bascule run", normally as the systemd unit bascule.service. The agents
  exchange authenticated heartbeats over one or more links. A node that sends no heartbeat for the
  failure-detection timeout (deadtime) is considered down.`,
  `Resources are organized in groups. A group runs on one node at a time. Its resources start in the
  configured order, stop in reverse order, and are monitored while they run. A volume is a block
  device that is replicated between two data nodes. By default, replication is synchronous: a write
  is acknowledged only after every in-sync replica has stored it. A replica that has missed writes
  is resynchronized automatically, and its node cannot take over until then.`,
  `To prevent split brain, a failover requires quorum. The third vote usually comes from a witness, a
  small machine that stores no volume data and runs no services. A two-node cluster without a
  witness uses fencing (STONITH) instead, or explicitly accepts the risk of split brain.`,
  `Most commands send a request to the agent on the local node through a Unix socket, and are normally
  run as root. To create a cluster, run "bascule init". To see the state of a cluster, run "bascule
  status". To find out why a group runs on a particular node or does not run, run "bascule explain".
  To watch a failover on a single machine, run "bascule demo".`,
];

const FILES: readonly Item[] = [
  [
    DEFAULT_CONFIG_FILE,
    "The configuration file. It must be the same on every node. See bascule.toml(5).",
  ],
  [
    DEFAULT_KEY_FILE,
    "The usual location of the cluster key (cluster.key_file). The key file must be the same on " +
    "every node and must have mode 0600.",
  ],
  [
    DEFAULT_PATHS.state,
    "The state directory (paths.state). It contains this node's copy of the cluster state, the " +
    "event log and the output of resources.",
  ],
  [
    DEFAULT_PATHS.runtime,
    "The runtime directory (paths.runtime). It contains the agent's control socket and the NBD " +
    "sockets of the volumes.",
  ],
  ["/usr/share/doc/bascule/config/bascule.toml", "A sample configuration."],
  ["/usr/share/doc/bascule/config/bascule.schema.json", "The JSON Schema of the configuration."],
  ["/usr/share/doc/bascule/config/prometheus-alerts.yml", "Alerting rules for Prometheus."],
  ["/usr/share/doc/bascule/config/grafana-dashboard.json", "A dashboard for Grafana."],
];

/** The whole page, in roff. */
export function manualPage(version: string, date: Date): string {
  const summary = "high availability for two or three Linux machines";
  return [
    ...pageHead({ name: "bascule", section: 8, summary }, version, date),
    ".SH SYNOPSIS",
    "\\fBbascule\\fR \\fICOMMAND\\fR [\\fIOPTION\\fR...]",
    ".SH DESCRIPTION",
    DESCRIPTION.map(roff).join("\n.PP\n"),
    ".SH OPTIONS",
    "Every command accepts these options, before or after the command name.",
    ...globalItems().flatMap(item),
    ".SH COMMANDS",
    ...commandEntries().flatMap(commandLines),
    ".SH EXIT STATUS",
    ...EXIT_CODES.flatMap(item),
    ".SH FILES",
    ...FILES.flatMap(item),
    ".SH SEE ALSO",
    "\\fBbascule.toml\\fR(5), \\fBsystemctl\\fR(1), \\fBjournalctl\\fR(1)",
    ".PP",
    "The full manual is in /usr/share/doc/bascule. Start with README.md.",
    "",
  ].join("\n");
}

function commandLines(entry: CommandEntry): string[] {
  const { name, brief, description, synopsis, options, examples } = entry;
  return [
    `.SS ${roff(name)}`,
    ...(synopsis === undefined ? [] : [`\\fB${roff(synopsis)}\\fR`, ".PP"]),
    roff(`${brief} ${description}`),
    ...options.flatMap(item),
    ...examples.flatMap((example) => [".PP", roff(`Example: ${example}`)]),
  ];
}
