/** Names what replaces a promotable clone, because bascule promotes only volumes. */

const VOLUME = "put its data on a volume and run a single instance in the group that has its " +
  "virtual IP address; never start it on both nodes";
const FOLLOW = 'let the address follow the primary with a check that has expect = "one"';

/** The way for the resource agents whose service can replicate without Pacemaker. */
const ALTERNATIVES: readonly (readonly [RegExp, string])[] = [
  [/^pgsql(ms)?$/, `To keep streaming replication, run Patroni, and ${FOLLOW}`],
  [/^(redis|valkey)$/, `To keep its replication, run Redis Sentinel, and ${FOLLOW}`],
  [
    /^(galera|mysql|mariadb)$/,
    "To keep a server on each node, run Galera under systemd, and give the address's group a " +
    "check that wsrep_local_state_comment is Synced",
  ],
  [
    /^rabbitmq/,
    "To keep a broker on each node, run RabbitMQ's own cluster under systemd, and give the " +
    'address\'s group a check that runs "rabbitmq-diagnostics check_running"',
  ],
];

/** The failover of SAP HANA is driven by the resource agent, so a check has no election to follow. */
const isHana = (type: string) => type.startsWith("SAPHana");

/** Why a promotable clone of these resource agents is not imported, and what to do instead. */
export function whyNotPromoted(types: readonly string[]): string {
  const clone = `this is a promotable clone of ${
    types.join(", ")
  }, but bascule promotes only volumes`;
  if (types.some(isHana)) return `${clone}. Keep Pacemaker for SAP HANA system replication`;
  if (types.includes("conntrackd")) {
    return `${clone}. Instead, run conntrackd under systemd on every node, and have a hook call ` +
      'its script primary-backup.sh on the events "active" and "passive"';
  }
  const others = ALTERNATIVES.filter(([pattern]) => types.some((type) => pattern.test(type)));
  return [clone, `Instead, ${VOLUME}`, ...others.map(([, way]) => way)].join(". ");
}
