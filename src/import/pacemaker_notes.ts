/** The reasons that the importer gives for Pacemaker settings that it does not import. */

/** By cluster property. An empty reason means that no comment is written. */
export const PROPERTIES: Readonly<Record<string, string>> = {
  "have-watchdog": "",
  "dc-version": "",
  "cluster-infrastructure": "",
  "cluster-name": "",
  "last-lrm-refresh": "",
  "default-resource-stickiness": "",
  "stonith-enabled": 'for fencing, set quorum = "fencing" and add fence commands; quorum = ' +
    '"majority" does not need fencing',
  "stonith-watchdog-timeout":
    "a failover does not wait for a node to reset itself; see watchdog in [cluster]",
  "no-quorum-policy": "a node without quorum suspends I/O and removes its virtual IP addresses",
  "maintenance-mode": 'run "bascule maintenance on" once the cluster is running',
};

/** By section of the CIB. */
export const NOT_READ: Readonly<Record<string, string>> = {
  op_defaults: "set start_timeout, stop_timeout or monitor_timeout on each resource",
  "fencing-topology": "a node's fence can be an array of commands, which are tried in order",
  alerts: "set alert in [cluster] to the command",
  acls: "the file mode of the agent's socket controls access",
};

/** By meta attribute of a resource. */
export const META: Readonly<Record<string, string>> = {
  "target-role": 'every configured group is started; use "bascule stop GROUP" to stop one',
  "is-managed": '"bascule maintenance on" suspends the management of all groups',
  "migration-threshold": "set restarts on the resource; the default is 3 in 5 minutes",
};

/** For the `on-fail` attribute of an operation. */
export const ON_FAIL =
  "a failed resource is restarted, and then its group fails over; after a failed stop, the " +
  'node needs "bascule cleanup", or is reset if on_stop_failure = "self-fence"';
