/** Finds the states of the cluster in which no plan may be carried out. */
import { listed } from "../../../base/format.ts";
import { isKnown } from "./sides.ts";
import { conflicts } from "./conflicts.ts";
import { groupOfVolume, type Situation } from "./situation.ts";
import { newSourceAgents } from "./source_agents.ts";
import { splitsCluster } from "../../../config/changes/link_changes.ts";

/** Why a run neither begins nor ends in maintenance mode. */
export const IN_MAINTENANCE =
  "In maintenance mode, groups do not follow a change, so it cannot be verified. " +
  'Run "bascule maintenance off" first';

/** The reasons against any change. */
export function refusals(situation: Situation): string[] {
  const { hosts, status, skipped, running } = situation;
  const found = [
    ...hosts.flatMap(({ node }) => situation.differences(node).refused),
    ...conflicts(situation),
    ...awaitedReplicas(situation),
    ...newSourceAgents(situation),
  ];
  const areAllOnline = status?.nodes.every(({ state }) => state !== "offline");
  if (running && areAllOnline && splitsCluster(running, situation.config)) {
    found.push(
      "Two nodes would lose all heartbeat links to each other. Add the new links beside the old " +
        "ones, apply that, and then remove the old links",
    );
  }
  const isChanged = situation.statuses.some(({ config }) =>
    config?.running !== situation.config.hash
  );
  if (
    isChanged && hosts.some(({ upgrade }) => upgrade?.isStale || upgrade?.isOurs && upgrade.differs)
  ) {
    found.push(
      "An older agent may not understand the edit. Use --upgrade with the running configuration, and apply the edit afterwards",
    );
  }
  if (status?.maintenance) found.push(IN_MAINTENANCE);
  if (skipped.length > 0 && !status?.quorum.have) {
    found.push(`${listed(skipped)} can be skipped only while the other nodes have quorum`);
  }
  for (const { name, state } of status?.nodes ?? []) {
    if (state === "offline" || !skipped.includes(name)) continue;
    found.push(`${name} cannot be skipped, because its agent is running`);
  }
  return found;
}

/** A volume joins a group only after its replicas have been compared, so the push would stay pending. */
function awaitedReplicas(situation: Situation): string[] {
  const { config, running, skipped } = situation;
  return config.volumes.filter((volume) => running && isKnown(situation, volume)).flatMap(
    ({ name, replicas }) => {
      const group = groupOfVolume(config, name)?.name;
      const absent = replicas.find(({ node }) => skipped.includes(node))?.node;
      if (!group || !absent || group === situation.presentGroupOf(name)) return [];
      return `volume ${name} cannot become a part of group ${group} while ${absent} is skipped, because ` +
        `both replicas must be compared. Apply this change when ${absent} is back`;
    },
  );
}
