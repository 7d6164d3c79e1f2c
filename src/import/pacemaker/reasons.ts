/** The outcomes of the parts of a CIB that are not translated. */

import type { Item } from "../tree/item.ts";
import {
  changesFailover,
  explain,
  FENCING,
  notCarried,
  notNeeded,
  onlyDiffers,
  type Reason,
} from "../tree/reasons.ts";

const NO = "(false|no|off|0)";
const YES = "(true|yes|on|1)";

const BOOKKEEPING = "it records Pacemaker's own version or state";
const DEFAULT = "bascule behaves in the same way";
const UNMANAGED = 'bascule manages every resource; "bascule maintenance on" suspends that for ' +
  "the whole cluster";
const UTILIZATION = "groups are placed by prefer and by constraints, not by capacity";

const PROPERTIES = [
  notNeeded(
    "dc-version|cluster-infrastructure|last-lrm-refresh|expected-quorum-votes|have-watchdog",
    BOOKKEEPING,
  ),
  notNeeded(
    "cluster-recheck-interval|pe-(error|warn|input)-series-max|dc-deadtime|cluster-delay|" +
      "batch-limit|(crmd-)?transition-(delay|idle-timeout)|election-timeout|short-resource-names",
    "it tunes Pacemaker's own scheduler",
  ),
  notNeeded(
    `(stonith|fencing)-enabled ${NO}|(stonith|fencing)-watchdog-timeout 0s?`,
    'bascule does not fence either, unless you set quorum = "fencing"',
  ),
  changesFailover(
    "(stonith|fencing)-watchdog-timeout",
    "a failover does not wait for a node to reset itself; see watchdog in [cluster]",
  ),
  changesFailover("(stonith|fencing)-(enabled|action|timeout)", FENCING),
  onlyDiffers(
    "(stonith|fencing)-[\\w-]+|[\\w-]+-fencing(-delay)?|fence-reaction",
    "bascule fences one node at a time, retries without a limit, and favours the active node " +
      "in a fence race",
  ),
  notNeeded(
    "no-quorum-policy (stop|demote)",
    "a node without quorum suspends I/O and removes its virtual IP addresses",
  ),
  onlyDiffers(
    "no-quorum-policy",
    "a node without quorum always suspends I/O and removes its virtual IP addresses, so two " +
      'nodes need a witness, or the quorum mode "fencing" or "survivor"',
  ),
  notNeeded(
    `(maintenance-mode|stop-all-resources|remove-after-stop) ${NO}|placement-strategy default|` +
      `(symmetric-cluster|is-managed-default|stop-orphan-(resources|actions)) ${YES}`,
    DEFAULT,
  ),
  changesFailover("maintenance-mode|is-managed-default|stop-all-resources", UNMANAGED),
  changesFailover(
    "symmetric-cluster",
    "every data node can run every group, even without a location constraint that allows it",
  ),
  changesFailover("placement-strategy", UTILIZATION),
  onlyDiffers(
    "start-failure-is-fatal|default-resource-failure-stickiness",
    "a group fails over when a resource fails to start or has used up its restarts",
  ),
];

const META = [
  notNeeded(
    `is-managed ${YES}|(maintenance|allow-migrate|globally-unique) ${NO}|priority 0|` +
      `(ordered|col+ocated) ${YES}|multiple-active stop_start`,
    DEFAULT,
  ),
  notNeeded("description", "it is only a comment"),
  changesFailover("is-managed|maintenance", UNMANAGED),
  onlyDiffers("allow-migrate", "only QEMU guests can migrate; the resource is stopped and started"),
  changesFailover("ordered|col+ocated", "the resources of a group start in order on one node"),
];

const OPERATIONS = [
  changesFailover(
    "on-fail",
    "a failed resource is restarted, and then its group fails over. After a failed stop, the " +
      'node needs "bascule cleanup", or it is reset if on_stop_failure = "self-fence"',
  ),
  notNeeded("start-delay 0s?|requires (nothing|quorum)|prereq nothing", DEFAULT),
  changesFailover("start-delay", "the first health check is not delayed"),
  notNeeded("record-pending", BOOKKEEPING),
];

/** For the parameters of the resource agents that a built-in kind replaces. */
export const PARAMETERS = [
  onlyDiffers(
    "arp-[\\w-]+",
    "announcements are controlled only by announce_count and announce_interval",
  ),
  notNeeded(
    `force-unmount (${YES}|safe)`,
    "processes that use the file system are terminated when the group stops",
  ),
  notNeeded("drbdconf", "DRBD's files are imported, and they are not read afterwards"),
];

const NODES = [
  notNeeded(`(standby|maintenance) ${NO}|type (normal|member)`, DEFAULT),
  changesFailover(
    "standby",
    'the node starts as a normal node; run "bascule standby NODE" afterwards',
  ),
  changesFailover("maintenance", UNMANAGED),
];

const ELEMENTS = [
  notNeeded("description", "it is only a comment"),
  notNeeded("resource-discovery", "it only limits where Pacemaker probes for the resource"),
  notCarried("utilization", UTILIZATION),
  notCarried(
    "alerts?",
    "the alert is not run; add a channel to [notify], or set alert in [cluster]",
  ),
  notCarried(
    "acls|role|user|acl_target|acl_group",
    "there are no roles; the file mode of the agent's socket controls access",
  ),
  changesFailover(
    "bundle",
    'create a container on each node and add it to a group as "container:NAME"',
  ),
  changesFailover("rsc_ticket", "tickets are not supported, so the resources run without one"),
  changesFailover(
    "tags?",
    "tags are not supported, and neither are constraints that refer to them",
  ),
];

/** The attributes of the `cib` element. */
const HEADER = [
  notNeeded(
    "crm-feature-set|validate-with|(admin-)?epoch|num-(updates|peers)|cib-last-written|" +
      "update-(origin|client|user)|have-quorum|dc-uuid|execution-date|generated|ignore-dtd|" +
      "cib-feature-revision|ccm-transition|crm-debug-origin|no-quorum-panic|remote-tls-port 0",
    BOOKKEEPING,
  ),
];

function reasonsFor({ name, parent }: Item): readonly Reason[] {
  if (name === "cluster_property_set") return PROPERTIES;
  if (name === "cib") return HEADER;
  if (name === "node" || parent?.name === "node") return [...NODES, ...ELEMENTS];
  if (name === "op" || parent?.name === "op_defaults") return [...OPERATIONS, ...ELEMENTS];
  if (name === "meta_attributes") return META;
  return name === "instance_attributes" ? [...PARAMETERS, ...META] : ELEMENTS;
}

/** Attaches an explanation to every recognized CIB item that the import has not used. */
export function explainCib(parent: Item): void {
  explain(parent.children, reasonsFor(parent));
  parent.children.forEach(explainCib);
}
