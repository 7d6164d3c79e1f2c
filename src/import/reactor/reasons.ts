/** The outcomes of the drbd-reactor settings that are not translated. */

import { changesFailover, LOGS, notCarried, notNeeded, onlyDiffers } from "../tree/reasons.ts";

const OWN = "it applies only to drbd-reactor or to DRBD itself";

/** For the top level of a file, and for `[[log]]`. */
export const FILE_REASONS = [
  notNeeded("level|file|debugger", LOGS),
  notNeeded("statistics-poll-interval|snippets-monitoring-interval", OWN),
  notCarried("prometheus", "bascule serves its own metrics, with different names; see [status]"),
  notCarried("agentx", 'bascule has no SNMP agent; use its metrics or "bascule health"'),
  notCarried("umh", "the commands are not run; see [hooks] for the available events"),
];

/** For `[[promoter]]` and its metadata. */
export const PROMOTER_REASONS = [
  notNeeded("id", "it is only a label"),
  notCarried("linstor-gateway-schema-version", "LINSTOR Gateway cannot manage the imported group"),
];

/** For the settings of one resource. The first match applies. */
export const RESOURCE_REASONS = [
  notNeeded("adjust-resource-on-start", OWN),
  notNeeded("on-stop-failure", "drbd-reactor ignores this obsolete setting"),
  notNeeded(
    "(dependencies|target)-as (Requires|BindsTo)",
    "each resource of a group depends on the resources before it",
  ),
  onlyDiffers(
    "(dependencies|target)-as",
    "the group starts and requires all its resources, so it fails over if one of them cannot run",
  ),
  notNeeded("on-drbd-demote-failure none", "bascule does not reset a node by default either"),
  changesFailover(
    "on-drbd-demote-failure",
    "a node that cannot stop the group is not reset, and the group fails over anyway. To reset " +
      'the node, set on_stop_failure = "self-fence" in the group and watchdog in [cluster]',
  ),
  notNeeded("secondary-force true", "a volume is demoted even if it is still in use"),
  onlyDiffers("secondary-force", "a volume is demoted even if it is still in use"),
  notNeeded(
    "sleep-before-promote-factor|fencing-promote-delay",
    "the nodes agree on the active node instead of racing for the promotion",
  ),
];
